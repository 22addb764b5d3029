//! The events of a check: when each can be tried, and the evidence that it needs to pass. `script/` has their steps.

use std::collections::BTreeSet;
use std::fmt;

use clap::ValueEnum;
use serde::{Serialize, Serializer};

use super::discovery::Target;
use crate::run::disks::DiskFaults;
use crate::scenario::planned::PlannedStep;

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
    LosePrimaryVolume,
    LoseReplicaVolume,
    LoseNode,
    StartCutOff,
    Scale,
    PowerLossAll,
    LaggingFailover,
    OperatorDown,
    OperatorCrash,
    // It comes after the others, in a cluster of its own.
    CrashStates,
    /// The row of `--search`.
    #[value(skip)]
    Search,
}

/// An event as it was run.
#[derive(Clone, Debug)]
pub(super) struct TriedEvent {
    pub(super) event: Event,
    /// With the times that repeat it.
    pub(super) steps: Vec<PlannedStep>,
    /// The picks that these use.
    pub(super) picks: BTreeSet<&'static str>,
    /// The index of the step from which the times of the row count. Those before it only prepare the event.
    pub(super) first_step: usize,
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

    /// Whether a plain check leaves it out.
    pub(super) fn is_thorough(self) -> bool {
        self > Self::Upgrade
    }

    pub(super) const fn hits_operator(self) -> bool {
        matches!(self, Self::OperatorDown | Self::OperatorCrash)
    }

    /// How often it is tried while it passes quickly. What a crash or a power loss costs depends on the program's last flush.
    pub(super) const fn quick_runs(self) -> u32 {
        match self {
            Self::PowerLoss | Self::PowerLossAll => 3,
            Self::CrashPrimary | Self::CrashAll => 2,
            _ => 1,
        }
    }

    /// Whether its title has the length of its fault.
    pub(super) const fn lasts(self) -> bool {
        matches!(self, Self::PausePrimary | Self::PartitionPrimary | Self::LoseNode | Self::StartCutOff)
    }

    /// Whether it mostly takes longer than the others.
    pub(super) const fn is_slow(self) -> bool {
        self.lasts() || matches!(self, Self::RollingRestart | Self::LaggingFailover | Self::OperatorCrash)
    }

    pub(super) fn title(self, target: &Target) -> String {
        let pod = match &target.primaries {
            _ if target.pods.names.len() == 1 && target.companions.is_empty() => "the only pod",
            _ if target.pods.names.len() == 1 => "the database's pod",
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
            Self::Upgrade if target.adopts_fix => "upgrade from the earlier values".to_owned(),
            Self::Upgrade => "upgrade".to_owned(),
            Self::LosePrimaryVolume => format!("loss of {pod}'s volume"),
            Self::LoseReplicaVolume => "loss of a replica's volume".to_owned(),
            Self::LoseNode => "loss of a node".to_owned(),
            Self::StartCutOff => "start while cut off".to_owned(),
            Self::Scale => "scaling out and in".to_owned(),
            Self::PowerLossAll => "power loss of all nodes".to_owned(),
            Self::LaggingFailover => "failover with a lagging replica".to_owned(),
            Self::OperatorDown => "crash while the operator is down".to_owned(),
            Self::OperatorCrash => "operator's crash in a failover".to_owned(),
            Self::CrashStates => "states after a power loss".to_owned(),
            Self::Search => "search for faults".to_owned(),
        }
    }

    /// The reason why it cannot be tried, or why no such release could survive it.
    pub(super) fn obstacle(self, target: &Target) -> Option<&'static str> {
        use Event::{
            CrashAll, CrashReplica, DeleteAll, DeletePod, Drain, LaggingFailover, LoseNode, LosePrimaryVolume,
            LoseReplicaVolume, OperatorCrash, OperatorDown, PartitionPrimary, PowerLoss, PowerLossAll, RollingRestart,
            Scale, StartCutOff,
        };
        let pods = &target.pods;
        let is_alone = pods.names.len() == 1;
        let operator = target.operator.as_ref();
        Some(match self {
            OperatorDown | OperatorCrash if operator.is_none() => "no operator runs the pods",
            Self::CrashStates if !is_alone => "they are tried only for a single pod",
            Self::CrashStates if target.disk_faults != DiskFaults::All => "it needs a volume of the class fuse",
            Self::CrashStates if pods.protocol.is_none() => "there is no client",
            Self::CrashStates if pods.are_bare => "nothing would replace a pod without a controller",
            LosePrimaryVolume if is_alone => "no other pod has the data",
            CrashAll | DeleteAll | PowerLossAll if is_alone && target.companions.is_empty() => "there is only one pod",
            CrashReplica | PartitionPrimary | LoseReplicaVolume | StartCutOff | Scale | LaggingFailover
            | OperatorCrash
                if is_alone =>
            {
                "there is only one pod"
            }
            CrashReplica | LoseReplicaVolume | LaggingFailover | OperatorCrash if target.primaries.is_none() => {
                "the roles of the pods are unknown"
            }
            CrashReplica | LoseReplicaVolume | LaggingFailover | OperatorCrash if !target.has_replica() => {
                "each pod is a primary"
            }
            LosePrimaryVolume if target.is_sharded && !target.has_replica() => "no other pod has the data",
            Scale | LaggingFailover if target.is_sharded => "the database has shards",
            DeletePod | DeleteAll | Drain | PowerLoss | LoseNode | PowerLossAll | LaggingFailover if pods.are_bare => {
                "nothing would replace a pod without a controller"
            }
            RollingRestart if operator.is_some() => return None,
            Scale if operator.is_some_and(|one| one.object.as_ref().is_none_or(|object| object.replicas.is_none())) => {
                "no custom object has the subresource scale"
            }
            RollingRestart if pods.workloads.is_empty() => "the pods have no StatefulSet or Deployment",
            RollingRestart if pods.workloads.values().all(|is_rolling| !is_rolling) => {
                "the update strategy is OnDelete"
            }
            StartCutOff if pods.of_sets.len() < pods.names.len() => "the pods have no StatefulSet",
            LosePrimaryVolume | LoseReplicaVolume | Scale
                if pods.of_sets.len() < pods.names.len() && operator.is_none() =>
            {
                "the pods have no StatefulSet"
            }
            LosePrimaryVolume | LoseReplicaVolume if self.claim_prefixes(target).is_none() => {
                "the pods have no claims that are named after them"
            }
            PartitionPrimary | StartCutOff | LaggingFailover if !target.has_networks => {
                "pods have no networks of their own here"
            }
            LoseNode if !target.has_volumes && is_alone => "no volume and no other pod has the data",
            LoseNode if !target.has_volumes => return None,
            PowerLoss | LoseNode | PowerLossAll if target.disk_faults == DiskFaults::None => {
                "it needs volumes, all of the class fuse or loop"
            }
            _ => return None,
        })
    }

    /// The beginnings of the names of the claims that it deletes, if they are the same for each pod that it may hit.
    pub(super) fn claim_prefixes(self, target: &Target) -> Option<&[String]> {
        let pods: Vec<&String> = if self == Self::LoseReplicaVolume {
            target.replicas().collect()
        } else {
            target.victims().iter().collect()
        };
        let all: BTreeSet<Option<&[String]>> =
            pods.into_iter().map(|pod| target.pods.claim_prefixes.get(pod).map(Vec::as_slice)).collect();
        all.first().copied().flatten().filter(|prefixes| all.len() == 1 && !prefixes.is_empty())
    }

    /// The reason why it counts as not tried if it has hit no pod with data. Without one, such a row is undecided.
    pub(super) const fn reason_for_miss(self, has_failed_step: bool) -> Option<&'static str> {
        match (self, has_failed_step) {
            (Self::Drain, _) => Some("the drain has evicted no pod with data"),
            (Self::PartitionPrimary, false) => Some("the pod exchanges no packets with others"),
            (Self::RollingRestart, false) => Some("the restart has replaced no pod with data"),
            (Self::Upgrade, false) => Some("the upgrade has replaced no pod with data"),
            (Self::Scale, false) => Some("no further pod came and went; --nodes adds room for one"),
            (Self::OperatorCrash, false) => Some("the operator took no part in the failover"),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accepted::parse_lines;
    use crate::check::pods::SetMember;

    #[test]
    fn an_event_that_no_such_release_could_survive_is_not_tried() {
        let target = |count: usize, primaries: usize, is_sharded| {
            let names: Vec<String> = (0..count).map(|ordinal| format!("db-{ordinal}")).collect();
            let member = SetMember { set: "sts/db".into(), replicas: 2 };
            let mut target = Target { is_sharded, has_networks: true, has_volumes: true, ..Target::default() };
            (target.primaries, target.disk_faults) = (Some(names[..primaries].to_vec()), DiskFaults::All);
            target.pods.of_sets = names.iter().map(|name| (name.clone(), member.clone())).collect();
            target.pods.claim_prefixes = names.iter().map(|name| (name.clone(), vec!["data-".into()])).collect();
            target.pods.names = names;
            target
        };
        for (target, expected) in [
            (target(1, 1, false), "lose-node"),
            (target(2, 2, true), "lose-node start-cut-off power-loss-all"),
            (target(2, 2, false), "lose-primary-volume lose-node start-cut-off scale power-loss-all"),
            (
                Target { has_volumes: false, disk_faults: DiskFaults::None, has_networks: false, ..target(2, 1, true) },
                "lose-primary-volume lose-replica-volume lose-node",
            ),
        ] {
            let tried =
                Event::value_variants().iter().filter(|event| event.is_thorough() && event.obstacle(&target).is_none());
            assert_eq!(tried.map(Event::to_string).collect::<Vec<_>>().join(" "), expected);
        }
    }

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
