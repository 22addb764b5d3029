//! Chooses the files of a chart that an installation needs. The others may be the values and the keys of another site.

use std::collections::BTreeSet;
use std::path::Path;

use console::print;
use regex_lite::Regex;
use report::secrets::{config_values, helm_settings, strings_in, values_in_log};
use scenario::Scenario;
use timeline::{NamedFiles, Timeline};

const CHART_FILE: &str = "Chart.yaml";
/// Helm itself reads these files of a chart, and the directories below.
const OWN_FILES: [&str; 6] =
    [CHART_FILE, "Chart.lock", "requirements.yaml", "requirements.lock", "values.yaml", "values.schema.json"];
const OWN_DIRS: [&str; 2] = ["templates/", "crds/"];

/// The files of charts that are not Helm's own, by their paths.
#[derive(Debug, Default)]
pub(super) struct OtherFiles {
    /// Those that a template reads, or may read.
    pub(super) kept: Vec<String>,
    pub(super) removed: Vec<String>,
}

impl OtherFiles {
    pub(super) fn print(&self) {
        if !self.removed.is_empty() {
            let names = print::some_names(&self.removed);
            print::note(format!("no template names these files, so they are not packed: {names}"));
        }
        // All are named, because the choice is a guess.
        if !self.kept.is_empty() {
            print::note(format!("these files are packed, because a template may read them: {}", self.kept.join(", ")));
        }
    }
}

/// Removes the files from the charts of a run that no template reads.
pub(super) fn remove_unused(run: &mut Timeline, scenario: &Scenario) -> OtherFiles {
    let steps: Vec<_> = scenario.all_steps().filter(|step| step.words[0] == "helm").collect();
    let settings: Vec<String> = steps.iter().flat_map(|step| helm_settings(step, run)).map(|(_, text)| text).collect();
    let of_secrets = values_in_log(run).into_iter().chain(run.inputs.earlier_secrets.clone()).map(|one| one.bytes);
    let installed: BTreeSet<String> = of_secrets
        .chain(config_values(run, scenario))
        .map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned())
        .collect();
    let is_chart = |files: &&mut NamedFiles| {
        files.texts.contains_key(CHART_FILE) && steps.iter().any(|step| step.words.contains(&files.named))
    };
    let mut others = OtherFiles::default();
    for chart in run.inputs.files.iter_mut().filter(is_chart) {
        let named = |path: &str| Path::new(&chart.named).join(path).display().to_string();
        let unused = unused(chart, &settings, &installed);
        others.removed.extend(unused.iter().map(|path| named(path)));
        let kept = chart.texts.keys().filter(|path| !is_of_helm(within_subchart(path)) && !unused.contains(path));
        others.kept.extend(kept.map(|path| named(path)));
        chart.texts.retain(|path, _| !unused.contains(path));
    }
    others
}

fn is_of_helm(path: &str) -> bool {
    OWN_FILES.contains(&path) || OWN_DIRS.iter().any(|dir| path.starts_with(dir))
}

/// `installed` are the values of the run's ConfigMaps and Secrets. A file with such a content was read, however its path came about.
fn unused(chart: &NamedFiles, settings: &[String], installed: &BTreeSet<String>) -> Vec<String> {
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
    let is_used = |own: &str, text: &str| {
        is_of_helm(own)
            || patterns.iter().any(|pattern| pattern.matches(own, &values))
            || !text.trim().is_empty() && installed.contains(text.trim())
    };
    chart
        .texts
        .iter()
        .filter(|(path, text)| !is_used(within_subchart(path), text))
        .map(|(path, _)| path.clone())
        .collect()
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
    /// Each verb of a format stands for one of the `values`. Otherwise `secrets/%s.txt` would take the files of all sites.
    fn matches(&self, path: &str, values: &[String]) -> bool {
        match self {
            Self::Path(named) => !named.is_empty() && Path::new(path).starts_with(named),
            Self::Glob(glob) => {
                let parts = values.iter().filter(|value| !value.is_empty() && path.contains(value.as_str()));
                let parts: BTreeSet<String> = parts.map(|value| regex_lite::escape(value)).collect();
                Regex::new(&regex_of(glob, &Vec::from_iter(parts).join("|"))).is_ok_and(|regex| regex.is_match(path))
            }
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

/// `verb` is the expression for a verb of `printf`.
fn regex_of(glob: &str, verb: &str) -> String {
    let mut regex = String::from("^");
    let mut is_in_braces = false;
    let mut rest = glob.chars().peekable();
    while let Some(character) = rest.next() {
        match character {
            '*' if rest.next_if_eq(&'*').is_some() => regex += ".*",
            '%' if rest.next().is_some() => regex += &format!("({verb})"),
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
    fn a_file_stays_if_the_installation_has_its_content() {
        let texts = [("standalone.conf", "save 1 1\n"), ("cluster.conf", "save 2 2\n"), ("empty.conf", "")];
        let texts = texts.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
        let installed = ["save 1 1", ""].map(str::to_owned).into();
        assert_eq!(
            unused(&NamedFiles { texts, ..NamedFiles::default() }, &[], &installed),
            ["cluster.conf", "empty.conf"]
        );
    }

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
            (
                r#"{{ $path := printf "files/%s.cnf" .Values.a }}{{ .Files.Get $path }}"#,
                "a: old/b",
                &["files/old/b.cnf"],
            ),
            (r#"{{ .Files.Get (printf "files/%s.sql" .Values.a) }}"#, "a: b", &[]),
            ("{{ .Files.Get .Values.a }}", "a: prod.env # not values-prod.yaml", &["prod.env"]),
            ("{{ tpl .Values.a . }}", r#"a: '{{ .Files.Get "prod.env" }}'"#, &["prod.env"]),
        ] {
            let empty = own.iter().chain(&others).map(|path| (*path, ""));
            let texts = empty.chain([("templates/all.yaml", template), ("values.yaml", values)]);
            let texts = texts.map(|(path, text)| (path.to_owned(), text.to_owned())).collect();
            let unused = unused(&NamedFiles { texts, ..NamedFiles::default() }, &[], &BTreeSet::new());
            let is_used = |path: &&str| unused.iter().all(|one| one != path);
            assert!(own.iter().all(is_used), "{unused:?}");
            assert_eq!(others.into_iter().filter(is_used).collect::<Vec<_>>(), expected, "{template}");
        }
    }
}
