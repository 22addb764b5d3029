//! The limits of a confined run, which docs/reference/confinement.md describes. Only listed fields, verbs and options are allowed.
//! The pods are checked by their nodes, in `agent::confinement`.

mod review;
#[cfg(test)]
mod tests;
mod tools;
mod verbs;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use console::error::CliError;
use console::print;
use local_cluster::{NetworkChoice, UpOptions};
use timeline::Timeline;
use timeline::source::Source;

use self::review::Review;
pub use self::tools::reads_chart;
use super::{Scenario, without_dots};

pub(super) const TRUST_HINT: &str = "if you trust its sender, --trust runs the archive with all your rights";
const REGISTRIES_MAX: usize = 32;

/// The files that a scenario may name.
#[derive(Clone, Debug)]
pub struct Bounds {
    pub root: PathBuf,
    /// The directory of the scenario, relative to `root`.
    dir: PathBuf,
}

impl Bounds {
    pub(super) fn new(root: PathBuf, dir: &Path) -> Self {
        Self { root, dir: dir.to_owned() }
    }

    /// Resolves a path, or returns `None` if it leaves the archive. An unpacked archive has no links, and no confined step can
    /// add one.
    pub(super) fn find(&self, named: &Path) -> Option<PathBuf> {
        let path = without_dots(&self.dir.join(named));
        (path.is_relative() && !path.starts_with("..")).then(|| self.root.join(path))
    }
}

#[derive(Debug)]
pub struct Confinement {
    pub bounds: Bounds,
    /// The home directory of kubectl and Helm, which has no logins and no plugins.
    pub home: PathBuf,
    registries: BTreeSet<String>,
    mirrors: Vec<String>,
    chart_hosts: BTreeSet<String>,
}

impl Confinement {
    /// Confines a scenario. The error has a line for each part that cannot run confined.
    pub(super) fn new(
        scenario: &Scenario,
        bounds: Bounds,
        registries: BTreeSet<String>,
        home: PathBuf,
    ) -> Result<Self, Vec<String>> {
        let mut review = Review::new(&bounds);
        review.scenario(scenario);
        let mut refusals = review.refusals();
        if registries.len() > REGISTRIES_MAX || registries.iter().any(|host| !tools::is_host(host)) {
            refusals.push(format!("registries: expected at most {REGISTRIES_MAX}, each as HOST[:PORT]"));
        }
        let Review { mirrors, chart_hosts, .. } = review;
        if refusals.is_empty() { Ok(Self { bounds, home, registries, mirrors, chart_hosts }) } else { Err(refusals) }
    }

    /// Prints the hosts that the run may contact.
    pub fn announce(&self) {
        print::note(
            "the archive runs confined: it gets none of your files and logins, but its pods can use the network",
        );
        for (subject, hosts) in [
            ("registries of images", Vec::from_iter(self.registries.clone())),
            ("their mirrors", self.mirrors.clone()),
            ("sources of charts", Vec::from_iter(self.chart_hosts.clone())),
        ] {
            if !hosts.is_empty() {
                print::note(format!("{subject}: {}", hosts.join(", ")));
            }
        }
    }

    /// Changes the options so that the cluster starts only with sandboxes and pod networks.
    pub fn restrict(&self, given: UpOptions) -> UpOptions {
        let flags = ["--runtime=sandbox", "--confined"].map(str::to_owned);
        let registries = self.registries.iter().map(|registry| format!("--allow-registry={registry}"));
        UpOptions {
            network: Some(NetworkChoice::Pods),
            server_arguments: vec!["--confined".into()],
            agent_arguments: flags.into_iter().chain(registries).map(Into::into).collect(),
            allows_privileged: false,
            ..given
        }
    }

    /// Checks a command line again after the picks are substituted, because a pod name could end up in any argument.
    pub(super) fn check_command(&self, words: &[String]) -> Result<(), CliError> {
        self.check(|review| review.command("do", words))
    }

    /// Checks the loads again, with the values of the picks.
    pub fn check_loads(&self, scenario: &Scenario) -> Result<(), CliError> {
        self.check(|review| scenario.loads.iter().for_each(|load| review.load(load)))
    }

    fn check(&self, look: impl FnOnce(&mut Review<'_>)) -> Result<(), CliError> {
        let mut review = Review::new(&self.bounds);
        look(&mut review);
        let mut details = review.refusals();
        details
            .extend(review.chart_hosts.difference(&self.chart_hosts).map(|host| format!("{host} was not named first")));
        if details.is_empty() {
            Ok(())
        } else {
            Err(CliError { details, ..CliError::refused("it cannot run confined") })
        }
    }
}

/// Fails if a node has refused a pod. Such a run differs from the archived one, so it must not pass.
pub fn check_pods(timeline: &Timeline) -> Result<(), CliError> {
    let mut refused = BTreeMap::new();
    for (_, pod) in timeline.pod_versions() {
        let mut waiting = pod.container_statuses().filter_map(|one| one.state.as_ref()?.waiting.as_ref());
        if waiting.any(|waiting| waiting.reason == agent::confinement::REASON) {
            refused.entry(pod.key.clone()).or_insert_with(|| format!("pod/{}: {}", pod.key.name, pod.status.message));
        }
    }
    if refused.is_empty() {
        return Ok(());
    }
    let details = refused.into_values().collect();
    Err(CliError { details, ..CliError::refused("these pods cannot run confined") }.hint(TRUST_HINT))
}

/// Prints the parts of an unconfined scenario that act outside of sandboxes.
pub fn announce_rights(source: &Source, scenario: &Scenario) {
    let bounds = Bounds::new(source.dir().to_owned(), Path::new(""));
    let mut review = Review::new(&bounds);
    review.scenario(scenario);
    let mut lines = review.outside;
    lines.extend(review.tools.iter().map(|tool| format!("steps run {tool}")));
    for line in lines {
        print::note(format!("outside of sandboxes, with your rights: {line}"));
    }
}
