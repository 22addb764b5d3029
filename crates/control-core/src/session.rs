//! The connections of agents to this leader, and the assignment that was sent over each. Decides nothing about nodes.

use crate::callers::AgentCaller;
use domain::agent::{Assignment, AssignmentChange, ToAgent};
use domain::id::{Incarnation, Name, NodeName};
use domain::object::Node;
use domain::{Assignments, State, Touch, Touched};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How many agents may be connected.
pub const SESSIONS_MAX: usize = 200_000;

/// One connection.
#[derive(Clone, Debug, Default)]
struct AgentSession {
    caller: AgentCaller,
    /// The node; `None` until its registration is committed.
    node: Option<(NodeName, Incarnation)>,
    /// The assignment that the agent has, with all changes that were sent.
    sent: Option<Assignment>,
}

/// All connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    by_number: BTreeMap<u64, AgentSession>,
    by_node: BTreeMap<NodeName, u64>,
}

/// A message that an agent needs after the state changed.
#[derive(Clone, Debug)]
pub(crate) enum AgentUpdate {
    /// The registration is no longer valid: the node has another incarnation, is unreachable, or was removed.
    RegisterAgain { session: u64 },
    /// The assignment has changed.
    Send { session: u64, frame: ToAgent },
}

impl Sessions {
    /// Adds a connection; returns whether there was room.
    pub(crate) fn open(&mut self, session: u64, caller: AgentCaller) -> bool {
        if self.by_number.len() == SESSIONS_MAX {
            return false;
        }
        self.by_number.insert(session, AgentSession { caller, ..AgentSession::default() });
        true
    }

    pub(crate) fn close(&mut self, session: u64) {
        let node = self.by_number.remove(&session).and_then(|closed| closed.node);
        if let Some((name, _)) = node
            && self.by_node.get(&name) == Some(&session)
        {
            self.by_node.remove(&name);
        }
    }

    pub(crate) fn is_open(&self, session: u64) -> bool {
        self.by_number.contains_key(&session)
    }

    /// Whether the agent of an open session may register this node.
    pub(crate) fn may_speak_for(&self, session: u64, node: &NodeName) -> bool {
        self.by_number.get(&session).is_some_and(|record| record.caller.may_speak_for(node))
    }

    /// The name that events have for the agent of an open session.
    pub(crate) fn caller(&self, session: u64) -> Name {
        self.by_number.get(&session).map(|record| record.caller.name.clone()).unwrap_or_default()
    }

    /// How many agents are connected.
    pub(crate) fn len(&self) -> usize {
        self.by_number.len()
    }

    /// How many nodes have a registered session.
    pub(crate) fn registered(&self) -> usize {
        self.by_node.len()
    }

    /// Whether another session than this one is registered for a node.
    pub(crate) fn is_registered_elsewhere(&self, session: u64, node: &NodeName) -> bool {
        self.of_node(node).is_some_and(|registered| registered != session)
    }

    /// The registered session of a node.
    pub(crate) fn of_node(&self, node: &NodeName) -> Option<u64> {
        self.by_node.get(node).copied()
    }

    /// The node of a registered session.
    pub(crate) fn node(&self, session: u64) -> Option<&NodeName> {
        self.by_number.get(&session)?.node.as_ref().map(|(name, _)| name)
    }

    /// Binds a session to its node; returns the former session of the node.
    pub(crate) fn register(&mut self, session: u64, node: &NodeName, incarnation: Incarnation) -> Option<u64> {
        let record = self.by_number.get_mut(&session)?;
        record.node = Some((node.clone(), incarnation));
        record.sent = None;
        self.by_node.insert(node.clone(), session).filter(|&former| former != session)
    }

    /// The messages for the agents of touched nodes.
    pub(crate) fn updates(&mut self, mut touched: Touched, state: &State) -> Vec<AgentUpdate> {
        let assignments = Assignments::of(state);
        let sent =
            self.by_node.iter().filter_map(|(node, session)| Some((node, self.by_number[session].sent.as_ref()?)));
        touched.note_changed_removals(&assignments, sent);
        touched.into_iter().filter_map(|(node, touch)| self.update_for(&node, &touch, state, &assignments)).collect()
    }

    fn update_for(
        &mut self,
        node: &NodeName,
        touch: &Touch,
        state: &State,
        assignments: &Assignments<'_>,
    ) -> Option<AgentUpdate> {
        let session = *self.by_node.get(node)?;
        let record = self.by_number.get_mut(&session).expect("invariant: both maps are changed together");
        let (_, incarnation) = record.node.as_ref().expect("invariant: found by its node");
        let is_current = |node: &&Arc<Node>| node.incarnation == *incarnation && node.unreachable.is_none();
        if state.nodes.get(node).filter(is_current).is_none() {
            return Some(AgentUpdate::RegisterAgain { session });
        }
        let mut frame = match &mut record.sent {
            Some(sent) => ToAgent::Change(assignments.change(node, sent, touch)?),
            None => ToAgent::Assign(record.sent.insert(assignments.whole(node)?).clone()),
        };
        if let ToAgent::Assign(Assignment { seen, .. }) | ToAgent::Change(AssignmentChange { seen, .. }) = &mut frame {
            *seen = state.seen();
        }
        Some(AgentUpdate::Send { session, frame })
    }

    /// Removes all connections, and returns their numbers.
    pub(crate) fn take_all(&mut self) -> Vec<u64> {
        self.by_node.clear();
        std::mem::take(&mut self.by_number).into_keys().collect()
    }
}
