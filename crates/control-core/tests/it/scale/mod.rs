//! The cost of a state with many pods: bytes for each pod, and the allocations of a change. They are counted, so the
//! results are the same on every machine. `holdfast bench state` measures times.

mod large_sets;
mod leader;

use allocation_counter::{AllocationInfo, measure};
use control_core::testing::{TestCluster, request, set_of};
use control_core::{AgentCaller, Input, Output};
use domain::agent::ToAgent;
use domain::config::{ConfigKind, ConfigRef, ConfigSpec};
use domain::id::Key;
use domain::spec::EnvFrom;
use domain::{Command, Draft, Outcome, State};
use leader::{Leader, NODES};
use std::convert::Infallible;
use std::sync::Arc;

/// The allowed growth of a logarithmic cost when the state becomes ten times as large.
const GROWTH_MAX: f64 = 1.5;
/// The allowed factor between equal costs, which also depend on the position of a key in its tree.
const SAME_MAX: f64 = 1.1;
/// The maximum size of a pod with its claim and its volume, in a state that was built from the log.
const FOLDED_BYTES_MAX: i64 = 1_680;
/// The same, in a state that was read from a snapshot.
const RESTORED_BYTES_MAX: i64 = 1_512;

/// So many changes are counted, so that it does not matter in which of them a buffer grows.
const CHANGES: u64 = 300;

/// A change of one kind.
type Change = fn(&mut TestCluster);

/// The allocations of changes while another handle keeps each replaced state, as watchers and snapshots do.
fn cost(test_cluster: &mut TestCluster, change: Change) -> AllocationInfo {
    measure(|| {
        for _ in 0..CHANGES {
            let read = (test_cluster.draft.state().clone(), test_cluster.follower.clone());
            change(test_cluster);
            drop(read);
        }
    })
}

fn ratio(large: u64, small: u64) -> f64 {
    large as f64 / small as f64
}

#[test]
fn one_more_change_costs_the_same_however_large_the_state_is() {
    let (mut small, mut large) = (TestCluster::of(1_000), TestCluster::of(10_000));
    let changes: [(&str, Change); 2] =
        [("another object", TestCluster::change), ("one of the pods", TestCluster::toggle_readiness)];
    for (what, change) in changes {
        let (in_small, in_large) = (cost(&mut small, change), cost(&mut large, change));
        let blocks = ratio(in_large.count_total, in_small.count_total);
        let bytes = ratio(in_large.bytes_total, in_small.bytes_total);
        let each = (in_large.count_total / CHANGES, in_large.bytes_total / CHANGES);
        println!("a change of {what}: {each:?} blocks and bytes; {blocks:.2} and {bytes:.2} times those of a tenth");
        assert!(
            blocks < GROWTH_MAX && bytes < GROWTH_MAX,
            "{what}: {blocks:.2} times as many, {bytes:.2} times as much"
        );
    }
}

#[test]
fn telling_an_agent_of_one_pod_costs_the_same_however_many_its_node_has() {
    let mut leader = Leader::new();
    let costs = NODES.map(|(node, pods)| {
        let pod = leader.pod_on(node);
        let cost = measure(|| {
            for _ in 0..CHANGES {
                let said = leader.mark(&pod);
                assert!(matches!(said.as_slice(), [ToAgent::Change(change)] if change.pods.len() == 1), "{said:?}");
            }
        });
        println!("one of {pods} pods: {} blocks, {} bytes", cost.count_total / CHANGES, cost.bytes_total / CHANGES);
        cost
    });
    let [few, many] = costs;
    let (blocks, bytes) = (ratio(many.count_total, few.count_total), ratio(many.bytes_total, few.bytes_total));
    assert!(blocks < SAME_MAX && bytes < SAME_MAX, "{blocks:.2} times as many, {bytes:.2} times as much");
}

#[test]
fn a_config_map_travels_once_to_a_node_whose_pods_read_it_and_to_no_other() {
    let mut leader = Leader::new();
    let config = |name: &str, content: &str| Command::ApplyConfig {
        kind: ConfigKind::ConfigMap,
        config: Key::new("default", name),
        labels: Default::default(),
        annotations: Default::default(),
        spec: Arc::new(ConfigSpec { data: [("a".into(), content.to_owned().into())].into(), ..ConfigSpec::default() }),
    };
    let readers = |replicas| {
        let mut command = set_of(100, replicas);
        let Command::ApplySet { spec, .. } = &mut command else { unreachable!("it applies a set") };
        let template = Arc::make_mut(&mut spec.template);
        let config = ConfigRef { kind: ConfigKind::ConfigMap, name: "read".into(), is_optional: false };
        template.containers[0].env_from.push(EnvFrom { prefix: String::new(), config });
        command
    };
    // Only a third node has room.
    leader.register(3, "third", 100);
    let mut sent = |command| configs_in(&leader.ask(command));
    assert_eq!([sent(config("read", "1")), sent(config("unread", "1"))], [0, 0]);
    assert_eq!(
        [sent(readers(50)), sent(readers(100)), sent(config("read", "2")), sent(config("unread", "2"))],
        [1, 0, 1, 0]
    );
    assert_eq!(leader.pods_on("third"), 100);
}

fn configs_in(said: &[ToAgent]) -> usize {
    said.iter().map(|frame| if let ToAgent::Change(change) = frame { change.configs.len() } else { 0 }).sum()
}

#[test]
fn a_pod_takes_no_more_room_than_it_did() {
    let pods = 2_000;
    let TestCluster { draft, follower, log_bytes, .. } = TestCluster::of(pods);
    let each = |bytes: i64| bytes / i64::from(pods);
    drop(draft);
    let snapshot = codec::encode(&follower);
    let restored: State = codec::decode(&snapshot).expect("what was written can be read");
    let length = |bytes: usize| each(i64::try_from(bytes).unwrap_or(i64::MAX));
    println!("{pods} pods: bytes of the log {}, of a snapshot {}", length(log_bytes), length(snapshot.len()));
    let rooms =
        [("read from a snapshot", restored, RESTORED_BYTES_MAX), ("folded from the log", follower, FOLDED_BYTES_MAX)];
    for (what, state, bytes_max) in rooms {
        let parts = parts(state);
        for (kind, freed) in &parts {
            println!("{what}: {kind} {} bytes", each(-freed.bytes_current));
        }
        let in_all = each(parts.iter().map(|(_, freed)| -freed.bytes_current).sum());
        assert!(in_all <= bytes_max, "{what}: {in_all} bytes");
    }
}

/// A small one is read by one thread, and written in one piece.
#[test]
fn a_large_state_is_read_as_it_was_written() {
    let written = TestCluster::of(2_000).follower;
    let (mut pieces, mut snapshot) = (0, Vec::new());
    let Ok(()) = codec::encode_in_pieces(&written, |piece| {
        pieces += 1;
        snapshot.extend_from_slice(piece);
        Ok::<(), Infallible>(())
    });
    assert!(1 < pieces, "{} bytes in one piece", snapshot.len());
    assert!(snapshot == codec::encode(&written), "the pieces are the whole");
    let read: State = codec::decode(&snapshot).expect("what was written can be read");
    assert!(snapshot == codec::encode(&read), "the same objects");
    assert!(read.is_indexed(), "and found again in the same ways");
}

/// The memory that is freed with each kind of object.
fn parts(mut state: State) -> Vec<(&'static str, AllocationInfo)> {
    vec![
        ("pods", measure(|| state.pods.clear())),
        ("claims", measure(|| state.claims.clear())),
        ("volumes", measure(|| state.volumes.clear())),
        ("sets", measure(|| state.sets.clear())),
        ("nodes", measure(|| state.nodes.clear())),
        ("indexes", measure(|| drop(state))),
    ]
}

#[test]
fn pods_that_found_no_room_go_at_once_however_many_others_wait() {
    let mut draft = Draft::new(State::default());
    let mut submit = |command| match draft.submit(&request(command), 1) {
        Ok(Outcome::Committed(batch)) => batch.events.len(),
        other => panic!("{other:?}"),
    };
    for (number, replicas) in [(0, 2_000), (1, 4_000)] {
        submit(set_of(number, replicas));
    }
    let set = Key::new("default", "load-1");
    submit(Command::DeleteSet { set: set.clone(), orphan: false });
    assert_eq!(draft.state().pods_named_by(&set).count(), 0);
    assert_eq!(draft.state().pods.len(), 2_000);
}

#[test]
fn an_agent_of_a_large_cluster_learns_its_interval_with_its_registration() {
    let interval_ms = |outputs: Vec<Output>| {
        outputs.into_iter().find_map(|output| match output {
            Output::ToAgent { frame: ToAgent::HeartbeatAcked { heartbeat_ms, .. }, .. } => Some(heartbeat_ms),
            _ => None,
        })
    };
    let mut leader = Leader::new();
    assert_eq!(interval_ms(leader.register(3, "third", 1)), None);
    for session in 4..1_000 {
        leader.step(Input::AgentOpened { session, caller: AgentCaller::default() });
    }
    assert_eq!(interval_ms(leader.register(1_000, "last", 1)), Some(2_000));
}
