//! Executes the steps of a scenario at their times.

use super::links::{LinkFault, Place};
use super::server::Rot;
use super::{Event, World};
use crate::history::What;
use crate::scenario::{Action, Process};
use agent_core::Input;
use domain::EventLevel;
use domain::id::{Key, ServerId};
use journal::Disk as _;
use journal::testing::MemDisk;

impl World<'_> {
    pub(super) fn execute_step(&mut self, number: usize) {
        let Some(step) = self.steps.get(number) else { return };
        if self.is_calm {
            return;
        }
        let action = step.action.clone();
        if let Some(fault) = action.fault() {
            self.tally(fault);
        }
        match action {
            Action::Partition { target, from, direction } => self.partition(LinkFault { target, from, direction }),
            Action::Delay { target, from, direction, delay_ms, jitter_ms } => {
                let others = self.others(&from);
                self.links.slow(LinkFault { target, from, direction }, &others, delay_ms, jitter_ms);
            }
            Action::Loss { target, from, direction, permille } => {
                let others = self.others(&from);
                self.links.lose(LinkFault { target, from, direction }, &others, permille);
            }
            Action::EndLoss { target, from, direction } => self.links.end_loss(&LinkFault { target, from, direction }),
            Action::Heal { target } => self.heal(target),
            Action::EndPartition { target, from, direction } => {
                self.links.end_cut(&LinkFault { target, from, direction });
                self.note_links_opened();
            }
            Action::EndDelay { target, from, direction } => {
                self.links.end_delay(&LinkFault { target, from, direction });
            }
            Action::Break { target } => self.break_connections(target),
            Action::Kill { target: Process::Server(number) } => self.stop_server(number, true),
            Action::Kill { target: Process::Node(number) } => self.kill_agent(number),
            Action::PowerLoss { target } => self.power_off(target),
            Action::ShutDown { node, grace_ms, off_ms } => self.shut_down(node, grace_ms, off_ms),
            Action::Upgrade { server } => self.upgrade(server),
            Action::Restart { target, new_boot } => self.restart(target, new_boot),
            Action::Pause { target } => self.pause(target),
            Action::Resume { target } => self.thaw(target),
            Action::FailDisk { target, after_steps } => self.fail_disk(target, after_steps),
            Action::FillDisk { target } => self.disks_of(target).iter().for_each(MemDisk::fill),
            Action::SlowDisk { target, sync_ms } => self.set_sync(target, Some(sync_ms)),
            Action::MendDisk { target } => {
                self.set_sync(target, None);
                self.disks_of(target).iter().for_each(MemDisk::mend);
            }
            Action::RotDisk { target } => self.rot(target),
            Action::LoseDisk { target } => self.lose_disk(target),
            Action::Unmount { server } => self.unmount_directory(server),
            Action::Mount { server } => self.mount_directory(server),
            Action::CopyDirectory { server } => self.copy_directory(server),
            Action::RestoreDirectory { server } => self.restore_directory(server),
            Action::SaveBackup => self.save_backup(),
            Action::RestoreBackup => self.restore_backup(),
            Action::PutAllDirectoriesBack => self.put_all_directories_back(),
            Action::SetClock { target, ahead_ms } => self.set_clock(target, ahead_ms),
            Action::CrashPod { pick } => self.crash_pod(pick),
            Action::CrashNamedPod { pod } => self.crash_named_pod(&pod),
            Action::Steady { client, server } => self.make_steady(client, server),
            Action::Count { client, every_ms } => self.count(client, every_ms),
            Action::FailProbes => self.do_probes_fail = true,
            Action::MendProbes => self.do_probes_fail = false,
            Action::Impersonate { server, pick } => self.invite_stranger(server, pick),
            Action::ShowTokens => self.known_servers().into_iter().for_each(|server| self.show_tokens(server)),
            Action::ChangeOptions { server, peers } => self.change_options(server, peers),
            Action::Operate { client, operation } => self.operate(client, operation),
        }
    }

    /// The places that a fault of links concerns: those named, or all.
    fn others(&self, from: &[Process]) -> Vec<Place> {
        if from.is_empty() { self.places() } else { from.iter().copied().map(Place::Process).collect() }
    }

    fn partition(&mut self, fault: LinkFault) {
        let others = self.others(&fault.from);
        self.links.cut(fault, &others);
        self.note_cut_off();
    }

    pub(super) fn heal(&mut self, target: Option<Process>) {
        self.links.heal(target);
        self.note_links_opened();
    }

    fn note_links_opened(&mut self) {
        self.note_cut_off();
        self.release_late();
        self.release_stalled();
        self.release_watches();
    }

    /// Says which nodes no server can talk with any more, and which one can again.
    pub(super) fn note_cut_off(&mut self) {
        for number in self.machines.keys().copied().collect::<Vec<_>>() {
            let reaches = |server: &u64| self.links.is_open_both_ways(Place::node(number), Place::server(*server));
            let is_cut_off = !self.servers.keys().any(reaches);
            let Some(node) = self.machines.get(&number).map(|machine| machine.name.clone()) else { continue };
            if is_cut_off && self.cut_off.insert(number) {
                self.tell(What::CutOff { node });
            } else if !is_cut_off && self.cut_off.remove(&number) {
                self.tell(What::Reconnected { node });
            }
        }
    }

    fn power_off(&mut self, target: Process) {
        match target {
            Process::Server(number) => self.power_off_server(number),
            Process::Node(number) => self.power_off_machine(number),
        }
    }

    pub(super) fn power_off_server(&mut self, number: u64) {
        self.stop_server(number, false);
        let seed = self.chances.disks.draw();
        self.disks_of(Process::Server(number)).iter().for_each(|disk| disk.crash(seed));
    }

    fn restart(&mut self, target: Process, new_boot: bool) {
        match target {
            Process::Server(number) => {
                self.stop_server(number, true);
                self.start_server(number);
            }
            Process::Node(number) => {
                if new_boot {
                    self.power_off_machine(number);
                }
                if self.machines.get(&number).is_some_and(|machine| machine.is_up) {
                    self.kill_agent(number);
                    self.start_agent(number);
                } else {
                    self.boot(number);
                }
            }
        }
    }

    fn upgrade(&mut self, number: u64) {
        self.install(number, EventLevel::NEWEST);
        if self.is_running(number) {
            self.restart(Process::Server(number), false);
        }
    }

    fn shut_down(&mut self, number: u64, grace_ms: u64, off_ms: Option<u64>) {
        if let Some(machine) = self.machines.get_mut(&number).filter(|machine| machine.agent.is_some()) {
            machine.off_ms = off_ms;
            let node = machine.name.clone();
            self.tell(What::ShutDown { node, grace_ms });
            self.give_agent(number, Input::ShutDown { grace_ms });
        }
    }

    fn pause(&mut self, target: Process) {
        let is_there = match target {
            Process::Server(number) => self.is_running(number),
            Process::Node(number) => self.agent(number).is_some(),
        };
        if is_there {
            self.frozen.entry(target).or_default();
        }
    }

    /// Resumes a paused process. It gets the events of the pause first: a message that arrives in this very millisecond must
    /// not overtake older ones of its connection.
    pub(super) fn thaw(&mut self, target: Process) {
        self.queue.put_first(self.now_ms, self.frozen.remove(&target).unwrap_or_default());
        // A follower goes on with the sessions that it relays.
        self.release_stalled();
    }

    fn disks_of(&self, target: Process) -> Vec<MemDisk> {
        match target {
            Process::Server(number) => {
                let disks = self.servers.get(&number).map(|server| server.disks.all());
                disks.into_iter().flatten().cloned().collect()
            }
            Process::Node(number) => {
                self.machines.get(&number).map(|machine| machine.disk.clone()).into_iter().collect()
            }
        }
    }

    fn fail_disk(&mut self, target: Process, after_steps: u64) {
        let disks = self.disks_of(target);
        // The journal is used most: half of all failures are its own.
        let which = usize::try_from((after_steps % 4).saturating_sub(1)).unwrap_or(0);
        if let Some(disk) = disks.get(which.min(disks.len().saturating_sub(1))) {
            disk.fail_after(after_steps);
        }
    }

    fn set_sync(&mut self, target: Process, sync_ms: Option<u64>) {
        match target {
            Process::Server(number) => {
                if let Some(server) = self.servers.get_mut(&number) {
                    server.slow_sync_ms = sync_ms;
                }
            }
            Process::Node(number) => {
                if let Some(machine) = self.machines.get_mut(&number) {
                    machine.slow_sync_ms = sync_ms;
                }
            }
        }
    }

    fn set_clock(&mut self, target: Process, ahead_ms: i64) {
        let clock = match target {
            Process::Server(number) => self.servers.get_mut(&number).map(|server| &mut server.clock),
            Process::Node(number) => self.machines.get_mut(&number).map(|machine| &mut machine.clock),
        };
        if let Some(clock) = clock {
            clock.set_ahead(ahead_ms);
        }
    }

    /// Flips a durable bit. It is in the first half of the data, because damage at the very end of a journal looks like
    /// an interrupted write.
    fn rot(&mut self, target: Process) {
        let Process::Server(number) = target else { return };
        let draw = self.chances.disks.draw();
        let Some(server) = self.servers.get_mut(&number).filter(|server| server.rot.is_none()) else { return };
        let is_journal = !draw.is_multiple_of(3);
        let disk = if is_journal { &server.disks.journal } else { &server.disks.snapshots };
        let files = disk.list().unwrap_or_default();
        let Some(file) = files.get(usize::try_from(draw >> 32).unwrap_or(0) % files.len().max(1)) else { return };
        let content = disk.read(file).unwrap_or_default();
        let written = content.iter().rposition(|byte| *byte != 0).unwrap_or(0) / 2;
        let places: Vec<usize> = (0..written).filter(|at| content[*at] != 0).collect();
        let Some(&place) = self.chances.disks.pick(&places) else { return };
        let flip = disk.flip_bit(file, place as u64);
        server.rot = Some(Rot { is_journal, flip });
    }

    /// A person repairs the damaged bit.
    pub(super) fn put_back(&mut self, number: u64, rot: &Rot) {
        let Some(server) = self.servers.get(&number) else { return };
        let disk = if rot.is_journal { &server.disks.journal } else { &server.disks.snapshots };
        disk.put_back(&rot.flip);
    }

    /// Everything on a disk is gone. A server that lost its disk never comes again; so many must be left that the others
    /// are a majority.
    fn lose_disk(&mut self, target: Process) {
        let owner = target.to_string().into();
        match target {
            Process::Server(number) => {
                if !self.may_lose(number) {
                    return;
                }
                self.stop_server(number, false);
                if let Some(server) = self.servers.get_mut(&number) {
                    server.is_gone = true;
                }
                self.tell(What::DiskLost { owner });
            }
            Process::Node(number) => {
                self.power_off_machine(number);
                if let Some(machine) = self.machines.get_mut(&number) {
                    machine.disk = MemDisk::new();
                    machine.lost_disk_count += 1;
                    machine.pods.clear();
                }
                self.tell(What::DiskLost { owner });
                self.after(1_000, Event::Boot(number));
            }
        }
    }

    /// Whether the others are a majority of the group, also if it is about to get smaller. One that was removed is still
    /// needed until another knows of it.
    pub(super) fn may_lose(&self, number: u64) -> bool {
        let is_member = self.newest_ever.servers.contains_key(&ServerId(number));
        if !is_member && !self.servers.keys().any(|other| self.knows_removed(*other, number)) {
            return false;
        }
        let voters = || self.newest_ever.servers.iter().filter(|(_, server)| server.is_voter).map(|(id, _)| id.0);
        let is_gone = |id: u64| id == number || self.servers.get(&id).is_none_or(|server| server.is_gone);
        let left_count = voters().filter(|id| !is_gone(*id)).count();
        !self.is_group_shrinking() && voters().count() / 2 < left_count
    }

    fn crash_named_pod(&mut self, name: &str) {
        let Some(pod) = self.newest_ever.pods.get(&Key::new(super::workload::NAMESPACE, name)) else { return };
        let of_pod = |(node, machine): (&u64, &super::machine::Machine)| {
            let processes = machine.processes.iter().filter(|(_, process)| process.uid == pod.meta.uid);
            processes.map(|(pid, _)| (*node, *pid)).collect::<Vec<_>>()
        };
        for (node, pid) in self.machines.iter().flat_map(of_pod).collect::<Vec<_>>() {
            self.end_process(node, pid, super::machine::KILLED_CODE);
        }
    }

    fn crash_pod(&mut self, pick: u64) {
        let running = |(node, machine): (&u64, &super::machine::Machine)| {
            machine.processes.keys().map(|pid| (*node, *pid)).collect::<Vec<_>>()
        };
        let all: Vec<(u64, u32)> = self.machines.iter().flat_map(running).collect();
        let index = usize::try_from(pick % (all.len().max(1) as u64)).unwrap_or(0);
        if let Some(&(node, pid)) = all.get(index) {
            self.end_process(node, pid, 1);
        }
    }
}
