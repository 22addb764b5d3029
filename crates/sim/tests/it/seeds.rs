//! Whole runs of the world: seeds that once failed, and a few others. A failure names the command that shows it.

use codec::Variants;
use domain::{Event, Rejection};
use sim::checker::SteadyLeader;
use sim::history::{Response, What};
use sim::{focus, generate, judged, judged_quiet};
use std::collections::BTreeSet;

/// Seeds that every change has to pass, beside those of the corpus.
const FRESH: std::ops::RangeInclusive<u64> = 100..=112;

fn corpus() -> Vec<(u64, &'static str)> {
    let lines =
        include_str!("../../corpus/seeds.txt").lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    lines
        .map(|line| {
            let (seed, what) = line.split_once(' ').expect("a seed and what it showed");
            (seed.parse().expect("a seed is a number"), what.trim())
        })
        .collect()
}

fn passes(seed: u64, what: &str) {
    let (mut count, mut has_rested) = (0, false);
    let judged = judged(&generate::scenario(seed), |fact| {
        count += 1;
        has_rested |= matches!(fact.what, What::Rest);
    });
    if let Some(violation) = judged.ended.violation {
        panic!("{violation}\n  once: {what}\n  again: holdfast sim --seed {seed} --trace");
    }
    assert!(has_rested && 100 < count, "seed {seed} did nothing: {count} facts");
}

#[test]
fn what_once_failed_fails_no_more() {
    corpus().into_iter().for_each(|(seed, what)| passes(seed, what));
}

#[test]
fn other_seeds_keep_every_promise() {
    FRESH.for_each(|seed| passes(seed, "nothing"));
}

#[test]
fn the_profile_kubernetes_keeps_every_promise() {
    for seed in 1..=6 {
        for (name, mut scenario) in [
            ("all faults", generate::scenario(seed)),
            ("reboots", focus::reboots(seed)),
            ("rollouts", focus::rollouts(seed)),
        ] {
            scenario.setup.profile = domain::profile::Profile::Kubernetes;
            assert_eq!(judged(&scenario, |_| {}).ended.violation, None, "seed {seed} of {name}");
        }
    }
}

#[test]
fn trouble_with_one_server_at_a_time_costs_an_election_or_two() {
    for seed in 1..=10 {
        assert_eq!(
            judged_quiet(&focus::quiet(seed), SteadyLeader::default()).ended.violation,
            None,
            "quiet seed {seed}"
        );
    }
}

#[test]
fn only_silent_nodes_are_held_beside_stalls_and_partial_partitions() {
    let mut seen = BTreeSet::new();
    for seed in 1..=6 {
        let judged = judged(&focus::partial_failures(seed), |_| {});
        assert_eq!(judged.ended.violation, None, "seed {seed} of the partial failures");
        seen.extend(judged.ended.tallies.into_keys());
        seen.extend(judged.counts.iter().filter(|(_, count)| *count > 0).map(|(name, _)| *name));
    }
    for expected in ["session relayed", "heard-not-held", "dead-held-in-time"] {
        assert!(seen.contains(expected), "no seed has {expected}");
    }
}

#[test]
fn a_server_that_comes_back_takes_no_lead_from_others() {
    for seed in 1..=5 {
        let judged = judged_quiet(&focus::returns(seed), SteadyLeader::beside_one_server());
        assert_eq!(judged.ended.violation, None, "seed {seed} of the returns");
    }
}

#[test]
fn agents_that_use_the_name_of_a_node_never_get_its_pods() {
    for seed in 1..=10 {
        let judged = judged(&focus::namesakes(seed), |_| {});
        assert_eq!(judged.ended.violation, None, "seed {seed} of the namesakes");
    }
}

#[test]
fn administrators_and_agents_keep_their_way_in_through_rotations_and_a_restore() {
    for seed in 1..=4 {
        let judged = judged(&focus::administrators(seed), |_| {});
        assert_eq!(judged.ended.violation, None, "seed {seed} of the administrators");
        for tally in ["rotation", "token renewed", "backup restored"] {
            assert!(judged.ended.tallies.contains_key(tally), "seed {seed} has no {tally}");
        }
    }
}

#[test]
fn a_token_for_joining_lets_one_of_many_callers_in() {
    for seed in 1..=4 {
        let mut used_count = 0;
        let judged = judged(&focus::tokens(seed), |fact| {
            let What::Applied { server: 1, batch, .. } = &fact.what else { return };
            used_count += batch.events.iter().filter(|event| matches!(event, Event::TokenUsed { .. })).count();
        });
        assert_eq!(judged.ended.violation, None, "seed {seed} of the tokens");
        assert!(1 < used_count, "seed {seed} of the tokens used {used_count}");
    }
}

#[test]
fn workloads_owners_and_namespaces_keep_every_promise_while_nodes_are_cut_off() {
    let mut seen = BTreeSet::new();
    for seed in 1..=6 {
        let judged = judged(&focus::objects(seed), |fact| {
            let What::Applied { server: 1, batch, .. } = &fact.what else { return };
            seen.extend(batch.events.iter().map(Variants::variant_name));
        });
        assert_eq!(judged.ended.violation, None, "seed {seed} of the objects");
    }
    for event in
        ["BarePodCreated", "PodDiscounted", "ReplicaSetScaled", "FinalizersChanged", "NamespaceRemoved", "NodeTainted"]
    {
        assert!(seen.contains(event), "no seed has {event}");
    }
}

#[test]
fn pods_that_share_claims_keep_every_promise_while_their_workloads_are_relabelled_and_deleted() {
    let mut seen = BTreeSet::new();
    let mut writers = BTreeSet::new();
    for seed in 1..=8 {
        let judged = judged(&focus::writers(seed), |fact| match &fact.what {
            What::Applied { server: 1, batch, .. } => seen.extend(batch.events.iter().map(Variants::variant_name)),
            What::Wrote { uid, .. } => drop(writers.insert((seed, *uid))),
            _ => {}
        });
        assert_eq!(judged.ended.violation, None, "seed {seed} of the writers");
    }
    for event in ["PodHeld", "PodMarked", "OwnersChanged", "FinalizersChanged", "JobPodCreated", "BarePodCreated"] {
        assert!(seen.contains(event), "no seed has {event}");
    }
    assert!(writers.len() > 40, "only {} pods have written", writers.len());
}

#[test]
fn storage_with_a_blocklist_takes_no_data_from_clients_that_were_given_up() {
    let mut seen = BTreeSet::new();
    for seed in 1..=4 {
        let judged = judged(&focus::blocklists(seed), |fact| {
            let What::Applied { server: 1, batch, .. } = &fact.what else { return };
            seen.extend(batch.events.iter().map(Variants::variant_name));
        });
        assert_eq!(judged.ended.violation, None, "seed {seed} of the blocklists");
    }
    for event in ["ClientMounted", "ClientFenced", "ClientEnded", "ClientRemoved"] {
        assert!(seen.contains(event), "no seed has {event}");
    }
}

#[test]
fn csi_volumes_keep_every_promise_with_late_and_deposed_attachers() {
    let mut seen = BTreeSet::new();
    for seed in 1..=6 {
        let judged = judged(&focus::csi(seed), |fact| {
            seen.insert(match &fact.what {
                What::Wrote { .. } => "write",
                What::StorageRemoved { .. } => "deleted storage",
                What::Answered {
                    answer: Response::Rejected { rejection: Rejection::NotFound { kind: "volumeattachment", .. } },
                    ..
                } => "change of a former attachment",
                _ => return,
            });
        });
        assert_eq!(judged.ended.violation, None, "seed {seed} of the CSI driver");
        assert!(judged.counts.iter().any(|(name, count)| *name == "csi-order" && *count > 10), "seed {seed}");
        seen.extend(judged.ended.tallies.into_keys());
    }
    let faults = ["late CSI driver", "late attacher", "deposed attacher", "late CSI unmount", "forced CSI unmount"];
    for expected in faults.into_iter().chain(["write", "deleted storage", "change of a former attachment"]) {
        assert!(seen.contains(expected), "no seed has a {expected}");
    }
}

#[test]
fn csi_calls_that_outlive_their_agents_mount_nothing_for_former_pods() {
    let mut seen = BTreeSet::new();
    for seed in 1..=6 {
        let ended = judged(&focus::csi_calls(seed), |_| {}).ended;
        assert_eq!(ended.violation, None, "seed {seed} of the calls of the CSI driver");
        seen.extend(ended.tallies.into_keys());
    }
    for expected in ["CSI call outlived its agent", "unmount waits for a lost CSI call", "CSI driver restarted"] {
        assert!(seen.contains(expected), "no seed has: {expected}");
    }
}

#[test]
fn ordinary_seeds_have_csi_volumes() {
    for seed in [68, 71, 84] {
        assert!(generate::scenario(seed).setup.has_csi, "seed {seed}");
        passes(seed, "nothing");
    }
}

#[test]
fn jobs_and_daemon_sets_keep_every_promise_while_nodes_are_cut_off() {
    let mut seen = BTreeSet::new();
    for seed in 1..=6 {
        let judged = judged(&focus::jobs(seed), |fact| {
            let What::Applied { server: 1, batch, .. } = &fact.what else { return };
            seen.extend(batch.events.iter().map(|event| match event {
                Event::RunAdvanced { step, .. } => step.variant_name(),
                other => other.variant_name(),
            }));
        });
        assert_eq!(judged.ended.violation, None, "seed {seed} of the jobs");
    }
    for event in
        ["PodReleased", "PodDismissed", "DaemonPodCreated", "PodFailed", "BackOffEnded", "Scheduled", "JobCompleted"]
    {
        assert!(seen.contains(event), "no seed has {event}");
    }
}

#[test]
fn strangers_change_nothing() {
    for seed in 1..=5 {
        let mut count = 0;
        let judged =
            judged(&focus::strangers(seed), |fact| count += u32::from(matches!(fact.what, What::Impersonated { .. })));
        assert_eq!(judged.ended.violation, None, "seed {seed} of the strangers");
        assert!(1_000 < count, "seed {seed} has only {count} messages of strangers");
    }
}

#[test]
fn a_seed_runs_the_same_way_again() {
    for seed in 1..=4 {
        let scenario = generate::scenario(seed);
        let [first, second] = [(); 2].map(|()| judged(&scenario, |_| {}).ended.digest);
        assert_eq!(first, second, "seed {seed} ran in two ways");
    }
}
