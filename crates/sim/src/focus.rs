//! Scenarios for single situations that are rare in random ones: servers that crash in the middle of a write, nodes
//! that people declare dead too early, and a quiet world with faults of one server only. `focus/directories.rs` has more.

mod directories;

use crate::chance::{Chance, Stream};
use crate::generate;
use crate::scenario::{
    Action, Direction, Namesake, NamesakeKind, Network, Operation, Process, Scenario, Setup, Step, TokenChange,
};

pub use directories::{copies, unmounts};

/// The sets that these scenarios work with.
const SETS: [&str; 3] = ["db", "kv", "web"];

struct Focus {
    chance: Chance,
    setup: Setup,
    steps: Vec<Step>,
}

impl Focus {
    fn new(setup: Setup, stream: Stream) -> Self {
        let mut focus = Self { chance: Chance::new(setup.seed, stream), setup, steps: Vec::new() };
        focus.ask(1_500, Operation::ApplyClass);
        for (number, set) in SETS.iter().enumerate() {
            let replicas = focus.small(2..=4);
            focus.ask(2_000 + 500 * number as u64, Operation::Apply { set: (*set).to_owned(), replicas, flavor: 0 });
        }
        focus
    }

    fn small(&mut self, range: std::ops::RangeInclusive<u64>) -> u32 {
        u32::try_from(self.chance.between(range)).expect("invariant: it is drawn from a small range")
    }

    fn put(&mut self, at_ms: u64, action: Action) {
        self.steps.push(Step { at_ms, action });
    }

    fn ask(&mut self, at_ms: u64, operation: Operation) {
        let client = self.chance.between(1..=self.setup.clients);
        self.put(at_ms, Action::Operate { client, operation });
    }

    /// Something that makes pods come and go.
    fn stir(&mut self, at_ms: u64) {
        let set = (*self.chance.pick(&SETS).unwrap_or(&SETS[0])).to_owned();
        let operation = match self.chance.below(3) {
            0 => Operation::Scale { set, replicas: self.small(1..=5) },
            1 => Operation::Apply { set, replicas: self.small(1..=5), flavor: self.small(0..=2) },
            _ => Operation::DeletePod { pick: self.chance.draw() },
        };
        self.ask(at_ms, operation);
    }

    /// A crash, mostly of the machine; sometimes its peer only loses sight of it.
    fn crash(&mut self, target: Process) -> (Action, Action) {
        let restart = Action::Restart { target, new_boot: false };
        match self.chance.below(8) {
            0 => (Action::FailDisk { target, after_steps: self.chance.between(0..=6) }, restart),
            1 => (Action::Pause { target }, Action::Resume { target }),
            2 => {
                let from = vec![Process::Server(self.chance.between(1..=self.setup.servers))];
                let heal = Action::Heal { target: Some(target) };
                (Action::Partition { target, from, direction: Direction::Both }, heal)
            }
            _ => (Action::PowerLoss { target }, restart),
        }
    }

    fn done(mut self) -> Scenario {
        self.steps.sort_by_key(|step| step.at_ms);
        Scenario { setup: self.setup, steps: self.steps }
    }
}

/// A quiet world: nothing is broken but one server at a time, which is cut off, stopped or stands still for a while.
#[must_use]
pub fn quiet(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup::plain(seed), Stream::Quiet);
    let mut at_ms = 10_000;
    while at_ms < focus.setup.faults_ms {
        let target = Process::Server(focus.chance.between(1..=focus.setup.servers));
        let directions = [Direction::Both, Direction::In, Direction::Out];
        let direction = focus.chance.pick(&directions).copied().unwrap_or_default();
        let (begin, end) = match focus.chance.below(4) {
            0 => (Action::PowerLoss { target }, Action::Restart { target, new_boot: false }),
            1 => (Action::Pause { target }, Action::Resume { target }),
            _ => (Action::Partition { target, from: Vec::new(), direction }, Action::Heal { target: Some(target) }),
        };
        focus.put(at_ms, begin);
        at_ms += focus.chance.between(5_000..=15_000);
        focus.put(at_ms, end);
        at_ms += focus.chance.between(10_000..=15_000);
    }
    focus.done()
}

/// Disks stall and nodes reach only one server, while pods come and go.
#[must_use]
pub fn partial_failures(seed: u64) -> Scenario {
    let servers = if seed.is_multiple_of(5) { 5 } else { 3 };
    let mut focus = Focus::new(Setup { servers, clients: 5, faults_ms: 120_000, ..Setup::plain(seed) }, Stream::Quiet);
    focus.steps.extend(generate::partial_failures::steps(seed, &focus.setup));
    for at_ms in (10_000..focus.setup.faults_ms).step_by(4_000) {
        focus.stir(at_ms);
    }
    focus.done()
}

/// All servers lose their power before they have a snapshot, and some start again with wrong options.
#[must_use]
pub fn wrong_options(seed: u64) -> Scenario {
    let setup = Setup { faults_ms: 20_000, snapshot_entries: 10_000, ..Setup::plain(seed) };
    let mut focus = Focus::new(setup, Stream::Crashes);
    focus.steps.extend(generate::options::wrong_options(seed, &focus.setup));
    for server in 1..=focus.setup.servers {
        let target = Process::Server(server);
        focus.put(8_000, Action::PowerLoss { target });
        focus.put(9_000, Action::Restart { target, new_boot: false });
        focus.stir(10_000 + 1_000 * server);
    }
    focus.done()
}

/// One server is cut off again and again, each time long enough to want an election when it comes back.
#[must_use]
pub fn returns(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup { nodes: 1, faults_ms: 90_000, ..Setup::plain(seed) }, Stream::Returns);
    let target = Process::Server(focus.chance.between(1..=focus.setup.servers));
    let mut at_ms = 10_000;
    while at_ms < focus.setup.faults_ms {
        focus.put(at_ms, Action::Partition { target, from: Vec::new(), direction: Direction::Both });
        at_ms += focus.chance.between(2_500..=4_000);
        focus.put(at_ms, Action::Heal { target: Some(target) });
        at_ms += focus.chance.between(2_000..=4_000);
    }
    focus.done()
}

/// Rollouts that are paused in the middle.
#[must_use]
pub fn rollouts(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup { faults_ms: 60_000, ..Setup::plain(seed) }, Stream::Rollouts);
    let mut at_ms = 12_000;
    for flavor in [1, 0, 1] {
        for set in SETS.map(str::to_owned) {
            focus.ask(at_ms, Operation::Apply { set: set.clone(), replicas: 4, flavor });
            let paused_at_ms = at_ms + focus.chance.between(300..=3_000);
            focus.ask(paused_at_ms, Operation::PauseRollout { set: set.clone(), is_paused: true });
            focus.ask(at_ms + 10_000, Operation::PauseRollout { set, is_paused: false });
        }
        at_ms += 15_000;
    }
    focus.done()
}

/// Nodes that are started again before their word from the start before is heard: it comes after that of the next.
#[must_use]
pub fn reboots(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup { nodes: 3, faults_ms: 120_000, ..Setup::plain(seed) }, Stream::Reboots);
    let mut at_ms = 8_000;
    while at_ms < focus.setup.faults_ms {
        let target = Process::Node(focus.chance.between(1..=focus.setup.nodes));
        // The delay to the servers is so long that the message of the next start overtakes this one, but shorter than
        // the timeout of the session.
        let delay_ms = focus.chance.between(2_000..=4_000);
        focus.put(at_ms, Action::Delay { target, from: Vec::new(), direction: Direction::Out, delay_ms, jitter_ms: 0 });
        for begins_at_ms in [at_ms + 100, at_ms + focus.chance.between(500..=3 * delay_ms)] {
            focus.put(begins_at_ms, Action::PowerLoss { target });
            focus.put(begins_at_ms + 50, Action::Restart { target, new_boot: true });
            at_ms = begins_at_ms;
        }
        focus.put(at_ms, Action::Heal { target: Some(target) });
        at_ms += focus.chance.between(8_000..=15_000);
    }
    focus.done()
}

/// Nodes that are cut off or lose their agents for a while, beside agents that use their names all the time.
#[must_use]
pub fn namesakes(seed: u64) -> Scenario {
    let kinds = [NamesakeKind::SecondAgent, NamesakeKind::CopiedMachine];
    let namesakes = kinds.into_iter().zip(1..).map(|(kind, of)| Namesake { of, kind }).collect();
    let setup = Setup { nodes: 3, faults_ms: 90_000, namesakes, ..Setup::plain(seed) };
    let mut focus = Focus::new(setup, Stream::Namesakes);
    let mut at_ms = 10_000;
    while at_ms < focus.setup.faults_ms {
        let target = Process::Node(focus.chance.between(1..=focus.setup.nodes));
        let (begin, end) = match focus.chance.below(3) {
            0 => (Action::Kill { target }, Action::Restart { target, new_boot: false }),
            1 => (Action::Break { target }, Action::Heal { target: Some(target) }),
            _ => {
                let (from, direction) = (Vec::new(), Direction::Both);
                (Action::Partition { target, from, direction }, Action::Heal { target: Some(target) })
            }
        };
        focus.put(at_ms, begin);
        at_ms += focus.chance.between(200..=15_000);
        focus.put(at_ms, end);
        at_ms += focus.chance.between(1_000..=10_000);
    }
    focus.done()
}

/// All readiness probes fail while templates change, for a moment or for more than a minute.
#[must_use]
pub fn probes(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup { faults_ms: 150_000, ..Setup::plain(seed) }, Stream::Probes);
    let mut at_ms = 15_000;
    for flavor in [1, 0, 1] {
        focus.put(at_ms, Action::FailProbes);
        for set in SETS {
            let asked_at_ms = at_ms + focus.chance.between(0..=8_000);
            focus.ask(asked_at_ms, Operation::Apply { set: set.to_owned(), replicas: 4, flavor });
        }
        at_ms += if focus.chance.hits(500) { focus.chance.between(2_000..=20_000) } else { 75_000 };
        focus.put(at_ms, Action::MendProbes);
        at_ms += focus.chance.between(10_000..=20_000);
    }
    focus.done()
}

/// Strangers who come every few hundred milliseconds, while nodes and servers are away for a moment.
#[must_use]
pub fn strangers(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup { faults_ms: 40_000, ..Setup::plain(seed) }, Stream::Strangers);
    let mut at_ms = 5_000;
    while at_ms < focus.setup.faults_ms {
        let target = match focus.chance.below(2) {
            0 => Process::Server(focus.chance.between(1..=focus.setup.servers)),
            _ => Process::Node(focus.chance.between(1..=focus.setup.nodes)),
        };
        focus.put(at_ms, Action::Kill { target });
        at_ms += focus.chance.between(500..=5_000);
        focus.put(at_ms, Action::Restart { target, new_boot: false });
        at_ms += focus.chance.between(500..=5_000);
    }
    let visits = generate::strangers::visits(&mut focus.chance, &focus.setup, 500);
    focus.steps.extend(visits);
    focus.done()
}

/// Late changes in a world in which nothing breaks. A new leader would plan everything again.
#[must_use]
pub fn late_changes(seed: u64) -> Scenario {
    let setup = Setup::plain(seed);
    let steps = generate::late::late_changes(seed, &setup);
    Scenario { setup, steps }
}

/// The same as [`objects`], with jobs, cron jobs and daemon sets, and with pods that crash.
#[must_use]
pub fn jobs(seed: u64) -> Scenario {
    let mut scenario = objects(seed);
    scenario.setup.pods.crash_permille = 500;
    scenario.steps.extend(generate::jobs::jobs(seed, &scenario.setup));
    scenario.steps.sort_by_key(|step| step.at_ms);
    scenario
}

/// Workloads, owners and namespaces, while one node after another is cut off.
#[must_use]
pub fn objects(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup { clients: 3, ..Setup::plain(seed) }, Stream::Faults);
    focus.steps.extend(generate::objects::objects(seed, &focus.setup));
    for (node, at_ms) in (1..=focus.setup.nodes).zip([10_000, 27_000, 44_000]) {
        let (target, healed_at_ms) = (Process::Node(node), at_ms + focus.chance.between(8_000..=16_000));
        focus.put(at_ms, Action::Partition { target, from: Vec::new(), direction: Direction::Both });
        focus.put(healed_at_ms, Action::Heal { target: Some(target) });
    }
    focus.steps.sort_by_key(|step| step.at_ms);
    Scenario { setup: focus.setup, steps: focus.steps }
}

/// Pods of many workloads that write to the same claims, while one node after another is cut off. There are no other pods.
#[must_use]
pub fn writers(seed: u64) -> Scenario {
    let setup = Setup { clients: 2, ..Setup::plain(seed) };
    let steps = generate::writers::writers(seed, &setup);
    let mut focus = Focus { chance: Chance::new(seed, Stream::Workload), setup, steps };
    focus.ask(1_500, Operation::ApplyClass);
    focus.done()
}

/// Clients that use the same tokens for joining.
#[must_use]
pub fn tokens(seed: u64) -> Scenario {
    let setup = Setup { clients: 4, ..Setup::plain(seed) };
    let steps = generate::tokens::tokens(seed, &setup);
    Scenario { setup, steps }
}

/// Administrators come and go, and replace the authority, while servers are down for a while and a backup is restored.
#[must_use]
pub fn administrators(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup { clients: 3, faults_ms: 60_000, ..Setup::plain(seed) }, Stream::Tokens);
    focus.steps.extend(generate::tokens::administrators(seed, &focus.setup));
    for (server, at_ms) in (1..=focus.setup.servers).zip([5_000, 15_000, 25_000]) {
        let (target, back_at_ms) = (Process::Server(server), at_ms + focus.chance.between(3_000..=7_000));
        focus.put(at_ms, Action::Kill { target });
        focus.put(back_at_ms, Action::Restart { target, new_boot: false });
        focus.put(back_at_ms + 5, Action::ShowTokens);
    }
    focus.put(35_000, Action::SaveBackup);
    focus.ask(36_000, Operation::ChangeToken(TokenChange::Rotate { name: 1 }));
    let restored_at_ms = focus.chance.between(38_000..=45_000);
    focus.put(restored_at_ms, Action::RestoreBackup);
    focus.done()
}

/// Servers that lose their power for a moment around elections.
#[must_use]
pub fn elections(seed: u64) -> Scenario {
    let network = Network { delay_ms: (1, 80), loss_permille: 0, duplicate_permille: 0, stray_permille: 0 };
    let mut focus =
        Focus::new(Setup { nodes: 1, faults_ms: 120_000, network, ..Setup::plain(seed) }, Stream::Elections);
    let mut at_ms = 4_000;
    while at_ms < focus.setup.faults_ms {
        // If it was the leader, both others become candidates.
        let away = focus.chance.between(1..=focus.setup.servers);
        focus.put(at_ms, Action::Pause { target: Process::Server(away) });
        let end_ms = at_ms + focus.chance.between(2_000..=4_000);
        while at_ms < end_ms {
            at_ms += focus.chance.between(100..=700);
            let target = Process::Server(focus.chance.between(1..=focus.setup.servers));
            focus.put(at_ms, Action::PowerLoss { target });
            let down_ms = focus.chance.between(1..=20);
            focus.put(at_ms + down_ms, Action::Restart { target, new_boot: false });
        }
        focus.put(at_ms + 30, Action::Resume { target: Process::Server(away) });
        at_ms += focus.chance.between(100..=2_000);
    }
    focus.done()
}

/// Servers with slow disks that lose their power again and again, and are back at once.
#[must_use]
pub fn crashes(seed: u64) -> Scenario {
    let setup = Setup {
        clients: 3,
        watchers: 2,
        faults_ms: 90_000,
        snapshot_entries: 15,
        segment_bytes: 4 << 10,
        watch_events_max: 50,
        network: Network { delay_ms: (1, 60), loss_permille: 10, duplicate_permille: 20, stray_permille: 20 },
        ..Setup::plain(seed)
    };
    let mut focus = Focus::new(setup, Stream::Crashes);
    for server in 1..=focus.setup.servers {
        let sync_ms = focus.chance.between(1..=150);
        focus.put(3_000, Action::SlowDisk { target: Process::Server(server), sync_ms });
    }
    let longest_ms = focus.chance.between(500..=4_000);
    let mut at_ms = 4_000;
    while at_ms < focus.setup.faults_ms {
        let target = Process::Server(focus.chance.between(1..=focus.setup.servers));
        let down_ms = focus.chance.between(10..=1_500);
        let (begin, end) = focus.crash(target);
        focus.put(at_ms, begin);
        focus.put(at_ms + down_ms, end);
        for _ in 0..focus.chance.below(4) {
            let asked_at_ms = at_ms + focus.chance.between(0..=longest_ms);
            focus.stir(asked_at_ms);
        }
        at_ms += focus.chance.between(200..=longest_ms);
    }
    focus.done()
}

/// Nodes that stand still or are cut off while they get work, and that people call dead before they come back.
#[must_use]
pub fn assertions(seed: u64) -> Scenario {
    let setup = Setup { clients: 3, nodes: 3, faults_ms: 120_000, ..Setup::plain(seed) };
    let mut focus = Focus::new(setup, Stream::Assertions);
    let mut at_ms = 8_000;
    while at_ms < focus.setup.faults_ms {
        let node = focus.chance.between(1..=focus.setup.nodes);
        let target = Process::Node(node);
        let (begin, end) = if focus.chance.hits(500) {
            (Action::Pause { target }, Action::Resume { target })
        } else {
            let (from, direction) = (Vec::new(), Direction::Both);
            (Action::Partition { target, from, direction }, Action::Heal { target: Some(target) })
        };
        // Pods are assigned to the node when it stops, and until the leader notices that.
        for _ in 0..4 {
            let asked_at_ms = at_ms + focus.chance.between(0..=2_500);
            focus.stir(asked_at_ms);
        }
        focus.put(at_ms + 400, begin);
        let noticed_at_ms = at_ms + 3_500;
        for _ in 0..focus.chance.between(1..=3) {
            let (asked_at_ms, pick) = (noticed_at_ms + focus.chance.between(0..=1_500), focus.chance.draw() | 1);
            focus.ask(asked_at_ms, Operation::ForceDeletePod { pick });
        }
        if focus.chance.hits(250) {
            focus.ask(noticed_at_ms + 1_000, Operation::RemoveNode { node });
        }
        at_ms = noticed_at_ms + focus.chance.between(4_000..=9_000);
        focus.put(at_ms, end);
        at_ms += focus.chance.between(500..=6_000);
    }
    focus.done()
}

/// The same on storage that can block its clients, with nodes that lose their power in between.
#[must_use]
pub fn blocklists(seed: u64) -> Scenario {
    let Scenario { setup, steps } = assertions(seed);
    let mut focus =
        Focus { chance: Chance::new(seed, Stream::Reboots), setup: Setup { has_blocklist: true, ..setup }, steps };
    for at_ms in [40_000, 80_000] {
        let target = Process::Node(focus.chance.between(1..=focus.setup.nodes));
        focus.put(at_ms, Action::Restart { target, new_boot: true });
    }
    focus.done()
}

/// A node is cut off and removed while its disk stalls over a new assignment. It attaches those volumes after their next node.
#[must_use]
pub fn late_attachments(seed: u64) -> Scenario {
    let mut focus = Focus::new(Setup { clients: 3, faults_ms: 45_000, ..Setup::plain(seed) }, Stream::Assertions);
    let node = focus.chance.between(1..=focus.setup.nodes);
    let target = Process::Node(node);
    focus.put(20_000, Action::SlowDisk { target, sync_ms: 20_000 });
    for set in SETS {
        focus.ask(20_000, Operation::Scale { set: set.to_owned(), replicas: 5 });
    }
    focus.put(21_000, Action::Partition { target, from: Vec::new(), direction: Direction::Both });
    focus.ask(25_000, Operation::RemoveNode { node });
    focus.done()
}

/// Volumes of a CSI driver, on nodes that are cut off, declared dead and rebooted. Pods on reachable nodes are force-deleted, too.
#[must_use]
pub fn csi(seed: u64) -> Scenario {
    let Scenario { setup, steps } = blocklists(seed);
    let setup = Setup { has_blocklist: false, has_csi: true, ..setup };
    let mut focus = Focus { chance: Chance::new(seed, Stream::Csi), setup, steps };
    for at_ms in (15_000..focus.setup.faults_ms).step_by(10_000) {
        // A multiple of 8 picks among all pods.
        let pick = 8 * focus.chance.below(1_000);
        focus.ask(at_ms, Operation::ForceDeletePod { pick });
    }
    focus.done()
}

/// Agents restart while a CSI driver mounts the volumes of new pods, and these pods are deleted at once.
#[must_use]
pub fn csi_calls(seed: u64) -> Scenario {
    let setup = Setup { has_csi: true, clients: 3, faults_ms: 90_000, ..Setup::plain(seed) };
    let mut focus = Focus::new(setup, Stream::Csi);
    for at_ms in (12_000..focus.setup.faults_ms).step_by(9_000) {
        let restart_at_ms = at_ms + focus.chance.between(1_000..=3_000);
        for set in SETS {
            focus.ask(at_ms, Operation::Scale { set: set.to_owned(), replicas: 3 });
            focus.ask(restart_at_ms, Operation::Scale { set: set.to_owned(), replicas: 0 });
        }
        for node in 1..=focus.setup.nodes {
            let target = Process::Node(node);
            focus.put(restart_at_ms, Action::Kill { target });
            focus.put(restart_at_ms + 200, Action::Restart { target, new_boot: false });
        }
    }
    focus.done()
}

/// Servers that stand still and go on, while people ask all the time: one that led may not know that another does.
#[must_use]
pub fn pauses(seed: u64) -> Scenario {
    let setup = Setup { clients: 5, faults_ms: 90_000, ..Setup::plain(seed) };
    let mut focus = Focus::new(setup, Stream::Pauses);
    let mut at_ms = 6_000;
    while at_ms < focus.setup.faults_ms {
        let target = Process::Server(focus.chance.between(1..=focus.setup.servers));
        let goes_on_at_ms = at_ms + focus.chance.between(3_000..=9_000);
        focus.put(at_ms, Action::Pause { target });
        focus.put(goes_on_at_ms, Action::Resume { target });
        while at_ms < goes_on_at_ms + 1_000 {
            let set = (*focus.chance.pick(&SETS).unwrap_or(&SETS[0])).to_owned();
            let operation = match focus.chance.below(3) {
                0 => Operation::Read { stale: false },
                _ => Operation::Scale { set, replicas: focus.small(1..=2) },
            };
            focus.ask(at_ms, operation);
            at_ms += focus.chance.between(50..=600);
        }
        at_ms += focus.chance.between(1_000..=4_000);
    }
    focus.done()
}
