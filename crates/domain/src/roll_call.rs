//! The roll call: a cluster whose data went back in time asks every agent which pods it has, and places no pod meanwhile.
//! This file has the records, and notices that data went back. `decide/roll_call.rs` has the decisions.

use crate::agent::AssignedPod;
use crate::command::Command;
use crate::continuation::skipped_numbers;
use crate::id::{Fence, Incarnation, Key, NodeName, Revision, Uid, VolumeName, fnv1a};
use crate::level::EventLevel;
use crate::state::State;
use imbl::OrdMap;
use mutants::{Mutant, is_on};
use std::collections::BTreeMap;

/// Events of a lower level leave no record for roll calls.
pub(crate) const ROLL_CALLS_SINCE: EventLevel = EventLevel(1);

/// The number of leaders whose first batches the state remembers.
pub const TERMS_MAX: usize = 256;

/// An agent that names a higher revision or incarnation is refused: uids are shown with 48 bits.
pub const SEEN_MAX: u64 = 1 << 47;

/// A committed state, as an agent remembers it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// Its revision.
    pub revision: Revision,
    /// Its time; 0 if a stored ledger lacks it.
    pub at_ms: u64,
    /// Its [`Past::joins`].
    pub joins: u64,
}

/// An agent's memory of the control plane. It is part of a registration, and is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// The newest state.
    pub seen: Seen,
    /// The last incarnation that was granted.
    pub incarnation: Incarnation,
    /// Set in the answer to a roll call.
    pub inventory: Option<Inventory>,
}

/// An agent's answer to a roll call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The [digests](AssignedPod::digest) of the pods that have their volumes, and are not being stopped.
    pub pods: BTreeMap<Uid, u64>,
    /// The highest fence that the agent has received for each volume.
    pub fences: BTreeMap<VolumeName, Fence>,
}

/// The part of the state that is compared with the memory of agents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Past {
    /// How often a node has registered that was no member.
    pub joins: u64,
    /// The base revision and the time of the first batch of each recent leader.
    pub terms: OrdMap<Revision, u64>,
    /// The latest roll call.
    pub roll_call: Option<RollCall>,
}

/// A roll call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RollCall {
    /// The revision of its beginning, which is above all numbers of lost changes.
    pub since: Revision,
    /// The time of its beginning.
    pub at_ms: u64,
    /// While it is open, no pod gets a node, and no storage is removed.
    pub is_open: bool,
    /// The nodes that have not answered, sorted. They are still asked after a user has ended the roll call.
    pub awaited: Vec<NodeName>,
    /// [`Past::joins`] at its beginning.
    pub joins_known: u64,
    /// The highest [`Seen::joins`] of any answer.
    pub joins_seen: u64,
    /// The nodes that had joined in the lost changes, and have answered.
    pub found: Vec<NodeName>,
}

/// A reason why a roll call is still open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle<'a> {
    /// A node has not answered.
    Silent(&'a NodeName),
    /// Up to so many nodes joined in the lost changes, and have not answered.
    Unknown(u64),
    /// A node ends pods that the state does not have.
    Leftovers(&'a NodeName),
    /// A pod is being stopped. Its successor must not inherit an attachment with an outdated fence.
    Stopping(&'a Key),
}

impl AssignedPod {
    /// A digest of the properties that never change. Lost changes may have given the same uid to another pod.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let volumes: Vec<_> = self.volumes.iter().map(|v| format!("{} {}", v.handle, v.fence)).collect();
        fnv1a(&format!("{} {} {} {}", self.pod, self.address, self.template.hash, volumes.join(" ")))
    }
}

impl Memory {
    /// The highest number that the agent has received.
    #[must_use]
    pub fn highest(&self) -> u64 {
        self.seen.revision.0.max(self.incarnation.0)
    }
}

impl State {
    /// This state, for the memory of an agent.
    #[must_use]
    pub fn seen(&self) -> Seen {
        Seen { revision: self.revision, at_ms: self.at_ms, joins: self.past.joins }
    }

    /// The roll call, while it is open.
    #[must_use]
    pub fn open_roll_call(&self) -> Option<&RollCall> {
        self.past.roll_call.as_ref().filter(|call| call.is_open)
    }

    /// Whether a node has yet to answer a roll call.
    #[must_use]
    pub fn awaits(&self, node: &NodeName) -> bool {
        self.past.roll_call.as_ref().is_some_and(|call| call.awaited.binary_search(node).is_ok())
    }

    /// All numbers of the changes that are known to be lost are lower than this one.
    pub(crate) fn lost_below(&self) -> u64 {
        self.past.roll_call.as_ref().map_or(0, |call| call.since.0)
    }

    /// Whether an agent remembers changes that this state lacks, and that no roll call has covered.
    ///
    /// The state may have reached the agent's revision again by other changes. But these began with a new leader, later than
    /// the lost ones, and within one history the time never falls. So wrong clocks can hide a loss, and cannot feign one.
    #[must_use]
    pub fn lacks(&self, node: &NodeName, memory: &Memory) -> bool {
        let Seen { revision, at_ms, .. } = memory.seen;
        let term = self.past.terms.range(..revision).next_back();
        let is_of_other_history = 0 < at_ms && term.is_some_and(|(_, began_at_ms)| at_ms < *began_at_ms);
        let granted = self.node_incarnations.get(node).map(|last| last.0.max(self.lost_below()));
        let is_ahead = self.revision < revision || granted.is_some_and(|last| last < memory.incarnation.0);
        (is_ahead || is_of_other_history && self.lost_below() <= revision.0) && !is_on(Mutant::OldDataUnnoticed)
    }

    /// The commands that begin a roll call and hold all pods, one node at a time to keep batches small. `memory` is the
    /// newest that is known of the lost changes.
    #[must_use]
    pub fn roll_call_commands(&self, memory: &Memory, now_ms: u64) -> Vec<Command> {
        let unknown_ms = if memory.seen.at_ms == 0 { 0 } else { now_ms.saturating_sub(memory.seen.at_ms) };
        let since = self.revision.0.max(memory.highest()) + skipped_numbers(unknown_ms);
        let (incarnation, heard_at_ms) = (Incarnation(since), self.at_ms);
        let holds = self.nodes.keys().map(|node| Command::NoteSilence { node: node.clone(), incarnation, heard_at_ms });
        std::iter::once(Command::BeginRollCall { since: Revision(since) }).chain(holds).collect()
    }

    /// The reasons why the roll call is open. Those that are cheap to find come first.
    pub fn roll_call_obstacles(&self) -> impl Iterator<Item = Obstacle<'_>> {
        self.open_roll_call().into_iter().flat_map(|call| {
            let unknown = call.joins_seen.saturating_sub(call.joins_known + call.found.len() as u64);
            let busy = self.nodes.iter().filter(|(name, node)| !node.leftovers.is_empty() && !self.awaits(name));
            let stopping = self.pods.iter().filter(|(_, pod)| pod.binding.is_some() && pod.deletion.is_some());
            let silent = call.awaited.iter().map(Obstacle::Silent);
            silent
                .chain((0 < unknown).then_some(Obstacle::Unknown(unknown)))
                .chain(busy.map(|(name, _)| Obstacle::Leftovers(name)))
                .chain(stopping.map(|(key, _)| Obstacle::Stopping(key)))
        })
    }
}
