//! The verbs of `fault` that begin and end faults, with their arguments.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use disk_model::{Pattern, Verb};
use fault_hooks::{FailedResponse, RequestPattern};

use crate::arguments::{
    Account, AccountView, DamageKind, DiskState, Group, Links, PowerCut, Process, ProcessOrPod, Repetition, ShortTime,
    Timing, VolumeState, parse_offset, parse_path_in_volume, parse_percent, parse_permille, parse_positive_size,
};
use crate::{Target, Targets};

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum Injection {
    /// Cut the links of a server, a node or a pod: fault partition n1.
    Partition(Links),
    /// Isolate a group of servers and nodes, or of pods, from all others: fault split s3,n1,n2.
    Split {
        /// The servers and nodes of one side, or its pods.
        #[arg(value_name = "NAMES")]
        side: Targets,
        /// The other side [default: all other servers and nodes, or all other pods of the namespace].
        #[arg(long, value_delimiter = ',', value_name = "NAMES")]
        from: Vec<Target>,
        #[command(flatten)]
        timing: Timing,
    },
    /// Split a group into two halves that can both reach its middle member: fault bridge pods with app=db.
    Bridge(Group),
    /// Partition a group so that each member sees a different majority: fault ring pods with app=db.
    Ring(Group),
    /// Delay the links of a server, a node or a pod: fault delay n1 200ms. It replaces an earlier delay of the same links.
    Delay {
        #[command(flatten)]
        links: Links,
        /// Latency to add.
        #[arg(value_name = "TIME")]
        by: ShortTime,
        /// Vary each delay by up to this time, which reorders the packets of pods.
        #[arg(long, value_name = "TIME")]
        jitter: Option<ShortTime>,
    },
    /// Drop packets of a server, a node or a pod: fault loss pod/web-0 10%. It replaces an earlier loss of the same
    /// links.
    Loss {
        #[command(flatten)]
        links: Links,
        /// Share of the packets that are lost, from 0.1% to 99.9%.
        #[arg(value_name = "PERCENT", value_parser = parse_permille)]
        permille: u32,
    },
    /// Limit the bandwidth of a server, a node or a pod: fault bandwidth s2 64Ki.
    Bandwidth {
        #[command(flatten)]
        links: Links,
        /// Bytes per second, in each direction.
        #[arg(value_name = "SIZE", value_parser = parse_positive_size)]
        bytes_per_s: u64,
    },
    /// Reset all connections of a server, an agent or a pod; new ones work at once.
    Reset {
        /// A server (s1), the agent of a node (n1), or a pod (pod/web-0).
        target: Targets,
        #[command(flatten)]
        repetition: Repetition,
    },
    /// Make the disk of a server or an agent full, slow or failing: fault disk s2 slow 50ms.
    ///
    /// This affects a server's journal or an agent's ledger, but no volumes. If the process exits, it is restarted when
    /// the fault ends.
    Disk {
        #[command(flatten)]
        process: Process,
        /// The fault.
        #[arg(value_enum)]
        state: DiskState,
        /// With `slow`: latency to add to each sync.
        #[arg(value_name = "TIME", required_if_eq("state", "slow"))]
        sync_time: Option<ShortTime>,
    },
    /// Make the volumes of a pod full, slow or failing: fault volume pod/db-0 full.
    ///
    /// The volumes need the storage class `fuse`; `full` and `fail` also work on `loop`. When `fail` ends, the
    /// containers are killed and start with the volume mounted again.
    Volume {
        /// A pod, such as pod/db-0.
        target: Targets,
        /// The fault.
        #[arg(value_enum)]
        state: VolumeState,
        /// With `slow`: latency to add to each sync.
        #[arg(value_name = "TIME", required_if_eq("state", "slow"))]
        sync_time: Option<ShortTime>,
        /// With `fail-sync`: only a file with this path from the root of the volume; * matches any characters.
        #[arg(long, value_name = "PATTERN", value_parser = |path: &str| Pattern::new(Verb::Sync, path))]
        path: Option<Pattern>,
        /// Only the volume that has this name in the pod [default: all its persistent volumes].
        #[arg(long, value_name = "NAME")]
        volume: Option<String>,
        #[command(flatten)]
        timing: Timing,
    },
    /// Corrupt or truncate a file in a pod's volume: fault damage pod/db-0 wal/1.log bit.
    Damage {
        /// A pod, such as pod/db-0.
        target: Targets,
        /// The file, relative to the volume's root. For a directory, such as `.`, the seed chooses a file below it.
        #[arg(value_parser = parse_path_in_volume)]
        path: PathBuf,
        /// The damage.
        #[arg(value_enum)]
        damage: DamageKind,
        /// The name of the volume in the pod, if it has several claims.
        #[arg(long, value_name = "NAME")]
        volume: Option<String>,
        /// The seed that chooses where to damage the file [default: derived from the scenario's seed, or random].
        #[arg(long, value_name = "NUMBER")]
        seed: Option<u64>,
        #[command(flatten)]
        repetition: Repetition,
    },
    /// Skew the wall clock of a server, an agent or a pod: fault clock s2 +1h.
    ///
    /// A pod needs the annotation holdfast.dev/fake-clock: "true", which preloads libfaketime. Static binaries and Go
    /// programs are rejected.
    Clock {
        #[command(flatten)]
        process: ProcessOrPod,
        /// How far the clock is ahead (+1h) or behind (-30s).
        #[arg(value_name = "OFFSET", allow_hyphen_values = true, value_parser = parse_offset)]
        ahead_ms: i64,
    },
    /// Throttle the CPU of a server, an agent or a pod: fault cpu s1 10%.
    Cpu {
        /// A server (s1), the agent of a node (n1), or a pod (pod/web-0).
        target: Targets,
        /// Share of each 100 ms in which it runs, from 1% to 99%.
        #[arg(value_name = "PERCENT", value_parser = parse_percent)]
        percent: u32,
        #[command(flatten)]
        timing: Timing,
    },
    /// Lower the memory limit of a pod's containers: fault memory pod/web-0 8Mi.
    Memory {
        /// A pod, such as pod/web-0.
        target: Targets,
        /// The limit of each container; a container that needs more is killed.
        #[arg(value_name = "SIZE", value_parser = parse_positive_size)]
        bytes: u64,
        #[command(flatten)]
        timing: Timing,
    },
    /// Kill the containers of a pod; its agent starts them again.
    ///
    /// With an account and --after, the fault waits for that write. The write is committed, and its pod is killed before it
    /// gets a response: fault crash account/operator --after 'create secrets/tls'.
    Crash {
        /// A pod (pod/web-0), or a service account (account/operator, account/NAMESPACE/operator).
        target: Targets,
        /// The write to wait for: an API verb and KIND, KIND/NAME or KIND/NAME/SUBRESOURCE.
        #[arg(long, value_name = "WRITE")]
        after: Option<RequestPattern>,
        /// With --after: wait for this many such writes [default: 1].
        #[arg(long, value_name = "COUNT", requires = "after", value_parser = clap::value_parser!(u32).range(1..=10_000))]
        nth: Option<u32>,
        /// Kill only this container.
        #[arg(short, long, value_name = "NAME")]
        container: Option<String>,
        /// Restart the containers at once, and do not lengthen the back-off of later restarts.
        #[arg(long, conflicts_with_all = ["after", "nth"])]
        no_backoff: bool,
        #[command(flatten)]
        repetition: Repetition,
    },
    /// Restart an operator with a stale cache of one kind: fault stale account/operator stores --at -1m.
    ///
    /// The operator's pods are killed. Its list requests with resourceVersion=0 then return the state at the time of
    /// --at, and its watches send the later changes only when the fault ends.
    Stale {
        #[command(flatten)]
        view: AccountView,
        /// The moment: a revision (327), -30s, +10s, or a time in UTC. In a scenario also the name of an earlier step.
        #[arg(long, value_name = "MOMENT", allow_hyphen_values = true)]
        at: String,
    },
    /// Make an operator miss the watch events of one kind: fault lag account/operator stores --for 20s.
    ///
    /// Its watches send nothing. When the fault ends they expire, so it lists again, and never sees the states in between.
    Lag(AccountView),
    /// Fail one of an operator's API requests: fault fail account/operator 500 --request 'create secrets'.
    ///
    /// The fault waits for a get, for a list, or for a write that would change something.
    Fail {
        /// A service account: account/operator or account/NAMESPACE/operator.
        account: Targets,
        /// 409, 429 or 500 before the request has an effect, or `lost` for a timeout after it.
        response: FailedResponse,
        /// The request to fail: an API verb and KIND, KIND/NAME or KIND/NAME/SUBRESOURCE.
        #[arg(long, value_parser = RequestPattern::parse_any)]
        request: RequestPattern,
        /// Fail the Nth matching request [default: 1].
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=10_000))]
        nth: Option<u32>,
        #[command(flatten)]
        repetition: Repetition,
    },
    /// Stop an operator, and restart it when the fault ends: fault down account/operator --for 20s.
    Down(Account),
    /// Isolate an operator's leader from the API: fault isolate account/operator --for 30s.
    ///
    /// The leader is the pod that last renewed a Lease. Its requests time out, and its watches are delayed.
    Isolate(Account),
    /// End one fault, or all faults except kills, shutdowns, power losses and pauses.
    Heal {
        /// A server (s1), a node (n1), a pod (pod/web-0), an account (account/operator), or the ID of a fault in `fault list` [default: all].
        target: Option<Targets>,
    },
    /// Kill a server or the agent of a node; the pods keep running.
    Kill(Process),
    /// Shut a node down: its pods stop and start on other nodes.
    ///
    /// The pods get the agent's shutdown grace period to stop. Then the agent exits. `fault restart NODE --new-boot`
    /// starts the node again.
    Shutdown(Process),
    /// Cut the power of nodes: their processes die, and their volumes lose unsynced data.
    ///
    /// All of them lose power at the same moment. They start again with a new boot id: at once, or after the time of --for.
    /// Their volumes must be of the class `fuse` or `loop`; --after and --torn need `fuse`.
    PowerLoss {
        /// Nodes, such as n1, nodes or node of pod/db-0.
        #[arg(value_name = "NODE", required = true)]
        targets: Vec<Targets>,
        #[command(flatten)]
        cut: PowerCut,
        #[command(flatten)]
        timing: Timing,
    },
    /// Restart a server or the agent of a node.
    Restart {
        /// A server (s1) or a node (n1).
        target: Targets,
        /// Simulate a reboot of the node: also kill its pods. They can start on other nodes even if the node is partitioned.
        #[arg(long)]
        new_boot: bool,
        #[command(flatten)]
        repetition: Repetition,
    },
    /// Pause a server, the agent of a node, or all processes of a pod.
    Pause(ProcessOrPod),
    /// Resume a paused server, agent or pod.
    Resume {
        /// A server (s1), a node (n1) or a pod (pod/web-0).
        target: Targets,
    },
    /// End all faults except for kills and shutdowns.
    Clear {
        /// Also restart the servers and nodes that were killed or shut down.
        #[arg(long)]
        all: bool,
    },
}

/// The options for time that a command has.
enum Schedule<'a> {
    /// The fault lasts until its time is over, or until a later command ends it.
    Lasting(&'a mut Timing, Remedy),
    Momentary(Repetition),
    Once,
}

/// The verb that ends a fault which has no `--for`.
#[derive(Clone, Copy)]
enum Remedy {
    Heal,
    Resume,
    Restart,
    /// It is over at once.
    None,
}

impl Injection {
    /// The names of the verbs that begin a fault.
    pub fn verbs_that_inject() -> Vec<String> {
        let all = Self::augment_subcommands(clap::Command::new("fault"));
        let names = all.get_subcommands().map(|verb| verb.get_name().to_owned());
        names.filter(|name| !["heal", "resume", "clear"].contains(&name.as_str())).collect()
    }

    /// The arguments that most verbs have: their targets, and their times.
    fn parts(&mut self) -> (Option<&mut Vec<Target>>, Schedule<'_>) {
        let (targets, schedule) = match self {
            Self::Partition(Links { target, timing, .. })
            | Self::Delay { links: Links { target, timing, .. }, .. }
            | Self::Loss { links: Links { target, timing, .. }, .. }
            | Self::Bandwidth { links: Links { target, timing, .. }, .. }
            | Self::Split { side: target, timing, .. }
            | Self::Stale { view: AccountView { account: target, timing, .. }, .. }
            | Self::Lag(AccountView { account: target, timing, .. })
            | Self::Down(Account { account: target, timing })
            | Self::Isolate(Account { account: target, timing })
            | Self::Bridge(Group { members: target, timing })
            | Self::Ring(Group { members: target, timing })
            | Self::Cpu { target, timing, .. }
            | Self::Memory { target, timing, .. }
            | Self::Disk { process: Process { target, timing }, .. }
            | Self::Volume { target, timing, .. }
            | Self::Clock { process: ProcessOrPod { target, timing }, .. } => {
                (target, Schedule::Lasting(timing, Remedy::Heal))
            }
            Self::Kill(Process { target, timing }) | Self::Shutdown(Process { target, timing }) => {
                (target, Schedule::Lasting(timing, Remedy::Restart))
            }
            Self::Pause(ProcessOrPod { target, timing }) => (target, Schedule::Lasting(timing, Remedy::Resume)),
            Self::PowerLoss { targets, timing, .. } => {
                // Several arguments mean the same as one with commas.
                *targets = vec![Targets(targets.drain(..).flat_map(|one| one.0).collect())];
                (&mut targets[0], Schedule::Lasting(timing, Remedy::None))
            }
            Self::Damage { target, repetition, .. }
            | Self::Reset { target, repetition }
            | Self::Fail { account: target, repetition, .. }
            | Self::Crash { target, repetition, .. }
            | Self::Restart { target, repetition, .. } => (target, Schedule::Momentary(*repetition)),
            Self::Heal { target: Some(target) } | Self::Resume { target } => (target, Schedule::Once),
            Self::Heal { target: None } | Self::Clear { .. } => return (None, Schedule::Once),
        };
        (Some(&mut targets.0), schedule)
    }

    /// The targets in its first argument.
    pub fn targets(&self) -> Vec<Target> {
        self.clone().parts().0.map(std::mem::take).unwrap_or_default()
    }

    pub fn targets_mut(&mut self) -> Option<&mut Vec<Target>> {
        self.parts().0
    }

    /// The time of `--for`, if the verb takes that flag.
    pub fn for_ms_mut(&mut self) -> Option<&mut Option<u64>> {
        match self.parts().1 {
            Schedule::Lasting(timing, _) => Some(&mut timing.for_ms),
            Schedule::Momentary(_) | Schedule::Once => None,
        }
    }

    /// The time after which the fault ends by itself.
    pub fn for_ms(&self) -> Option<u64> {
        *self.clone().for_ms_mut()?
    }

    /// Whether it takes `--for`. The other commands are over at once.
    pub fn may_last(&self) -> bool {
        self.clone().for_ms_mut().is_some()
    }

    /// Whether this command ends the fault of an earlier one, which has the same targets and no `--for`.
    pub fn ends(&self, earlier: &Self) -> bool {
        let is_remedy = match earlier.clone().parts().1 {
            Schedule::Lasting(_, Remedy::Heal) => matches!(self, Self::Heal { .. }),
            Schedule::Lasting(_, Remedy::Resume) => matches!(self, Self::Resume { .. }),
            Schedule::Lasting(_, Remedy::Restart) => matches!(self, Self::Restart { .. }),
            Schedule::Lasting(_, Remedy::None) | Schedule::Momentary(_) | Schedule::Once => false,
        };
        is_remedy && earlier.for_ms().is_none() && self.targets() == earlier.targets()
    }

    /// How often the command is executed.
    pub fn repetition(&self) -> Repetition {
        match self.clone().parts().1 {
            Schedule::Lasting(timing, _) => timing.repetition,
            Schedule::Momentary(repetition) => repetition,
            Schedule::Once => Repetition::default(),
        }
    }

    /// A time that has no unit, and so means seconds, in a place where milliseconds are usual.
    pub fn time_without_unit(&self) -> Option<ShortTime> {
        let times = match *self {
            Self::Delay { by, jitter, .. } => [Some(by), jitter],
            Self::Disk { sync_time, .. } | Self::Volume { sync_time, .. } => [sync_time, None],
            _ => return None,
        };
        times.into_iter().flatten().find(|time| !time.has_unit)
    }

    /// How long to wait for a repetition, when the one before has just been injected. `elapsed` counts from the first one. Repetitions
    /// that are late catch up, but overlap only if they were planned to.
    #[must_use]
    pub fn pause_before(&self, round: u32, elapsed: Duration) -> Duration {
        let every_ms = self.repetition().every.unwrap_or(0);
        let former_ms = self.for_ms().filter(|for_ms| round > 0 && *for_ms < every_ms).unwrap_or(0);
        let planned = Duration::from_millis(every_ms).saturating_mul(round);
        planned.saturating_sub(elapsed).max(Duration::from_millis(former_ms))
    }

    /// Whether the command ends all kills and shutdowns before its requests.
    pub const fn restarts_all(&self) -> bool {
        matches!(self, Self::Clear { all: true })
    }

    /// The command with this seed, if it takes one and has none.
    #[must_use]
    pub fn with_seed(&self, drawn: u64) -> Self {
        let mut injection = self.clone();
        if let Self::Damage { seed, .. } | Self::PowerLoss { cut: PowerCut { torn: true, seed, .. }, .. } =
            &mut injection
        {
            seed.get_or_insert(drawn);
        }
        injection
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::FromArgMatches as _;

    #[test]
    fn a_late_repetition_waits_for_the_end_of_the_one_before() {
        for (lasts, round, elapsed, pause) in
            [("2s", 0, 0, 0), ("2s", 1, 1, 9), ("2s", 1, 9, 2), ("2s", 2, 60, 2), ("15s", 1, 1, 9)]
        {
            let command = Injection::augment_subcommands(clap::Command::new("fault"));
            let matches =
                command.try_get_matches_from(["fault", "pause", "n1", "--every=10s", "--for", lasts]).unwrap();
            let found =
                Injection::from_arg_matches(&matches).unwrap().pause_before(round, Duration::from_secs(elapsed));
            assert_eq!(found, Duration::from_secs(pause), "{lasts}, round {round}, after {elapsed} s");
        }
    }
}
