//! Chooses the files of a chart that an installation needs. The others may be the values and the keys of another site.

use std::collections::BTreeSet;
use std::path::Path;

use regex_lite::Regex;
use trace::kept::{NamedFiles, Run};

use crate::report::secrets::{all_steps, helm_settings, strings_in};
use crate::scenario::Scenario;

const CHART_FILE: &str = "Chart.yaml";
/// Helm itself reads these files of a chart, and the directories below.
const OWN_FILES: [&str; 6] =
    [CHART_FILE, "Chart.lock", "requirements.yaml", "requirements.lock", "values.yaml", "values.schema.json"];
const OWN_DIRS: [&str; 2] = ["templates/", "crds/"];

/// Removes the other files from the charts of a run, and returns their paths.
pub(super) fn remove_unused(run: &mut Run, scenario: &Scenario) -> Vec<String> {
    let steps: Vec<_> = all_steps(scenario).filter(|step| step.words[0] == "helm").collect();
    let settings: Vec<String> = steps.iter().flat_map(|step| helm_settings(step, run)).map(|(_, text)| text).collect();
    let is_chart = |files: &&mut NamedFiles| {
        files.texts.contains_key(CHART_FILE) && steps.iter().any(|step| step.words.contains(&files.named))
    };
    let mut removed = Vec::new();
    for chart in run.inputs.files.iter_mut().filter(is_chart) {
        for path in unused(chart, &settings) {
            chart.texts.remove(&path);
            removed.push(Path::new(&chart.named).join(path).display().to_string());
        }
    }
    removed
}

fn unused(chart: &NamedFiles, settings: &[String]) -> Vec<String> {
    let mut templates = Vec::new();
    let mut values = settings.to_vec();
    for (path, text) in &chart.texts {
        match within_subchart(path) {
            "values.yaml" => values.extend(strings_in(text)),
            own if own.starts_with("templates/") => templates.push(text.as_str()),
            _ => {}
        }
    }
    // A template may execute a value.
    templates.extend(values.iter().map(String::as_str));
    let patterns = patterns_of_files(&templates, &values);
    let is_used = |own: &str| {
        OWN_FILES.contains(&own)
            || OWN_DIRS.iter().any(|dir| own.starts_with(dir))
            || patterns.iter().any(|pattern| pattern.matches(own))
    };
    chart.texts.keys().filter(|path| !is_used(within_subchart(path))).cloned().collect()
}

/// The path of a file from the chart or subchart that it belongs to.
fn within_subchart(path: &str) -> &str {
    path.strip_prefix("charts/").and_then(|rest| rest.split_once('/')).map_or(path, |(_, own)| within_subchart(own))
}

/// A text that may name files.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Pattern<'a> {
    /// A path, or a directory.
    Path(&'a str),
    /// A glob, or a format of `printf`.
    Glob(&'a str),
}

impl Pattern<'_> {
    fn matches(&self, path: &str) -> bool {
        match self {
            Self::Path(named) => !named.is_empty() && Path::new(path).starts_with(named),
            Self::Glob(glob) => Regex::new(&regex_of(glob)).is_ok_and(|regex| regex.is_match(path)),
        }
    }
}

/// The arguments of `.Files`. If one is computed, any string of the templates and the values may become a part of it.
fn patterns_of_files<'a>(templates: &[&'a str], values: &'a [String]) -> BTreeSet<Pattern<'a>> {
    let actions =
        || templates.iter().flat_map(|text| text.split("{{").skip(1)).filter_map(|rest| rest.split("}}").next());
    let strings = |action: &'a str| action.split(['"', '`']).skip(1).step_by(2);
    let pattern = |text: &'a str| {
        if text.contains(['*', '?', '[', '{', '%']) { Pattern::Glob(text) } else { Pattern::Path(text) }
    };
    let mut patterns: BTreeSet<_> =
        actions().filter(|action| action.contains(".Files")).flat_map(strings).map(pattern).collect();
    let is_computed = |call: &str| {
        !call.trim_start_matches(|one: char| one == '.' || one.is_alphabetic()).trim_start().starts_with('"')
    };
    if actions().flat_map(|action| action.split(".Files").skip(1)).any(is_computed) {
        // A text such as `*` or `%s-%s` is in most charts, for other purposes.
        let has_dir =
            |text: &'a str| text.split_once('/').is_some_and(|(dir, _)| matches!(pattern(dir), Pattern::Path(_)));
        let others = actions().flat_map(strings).chain(values.iter().map(String::as_str)).map(pattern);
        patterns
            .extend(others.filter(|one| !matches!(one, Pattern::Glob(glob) if !has_dir(glob) || glob.contains('\n'))));
    }
    patterns
}

fn regex_of(glob: &str) -> String {
    let mut regex = String::from("^");
    let mut is_in_braces = false;
    let mut rest = glob.chars().peekable();
    while let Some(character) = rest.next() {
        match character {
            '*' if rest.next_if_eq(&'*').is_some() => regex += ".*",
            '%' if rest.next().is_some() => regex += ".*",
            '*' => regex += "[^/]*",
            '?' => regex += "[^/]",
            '[' if rest.any(|one| one == ']') => regex += "[^/]",
            '{' | '}' => {
                is_in_braces = character == '{';
                regex.push(if is_in_braces { '(' } else { ')' });
            }
            ',' if is_in_braces => regex.push('|'),
            other => regex += &regex_lite::escape(&other.to_string()),
        }
    }
    regex + "$"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_stays_if_helm_or_a_template_reads_it() {
        let own = ["Chart.yaml", "crds/a.yaml", "charts/sub/values.yaml", "charts/sub/charts/deep/templates/a.txt"];
        let others = ["charts/sub/files/a.sql", "files/a.sql", "files/old/b.cnf", "prod.env", "values-prod.yaml"];
        for (template, values, expected) in [
            (r#"{{ printf "%s" "prod.env" }}"#, "a: files", &[][..]),
            (r#"{{ .Files.Get "prod.env" | quote }}"#, "a: files", &["prod.env"]),
            (r#"{{ ($.Files.Glob "files/*.{sql,sh}").AsConfig }}"#, "", &others[..2]),
            (
                r#"{{ range .Files.Glob "**.cnf" }}{{ $.Files.Get . }}{{ printf "%s/%s" "*" }}"#,
                "",
                &["files/old/b.cnf"],
            ),
            (r#"{{ $path := printf "files/%s.cnf" .Values.a }}{{ .Files.Get $path }}"#, "", &["files/old/b.cnf"]),
            ("{{ .Files.Get .Values.a }}", "a: prod.env # not values-prod.yaml", &["prod.env"]),
            ("{{ tpl .Values.a . }}", r#"a: '{{ .Files.Get "prod.env" }}'"#, &["prod.env"]),
        ] {
            let empty = own.iter().chain(&others).map(|path| (*path, ""));
            let texts = empty.chain([("templates/all.yaml", template), ("values.yaml", values)]);
            let texts = texts.map(|(path, text)| (path.to_owned(), text.to_owned())).collect();
            let unused = unused(&NamedFiles { texts, ..NamedFiles::default() }, &[]);
            let is_used = |path: &&str| unused.iter().all(|one| one != path);
            assert!(own.iter().all(is_used), "{unused:?}");
            assert_eq!(others.into_iter().filter(is_used).collect::<Vec<_>>(), expected, "{template}");
        }
    }
}
