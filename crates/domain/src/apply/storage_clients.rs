//! Folds the events about the clients of storage.

use crate::driver::KERNEL_BOOT;
use crate::event::Event;
use crate::id::{Name, VolumeName};
use crate::state::State;
use crate::storage_client::StorageClient;

impl State {
    pub(super) fn apply_client(&mut self, event: &Event) {
        let revision = self.revision;
        match event {
            Event::ClientMounted { volume, node, address } => {
                let kernel = self.nodes.get(node).and_then(|node| node.info.get(&KERNEL_BOOT.into())).cloned();
                self.volume_mut(volume, |v, _| {
                    // A client that is recorded again, without an attachment, may be of an earlier boot.
                    let is_former = !v.attachments.contains_key(node);
                    let (address, boot) = (address.clone(), kernel.filter(|_| !is_former).unwrap_or_default());
                    v.give_up_clients(node);
                    v.clients.push(StorageClient {
                        address,
                        node: node.clone(),
                        boot,
                        is_former,
                        ..StorageClient::default()
                    });
                });
            }
            Event::ClientFenced { volume, address, until } => self.client_mut(volume, address, |client| {
                (client.fenced_since, client.fenced_until) = (revision, until.clone());
            }),
            Event::ClientGivenUp { volume, address } => {
                self.client_mut(volume, address, |client| client.is_former = true)
            }
            Event::ClientEnded { volume, address } => {
                self.client_mut(volume, address, |client| client.has_ended = true)
            }
            Event::ClientRemoved { volume, address } => {
                self.volume_mut(volume, |v, _| v.clients.retain(|client| client.address != *address));
            }
            _ => unreachable!("apply sends only events of clients here"),
        }
    }

    fn client_mut(&mut self, volume: &VolumeName, address: &Name, change: impl FnOnce(&mut StorageClient)) {
        self.volume_mut(volume, |v, _| {
            if let Some(client) = v.clients.iter_mut().find(|client| client.address == *address) {
                change(client);
            }
        });
    }
}
