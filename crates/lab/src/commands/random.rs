//! `holdfast experiment random`: makes a scenario of random faults from a seed, and runs it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use api::manifest::Object;
use clap::{Args, ValueEnum};
use cli::commands::fault::draw_seed;
use cli::local::local_dir;
use client::{Client, ClusterAddress, Resource, objects};
use console::error::CliError;
use console::{duration, print};
use faults::arguments::{DiskState, Links, OneWay, Process, ProcessOrPod, ShortTime, Timing};
use faults::{Injection, ProcessName, Sort, Target, Targets};
use local_cluster::Control;
use scenario::planned::{PlannedStep, Time};
use scenario::writing;
use serde_json::json;
use sim::chance::{Chance, Stream};
use timeline::source::Source;

use crate::local::rounds::{Options, Results, run_source};
use crate::save::{self, ABOUT_RANDOM};

/// How long a fault lasts, and the pause after a round, in tenths of a second.
const LASTS: std::ops::RangeInclusive<u64> = 5..=60;
const PAUSE: std::ops::RangeInclusive<u64> = 5..=15;
const STEADY_WITHIN_MS: u64 = 60_000;
const FOR_MS_MAX: u64 = 3_600_000;

/// The flags of `experiment random`.
#[derive(Debug, Args)]
pub struct Random {
    /// The same seed gives the same faults on a cluster with the same servers, nodes and sets [default: random].
    #[arg(long)]
    seed: Option<u64>,
    /// Time for all faults and pauses, 1h at most. This excludes the wait for a steady cluster.
    #[arg(long = "for", value_name = "TIME", default_value = "1m", value_parser = duration::parse_ms)]
    for_ms: u64,
    /// Kinds of faults.
    #[arg(long, value_delimiter = ',', value_enum, default_value = "kill,partition,delay,pause")]
    kinds: Vec<Kind>,
    /// Maximum number of servers, nodes and pods that have a fault at the same time.
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=16))]
    at_most: u64,
    /// Allow faults of a majority of the servers at the same time.
    #[arg(long)]
    beyond_quorum: bool,
    /// Write the scenario to this file.
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Print the scenario, and do not run it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    results: Results,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Kind {
    Kill,
    Partition,
    Delay,
    Loss,
    Pause,
    Reset,
    Disk,
    Clock,
    Reboot,
    Crash,
}

/// The cluster that the faults are for.
#[derive(Debug)]
struct Shape {
    processes: Vec<ProcessName>,
    /// The sets of the default namespace, with their replicas.
    sets: BTreeMap<String, u32>,
    /// The names of their pods.
    pods: Vec<String>,
    /// Whether it has to be made.
    is_own: bool,
}

pub(crate) async fn run(address: &ClusterAddress, args: &Random, is_named: bool) -> Result<(), CliError> {
    if FOR_MS_MAX < args.for_ms {
        return Err(CliError::usage("--for: expected 1h at most"));
    }
    if let Some(path) = &args.save {
        save::check_place(path)?;
    }
    let dir = local_dir(address)?;
    let shape = if is_named || local_cluster::is_running(dir)? { Shape::of(address).await? } else { Shape::own() };
    let seed = args.seed.map_or_else(draw_seed, Ok)?;
    let text = args.scenario(&shape, seed)?;
    if let Some(path) = &args.save {
        writing::save(path, &text)?;
    }
    if args.dry_run {
        print::lines(&text);
        return Ok(());
    }
    print::note(format!("the seed is {seed}"));
    let source = Source {
        path: args.save.clone().unwrap_or_else(|| format!("random-{seed}").into()),
        text,
        with: BTreeMap::new(),
    };
    let privileged = cli::privileged::PrivilegedFlag::default();
    run_source(
        address,
        &source,
        Options {
            kubernetes: None,
            times: None,
            seed: None,
            results: &args.results,
            is_named,
            privileged,
            left_behind: None,
            archive: None,
        },
    )
    .await
}

impl Shape {
    fn own() -> Self {
        let processes = (1..=3).map(ProcessName::Server).chain((1..=3).map(ProcessName::Node)).collect();
        let pods = (0..3).map(|ordinal| format!("web-{ordinal}")).collect();
        Self { processes, sets: BTreeMap::from([("web".to_owned(), 3)]), pods, is_own: true }
    }

    async fn of(address: &ClusterAddress) -> Result<Self, CliError> {
        let status = Control::connect(local_dir(address)?).await?.status().await?;
        let processes = status.processes.iter().map(|process| process.name).collect();
        let mut shape = Self { processes, sets: BTreeMap::new(), pods: Vec::new(), is_own: false };
        for object in objects::list(&Client::new(address), Resource::StatefulSet, "default", "").await?.1 {
            let Object::StatefulSet(set) = &object else { continue };
            let spec = set.spec.clone().unwrap_or_default();
            let (start, replicas) = (spec.ordinals.map_or(0, |ordinals| ordinals.start), spec.replicas.unwrap_or(1));
            shape.sets.insert(object.name().to_owned(), replicas.unsigned_abs());
            shape.pods.extend((0..replicas).map(|index| format!("{}-{}", object.name(), start + index)));
        }
        Ok(shape)
    }

    fn count(&self, sort: Sort) -> usize {
        self.processes.iter().filter(|name| Sort::of(**name) == sort).count()
    }
}

impl Random {
    /// Rounds of faults that begin together. Each begins when the one before is over, and the cluster is steady.
    fn scenario(&self, shape: &Shape, seed: u64) -> Result<String, CliError> {
        let nodes = (0 < shape.count(Sort::Node)).then(|| "wait --for=condition=Ready node --all".to_owned());
        let steady: Vec<String> =
            nodes.into_iter().chain(shape.sets.keys().map(|set| format!("rollout status sts/{set}"))).collect();
        let (mut chance, mut steps) = (Chance::new(seed, Stream::Processes), Vec::new());
        let (mut planned_ms, mut after_ms) = (0, 0);
        while planned_ms < self.for_ms {
            let round = self.round(shape, &mut chance);
            let lasts_ms = round.iter().map(|fault| fault.for_ms().unwrap_or(0)).max().ok_or_else(|| {
                CliError::refused("no fault of these kinds fits the cluster").hint("add kinds, or --beyond-quorum")
            })?;
            for (index, mut step) in round.into_iter().map(PlannedStep::fault).enumerate() {
                if index == 0 && after_ms != 0 {
                    step.after = Some(Time::from_ms(after_ms));
                    step.when = Some(json!(steady).into());
                    step.within = Some(Time::from_ms(STEADY_WITHIN_MS));
                }
                steps.push(step);
            }
            after_ms = lasts_ms + 100 * chance.between(PAUSE);
            planned_ms += after_ms;
        }
        let mut scenario = json!({
            "about": format!("{ABOUT_RANDOM} {seed}, at most {} at a time.", self.at_most),
            "sets": shape.sets,
            "load": [{"name": "changes", "clients": 2}],
            "steady": steady,
            "expect": [{"never": "two-at-once"}, {"always": "changes", "is": "acknowledged-kept"}],
            "rest": "1s",
        });
        let size = if shape.is_own { &mut scenario["cluster"] } else { &mut scenario };
        (size["servers"], size["nodes"]) = (shape.count(Sort::Server).into(), shape.count(Sort::Node).into());
        Ok(writing::new_scenario(&[], scenario, &steps))
    }

    /// The faults of one round.
    fn round(&self, shape: &Shape, chance: &mut Chance) -> Vec<Injection> {
        let servers = shape.count(Sort::Server);
        let mut servers_left = if self.beyond_quorum { servers } else { servers.saturating_sub(1) / 2 };
        let (mut free, mut faults) = (shape.processes.clone(), Vec::new());
        // A pod may be on a node that has a fault, or may have been killed with it, so pods have rounds of their own.
        if self.kinds.contains(&Kind::Crash) && chance.below(self.kinds.len() as u64) == 0 {
            faults
                .extend(chance.pick(&shape.pods).map(|pod| Kind::Crash.injection(Target::pod(pod).into(), 0, chance)));
        }
        let count = if faults.is_empty() { chance.between(1..=self.at_most) } else { 0 };
        for _ in 0..count {
            let fits = |kind: Kind, name: &ProcessName| match Sort::of(*name) {
                Sort::Server => 0 < servers_left && !matches!(kind, Kind::Reboot | Kind::Crash),
                Sort::Node => kind != Kind::Crash,
            };
            let pairs: Vec<_> = self
                .kinds
                .iter()
                .flat_map(|&kind| free.iter().filter(move |name| fits(kind, name)).map(move |&name| (kind, name)))
                .collect();
            let Some(&(kind, name)) = chance.pick(&pairs) else { break };
            free.retain(|other| *other != name);
            servers_left -= usize::from(Sort::of(name) == Sort::Server);
            let lasts_ms = 100 * chance.between(LASTS);
            faults.push(kind.injection(Target::from(name).into(), lasts_ms, chance));
        }
        faults
    }
}

impl Kind {
    /// Draws the further arguments of a fault.
    fn injection(self, target: Targets, lasts_ms: u64, chance: &mut Chance) -> Injection {
        let timing = Timing::once(Some(lasts_ms));
        let repetition = timing.repetition;
        let links = Links::of(target.clone(), timing);
        match self {
            Self::Kill => Injection::Kill(Process { target, timing }),
            Self::Partition => Injection::Partition(Links {
                one_way: one_of(&[None, None, Some(OneWay::In), Some(OneWay::Out)], chance),
                ..links
            }),
            Self::Delay => {
                Injection::Delay { links, by: ShortTime::of_ms(one_of(&[20, 100, 400], chance)), jitter: None }
            }
            Self::Loss => Injection::Loss { links, permille: one_of(&[20, 100, 300], chance) },
            Self::Pause => Injection::Pause(ProcessOrPod { target, timing }),
            Self::Disk => {
                let state = one_of(&[DiskState::Full, DiskState::Fail, DiskState::Slow], chance);
                let sync_time = (state == DiskState::Slow).then_some(ShortTime::of_ms(50));
                Injection::Disk { process: Process { target, timing }, state, sync_time }
            }
            Self::Clock => Injection::Clock {
                process: ProcessOrPod { target, timing },
                ahead_ms: one_of(&[5_000, -5_000, -3_600_000], chance),
            },
            Self::Reset => Injection::Reset { target, repetition },
            Self::Reboot => Injection::Restart { target, new_boot: true, repetition },
            Self::Crash => {
                Injection::Crash { target, after: None, nth: None, container: None, no_backoff: false, repetition }
            }
        }
    }
}

fn one_of<T: Copy>(choices: &[T], chance: &mut Chance) -> T {
    *chance.pick(choices).expect("invariant: there is a choice")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A scenario with all kinds of faults.
    pub(crate) fn example(seed: u64, at_most: u64, beyond_quorum: bool) -> String {
        let (kinds, results) = (Kind::value_variants().to_vec(), Results::default());
        let random =
            Random { seed: None, for_ms: 30_000, kinds, at_most, beyond_quorum, save: None, dry_run: false, results };
        random.scenario(&Shape::own(), seed).unwrap()
    }

    /// The most faults of one round, and the most of servers.
    fn most(at_most: u64, beyond_quorum: bool) -> (usize, usize) {
        let mut most = (0, 0);
        for seed in 0..20 {
            let text = example(seed, at_most, beyond_quorum);
            let steps = scenario::Scenario::from_text(&text).unwrap().steps;
            for round in steps.chunk_by(|_, next| next.after_ms == 0) {
                let servers = round.iter().filter(|step| step.words[2].starts_with('s')).count();
                most = (most.0.max(round.len()), most.1.max(servers));
            }
        }
        most
    }

    #[test]
    fn the_faults_follow_from_the_seed_and_stay_within_their_limits() {
        assert_eq!(example(7, 2, false), example(7, 2, false));
        assert_ne!(
            example(7, 2, false).split_once("steps").unwrap().1,
            example(8, 2, false).split_once("steps").unwrap().1
        );
        assert_eq!([most(1, false), most(3, false), most(3, true)], [(1, 1), (3, 1), (3, 3)]);
    }

    #[test]
    fn a_seed_gives_the_recorded_scenario() {
        crate::golden::check("random.txt", &(1..=5).map(|seed| example(seed, 3, false)).collect::<String>());
    }
}
