//! The events of a check: when each can be tried, its steps, and the evidence that it needs to pass.

use std::fmt;

use clap::ValueEnum;
use domain::profile::Profile;
use faults::arguments::{Links, PowerCut, ProcessOrPod, Timing};
use faults::{FaultLine, Injection, Selector, Share, SomePods, Targets};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::discovery::Target;
use super::scenario_builder::{LOAD, NODE, REPLICA, command_in, main_pick};
use crate::run::disks::DiskFaults;
use crate::scenario::expectation::{ANSWERED, KUBERNETES_ACCEPTS, LOGIN_KEPT};
use crate::scenario::planned::{Action, PlannedStep, REMOVAL_MS, optional};
use crate::scenario::writing;
use crate::scenario::yaml::Yaml;

/// How long each pod of a rollout or a drain may take to become ready, unless `--timeout` says so.
pub(super) const POD_READY_MS_DEFAULT: u64 = 60_000;

/// In the order of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Event {
    /// Each installation begins with it. It has a row only if it does not pass.
    #[value(skip)]
    NoFault,
    CrashPrimary,
    CrashReplica,
    CrashAll,
    DeletePod,
    DeleteAll,
    RollingRestart,
    Drain,
    PausePrimary,
    PartitionPrimary,
    PowerLoss,
    Upgrade,
    /// The row of `--search`.
    #[value(skip)]
    Search,
}

/// An event as it was run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TriedEvent {
    pub(super) event: Event,
    /// The length of a pause or a partition, once it is over.
    pub(super) for_ms: Option<u64>,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hidden = if *self == Self::Search { "search" } else { "no-fault" };
        f.write_str(self.to_possible_value().as_ref().map_or(hidden, |value| value.get_name()))
    }
}

impl Serialize for Event {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Validates `EVENT:FAILURE`.
pub(super) fn validate_accepted(text: &str) -> Result<(), String> {
    crate::accepted::validate_scoped::<Event>(text, "event", "crash-all:lost-writes")
}

impl Event {
    /// The names under which its failures can be accepted.
    pub(super) fn scopes(self) -> Vec<String> {
        Vec::from_iter(self.to_possible_value().map(|_| self.to_string()))
    }

    pub(super) const fn lasts(self) -> bool {
        matches!(self, Self::PausePrimary | Self::PartitionPrimary)
    }

    pub(super) fn title(self, target: &Target) -> String {
        let pod = match &target.primaries {
            _ if target.pods.names.len() == 1 => "the only pod",
            Some(primaries) if primaries.len() == 1 => "the primary",
            Some(_) => "a primary",
            None => "one pod",
        };
        match self {
            Self::NoFault => "no fault".to_owned(),
            Self::CrashPrimary => format!("crash of {pod}"),
            Self::CrashReplica => "crash of a replica".to_owned(),
            Self::CrashAll => "crash of all pods".to_owned(),
            Self::DeletePod => format!("deletion of {pod}"),
            Self::DeleteAll => "deletion of all pods".to_owned(),
            Self::RollingRestart => "rolling restart".to_owned(),
            Self::Drain => "drain of a node".to_owned(),
            Self::PausePrimary => format!("pause of {pod}"),
            Self::PartitionPrimary => format!("partition of {pod}"),
            Self::PowerLoss => "power loss of a node".to_owned(),
            Self::Upgrade => "upgrade".to_owned(),
            Self::Search => "search for faults".to_owned(),
        }
    }

    /// The reason why it cannot be tried. `has_networks`: whether pods have networks of their own.
    pub(super) fn obstacle(self, target: &Target, has_networks: bool) -> Option<&'static str> {
        let pods = &target.pods;
        Some(match self {
            Self::CrashReplica | Self::CrashAll | Self::DeleteAll | Self::PartitionPrimary if pods.names.len() == 1 => {
                "there is only one pod"
            }
            Self::CrashReplica if target.primaries.is_none() => "the roles of the pods are unknown",
            Self::CrashReplica if !target.has_replica() => "each pod is a primary",
            Self::DeletePod | Self::DeleteAll | Self::Drain | Self::PowerLoss if pods.are_bare => {
                "nothing would replace a pod without a controller"
            }
            Self::RollingRestart if pods.workloads.is_empty() => "the pods have no StatefulSet or Deployment",
            Self::RollingRestart if pods.workloads.values().all(|is_rolling| !is_rolling) => {
                "the update strategy is OnDelete"
            }
            Self::PartitionPrimary if !has_networks => "pods have no networks of their own here",
            Self::PowerLoss if target.disk_faults == DiskFaults::None => {
                "it needs volumes, all of the class fuse or loop"
            }
            _ => return None,
        })
    }

    /// The reason why it counts as not tried if it has hit no pod with data. Without one, such a row is undecided.
    pub(super) const fn reason_for_miss(self, has_failed_step: bool) -> Option<&'static str> {
        match (self, has_failed_step) {
            (Self::Drain, _) => Some("the drain has evicted no pod with data"),
            (Self::PartitionPrimary, false) => Some("the pod exchanges no packets with others"),
            (Self::RollingRestart, false) => Some("the restart has replaced no pod with data"),
            (Self::Upgrade, false) => Some("the upgrade has replaced no pod with data"),
            _ => None,
        }
    }

    /// Its expectations, besides those of every event.
    pub(super) fn expectations(self, target: &Target) -> Vec<Value> {
        let has_load = target.pods.protocol.is_some();
        match self {
            Self::NoFault if has_load => vec![json!({"always": LOAD, "is": ANSWERED})],
            Self::Upgrade => {
                let mut all = vec![json!({"succeeds": self}), json!({"always": KUBERNETES_ACCEPTS})];
                if has_load && target.login.password.is_some() {
                    all.push(json!({"always": LOAD, "is": LOGIN_KEPT}));
                }
                all
            }
            _ => Vec::new(),
        }
    }

    /// The picks that its steps use.
    pub(super) fn picks(self, target: &Target) -> Vec<&'static str> {
        match self {
            Self::NoFault | Self::CrashAll | Self::DeleteAll | Self::RollingRestart | Self::Upgrade => Vec::new(),
            Self::CrashReplica => vec![main_pick(target), REPLICA],
            Self::Drain => vec![main_pick(target), NODE],
            _ => vec![main_pick(target)],
        }
    }
}

/// Writes the steps of events.
pub(super) struct Script<'a> {
    pub(super) target: &'a Target,
    pub(super) nodes: u64,
    pub(super) profile: Profile,
    pub(super) pod_ready_ms: u64,
    pub(super) upgrade: PlannedStep,
}

impl Script<'_> {
    pub(super) fn steps(&self, TriedEvent { event, for_ms }: TriedEvent) -> Vec<PlannedStep> {
        let pods = &self.target.pods;
        let main = main_pick(self.target);
        let pod = |prefix: &str, pick: &str| Targets(vec![faults::Target::from(&*format!("{prefix}pod/{{{pick}}}"))]);
        let timing = Timing::once(for_ms);
        let crash = |target| {
            let repetition = timing.repetition;
            self.fault(Injection::Crash {
                target,
                after: None,
                nth: None,
                container: None,
                // In Kubernetes the crash counts, so a container that fails at its next start has to wait.
                no_backoff: self.profile == Profile::Quick,
                repetition,
            })
        };
        let rolling = || pods.workloads.iter().filter(|(_, is_rolling)| **is_rolling).map(|(name, _)| name);
        let mut steps = match event {
            Event::NoFault | Event::Search => return vec![PlannedStep::idle()],
            Event::CrashPrimary => vec![crash(pod("", main))],
            Event::CrashReplica => vec![crash(pod("", REPLICA))],
            Event::CrashAll => {
                let all = SomePods { share: Share::All, namespace: String::new(), labels: pods.labels.clone() };
                vec![crash(Targets(vec![faults::Target::Selector(Selector::Pods(all))]))]
            }
            Event::DeletePod => vec![command_in(&pods.namespace, &format!("delete pod {{{main}}}"))],
            Event::DeleteAll => {
                let words = ["delete", "pods", "-l", &pods.labels, "-n", &pods.namespace];
                vec![PlannedStep::new(Action::Other(words.map(str::to_owned).to_vec()))]
            }
            Event::RollingRestart => {
                let restarts = rolling().map(|name| command_in(&pods.namespace, &format!("rollout restart {name}")));
                restarts.chain(rolling().map(|name| self.rollout_status(name))).collect()
            }
            Event::Drain => {
                // A disruption budget lets the pods of a node go one after another, or not at all.
                let others = (pods.names.len() as u64).div_ceil(self.nodes) - 1;
                let timeout = writing::time(pods.grace_ms_of_all + REMOVAL_MS + others * self.replacement_ms());
                let drain = PlannedStep::command(&format!("drain {{{NODE}}} --timeout {timeout}"));
                vec![optional(drain), PlannedStep::command(&format!("uncordon {{{NODE}}}"))]
            }
            Event::PausePrimary => vec![self.fault(Injection::Pause(ProcessOrPod { target: pod("", main), timing }))],
            Event::PartitionPrimary => vec![self.fault(Injection::Partition(Links::of(pod("", main), timing)))],
            Event::PowerLoss => vec![self.fault(Injection::PowerLoss {
                targets: vec![pod("node of ", main)],
                cut: PowerCut::default(),
                timing,
            })],
            Event::Upgrade => {
                let mut upgrade = optional(self.upgrade.clone());
                upgrade.name = Some(event.to_string().into());
                [upgrade].into_iter().chain(rolling().map(|name| self.rollout_status(name))).collect()
            }
        };
        let picks: Vec<Yaml> = event.picks(self.target).into_iter().map(|name| name.to_owned().into()).collect();
        steps[0].pick = (!picks.is_empty()).then_some(Yaml::List(picks));
        steps[0].require_hit(pods.as_words());
        steps
    }

    fn fault(&self, injection: Injection) -> PlannedStep {
        let mut line = FaultLine::from(injection);
        line.namespace = Some(self.target.pods.namespace.clone()).filter(|name| name != "default");
        PlannedStep::fault(line)
    }

    fn replacement_ms(&self) -> u64 {
        self.target.pods.grace_ms + self.pod_ready_ms
    }

    /// If it times out, the expectation `recovers` says why.
    fn rollout_status(&self, workload: &str) -> PlannedStep {
        let timeout = writing::time(self.target.pods.names.len() as u64 * self.replacement_ms());
        optional(command_in(&self.target.pods.namespace, &format!("rollout status {workload} --timeout {timeout}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accepted::parse_lines;

    #[test]
    fn a_file_names_failures_among_comments() {
        let names =
            parse_lines("# a cache\n\n crash-all:lost-writes # by design\r\nupgrade:rejected", validate_accepted);
        assert_eq!(names.unwrap(), ["crash-all:lost-writes", "upgrade:rejected"]);
        for (text, reason) in [
            ("\ncrash-all", "line 2: expected EVENT:FAILURE"),
            ("crash:lost-writes", "unknown event \"crash\": expected crash-primary, "),
            ("no-fault:lost-writes", "unknown event"),
            ("drain:broken-promise", "unknown failure"),
        ] {
            assert!(parse_lines(text, validate_accepted).unwrap_err().contains(reason), "{text}");
        }
    }
}
