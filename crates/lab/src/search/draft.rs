//! The user's scenario with other steps. The rest of its text stays as it is, comments included.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use api::manifest::settings::parse_as;
use console::error::CliError;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use trace::source::Source;

use super::runner::Plan;
use crate::run::{inputs, needs};
use crate::scenario::{Scenario, manifests, writing};

#[derive(Debug)]
pub(super) struct Draft {
    /// It has the path under which a finding is saved, and the values of `--with` in its text.
    source: Source,
    pub(super) original: PathBuf,
    /// The path of the first finding, without a number.
    first_path: PathBuf,
    steps: Vec<Value>,
    expectations: Vec<Value>,
    pub(super) seed: Option<u64>,
}

/// The values of parameters are texts, even if they look like numbers.
#[derive(Deserialize)]
struct Declared {
    #[serde(default)]
    with: BTreeMap<String, String>,
}

impl Draft {
    /// Refuses a scenario that could not run, or could not be saved there. `is_named`: whether the user has named a cluster.
    pub(super) fn new(given: &Source, save: Option<&Path>, is_named: bool) -> Result<Self, CliError> {
        let mut with = parse_as::<Declared>(&given.text).map_err(|error| CliError::in_file(&given.path, error))?.with;
        let mut all = fields(&given.text).map_err(|error| CliError::in_file(&given.path, error))?;
        let [steps, expectations] = ["steps", "expect"].map(|field| all.remove(field).unwrap_or_default());
        let mut source = given.clone();
        if steps.is_null() {
            source.text = with_field(&source.text, "steps", Some(json!([])))?;
        }
        let scenario =
            Scenario::parse(&source, "", &BTreeMap::new()).map_err(|error| CliError::in_file(&given.path, error))?;
        if scenario.own_cluster.is_none() || is_named {
            return Err(CliError::in_file(
                &given.path,
                "each run needs a new cluster: expected `cluster`, and neither --cluster nor HOLDFAST_CLUSTER",
            ));
        }
        manifests::read(given, &scenario)?;
        let beside = given.path.with_file_name(format!("{}-found.yaml", given.name()));
        source.path = save.map_or_else(|| unused_path(&beside), Path::to_owned);
        check_place(given, &source, &scenario)?;
        if !given.with.is_empty() {
            with.append(&mut source.with);
            source.text = with_field(&source.text, "with", Some(json!(with)))?;
        }
        source.text = with_field(&source.text, "repeat", None)?;
        Ok(Self {
            source,
            original: given.path.clone(),
            steps: steps.as_array().cloned().unwrap_or_default(),
            first_path: save.map_or(beside, Path::to_owned),
            expectations: expectations.as_array().cloned().unwrap_or_default(),
            seed: scenario.seed,
        })
    }

    pub(super) fn steps(&self) -> &[Value] {
        &self.steps
    }

    pub(super) fn expectations(&self) -> &[Value] {
        &self.expectations
    }

    /// After a finding is saved, makes room for the next one.
    pub(super) fn take_next_path(&mut self) {
        self.source.path = unused_path(&self.first_path);
    }

    pub(super) fn without_steps(&self) -> Result<Scenario, CliError> {
        self.parse(&Plan::new(Vec::new(), 0))
    }

    pub(super) fn parse(&self, plan: &Plan) -> Result<Scenario, CliError> {
        let source = Source { path: self.original.clone(), ..self.source_for(plan)? };
        let scenario = Scenario::parse(&source, "", &BTreeMap::new());
        scenario
            .and_then(|scenario| needs::check(&scenario).map(|()| scenario))
            .map_err(|error| CliError::in_file(&source.path, error))
    }

    pub(super) fn source_for(&self, plan: &Plan) -> Result<Source, CliError> {
        let mut text = with_field(&self.source.text, "steps", Some(json!(plan.steps)))?;
        for (name, value) in &plan.fields {
            text = with_field(&text, name, Some(value.clone()))?;
        }
        Ok(Source { text: with_field(&text, "seed", Some(json!(plan.seed)))?, ..self.source.clone() })
    }
}

/// This path, with a number if it is taken.
fn unused_path(first: &Path) -> PathBuf {
    let stem = first.file_stem().unwrap_or_default().display();
    let extension = first.extension().map(|extension| format!(".{}", extension.display())).unwrap_or_default();
    let path = |ending: String| first.with_file_name(format!("{stem}{ending}{extension}"));
    let endings = std::iter::once(String::new()).chain((2_u64..).map(|number| format!("-{number}")));
    endings.map(path).find(|path| !path.exists()).expect("invariant: the numbers do not end")
}

/// A finding must not get lost for want of a place, so that is checked first.
fn check_place(given: &Source, saved: &Source, scenario: &Scenario) -> Result<(), CliError> {
    let refusal = |reason: &str| Err(CliError::in_file(&saved.path, reason).hint("--save names another file"));
    let written = if saved.path.exists() { &saved.path } else { saved.dir() };
    if let Err(error) = rustix::fs::access(written, rustix::fs::Access::WRITE_OK) {
        return refusal(&format!("it cannot be written: {error}"));
    }
    let user = rustix::process::geteuid();
    if saved.path.metadata().is_ok_and(|file| file.is_file() && file.uid() != user.as_raw() && !user.is_root()) {
        return refusal("it belongs to another user, and a finding may have Secrets");
    }
    if saved.path.is_dir() {
        return refusal("it is a directory");
    }
    if saved.path.exists() && saved.path.canonicalize().ok() == given.path.canonicalize().ok() {
        return refusal("it is the scenario itself");
    }
    if inputs::real_paths(given, scenario) != inputs::real_paths(saved, scenario) {
        return refusal("it must be beside the scenario, which names files by relative paths");
    }
    Ok(())
}

fn fields(text: &str) -> Result<Map<String, Value>, String> {
    match api::manifest::parse_value("scenario", text) {
        Ok(Value::Object(fields)) => Ok(fields),
        Ok(_) => Err("expected the fields of a scenario".to_owned()),
        Err(errors) => Err(errors.iter().take(1).map(ToString::to_string).collect()),
    }
}

/// Sets or removes a field at the top. A text in which that field has no lines of its own is written anew.
fn with_field(text: &str, name: &str, value: Option<Value>) -> Result<String, CliError> {
    let mut wanted = fields(text).map_err(CliError::refused)?;
    let field = Map::from_iter(value.map(|value| (name.to_owned(), value)));
    wanted.remove(name);
    wanted.extend(field.clone());

    let lines: Vec<String> = text.lines().map(|line| format!("{line}\n")).collect();
    let start = lines.iter().position(|line| line.starts_with(&format!("{name}:"))).unwrap_or(lines.len());
    let next = (start + 1..lines.len()).find(|index| lines[*index].starts_with(char::is_alphabetic));
    // The comment above the next field stays.
    let last = (start..next.unwrap_or(lines.len())).rfind(|index| !lines[*index].starts_with(['#', '\n']));
    let edited = lines[..start].concat()
        + &writing::to_text(&[], &field)
        + &lines[last.map_or(start, |last| last + 1)..].concat();
    Ok(if fields(&edited).is_ok_and(|found| found == wanted) { edited } else { writing::to_text(&[], &wanted) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lines_of_the_field_change() {
        for (text, expected) in [
            (
                "a: 1.10 # x\nsteps:\n- b\n# y\n- c\n\n# z\nrest: 1s",
                "a: 1.10 # x\nsteps:\n- {do: d}\n\n# z\nrest: 1s\n",
            ),
            ("a: |\n  steps: b\n", "a: |\n  steps: b\nsteps:\n- {do: d}\n"),
            ("{rest: 1s,\nsteps: []}", "steps:\n- {do: d}\nrest: 1s\n"),
        ] {
            assert_eq!(with_field(text, "steps", Some(json!([{"do": "d"}]))).unwrap(), expected);
        }
    }
}
