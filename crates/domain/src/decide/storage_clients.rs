//! Decides on the words of agents about the [clients of storage](crate::storage_client).

use crate::command::PodReport;
use crate::driver::{DriverInfo, KERNEL_BOOT};
use crate::event::Event;
use crate::id::{Name, NodeName, VolumeName};
use crate::object::Volume;
use crate::spec::Labels;
use crate::state::State;
use crate::storage_client::{MountReport, StorageClient};
use mutants::{Mutant, is_on};

/// A longer address or day is no word of a storage, and is not recorded.
const TEXT_BYTES_MAX: usize = 128;
/// A further client of a volume is not recorded, so no pod starts on it.
const CLIENTS_MAX: usize = 4_096;
/// Of the clients that the storage blocks, the state remembers so many for each volume. The others stay blocked.
const FENCED_MAX: usize = 16;

/// The events for reports about pods that are bound to this node. A mount counts only while the node has its volume.
pub(super) fn report(state: &State, node: &NodeName, reports: &[&PodReport]) -> Vec<Event> {
    let is_silent = |report: &&PodReport| report.mounts.is_empty() && report.unmounted.is_empty();
    if reports.iter().all(is_silent) {
        return Vec::new();
    }
    // Several pods may share a mount, and report the same.
    let (mut after, mut events) = (state.clone(), Vec::new());
    for report in reports {
        let steps = report.unmounted.iter().map(|mount| (mount, true));
        for (mount, is_unmounted) in steps.chain(report.mounts.iter().map(|mount| (mount, false))) {
            let volume = after.volumes.get(&mount.volume);
            let Some(volume) = volume.filter(|volume| DriverInfo::of(&volume.spec.driver).has_clients) else {
                continue;
            };
            let new = if is_unmounted { unmounted(volume, node, mount) } else { mounted(volume, node, mount) };
            new.iter().for_each(|event| after.apply(event));
            events.extend(new);
        }
    }
    events
}

/// A client that has unmounted in order needs no fence. One that is fenced stays recorded, with its entry.
fn unmounted(volume: &Volume, node: &NodeName, mount: &MountReport) -> Vec<Event> {
    let own = volume.clients.iter().filter(|client| client.address == mount.client && client.node == *node);
    own.filter(|client| !client.is_fenced()).map(|client| removed(mount, &client.address)).collect()
}

fn mounted(volume: &Volume, node: &NodeName, mount: &MountReport) -> Vec<Event> {
    if !volume.attachments.contains_key(node) && !is_on(Mutant::LateMountRecorded) {
        return Vec::new();
    }
    let is_fine = |text: &Name| (1..=TEXT_BYTES_MAX).contains(&text.as_str().len());
    let mut events = Vec::new();
    let mut surplus = volume.former_clients().filter(|client| client.is_fenced()).count().saturating_sub(FENCED_MAX);
    for client in volume.former_clients() {
        let blocked = mount.fenced.iter().find(|blocked| blocked.address == client.address && is_fine(&blocked.until));
        if !client.is_fenced() {
            events.extend(blocked.map(|blocked| Event::ClientFenced {
                volume: mount.volume.clone(),
                address: client.address.clone(),
                until: blocked.until.clone(),
            }));
        } else if 0 < surplus || client.has_ended && mount.unblocked.contains(&client.address) {
            surplus = surplus.saturating_sub(1);
            events.push(removed(mount, &client.address));
        }
    }
    // A client that was given up never comes back.
    let is_new = volume.clients.iter().all(|client| client.address != mount.client);
    if is_new && is_fine(&mount.client) && volume.clients.len() < CLIENTS_MAX {
        events.push(Event::ClientMounted {
            volume: mount.volume.clone(),
            node: node.clone(),
            address: mount.client.clone(),
        });
    }
    events
}

fn removed(mount: &MountReport, address: &Name) -> Event {
    Event::ClientRemoved { volume: mount.volume.clone(), address: address.clone() }
}

/// The events for the clients of a node whose own agent reports a new boot, with this `info`. They end only with their kernel.
pub(super) fn end_boot(state: &State, node: &NodeName, info: &Labels) -> Vec<Event> {
    let kernel = |info: &Labels| info.get(&KERNEL_BOOT.into()).filter(|id| !id.as_str().is_empty()).cloned();
    let mut events = Vec::new();
    let Some(boot) = &state.nodes.get(node).and_then(|node| kernel(&node.info)) else { return events };
    if kernel(info).is_none_or(|new| new == *boot) {
        return events;
    }
    for (name, volume) in &state.volumes {
        let own =
            volume.clients.iter().filter(|client| client.node == *node && client.boot == *boot && !client.has_ended);
        events.extend(own.map(|client| Event::ClientEnded { volume: name.clone(), address: client.address.clone() }));
    }
    events
}

/// The events that give a volume its clients again when it is made anew for another claim. Those that are fenced stay blocked
/// without a record.
pub(super) fn given_again(name: &VolumeName, volume: &Volume) -> Vec<Event> {
    let again = |client: &StorageClient| Event::ClientMounted {
        volume: name.clone(),
        node: client.node.clone(),
        address: client.address.clone(),
    };
    volume.unfenced_clients().map(again).collect()
}
