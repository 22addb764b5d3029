//! Finds the parts of a scenario that could affect something outside its cluster. Structs are destructured without `..`, so a new
//! field does not compile until it is reviewed here.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cli::commands::agent::Runtime;
use cli::local_files::FileUse;
use local_cluster::NetworkChoice;

use super::verbs::{self, Rule};
use super::{Bounds, tools};
use crate::action::{Action, StepVerb};
use crate::cluster_options::ClusterOptions;
use crate::model_load::{ClientKind, ModelLoad};
use crate::operator::Operator;
use crate::policy::Policy;
use crate::when::Trigger;
use crate::{Load, Scenario, Step};

const UNLISTED: &str = "is not known to stay within the cluster";

pub(super) struct Review<'a> {
    bounds: &'a Bounds,
    /// A line for each part that acts outside of sandboxes.
    pub(super) outside: Vec<String>,
    /// One message for each remaining part of the scenario that cannot be confined.
    unconfined: Vec<String>,
    /// The kustomizations to review, each with the position of the field that names it.
    kustomizations: Vec<(String, PathBuf)>,
    pub(super) tools: BTreeSet<String>,
    pub(super) mirrors: Vec<String>,
    pub(super) chart_hosts: BTreeSet<String>,
}

impl<'a> Review<'a> {
    pub(super) const fn new(bounds: &'a Bounds) -> Self {
        Self {
            bounds,
            outside: Vec::new(),
            unconfined: Vec::new(),
            kustomizations: Vec::new(),
            tools: BTreeSet::new(),
            mirrors: Vec::new(),
            chart_hosts: BTreeSet::new(),
        }
    }

    /// Returns the reasons why the reviewed parts cannot run confined.
    pub(super) fn refusals(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let of_kustomizations =
            self.kustomizations.iter().filter(|(_, dir)| seen.insert(dir)).filter_map(|(place, dir)| {
                cli::kustomize::build_within(dir, &self.bounds.root).err().map(|error| format!("{place}: {error:#}"))
            });
        self.unconfined.iter().chain(&self.outside).cloned().chain(of_kustomizations).collect()
    }

    pub(super) fn scenario(&mut self, scenario: &Scenario) {
        let Scenario {
            own_cluster,
            sets,
            apply,
            setup,
            loads,
            operator,
            policy,
            steps,
            actions,
            // The commands of picks run in pods, or wait for objects of the run's cluster.
            picks: _,
            expectations: _,
            // `needs` only checks that programs are installed. It runs none.
            needs: _,
            reboot_ms: _,
            // An archive is always a single run.
            sweep: _,
            about: _,
            seed: _,
            servers: _,
            nodes: _,
            ready_ms: _,
            rest_ms: _,
            seeds: _,
            times: _,
            rate: _,
            parameters: _,
            values: _,
            has_field_steps: _,
            must_settle: _,
        } = scenario;
        match own_cluster {
            Some(options) => self.cluster(options),
            None => self.unconfined.push("without `cluster`, it changes a cluster of yours".to_owned()),
        }
        if !sets.is_empty() {
            self.unconfined.push("sets: their pods have no image, and see the files of this machine".to_owned());
        }
        for (index, entry) in apply.iter().enumerate() {
            if let Some(named) = entry.as_str() {
                self.file(&format!("apply[{index}]"), named.as_ref(), FileUse::Read);
            }
        }
        if let Some(Operator {
            command: Some(argv),
            backoff_ms: _,
            account: _,
            quiet_ms: _,
            within_ms: _,
            ignored: _,
        }) = operator
        {
            let words: Vec<String> = argv.iter().map(|word| console::shell_word(word.as_ref())).collect();
            self.outside.push(format!("operator: runs {} on this machine", words.join(" ")));
        }
        if let Policy::Program(argv) = policy {
            let words: Vec<String> = argv.iter().map(|word| console::shell_word(word.as_ref())).collect();
            self.outside.push(format!("policy: runs {} on this machine", words.join(" ")));
        }
        for load in loads {
            self.load(load);
        }
        for step in setup.iter().chain(steps).chain(actions) {
            self.step(step);
        }
    }

    fn cluster(&mut self, own: &ClusterOptions) {
        for flag in &own.flags {
            self.note(&format!("cluster: {flag}"), verbs::option_of_up(flag));
        }
        let options = own.up.options(Path::new(""));
        if options.agent_arguments.contains(&Runtime::Process.agent_argument().into()) {
            self.outside.push("cluster: runtime: pods are plain processes of this machine".to_owned());
        }
        match options.network {
            None | Some(NetworkChoice::Auto | NetworkChoice::Pods) => {}
            Some(NetworkChoice::Host) => {
                self.outside.push("cluster: network: pods have no networks of their own".to_owned());
            }
        }
        if !own.pulls() {
            self.unconfined.push("cluster: without `pull: true`, pods see the files of this machine".to_owned());
        }
        self.mirrors = options.nodes.registries.mirrors;
    }

    pub(super) fn load(&mut self, load: &Load) {
        let Load { place, program, model, name: _, clients: _, every_ms: _, at: _, timeout_ms: _ } = load;
        let Some(ModelLoad {
            way,
            model: _,
            pods: _,
            image: _,
            variables: _,
            functions: _,
            keys: _,
            size: _,
            readers: _,
            settle_ms: _,
            entrance: _,
            application: _,
            // The load in `then` has the same commands as this one.
            then: _,
        }) = model
        else {
            self.outside.extend(program.iter().map(|words| format!("{place}: runs {} on this machine", words[0])));
            return;
        };
        match way {
            ClientKind::Commands { lines: _, fails_with: _ } | ClientKind::Program(_) | ClientKind::Client(_) => {}
            ClientKind::Recipe(recipe) => self.file(place, recipe.named.as_ref(), FileUse::Read),
        }
    }

    fn step(&mut self, step: &Step) {
        let Step {
            place,
            words,
            when,
            action: _,
            name: _,
            at_ms: _,
            after_ms: _,
            picks: _,
            within_ms: _,
            stale_at: _,
            prints: _,
            retry_ms: _,
            timeout_ms: _,
            template: _,
            may_fail: _,
            given: _,
            values: _,
            hits: _,
        } = step;
        for when in when {
            match when.trigger {
                Trigger::Condition(_) | Trigger::Event(_) | Trigger::Recovery | Trigger::Settled | Trigger::Write => {}
            }
        }
        self.command(&place.to_string(), words);
    }

    pub(super) fn command(&mut self, place: &str, words: &[String]) {
        let (command, usage) = match Action::with_usage(words) {
            Ok(parsed) => parsed,
            Err(reason) => return self.unconfined.push(format!("{place}: {reason}")),
        };
        if command.is_tool() {
            return self.tool(place, words);
        }
        let verb = usage.verbs.join(" ");
        let rule = verbs::verb(&verb);
        self.note(&format!("{place}: `{verb}`"), rule);
        if rule != Some(Rule::Allowed) {
            return;
        }
        for flag in &usage.flags {
            self.note(&format!("{place}: --{flag}"), verbs::option(&verb, flag));
        }
        if let StepVerb::Cluster(mut verb) = command.verb {
            verb.map_paths(&mut |path, used| {
                self.file(place, path, used);
                path.to_owned()
            });
        }
    }

    fn tool(&mut self, place: &str, words: &[String]) {
        self.tools.insert(words[0].clone());
        match tools::read(words) {
            Ok(tools::Named { files, hosts, has_chart: _ }) => {
                self.chart_hosts.extend(hosts.into_iter().map(str::to_owned));
                for file in files {
                    self.file(place, file.as_ref(), FileUse::Read);
                }
            }
            Err(tools::Unlisted(part)) => self.outside.push(format!("{place}: {} with {part} {UNLISTED}", words[0])),
        }
    }

    fn file(&mut self, place: &str, named: &Path, used: FileUse) {
        match (used, self.bounds.find(named)) {
            (FileUse::Write, _) => self.outside.push(format!("{place}: writes {} on this machine", named.display())),
            _ if named == Path::new("-") => self.outside.push(format!("{place}: reads your standard input")),
            (_, None) => self.outside.push(format!("{place}: reads {} of this machine", named.display())),
            (FileUse::Kustomize, Some(dir)) => self.kustomizations.push((place.to_owned(), dir)),
            (FileUse::Read, Some(_)) => {}
        }
    }

    fn note(&mut self, subject: &str, rule: Option<Rule>) {
        match rule {
            Some(Rule::Allowed) => {}
            Some(Rule::Refused(reason)) => self.outside.push(format!("{subject} {reason}")),
            None => self.outside.push(format!("{subject} {UNLISTED}")),
        }
    }
}
