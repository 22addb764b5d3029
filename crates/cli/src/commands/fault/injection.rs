//! The verbs of `fault` that begin and end faults, and the requests to the launcher that they stand for.

use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use console::duration;
use console::error::CliError;
use fault_hooks::{DiskFault, WritePattern};
use local_cluster::{Damage, Endpoint, FaultKind, Request, VolumeFault};

use super::accounts::parse_account;
use super::names::Names;
use crate::output::parse_size;
use crate::selectors::Selector;

/// A clock is wrong by a year at most.
const CLOCK_MS_MAX: u64 = 366 * 86_400_000;
/// The range of the interval of `--every`.
const EVERY_MS: std::ops::RangeInclusive<u64> = 10..=86_400_000;

#[derive(Clone, Debug, Subcommand)]
pub enum Injection {
    /// Cut the links of a server, a node or a pod: fault partition n1.
    Partition(Links),
    /// Cut these servers and nodes, or these pods, off from all others, but not from each other: fault split s3,n1,n2.
    Split {
        /// The servers and nodes of one side, or its pods.
        #[arg(value_name = "NAMES")]
        side: String,
        /// The other side [default: all other servers and nodes, or all other pods of the namespace].
        #[arg(long, value_delimiter = ',', value_name = "NAMES")]
        from: Vec<String>,
        #[command(flatten)]
        timing: Timing,
    },
    /// Cut a group in halves that both reach its middle member: fault bridge pods with app=db.
    Bridge(Group),
    /// Let each member of a group reach another majority of it: fault ring pods with app=db.
    Ring(Group),
    /// Delay the links of a server, a node or a pod: fault delay n1 200ms. It replaces an earlier delay of the same links.
    Delay {
        #[command(flatten)]
        links: Links,
        /// Time by which everything arrives later.
        #[arg(value_name = "TIME", value_parser = duration::parse_short_ms)]
        by: u64,
        /// Make each delay shorter or longer by up to this time. Packets of pods then overtake each other.
        #[arg(long, value_name = "TIME", value_parser = duration::parse_short_ms)]
        jitter: Option<u64>,
    },
    /// Lose packets of a server, a node or a pod: fault loss pod/web-0 10%. It replaces an earlier loss of the same links.
    Loss {
        #[command(flatten)]
        links: Links,
        /// Share of the packets that are lost, from 0.1% to 99.9%.
        #[arg(value_name = "PERCENT", value_parser = parse_permille)]
        permille: u32,
    },
    /// Make the links of a server, a node or a pod narrow: fault bandwidth s2 64Ki.
    Bandwidth {
        #[command(flatten)]
        links: Links,
        /// Bytes that pass in a second, in each direction.
        #[arg(value_name = "SIZE", value_parser = parse_positive_size)]
        bytes_per_s: u64,
    },
    /// Break all connections of a server, an agent or a pod; new ones work at once.
    Reset {
        /// A server (s1), the agent of a node (n1), or a pod (pod/web-0).
        target: String,
        #[command(flatten)]
        repetition: Repetition,
    },
    /// Make the disk of a server or an agent full, slow or failing: fault disk s2 slow 50ms.
    ///
    /// The disk is that of the log of a server, or of the ledger of an agent; volumes are not affected. A process that ends
    /// because of it is started again when the fault ends.
    Disk {
        #[command(flatten)]
        process: Process,
        /// The fault.
        #[arg(value_enum)]
        state: DiskState,
        /// Time by which each sync of a slow disk takes longer.
        #[arg(value_name = "TIME", value_parser = duration::parse_short_ms, required_if_eq("state", "slow"))]
        sync_ms: Option<u64>,
    },
    /// Make the volumes of a pod full or failing: fault volume pod/db-0 full.
    ///
    /// They must be of the class `loop`. When a failure ends, the containers are killed and start with the volume mounted again.
    Volume {
        /// A pod, such as pod/db-0.
        target: String,
        /// The fault.
        #[arg(value_enum)]
        state: VolumeState,
        /// Only the volume that has this name in the pod [default: those of all its claims].
        #[arg(long, value_name = "NAME")]
        volume: Option<String>,
        #[command(flatten)]
        timing: Timing,
    },
    /// Flip a bit of a file in the volume of a pod, or cut off its end: fault damage pod/db-0 wal/1.log bit.
    Damage {
        /// A pod, such as pod/db-0.
        target: String,
        /// The file, from the root of the volume. For a directory, such as `.`, the seed chooses a file below it.
        #[arg(value_parser = parse_path_in_volume)]
        path: PathBuf,
        /// The damage.
        #[arg(value_enum)]
        damage: DamageKind,
        /// The name of the volume in the pod, if it has several claims.
        #[arg(long, value_name = "NAME")]
        volume: Option<String>,
        /// The seed that chooses the place [default: one from the seed of the scenario, or a random one].
        #[arg(long, value_name = "NUMBER")]
        seed: Option<u64>,
        #[command(flatten)]
        repetition: Repetition,
    },
    /// Set the wall clock of a server, an agent or a pod wrong: fault clock s2 +1h.
    ///
    /// A pod needs the annotation holdfast.dev/fake-clock: "true", with which its programs load libfaketime. Static programs
    /// and those in Go are refused.
    Clock {
        #[command(flatten)]
        process: ProcessOrPod,
        /// Time by which it is ahead (+1h) or behind (-30s).
        #[arg(value_name = "OFFSET", allow_hyphen_values = true, value_parser = parse_offset)]
        ahead_ms: i64,
    },
    /// Let a server, an agent or a pod run only a part of the time: fault cpu s1 10%.
    Cpu {
        /// A server (s1), the agent of a node (n1), or a pod (pod/web-0).
        target: String,
        /// Share of each 100 ms in which it runs, from 1% to 99%.
        #[arg(value_name = "PERCENT", value_parser = parse_percent)]
        percent: u32,
        #[command(flatten)]
        timing: Timing,
    },
    /// Lower the memory limit of a pod's containers: fault memory pod/web-0 8Mi.
    Memory {
        /// A pod, such as pod/web-0.
        target: String,
        /// The limit of each container; one that needs more is killed.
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
        target: String,
        /// The write of an account: a verb and KIND, KIND/NAME or KIND/NAME/SUBRESOURCE.
        #[arg(long, value_name = "WRITE")]
        after: Option<WritePattern>,
        /// With --after: wait for this many such writes [default: 1].
        #[arg(long, value_name = "COUNT", requires = "after", value_parser = clap::value_parser!(u32).range(1..=10_000))]
        nth: Option<u32>,
        /// Kill only this container.
        #[arg(short, long, value_name = "NAME")]
        container: Option<String>,
        #[command(flatten)]
        repetition: Repetition,
    },
    /// Restart an operator with an old view of a kind: fault stale account/operator stores --at -1m.
    ///
    /// The pods of the account are killed. Its lists with resourceVersion=0 then get the objects of that moment, and its watches
    /// send the later changes only when the fault ends.
    Stale {
        #[command(flatten)]
        view: AccountView,
        /// The moment: a revision (327), -30s, +10s, or a time in UTC. In a scenario also the name of an earlier step.
        #[arg(long, value_name = "MOMENT", allow_hyphen_values = true)]
        at: String,
    },
    /// Let an operator miss the changes of a kind: fault lag account/operator stores --for 20s.
    ///
    /// Its watches send nothing. When the fault ends they expire, so it lists again, and never sees the states in between.
    Lag(AccountView),
    /// End all faults except for kills, shutdowns, power losses and pauses, or any single fault.
    Heal {
        /// A server (s1), a node (n1), a pod (pod/web-0), an account (account/operator), or the ID of a fault in `fault list` [default: all].
        target: Option<String>,
    },
    /// Kill a server or the agent of a node; the pods keep running.
    Kill(Process),
    /// Shut a node down: its pods stop and start on other nodes.
    ///
    /// The pods have the grace period of the agent to stop. Then the agent ends. `fault restart NODE --new-boot` starts the
    /// node again.
    Shutdown(Process),
    /// Cut the power of nodes: their processes die, and their volumes lose unsynced data.
    ///
    /// All of them lose power at the same moment. They start again with a new boot id: at once, or after the time of --for.
    /// This needs a cluster that runs as root, and volumes of the class `loop`.
    PowerLoss {
        /// Nodes, such as n1, nodes or node of pod/db-0.
        #[arg(value_name = "NODE", required = true)]
        targets: Vec<String>,
        #[command(flatten)]
        timing: Timing,
    },
    /// Restart a server or the agent of a node.
    Restart {
        /// A server (s1) or a node (n1).
        target: String,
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
        target: String,
    },
    /// End all faults except for kills and shutdowns.
    Clear {
        /// End those, too: start the servers and nodes again.
        #[arg(long)]
        all: bool,
    },
}

/// The links that a fault affects.
#[derive(Clone, Debug, Args)]
pub struct Links {
    /// A server (s1), a node with its pods (n1), or a pod (pod/web-0, pod/NAMESPACE/web-0).
    pub(super) target: String,
    /// Only the links to these servers, nodes and pods.
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    pub from: Vec<String>,
    /// Only one direction: the traffic to the target (in) or from it (out).
    #[arg(long, value_name = "DIRECTION", value_enum)]
    pub(super) one_way: Option<OneWay>,
    /// Only the packets of a pod to or from this port of TCP or UDP.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) port: Option<u16>,
    #[command(flatten)]
    timing: Timing,
}

/// One kind, as one account sees it.
#[derive(Clone, Debug, Args)]
pub struct AccountView {
    /// A service account: account/operator or account/NAMESPACE/operator.
    pub(super) account: String,
    /// A kind, such as statefulsets or stores.example.com.
    pub kind: String,
    #[command(flatten)]
    timing: Timing,
}

#[derive(Clone, Debug, Args)]
pub struct Group {
    /// The pods, servers or nodes of the group, in their order.
    #[arg(value_name = "NAMES")]
    members: String,
    #[command(flatten)]
    timing: Timing,
}

#[derive(Clone, Debug, Args)]
pub struct Process {
    /// A server (s1) or a node (n1).
    target: String,
    #[command(flatten)]
    timing: Timing,
}

#[derive(Clone, Debug, Args)]
pub struct ProcessOrPod {
    /// A server (s1), the agent of a node (n1), or a pod (pod/web-0).
    target: String,
    #[command(flatten)]
    timing: Timing,
}

#[derive(Clone, Copy, Debug, Args)]
pub struct Timing {
    /// End the fault after this time.
    #[arg(long = "for", value_name = "TIME", value_parser = duration::parse_ms)]
    for_ms: Option<u64>,
    #[command(flatten)]
    repetition: Repetition,
}

#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Repetition {
    /// Repeat the command at this interval, until Ctrl-C.
    #[arg(long, value_name = "TIME", value_parser = parse_every)]
    pub every: Option<u64>,
    /// With --every: stop after this many times.
    #[arg(long, value_name = "COUNT", requires = "every", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub times: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OneWay {
    In,
    Out,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DiskState {
    Full,
    Slow,
    Fail,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum VolumeState {
    /// Writes that need more room fail.
    Full,
    /// Reads, writes and syncs fail with an I/O error.
    Fail,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DamageKind {
    /// One bit is flipped.
    Bit,
    /// Up to 4 KiB at the end are lost.
    End,
}

/// The options for time that a command has.
enum Schedule {
    Lasting(Timing),
    Momentary(Repetition),
    Once,
}

/// Finds what a selector stands for.
pub type Resolve<'a> = dyn FnMut(&Selector) -> Result<Vec<Endpoint>, CliError> + 'a;

impl Injection {
    /// The names of the verbs that begin a fault.
    pub(crate) fn verbs_that_inject() -> Vec<String> {
        let all = Self::augment_subcommands(clap::Command::new("fault"));
        let names = all.get_subcommands().map(|verb| verb.get_name().to_owned());
        names.filter(|name| !["heal", "resume", "clear"].contains(&name.as_str())).collect()
    }

    /// Whether it takes `--for`. The other commands are over at once.
    pub(crate) const fn may_last(&self) -> bool {
        matches!(self.schedule(), Schedule::Lasting(_))
    }

    const fn schedule(&self) -> Schedule {
        match self {
            Self::Partition(Links { timing, .. })
            | Self::Delay { links: Links { timing, .. }, .. }
            | Self::Loss { links: Links { timing, .. }, .. }
            | Self::Bandwidth { links: Links { timing, .. }, .. }
            | Self::Split { timing, .. }
            | Self::Stale { view: AccountView { timing, .. }, .. }
            | Self::Lag(AccountView { timing, .. })
            | Self::Bridge(Group { timing, .. })
            | Self::Ring(Group { timing, .. })
            | Self::PowerLoss { timing, .. }
            | Self::Cpu { timing, .. }
            | Self::Memory { timing, .. }
            | Self::Disk { process: Process { timing, .. }, .. }
            | Self::Volume { timing, .. }
            | Self::Clock { process: ProcessOrPod { timing, .. }, .. }
            | Self::Kill(Process { timing, .. })
            | Self::Shutdown(Process { timing, .. })
            | Self::Pause(ProcessOrPod { timing, .. }) => Schedule::Lasting(*timing),
            Self::Damage { repetition, .. }
            | Self::Reset { repetition, .. }
            | Self::Crash { repetition, .. }
            | Self::Restart { repetition, .. } => Schedule::Momentary(*repetition),
            Self::Heal { .. } | Self::Resume { .. } | Self::Clear { .. } => Schedule::Once,
        }
    }

    /// How often the command is carried out.
    pub fn timing(&self) -> Repetition {
        match self.schedule() {
            Schedule::Lasting(Timing { repetition, .. }) | Schedule::Momentary(repetition) => repetition,
            Schedule::Once => Repetition::default(),
        }
    }

    /// How long to wait for a repetition, when the one before has just been injected. `elapsed` counts from the first one. Repetitions
    /// that are late catch up, but overlap only if they were planned to.
    #[must_use]
    pub fn pause_before(&self, round: u32, elapsed: Duration) -> Duration {
        let every_ms = self.timing().every.unwrap_or(0);
        let former_ms = self.for_ms().filter(|for_ms| round > 0 && *for_ms < every_ms).unwrap_or(0);
        let planned = Duration::from_millis(every_ms).saturating_mul(round);
        planned.saturating_sub(elapsed).max(Duration::from_millis(former_ms))
    }

    /// The time after which the fault ends by itself.
    const fn for_ms(&self) -> Option<u64> {
        match self.schedule() {
            Schedule::Lasting(timing) => timing.for_ms,
            Schedule::Momentary(_) | Schedule::Once => None,
        }
    }

    /// Whether the command ends all kills and shutdowns before its requests.
    pub const fn restarts_all(&self) -> bool {
        matches!(self, Self::Clear { all: true })
    }

    /// The command with this seed, if it takes one and has none.
    #[must_use]
    pub fn with_seed(&self, drawn: u64) -> Self {
        let mut injection = self.clone();
        if let Self::Damage { seed, .. } = &mut injection {
            seed.get_or_insert(drawn);
        }
        injection
    }

    /// All selectors of the command.
    pub fn selectors(&self, namespace: &str) -> Result<Vec<Selector>, CliError> {
        let mut selectors = Vec::new();
        self.requests(namespace, &mut |selector| {
            selectors.push(selector.clone());
            Ok(selector.names())
        })?;
        Ok(selectors)
    }

    /// Refuses a command whose group has turned out so small that its requests cut nothing.
    pub(super) fn check_cuts(&self, requests: &[Request]) -> Result<(), CliError> {
        match self {
            Self::Bridge(_) if requests.is_empty() => Err(CliError::refused("a bridge needs at least 3 members")),
            Self::Ring(_) if requests.is_empty() => Err(CliError::refused("a ring needs at least 4 members")),
            Self::Split { .. } if requests.is_empty() => Err(CliError::refused("no pod is left for the other side")),
            _ => Ok(()),
        }
    }

    /// The requests to the launcher that the command stands for.
    pub fn requests(&self, namespace: &str, resolve: &mut Resolve<'_>) -> Result<Vec<Request>, CliError> {
        if let Some(kind) = self.of_account(namespace)? {
            return Ok(vec![Request::begin(kind, self.for_ms())]);
        }
        let mut names = Names { namespace, resolve };
        Ok(match self {
            Self::Heal { target: None } => vec![Request::Heal { target: None }],
            Self::Heal { target: Some(target) } => match target.parse() {
                Ok(id) => vec![Request::End { id }],
                Err(_) if target == "all" => vec![Request::Heal { target: None }],
                Err(_) if self.heals_account() => {
                    vec![Request::HealAccount { account: parse_account(target, namespace).map_err(CliError::usage)? }]
                }
                Err(_) => names.any(target)?.into_iter().map(|name| Request::Heal { target: Some(name) }).collect(),
            },
            Self::Resume { target } => {
                names.either(target, |target| Request::Resume { target }, |target| Request::ResumePod { target })?
            }
            Self::Clear { .. } => vec![Request::Clear],
            Self::PowerLoss { targets, timing } => {
                vec![Request::PowerLoss { targets: names.processes(&targets.join(","))?, for_ms: timing.for_ms }]
            }
            _ => self.faults(&mut names)?.into_iter().map(|kind| Request::begin(kind, self.for_ms())).collect(),
        })
    }

    fn faults(&self, names: &mut Names<'_, '_>) -> Result<Vec<FaultKind>, CliError> {
        match *self {
            Self::Partition(ref links) => {
                names.links(links, |target, from, direction| FaultKind::Partition { target, from, direction })
            }
            Self::Delay { by, jitter: Some(jitter), .. } if by < jitter => {
                Err(CliError::usage("--jitter must not be longer than the delay"))
            }
            Self::Delay { ref links, by, jitter } => names.links(links, |target, from, direction| FaultKind::Delay {
                target,
                from,
                direction,
                delay_ms: by,
                jitter_ms: jitter.unwrap_or(0),
            }),
            Self::Loss { ref links, permille } => {
                names.links(links, |target, from, direction| FaultKind::Loss { target, from, direction, permille })
            }
            Self::Bandwidth { ref links, bytes_per_s } => names
                .links(links, |target, from, direction| FaultKind::Bandwidth { target, from, direction, bytes_per_s }),
            Self::Split { ref side, ref from, .. } => names.split(side, from),
            Self::Bridge(ref group) => names.group(&group.members, |members| FaultKind::Bridge { members }),
            Self::Ring(ref group) => names.group(&group.members, |members| FaultKind::Ring { members }),
            Self::Disk { ref process, state, sync_ms } => {
                let fault = match (state, sync_ms) {
                    (DiskState::Slow, sync_ms) => DiskFault::Slow { sync_ms: sync_ms.unwrap_or(0) },
                    (DiskState::Full, None) => DiskFault::Full,
                    (DiskState::Fail, None) => DiskFault::Failing,
                    (_, Some(_)) => return Err(CliError::usage("only a slow disk takes a time; --for ends a fault")),
                };
                names.each(&process.target, |target| FaultKind::Disk { target, fault })
            }
            Self::Clock { ref process, ahead_ms } => names.either(
                &process.target,
                |target| FaultKind::Clock { target, ahead_ms },
                |target| FaultKind::PodClock { target, ahead_ms },
            ),
            Self::Cpu { ref target, percent, .. } => {
                Ok(names.any(target)?.into_iter().map(|target| FaultKind::Cpu { target, percent }).collect())
            }
            Self::Volume { .. } | Self::Damage { .. } | Self::Memory { .. } | Self::Crash { .. } => {
                self.faults_of_pods(names)
            }
            Self::Reset { ref target, .. } => {
                names.either(target, |target| FaultKind::Reset { target }, |target| FaultKind::PodReset { target })
            }
            Self::Kill(ref process) => names.each(&process.target, |target| FaultKind::Kill { target }),
            Self::Shutdown(ref process) => names.each(&process.target, |target| FaultKind::Shutdown { target }),
            Self::Pause(ref process) => names.either(
                &process.target,
                |target| FaultKind::Pause { target },
                |target| FaultKind::PodPause { target },
            ),
            Self::Restart { ref target, new_boot, .. } => {
                names.each(target, |target| FaultKind::Restart { target, new_boot })
            }
            Self::Heal { .. }
            | Self::Resume { .. }
            | Self::Clear { .. }
            | Self::PowerLoss { .. }
            | Self::Stale { .. }
            | Self::Lag(_) => Ok(Vec::new()),
        }
    }

    /// The faults of the verbs that take only pods.
    fn faults_of_pods(&self, names: &mut Names<'_, '_>) -> Result<Vec<FaultKind>, CliError> {
        match *self {
            Self::Volume { ref target, state, ref volume, .. } => {
                let fault = match state {
                    VolumeState::Full => VolumeFault::Full,
                    VolumeState::Fail => VolumeFault::Failing,
                };
                names.each_pod(target, |target| FaultKind::Volume { target, volume: volume.clone(), fault })
            }
            Self::Damage { ref target, ref path, damage, ref volume, seed, .. } => {
                let damage = match damage {
                    DamageKind::Bit => Damage::Bit,
                    DamageKind::End => Damage::End,
                };
                let seed = seed.unwrap_or_default();
                names.each_pod(target, |target| FaultKind::Damage {
                    target,
                    volume: volume.clone(),
                    path: path.clone(),
                    damage,
                    seed,
                })
            }
            Self::Memory { ref target, bytes, .. } => {
                names.each_pod(target, |target| FaultKind::Memory { target, bytes })
            }
            Self::Crash { ref target, ref container, .. } => {
                names.each_pod(target, |target| FaultKind::Crash { target, container: container.clone() })
            }
            _ => Ok(Vec::new()),
        }
    }
}

fn parse_permille(text: &str) -> Result<u32, String> {
    let percent = text.strip_suffix('%').and_then(|number| number.parse::<f64>().ok());
    let percent = percent.filter(|percent| (0.1..=99.9).contains(percent));
    let expected = || "expected 0.1% to 99.9%; `fault partition` loses all packets".to_owned();
    percent.map(|percent| (percent * 10.0).round() as u32).ok_or_else(expected)
}

fn parse_percent(text: &str) -> Result<u32, String> {
    let percent =
        text.strip_suffix('%').and_then(|number| number.parse().ok()).filter(|percent| (1..=99).contains(percent));
    percent.ok_or_else(|| "expected 1% to 99%; `fault pause` stops a process altogether".to_owned())
}

fn parse_positive_size(text: &str) -> Result<u64, String> {
    parse_size(text).and_then(|bytes| if bytes == 0 { Err("expected more than 0".to_owned()) } else { Ok(bytes) })
}

fn parse_path_in_volume(text: &str) -> Result<PathBuf, String> {
    let path = Path::new(text);
    if text.is_empty() || path.components().any(|part| matches!(part, Component::RootDir | Component::ParentDir)) {
        return Err("expected a path from the root of the volume, without the mount path, such as wal/1.log".to_owned());
    }
    Ok(path.to_owned())
}

fn parse_every(text: &str) -> Result<u64, String> {
    Some(duration::parse_ms(text)?)
        .filter(|every_ms| EVERY_MS.contains(every_ms))
        .ok_or_else(|| "expected 10ms to 24h".to_owned())
}

fn parse_offset(text: &str) -> Result<i64, String> {
    let (sign, time) = text.strip_prefix('-').map_or((1, text.strip_prefix('+').unwrap_or(text)), |time| (-1, time));
    let ms = Some(duration::parse_ms(time)?).filter(|ms| *ms <= CLOCK_MS_MAX).ok_or("expected a year at most")?;
    Ok(sign * ms.cast_signed())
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
