//! Lets a state go on with one server: after most servers have lost their data, from a backup, or in a copy of the data.

use crate::access::ADMINISTRATOR;
use crate::command::{Command, Rejection, Request};
use crate::decide::readdress_service;
use crate::draft::Draft;
use crate::driver::DriverInfo;
use crate::event::{Event, Registration, USER};
use crate::id::{Incarnation, Key, Name, NodeName, Revision, ServerId};
use crate::level::EventLevel;
use crate::object_kind::StoredKind;
use crate::roll_call::{Inventory, Memory};
use crate::state::State;

/// Changes that are lost may have used the next revisions and incarnations. Agents and volumes remember them: a new pod
/// with the uid of a lost one would be taken for it, and a lower fence or incarnation is refused. So this many are skipped:
/// enough for ten thousand lost changes in each second of a day.
const SKIPPED_NUMBERS: u64 = 1_000_000_000;

/// Lost changes may have added servers, too. Numbers go on at a multiple of this, at least half of it further.
const SERVERS_STEP: u64 = 100;

/// The numbers to skip if the changes of so long a time may be lost. So two restores of one backup use different numbers.
pub(crate) const fn skipped_numbers(unknown_ms: u64) -> u64 {
    const CHANGES_PER_MS: u64 = 10;
    SKIPPED_NUMBERS + CHANGES_PER_MS * unknown_ms
}

impl State {
    /// The state with which a server goes on alone while pods may run: it begins with a roll call. Without a `survivor`, the
    /// server is a new one. All other servers count as removed, also those that lost changes have added.
    ///
    /// # Errors
    /// If a command of the roll call is refused.
    pub fn restored(mut self, survivor: Option<ServerId>, now_ms: u64) -> Result<(ServerId, Self), Rejection> {
        let last = self.last_server.max(survivor.unwrap_or_default());
        self.last_server = ServerId((last.0 + SERVERS_STEP / 2).next_multiple_of(SERVERS_STEP));
        let server = survivor.unwrap_or(self.last_server.next());
        self.keep_only(server);
        let roll_call = self.roll_call_commands(&Memory { seen: self.seen(), ..Memory::default() }, now_ms);
        let mut draft = Draft::new(self);
        for command in std::iter::once(Command::RaiseEventLevel { level: EventLevel::NEWEST }).chain(roll_call) {
            draft.submit(&Request::new(USER, command), now_ms)?;
        }
        Ok((server, draft.state().clone()))
    }

    /// Whether version 0.2.0 may have made this token in the last restore: it gave the administrator one that no event lists.
    /// The numbers of lost changes are lower.
    #[must_use]
    pub fn is_token_of_restore(&self, key: &str, number: Revision) -> bool {
        let roll_call = self.past.roll_call.as_ref();
        key == ADMINISTRATOR && roll_call.is_some_and(|call| (call.since..=self.revision).contains(&number))
    }

    /// Makes a server the only one of a cluster in which no pod runs. `nodes` are those that exist, because the state may
    /// lack the newest of them.
    pub fn continue_with(&mut self, server: ServerId, nodes: impl IntoIterator<Item = NodeName>) {
        self.revision = Revision(self.revision.0 + SKIPPED_NUMBERS);
        let known: Vec<NodeName> = self.node_incarnations.keys().cloned().chain(nodes).collect();
        for node in known {
            let last = self.node_incarnations.get(&node).copied().unwrap_or_default();
            self.node_incarnations.insert(node, Incarnation(last.0 + SKIPPED_NUMBERS));
        }
        self.keep_only(server);
    }

    fn keep_only(&mut self, server: ServerId) {
        let others: Vec<ServerId> = self.servers.keys().copied().filter(|other| *other != server).collect();
        self.apply(&Event::ServersFounded { servers: vec![server] });
        for other in others {
            self.apply(&Event::ServerRemoved { server: other });
        }
    }

    /// Turns the state of a copy into that of a cluster with another name. The pods run only in the original, so they are
    /// made again. Pods and services get other addresses, because those of the original may be in use on the same machine.
    ///
    /// # Errors
    /// If no address is free for a service.
    pub fn in_new_cluster(self, cluster: Name) -> Result<Self, Rejection> {
        let nodes: Vec<_> = self.nodes.iter().map(|(name, node)| (name.clone(), node.boot_id.clone())).collect();
        let services: Vec<Key> = self.services.keys().cloned().collect();
        let (at_ms, mut draft) = (self.at_ms, Draft::new(self));
        draft.submit(&Request::new(USER, Command::RaiseEventLevel { level: EventLevel::BASE }), at_ms)?;
        draft.record(Event::ClusterFormed { cluster });
        // The first leader draws another one.
        draft.record(Event::ClusterIdentified { identity: Name::default() });
        draft.record_all(without_shared_storage(draft.state()));
        for (node, former_boot) in nodes {
            // Without ids, the next agent of this name is accepted. Without capacity, the node gets no pods before that.
            let memory = Memory { inventory: Some(Inventory::default()), ..Memory::default() };
            let registration = Registration { former_boot, memory: Some(memory.into()), ..Registration::default() };
            let command = Command::RegisterNode { node, registration, running: Vec::new() };
            draft.submit(&Request::new(USER, command), at_ms)?;
        }
        for service in services {
            for event in readdress_service(draft.state(), &service)? {
                draft.record(event);
            }
        }
        Ok(draft.state().clone())
    }
}

/// Forgets the volumes whose storage may not be copied with the data directory. They belong to the original, whose clients the copy
/// would fence, and whose data it would change or delete.
fn without_shared_storage(state: &State) -> Vec<Event> {
    let mut events = Vec::new();
    let is_shared = |info: DriverInfo| info.has_clients || info.is_csi;
    for (name, volume) in state.volumes.iter().filter(|(_, volume)| is_shared(DriverInfo::of(&volume.spec.driver))) {
        let attachments = state.csi_attachments(volume);
        events.extend(
            attachments.map(|one| Event::StoredRemoved { kind: StoredKind::VolumeAttachment, object: one.key }),
        );
        let has_it = |claim: &&Key| state.claims.get(*claim).is_some_and(|claim| claim.volume.as_ref() == Some(name));
        let claim = volume.claim.as_ref().map(|(claim, _)| claim).filter(has_it);
        events.extend(claim.map(|claim| Event::ClaimLost { claim: claim.clone() }));
        events.push(Event::VolumeRemoved { volume: name.clone() });
    }
    events
}
