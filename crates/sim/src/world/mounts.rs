//! Storage that knows its clients, as with the `cephfs` driver. This mirrors `agent/src/volume/cephfs/mod.rs` and
//! `agent/src/pods/mounts.rs`. Mounts may crash, entries of the blocklist may be short, and cached data arrives late.

use super::agent::AgentEvent;
use super::{Event, World};
use crate::history::What;
use agent_core::{BLOCK_MS_MIN, Failure, Input, is_lasting_block};
use domain::agent::{AssignedPod, AssignedVolume};
use domain::driver::REASON_FENCE_PENDING;
use domain::id::{Name, Uid, VolumeName};
use domain::storage_client::{Blocked, MountReport};
use std::collections::{BTreeMap, BTreeSet};

const CHECK_MS: u64 = 1_000;
/// Of a thousand checks, so many find that a mount has crashed.
const CRASH_PERMILLE: u32 = 15;
/// Of a thousand clients that are to be blocked, the storage has just evicted so many, for a short time.
const EVICTED_PERMILLE: u32 = 200;
const EVICTED_MS: u64 = 2_500;
/// How long written data may stay in a cache, or on its way.
const CACHE_MS: (u64, u64) = (1, 20_000);

/// The clients of the storage.
#[derive(Clone, Debug, Default)]
pub(super) struct Clients {
    count: u64,
    /// The time at which each entry of the blocklist expires.
    blocklist: BTreeMap<Name, u64>,
    /// Those that have written all their data, and ended.
    closed: BTreeSet<Name>,
}

/// The live mount of a volume on a machine.
#[derive(Clone, Debug)]
pub(super) struct Mount {
    client: Name,
    users: BTreeSet<Uid>,
}

/// Data that a client has not sent yet.
#[derive(Debug)]
pub(super) struct Cached {
    node: u64,
    boot: u64,
    volume: VolumeName,
    client: Name,
}

fn pending(message: String) -> Failure {
    Failure { reason: Name::new(REASON_FENCE_PENDING), message }
}

impl World<'_> {
    fn is_blocked(&self, client: &Name) -> bool {
        self.storage_clients.blocklist.get(client).is_some_and(|until_ms| self.now_ms < *until_ms)
    }

    fn live_client(&self, node: u64, volume: &VolumeName) -> Option<&Name> {
        let mount = self.machines.get(&node)?.mounts.get(volume)?;
        (!self.is_blocked(&mount.client)).then_some(&mount.client)
    }

    /// Fences the former clients, and mounts the volume unless it has a live mount.
    pub(super) fn mount(&mut self, node: u64, uid: Uid, volume: &AssignedVolume) -> Result<(), Failure> {
        let is_former = |client: &&Name| volume.former_clients.iter().any(|former| former.address == **client);
        let live = self.live_client(node, &volume.volume).filter(|client| !is_former(client)).cloned();
        if live.is_none() {
            self.abort_mount(node, &volume.volume);
        }
        let mut report = MountReport { volume: volume.volume.clone(), ..MountReport::default() };
        for former in &volume.former_clients {
            let address = former.address.clone();
            if former.is_to_be_unblocked() {
                self.storage_clients.blocklist.remove(&address);
                report.unblocked.push(address);
                continue;
            }
            self.block(&address)?;
            report.fenced.extend((!former.is_fenced).then(|| Blocked { address, until: "a late day".into() }));
        }
        self.storage.make(&volume.handle);
        report.client = live.unwrap_or_else(|| {
            self.storage_clients.count += 1;
            format!("client-{}", self.storage_clients.count).into()
        });
        let Some(machine) = self.machines.get_mut(&node) else { return Ok(()) };
        let (name, client) = (volume.volume.clone(), report.client.clone());
        let new = || Mount { client: client.clone(), users: BTreeSet::new() };
        machine.mounts.entry(name.clone()).or_insert_with(new).users.insert(uid);
        machine.pods.entry(uid).or_default().links.insert(name.clone(), client.clone());
        self.task(node, uid).into_iter().for_each(|task| drop(task.mounts.insert(name.clone(), client.clone())));
        self.give_agent(node, Input::Mounted { uid, mount: report });
        Ok(())
    }

    /// Adds an entry unless there is one, and reads it back.
    fn block(&mut self, client: &Name) -> Result<(), Failure> {
        if !self.is_blocked(client) {
            let is_new = !self.storage_clients.blocklist.contains_key(client);
            let is_evicted = is_new && !self.is_calm && self.chances.pods.hits(EVICTED_PERMILLE);
            let for_ms = if is_evicted { EVICTED_MS } else { 10 * BLOCK_MS_MIN };
            self.storage_clients.blocklist.insert(client.clone(), self.now_ms + for_ms);
        }
        if is_lasting_block(self.storage_clients.blocklist[client] - self.now_ms) {
            return Ok(());
        }
        self.tally("short block refused");
        Err(pending(format!("{client} is blocked only for a short time")))
    }

    fn abort_mount(&mut self, node: u64, volume: &VolumeName) {
        let Some(machine) = self.machines.get_mut(&node) else { return };
        let name = machine.name.clone();
        for uid in machine.mounts.remove(volume).into_iter().flat_map(|mount| mount.users) {
            self.tell(What::MountDied { node: name.clone(), uid });
        }
    }

    /// The pod gives up its mounts. One that no other pod uses is unmounted, or with `is_abort` ended at once.
    pub(super) fn unmount(&mut self, node: u64, uid: Uid, is_abort: bool) {
        self.task(node, uid).into_iter().for_each(|task| task.mounts.clear());
        let Some(machine) = self.machines.get_mut(&node) else { return };
        let mut unused = Vec::new();
        machine.mounts.retain(|_, mount| {
            let was_last = mount.users.remove(&uid) && mount.users.is_empty();
            unused.extend(was_last.then(|| mount.client.clone()));
            !was_last
        });
        for client in unused {
            if !is_abort && !self.is_blocked(&client) {
                self.storage_clients.closed.insert(client.clone());
                self.give_agent(node, Input::Unmounted { uid, client });
            }
        }
    }

    pub(super) fn plan_mount_check(&mut self, node: u64, life: u64) {
        if self.setup.has_blocklist {
            self.after(CHECK_MS, Event::Agent(node, life, AgentEvent::CheckMounts));
        }
    }

    pub(super) fn check_mounts(&mut self, node: u64, life: u64) {
        self.plan_mount_check(node, life);
        let mounted: Vec<VolumeName> = self.machines[&node].mounts.keys().cloned().collect();
        for volume in mounted {
            if !self.is_calm && self.chances.pods.hits(CRASH_PERMILLE) {
                self.tally("mount crashed");
                self.abort_mount(node, &volume);
            }
        }
        let tasks = self.agent(node).into_iter().flat_map(|agent| &agent.tasks);
        let idle: Vec<Uid> = tasks.filter(|(_, task)| task.current.is_none()).map(|(uid, _)| *uid).collect();
        idle.into_iter().for_each(|uid| self.check_mounts_of(node, uid));
    }

    fn check_mounts_of(&mut self, node: u64, uid: Uid) {
        for (volume, client) in self.task(node, uid).map(|task| task.mounts.clone()).unwrap_or_default() {
            let machine = &self.machines[&node];
            let linked = machine.pods.get(&uid).and_then(|dir| dir.links.get(&volume));
            if linked != Some(&client) || self.live_client(node, &volume) != Some(&client) {
                self.tell(What::MountDied { node: machine.name.clone(), uid });
                self.task(node, uid).into_iter().for_each(|task| drop(task.mounts.remove(&volume)));
                self.give_agent(node, Input::MountLost { uid, volume });
            }
        }
    }

    /// Refuses the start of a container on a dead mount. The real shell also compares the client with the assignment, which would
    /// hide a core that starts too early.
    pub(super) fn prepare_mounts(&mut self, node: u64, pod: &AssignedPod) -> Result<(), Failure> {
        self.check_mounts_of(node, pod.uid);
        let given = self.task(node, pod.uid).map(|task| task.mounts.clone()).unwrap_or_default();
        let is_usable = |volume: &AssignedVolume| {
            given.get(&volume.volume).is_some_and(|client| *client == volume.client || volume.client == Name::default())
        };
        let dead = pod.volumes.iter().find(|volume| volume.has_clients() && !is_usable(volume));
        dead.map_or(Ok(()), |volume| Err(pending(format!("the mount of volume {} has died", volume.volume))))
    }

    /// A process writes through a client: some data at once, and some into the cache. Returns whether the storage took it.
    pub(super) fn write_through(&mut self, node: u64, volume: &VolumeName, client: &Name) -> bool {
        if self.live_client(node, volume) != Some(client) {
            return false;
        }
        self.tell(What::Stored { volume: volume.clone(), client: client.clone() });
        let (cache_ms, boot) = (self.chances.pods.between(CACHE_MS.0..=CACHE_MS.1), self.machines[&node].boot);
        self.after(cache_ms, Event::Cache(Cached { node, boot, volume: volume.clone(), client: client.clone() }));
        true
    }

    /// Cached data outlives the processes that wrote it, and data on its way outlives the client. Neither outlives the machine.
    pub(super) fn on_cached(&mut self, Cached { node, boot, volume, client }: Cached) {
        let is_there = self.machines.get(&node).is_some_and(|machine| machine.is_up && machine.boot == boot);
        if !is_there || self.storage_clients.closed.contains(&client) {
            return;
        }
        if self.is_blocked(&client) {
            self.tally("old client refused");
        } else {
            self.tell(What::Stored { volume, client });
        }
    }
}
