//! Servers that are started with another directory than the one that they used last: an empty one while their own is not
//! mounted, or an older copy of their own.

use super::World;
use super::server::{Disks, Server};
use crate::scenario::Operation;
use domain::id::ServerId;
use journal::testing::MemDisk;

impl World<'_> {
    /// The server ends, and its directory is empty until the real one is mounted again.
    pub(super) fn unmount_directory(&mut self, number: u64) {
        if !self.may_unmount(number) {
            return;
        }
        self.power_off_server(number);
        let Some(server) = self.servers.get_mut(&number) else { return };
        server.unmounted = Some(std::mem::take(&mut server.disks));
        self.tally("directory unmounted");
    }

    /// The server ends, and its real directory is back in its place.
    pub(super) fn mount_directory(&mut self, number: u64) {
        if self.servers.get(&number).is_none_or(|server| server.unmounted.is_none()) {
            return;
        }
        self.stop_server(number, true);
        let Some(server) = self.servers.get_mut(&number) else { return };
        if let Some(disks) = server.unmounted.take() {
            server.disks = disks;
        }
    }

    /// Whether the server must not begin a new group with an empty directory: it has run according to its group, and
    /// another one of the first servers still has data.
    fn may_unmount(&self, number: u64) -> bool {
        let has_data = |founder: u64| {
            let is_member = self.newest_ever.servers.contains_key(&ServerId(founder));
            let server = self.servers.get(&founder);
            is_member && server.is_some_and(|server| !server.is_gone && server.unmounted.is_none())
        };
        let known = self.newest_ever.servers.get(&ServerId(number));
        self.is_founder(number)
            && known.is_some_and(|known| !known.address.as_str().is_empty())
            && self.servers.get(&number).is_some_and(|server| server.rot.is_none())
            && has_data(number)
            && (1..=self.setup.servers).any(|other| other != number && has_data(other))
    }

    pub(super) fn copy_directory(&mut self, number: u64) {
        if let Some(server) = self.servers.get_mut(&number)
            && server.rot.is_none()
            && server.unmounted.is_none()
        {
            server.copy = Some(server.disks.copied());
        }
    }

    /// The server ends, and the copy takes the place of its directory.
    pub(super) fn restore_directory(&mut self, number: u64) {
        if !self.may_restore(number) {
            return;
        }
        self.stop_server(number, true);
        let Some(server) = self.servers.get_mut(&number) else { return };
        if let Some(copy) = server.copy.take() {
            (server.disks, server.is_outdated) = (copy, true);
            self.tally("older directory restored");
        }
    }

    /// Whether nothing is lost if this server forgets its latest entries: all other voters run and have everything, and they
    /// are a majority without it.
    fn may_restore(&self, number: u64) -> bool {
        let has_everything = |server: u64| {
            let running = self.servers.get(&server).and_then(|server| server.running.as_ref());
            running.is_some_and(|running| self.newest_ever.revision <= running.shown.revision)
        };
        let mut others = self.newest_ever.servers.iter().filter(|(id, server)| id.0 != number && server.is_voter);
        let has_copy = |server: &Server| server.copy.is_some() && !server.is_gone;
        let is_whole = |server: &Server| server.rot.is_none() && server.unmounted.is_none();
        self.servers.get(&number).is_some_and(|server| has_copy(server) && is_whole(server))
            && self.may_lose(number)
            && others.all(|(id, _)| has_everything(id.0))
    }

    /// A server learned that its directory lacks entries that it acknowledged: it ends for good, and people replace it.
    pub(super) fn end_outdated(&mut self, number: u64, acknowledged: u64, last: u64) {
        let Some(server) = self.servers.get_mut(&number) else { return };
        assert!(server.is_outdated, "s{number} lost entry {acknowledged}: its log ends with {last}");
        server.is_gone = true;
        self.tally("outdated server ended");
        self.stop_server(number, true);
        if let Some(client) = self.clients.keys().next().copied() {
            self.operate(client, Operation::RemoveServer { pick: number });
            self.operate(client, Operation::AddServer);
        }
    }
}

impl Disks {
    /// A copy of everything that a program can read, which is durable.
    pub(super) fn copied(&self) -> Self {
        let copy = |disk: &MemDisk| {
            let copy = disk.fork();
            // Everything that was written survives.
            copy.crash_with(|_| true);
            copy.mend();
            copy
        };
        Self { owner: copy(&self.owner), journal: copy(&self.journal), snapshots: copy(&self.snapshots) }
    }
}
