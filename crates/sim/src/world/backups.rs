//! All servers go back in time while agents and pods run on: a backup is restored, or old copies of all directories are put
//! back.
//!
//! After all directories are put back, no pod runs twice only if the first agent that registers has seen a later state,
//! the directories have at least event level 1, and the servers' clocks did not go back. The simulator respects that.

use super::peers::Peers;
use super::server::{CLUSTER, Disks, SUPERVISE_MS};
use super::{Event, World};
use crate::history::What;
use crate::scenario::{Operation, Process};
use control_core::LogEnd;
use domain::agent::{FromAgent, ToAgent};
use domain::id::Revision;
use domain::roll_call::Obstacle;
use domain::{EventLevel, State};
use journal::Options;
use server_store::{Owner, ServerStore, StoreError};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long people wait after the last fault before they help.
const PATIENCE_MS: u64 = 15_000;

/// The data that people have saved.
#[derive(Debug, Default)]
pub(super) struct Backups {
    state: Option<Arc<State>>,
    /// The directories of all servers at the same moment, unless one of them could not be read.
    directories: Option<Copies>,
    /// The newest revision in the directories that were put back, until a server has registered an agent.
    unnoticed: Option<Revision>,
    /// The wall clock of the last restore, less the true time. No later restore has a clock behind that one: if all agents
    /// have lost their memory, too, nothing would show that the storage has higher fences.
    clock_offset_ms: u64,
}

#[derive(Clone, Debug)]
struct Copies {
    disks: BTreeMap<u64, Disks>,
    /// No log in them leads beyond this revision.
    newest: Revision,
}

impl Backups {
    /// Whether a message is held back. Servers with old directories cannot know it before an agent with a newer memory tells
    /// them, and nothing is promised about agents that come earlier.
    pub(super) fn holds_back(&self, message: &FromAgent) -> bool {
        let (Some(newest), FromAgent::Register { registration, .. }) = (self.unnoticed, message) else { return false };
        registration.memory.as_ref().is_none_or(|memory| memory.seen.revision <= newest)
    }

    pub(super) const fn note(&mut self, message: &ToAgent) {
        if matches!(message, ToAgent::Registered { .. } | ToAgent::RollCall) {
            self.unnoticed = None;
        }
    }
}

fn owner(server: u64) -> Owner {
    Owner { server, cluster: CLUSTER.to_owned() }
}

impl World<'_> {
    pub(super) fn save_backup(&mut self) {
        if !self.newest_ever.servers.is_empty() && self.backups.unnoticed.is_none() {
            self.backups.state = Some(Arc::clone(&self.newest_ever));
            self.backups.directories = self.copy_all();
        }
    }

    fn copy_all(&self) -> Option<Copies> {
        let mut copies = Copies { disks: BTreeMap::new(), newest: self.newest_ever.revision };
        for (number, server) in &self.servers {
            if server.is_gone || server.rot.is_some() || server.disks.are_empty() {
                return None;
            }
            let options = Options { segment_bytes_max: self.setup.segment_bytes };
            let (_, recovered) = ServerStore::open(&server.disks.copied(), owner(*number), options).ok()?;
            copies.newest = copies.newest.max(LogEnd::read(recovered).ok()?.state.revision);
            copies.disks.insert(*number, server.disks.copied());
        }
        // A removal that is under way may let another server lose its disk, or lack its vote.
        (!self.is_group_shrinking()).then_some(copies)
    }

    /// One new server begins with the backup, and people add two more.
    pub(super) fn restore_backup(&mut self) {
        let Some(saved) = self.backups.state.as_deref() else { return };
        let now_ms = self.servers.values().map(|server| server.clock.wall(self.now_ms)).max().unwrap_or_default();
        let now_ms = now_ms.max(self.backups.clock_offset_ms + self.now_ms);
        self.backups.clock_offset_ms = now_ms - self.now_ms;
        self.tokens.help_after_restore(saved, &self.newest_ever);
        let (server, state) = saved.clone().restored(None, now_ms).expect("a roll call can always begin");
        let (disks, options) = (Disks::default(), Options { segment_bytes_max: self.setup.segment_bytes });
        let (mut store, _) = ServerStore::open(&disks, owner(server.0), options).expect("a new disk works");
        store.begin_with::<StoreError>(server.0, now_ms / 1_000, &codec::encode(&state)).expect("a new disk works");
        self.backups.unnoticed = None;
        self.replace_servers(Arc::new(state), [(server.0, disks)].into());
        self.tally("backup restored");
        for _ in 1..self.setup.servers.min(3) {
            self.operate(1, Operation::AddServer);
        }
    }

    pub(super) fn put_all_directories_back(&mut self) {
        let (Some(state), Some(copies)) = (self.backups.state.clone(), self.backups.directories.take()) else { return };
        self.backups.unnoticed = Some(copies.newest);
        self.replace_servers(state, copies.disks);
        self.tally("all directories put back");
    }

    /// Ends all servers and everything that is on its way to them, and starts others with these disks.
    fn replace_servers(&mut self, state: Arc<State>, disks: BTreeMap<u64, Disks>) {
        for number in self.servers.keys().copied().collect::<Vec<_>>() {
            self.stop_server(number, true);
        }
        self.give_up_operations();
        let life = self.servers.values().map(|server| server.life).max().unwrap_or_default();
        self.servers.clear();
        self.peers = Peers::default();
        self.newest_ever = Arc::clone(&state);
        self.tell(What::WentBack { state });
        for (number, disks) in disks {
            self.add_server(number);
            self.install(number, EventLevel::NEWEST);
            self.servers.entry(number).and_modify(|server| (server.disks, server.life) = (disks, life));
        }
        self.queue.retain(|event| {
            !matches!(event, Event::Server(..) | Event::Watcher(..) | Event::Supervise(Process::Server(_)))
        });
        for number in self.known_servers() {
            let pause_ms = self.chances.processes.between(SUPERVISE_MS.0..=SUPERVISE_MS.1);
            self.after(pause_ms, Event::Supervise(Process::Server(number)));
        }
        self.informers = super::informers::Informers::default();
        for number in 1..=self.setup.watchers {
            self.add_watcher(number);
        }
    }

    /// People begin the roll call if no agent remembers more than the old directories, and end one that waits for nodes which
    /// do not exist.
    pub(super) fn help_roll_call(&mut self, state: &State) {
        if self.now_ms < self.setup.faults_ms + PATIENCE_MS || !self.are_clients_idle() {
            return;
        }
        if self.backups.unnoticed.take().is_some() {
            self.save_backup();
            self.restore_backup();
        } else if matches!(state.roll_call_obstacles().next(), Some(Obstacle::Unknown(_))) {
            self.operate(1, Operation::EndRollCall);
        }
    }
}
