//! Servers that are started again with wrong options: without their peers, or with more than their group began with.

use super::World;
use super::server::Server;
use crate::scenario::Setup;
use server_store::{Directory as _, Founders};

impl World<'_> {
    /// The options of a server name other first servers from its next start on.
    pub(super) fn change_options(&mut self, number: u64, peers: Vec<u64>) {
        let Some(server) = self.servers.get_mut(&number) else { return };
        server.wrong_founders = Some(peers.into_iter().chain([number]).collect());
        self.tally("options changed");
    }
}

impl Server {
    /// The first servers according to its options. They are right at a first start: a server without data has nothing else.
    pub(super) fn given_founders(&self, setup: &Setup) -> Founders {
        let wrong = self.wrong_founders.clone().filter(|_| self.disks.has_journal());
        wrong.unwrap_or_else(|| (1..=setup.servers).collect()).into_iter().map(|id| (id, String::new())).collect()
    }
}
