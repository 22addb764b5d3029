//! Servers that are started with other directories than their own.

use sim::history::What;
use sim::scenario::{Action, Operation, Process, Scenario, Setup, Step};
use sim::{Ended, focus, judged, judged_twice};

const SEEDS: std::ops::RangeInclusive<u64> = 1..=10;

/// How often something happened in all seeds, none of which broke a promise.
fn count_in_all(scenario: impl Fn(u64) -> Scenario, what: &str) -> u64 {
    let count = |seed| {
        let Ended { violation, tallies, .. } = judged_twice(&scenario(seed)).ended;
        assert_eq!(violation, None, "seed {seed}");
        tallies.get(what).copied().unwrap_or(0)
    };
    SEEDS.map(count).sum()
}

#[test]
fn servers_without_their_directories_begin_no_second_group() {
    let refused_count = count_in_all(focus::unmounts, "empty server refused");
    assert!(20 < refused_count, "{refused_count}");
}

#[test]
fn an_older_directory_of_one_server_loses_no_acknowledged_change() {
    let ended_count = count_in_all(focus::copies, "outdated server ended");
    assert!(3 < ended_count, "{ended_count}");
}

#[test]
fn a_majority_of_new_servers_begins_without_a_silent_one_which_joins_later() {
    const PATIENCE_MS: u64 = 10_000;
    const STARTED_AT_MS: u64 = 20_000;
    let late = Process::Server(3);
    let operate = |at_ms, operation| Step { at_ms, action: Action::Operate { client: 1, operation } };
    let steps = vec![
        Step { at_ms: 1, action: Action::Kill { target: late } },
        operate(15_000, Operation::ApplyClass),
        operate(15_500, Operation::Apply { set: "db".to_owned(), replicas: 2, flavor: 0 }),
        Step { at_ms: STARTED_AT_MS, action: Action::Restart { target: late, new_boot: false } },
    ];
    let setup = Setup { founders_ask: true, faults_ms: 30_000, ..Setup::plain(1) };
    let (mut led_at_ms, mut joined_at_ms) = (None, None);
    let judged = judged(&Scenario { setup, steps }, |fact| match &fact.what {
        What::Led { .. } => led_at_ms = led_at_ms.or(Some(fact.at_ms)),
        What::Applied { server: 3, .. } => joined_at_ms = joined_at_ms.or(Some(fact.at_ms)),
        _ => {}
    });
    assert_eq!(judged.ended.violation, None);
    assert!(led_at_ms.is_some_and(|at_ms| (PATIENCE_MS..STARTED_AT_MS).contains(&at_ms)), "{led_at_ms:?}");
    assert!(joined_at_ms.is_some_and(|at_ms| STARTED_AT_MS < at_ms), "{joined_at_ms:?}");
}

#[test]
fn ordinary_seeds_restore_backups_and_put_all_directories_back() {
    for (seed, what) in [(41, "backup restored"), (27, "all directories put back")] {
        let judged = judged_twice(&sim::generate::scenario(seed));
        assert_eq!(judged.ended.violation, None, "seed {seed}");
        assert!(judged.ended.tallies.contains_key(what), "seed {seed}");
        assert!(judged.counts.iter().any(|(name, count)| *name == "roll-call" && 0 < *count), "seed {seed}");
    }
}
