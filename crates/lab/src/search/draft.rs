//! The user's scenario with other steps, and the file in which a finding is saved.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use console::error::CliError;
use console::print;
use scenario::document::Document;
use scenario::expectation::RECOVERS;
use scenario::planned::PlannedStep;
use scenario::rate::Rate;
use scenario::yaml::Yaml;
use scenario::{Scenario, manifests, writing};
use timeline::source::Source;

use super::runner::Plan;
use crate::local::disks::CLASS_FIELD;
use crate::local::{inputs, needs};
use crate::save;

#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub(super) document: Document,
    /// The path under which the next finding is saved.
    path: PathBuf,
    pub(super) original: PathBuf,
    /// The path of the first finding, without a number.
    first_path: PathBuf,
    pub(super) seed: Option<u64>,
    /// How often the scenario asks to be run.
    pub(super) times: u32,
}

impl Draft {
    /// Refuses a scenario that could not run, or could not be saved there. `is_named`: whether the user has named a cluster.
    pub(super) fn new(given: &Source, save: Option<&Path>, is_named: bool) -> Result<Self, CliError> {
        let refusal = |error: scenario::Error| CliError::in_file(&given.path, error);
        let scenario = Scenario::parse_draft(given, &BTreeMap::new()).map_err(refusal)?;
        if scenario.own_cluster.is_none() || is_named {
            return Err(CliError::in_file(
                &given.path,
                "each run needs a new cluster: expected `cluster`, and neither --cluster nor HOLDFAST_CLUSTER",
            ));
        }
        manifests::read(given, &scenario)?;
        let beside = given.path.with_file_name(format!("{}-found.yaml", given.name()));
        let path = save.map_or_else(|| unused_path(&beside), Path::to_owned);
        check_place(given, &Source { path: path.clone(), ..given.clone() }, &scenario)?;
        scenario::confinement::announce_rights(given, &scenario);
        Ok(Self {
            document: Document::new(given, &scenario).map_err(refusal)?,
            path,
            original: given.path.clone(),
            first_path: save.map_or(beside, Path::to_owned),
            seed: scenario.seed,
            times: scenario.times,
        })
    }

    pub(super) fn steps(&self) -> &[PlannedStep] {
        &self.document.steps
    }

    pub(super) fn expectations(&self) -> &[Yaml] {
        self.document.items("expect")
    }

    /// Adds `{end: recovers}` to the expectations.
    pub(super) fn expect_recovery(&mut self) {
        let added = serde_json::json!({"end": RECOVERS}).into();
        self.document.set("expect", Some(Yaml::List([self.expectations(), &[added]].concat())));
    }

    /// Sets the class of the claims that name none, unless the scenario does. Returns whether it was changed.
    pub(super) fn default_to_class(&mut self, class: &str) -> bool {
        let mut cluster = self.document.field("cluster").cloned().map(Yaml::into_fields).unwrap_or_default();
        let is_new = cluster.insert(CLASS_FIELD.to_owned(), class.to_owned().into()).is_none();
        if is_new {
            self.document.set("cluster", Some(Yaml::Map(cluster)));
        }
        is_new
    }

    /// Gives a size to each load that has none, and would write it.
    pub(super) fn default_to_size(&mut self, scenario: &Scenario, size: &str) {
        let mut items = self.document.items("load").to_vec();
        for (item, load) in items.iter_mut().zip(&scenario.loads) {
            if load.model.as_ref().is_some_and(|model| model.size.is_none() && model.writes_padding()) {
                let mut fields = item.clone().into_fields();
                fields.insert("size".to_owned(), size.to_owned().into());
                *item = Yaml::Map(fields);
                print::sentence(&format!("the load {} gets the size {size}, so that its writes span pages", load.name));
            }
        }
        if items != self.document.items("load") {
            self.document.set("load", Some(Yaml::List(items)));
        }
    }

    /// After a finding is saved, makes room for the next one.
    pub(super) fn take_next_path(&mut self) {
        self.path = unused_path(&self.first_path);
    }

    /// An unused path for an alarm, beside the findings unless those go to a device.
    pub(super) fn alarm_path(&self) -> PathBuf {
        let is_device = self.first_path.exists() && !self.first_path.is_file();
        let name = format!("{}-alarm.yaml", self.original.file_stem().unwrap_or_default().display());
        unused_path(&if is_device { &self.original } else { &self.first_path }.with_file_name(name))
    }

    pub(super) fn without_steps(&self) -> Result<Scenario, CliError> {
        self.parse(&Plan::new(Vec::new(), 0))
    }

    pub(super) fn parse(&self, plan: &Plan) -> Result<Scenario, CliError> {
        let source = Source { path: self.original.clone(), ..self.source_for(plan) };
        let scenario = Scenario::parse(&source, &BTreeMap::new());
        scenario
            .and_then(|scenario| needs::check(&scenario).map(|()| scenario))
            .map_err(|error| CliError::in_file(&source.path, error))
    }

    /// Writes a finding, which repeats itself as often as its rate demands. Returns its path.
    pub(super) fn save(&self, plan: &Plan, rate: Rate) -> Result<&Path, CliError> {
        let mut plan = plan.clone();
        plan.fields.insert("repeat".to_owned(), rate.to_repeat().into());
        writing::save_privately(&self.source_for(&plan))?;
        Ok(&self.path)
    }

    pub(super) fn source_for(&self, plan: &Plan) -> Source {
        let text = save::marked(&self.document.text_with(&plan.steps, plan.seed, &plan.fields));
        Source { path: self.path.clone(), text, with: BTreeMap::new() }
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
    if saved.path.exists() && saved.path.canonicalize().ok() == given.path.canonicalize().ok() {
        return refusal("it is the scenario itself");
    }
    save::check_private_place(&saved.path)?;
    let has_command = scenario.operator.as_ref().is_some_and(|operator| operator.command.is_some());
    if has_command && given.dir().canonicalize().ok() != saved.dir().canonicalize().ok() {
        return refusal("it must be beside the scenario, in whose directory the operator's command runs");
    }
    if inputs::real_paths(given, scenario) != inputs::real_paths(saved, scenario) {
        return refusal("it must be beside the scenario, which names files by relative paths");
    }
    Ok(())
}
