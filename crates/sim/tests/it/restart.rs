//! Nodes that start again while no server hears them.

use domain::Event;
use domain::event::RemovalCause;
use sim::history::What;
use sim::judged;
use sim::scenario::{Action, Direction, Operation, Process, Scenario, Setup, Step};

const NODE: u64 = 1;
const CUT_AT_MS: u64 = 30_000;
const RESTARTED_AT_MS: u64 = 35_000;
const CONFIRMED_AT_MS: u64 = 40_000;
const HEALED_AT_MS: u64 = 70_000;

/// Three pods on three nodes. One node is cut off, and starts again before its link is healed.
fn scenario(is_confirmed: bool) -> Scenario {
    let target = Process::Node(NODE);
    let operate = |at_ms, operation| Step { at_ms, action: Action::Operate { client: 1, operation } };
    let mut steps = vec![
        operate(1_500, Operation::ApplyClass),
        operate(2_000, Operation::Apply { set: "db".to_owned(), replicas: 3, flavor: 0 }),
        Step { at_ms: CUT_AT_MS, action: Action::Partition { target, from: Vec::new(), direction: Direction::Both } },
        Step { at_ms: RESTARTED_AT_MS, action: Action::Restart { target, new_boot: true } },
        Step { at_ms: HEALED_AT_MS, action: Action::Heal { target: Some(target) } },
    ];
    if is_confirmed {
        steps.push(operate(CONFIRMED_AT_MS, Operation::ConfirmRestart { node: NODE }));
    }
    steps.sort_by_key(|step| step.at_ms);
    Scenario { setup: Setup { faults_ms: HEALED_AT_MS + 1, ..Setup::plain(1) }, steps }
}

/// When the pod of the node was removed because of the restart.
fn moved_at_ms(scenario: &Scenario) -> u64 {
    let mut moved_at_ms = None;
    let judged = judged(scenario, |fact| {
        let is_moved =
            |event: &Event| matches!(event, Event::PodRemoved { cause: RemovalCause::NodeRestarted { .. }, .. });
        if let What::Applied { batch, .. } = &fact.what
            && batch.events.iter().any(is_moved)
        {
            moved_at_ms.get_or_insert(fact.at_ms);
        }
    });
    assert_eq!(judged.ended.violation, None);
    moved_at_ms.expect("the restart ends the pod of the old boot")
}

#[test]
fn pods_of_a_node_that_started_again_move_when_its_restart_is_known() {
    let by_its_agent = moved_at_ms(&scenario(false));
    assert!(HEALED_AT_MS < by_its_agent, "nobody can know before: {by_its_agent}");
    let by_a_person = moved_at_ms(&scenario(true));
    assert!((CONFIRMED_AT_MS..HEALED_AT_MS).contains(&by_a_person), "{by_a_person}");
}
