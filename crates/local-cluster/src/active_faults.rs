//! The active faults, and their effects on each link. The launcher applies these effects to proxies and processes; the
//! simulator carries out scenarios with the same table.

use std::collections::{BTreeMap, BTreeSet};

use fault_hooks::InjectedFaults;
use faults::{Endpoint, Fault, FaultKind, ProcessName};
use pod_network::faults::{Fault as LinkFault, Harm, Party};

use crate::Refused;
use crate::link::{Effect, LinkEffects};

/// Every active fault, oldest first.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    last_id: u64,
    active: BTreeMap<u64, Fault>,
    /// The nodes without power from which no packet comes.
    pub(crate) silent: BTreeSet<ProcessName>,
    /// Who asks for the next faults.
    pub by: String,
}

/// A new fault, and those that it replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Begun {
    /// The new fault.
    pub fault: Fault,
    /// The faults that ended because of it.
    pub replaced: Vec<Fault>,
}

impl Faults {
    /// Adds a fault, and ends those that it replaces. A momentary one only gets its number.
    pub fn add(&mut self, kind: FaultKind, now_ms: u64, for_ms: Option<u64>) -> Begun {
        let replaced = self.end(|older| kind.replaces(&older.kind));
        self.last_id = self.next_id();
        let until_ms = for_ms.map(|for_ms| now_ms.saturating_add(for_ms));
        let fault = Fault { id: self.last_id, kind, since_ms: now_ms, until_ms, by: self.by.clone() };
        if !fault.kind.is_momentary() {
            self.active.insert(fault.id, fault.clone());
        }
        Begun { fault, replaced }
    }

    /// The number that the next fault gets.
    pub(crate) const fn next_id(&self) -> u64 {
        self.last_id + 1
    }

    /// Ends the faults that `fits` selects, and returns them.
    pub fn end(&mut self, fits: impl Fn(&Fault) -> bool) -> Vec<Fault> {
        let ended: Vec<Fault> = self.active.values().filter(|fault| fits(fault)).cloned().collect();
        for fault in &ended {
            self.active.remove(&fault.id);
        }
        ended
    }

    /// Ends the faults whose time is over, and returns them.
    pub fn end_due(&mut self, now_ms: u64) -> Vec<Fault> {
        self.end(|fault| fault.until_ms.is_some_and(|until_ms| until_ms <= now_ms))
    }

    /// Ends the faults that do not stop a process: those of a process or pod, or all.
    ///
    /// # Errors
    /// The process has none.
    pub fn heal(&mut self, target: Option<&Endpoint>) -> Result<Vec<Fault>, Refused> {
        let is_meant = |kind: &FaultKind| target.is_none_or(|name| kind.targets().contains(name));
        let ended = self.end(|fault| fault.kind.is_healed() && is_meant(&fault.kind));
        match target {
            Some(name) if ended.is_empty() => {
                Err(Refused::new(format!("{name} has no partition or delay, and no other fault that can be healed"))
                    .hint(crate::LIST_FAULTS))
            }
            _ => Ok(ended),
        }
    }

    /// The fault with this number.
    ///
    /// # Errors
    /// It has ended, or never was.
    pub fn find(&self, id: u64) -> Result<&Fault, Refused> {
        self.active.get(&id).ok_or_else(|| {
            let ids: Vec<String> = self.active.keys().map(u64::to_string).collect();
            let known =
                if ids.is_empty() { "no faults are active".to_owned() } else { format!("active: {}", ids.join(", ")) };
            Refused::new(format!("fault {id} not found: {known}")).hint(crate::LIST_FAULTS)
        })
    }

    /// Every active fault, oldest first.
    pub fn list(&self) -> Vec<Fault> {
        self.active.values().cloned().collect()
    }

    /// Whether a process is paused.
    pub fn is_paused(&self, name: ProcessName) -> bool {
        self.active.values().any(|fault| matches!(fault.kind, FaultKind::Pause { target } if target == name))
    }

    /// The faults that a process has to bring about itself.
    pub(crate) fn injected_into(&self, name: ProcessName) -> InjectedFaults {
        let mut injected = InjectedFaults::default();
        for fault in self.active.values() {
            match fault.kind {
                FaultKind::Disk { target, fault } if target == name => injected.disk = Some(fault),
                FaultKind::Clock { target, ahead_ms } if target == name => injected.clock_ahead_ms = ahead_ms,
                _ => {}
            }
        }
        injected
    }

    /// When the next fault ends by itself.
    pub fn next_end_ms(&self) -> Option<u64> {
        self.active.values().filter_map(|fault| fault.until_ms).min()
    }

    fn on_links(&self) -> Vec<LinkFault<Endpoint>> {
        let mut all = Vec::new();
        for fault in self.active.values() {
            all.extend(fault.kind.on_links().into_iter().map(|links| LinkFault { id: Some(fault.id), ..links }));
        }
        all.extend(self.silent.iter().map(|&node| LinkFault {
            target: node.into(),
            others: Vec::new(),
            is_in: true,
            is_out: true,
            harm: Harm::Cut,
            port: None,
            id: None,
        }));
        all
    }

    /// The effects of all faults on the link by which `from` connects to `to`.
    pub(crate) fn effects_on_link(&self, from: ProcessName, to: ProcessName) -> LinkEffects {
        let faults = self.on_links();
        let effect = |from: ProcessName, to: ProcessName| Effect::of(&faults, |end| *end == from, |end| *end == to);
        LinkEffects { forward: effect(from, to), backward: effect(to, from) }
    }

    /// The faults that apply to the data that `from` sends to `to`.
    pub(crate) fn between(&self, from: ProcessName, to: ProcessName) -> Vec<LinkFault<Endpoint>> {
        let mut faults = self.on_links();
        faults.retain(|fault| {
            Effect::of(std::slice::from_ref(fault), |end| *end == from, |end| *end == to) != Effect::default()
        });
        faults
    }

    /// The faults that concern pods, in a cluster whose pods have networks of their own.
    pub(crate) fn of_pods(&self) -> Vec<LinkFault> {
        let party = |end: &Endpoint| match end {
            Endpoint::Process(name) => name.node_number().map(Party::Node),
            Endpoint::Pod { namespace, name } => Some(Party::Pod(format!("{namespace}/{name}"))),
        };
        self.on_links().into_iter().filter_map(|fault| fault.among(party)).collect()
    }
}

#[cfg(test)]
mod tests {
    use faults::Direction;

    use super::*;

    const S1: ProcessName = ProcessName::Server(1);
    const S2: ProcessName = ProcessName::Server(2);
    const N1: ProcessName = ProcessName::Node(1);
    const N2: ProcessName = ProcessName::Node(2);

    fn partition(target: ProcessName, from: &[ProcessName], direction: Direction) -> FaultKind {
        FaultKind::Partition { target: target.into(), from: from.iter().map(|&name| name.into()).collect(), direction }
    }

    #[track_caller]
    fn assert_cut(faults: &Faults, from: ProcessName, to: ProcessName, forward: bool, backward: bool) {
        let effects = faults.effects_on_link(from, to);
        assert_eq!((effects.forward.is_cut, effects.backward.is_cut), (forward, backward), "{from} to {to}");
    }

    #[test]
    fn a_partitioned_node_has_no_link_left() {
        let mut faults = Faults::default();
        faults.add(partition(N1, &[], Direction::Both), 0, None);
        assert_cut(&faults, N1, S1, true, true);
        assert_cut(&faults, N1, S2, true, true);
        assert_cut(&faults, N2, S1, false, false);
        assert_cut(&faults, S1, S2, false, false);
    }

    #[test]
    fn only_partitions_between_a_node_and_servers_keep_its_reports_back() {
        let delay = FaultKind::Delay {
            target: N1.into(),
            jitter_ms: 0,
            from: Vec::new(),
            direction: Direction::Both,
            delay_ms: 30,
        };
        for (fault, expected) in [
            (partition(N1, &[], Direction::Out), true),
            (partition(N1, &[S1], Direction::Both), true),
            (partition(N1, &[N2], Direction::Both), false),
            (partition(N2, &[], Direction::Both), false),
            (partition(S1, &[], Direction::In), true),
            (partition(S1, &[N1], Direction::Both), true),
            (partition(S1, &[S2, N2], Direction::Both), false),
            (delay, false),
        ] {
            assert_eq!(fault.cuts_from_servers(N1), expected, "{fault}");
        }
    }

    #[test]
    fn a_partitioned_server_is_cut_whoever_dialled() {
        let mut faults = Faults::default();
        faults.add(partition(S2, &[], Direction::Out), 0, None);
        assert_cut(&faults, S2, S1, true, false);
        assert_cut(&faults, S1, S2, false, true);
        assert_cut(&faults, N1, S2, false, true);
        faults.add(partition(S2, &[S1], Direction::In), 0, None);
        assert_cut(&faults, S1, S2, true, true);
        assert_cut(&faults, N1, S2, false, true);
    }

    #[test]
    fn a_ring_outlasts_a_bridge_with_some_of_its_cuts_and_is_healed_by_any_member() {
        let members: Vec<Endpoint> = (1..=5).map(|number| ProcessName::Server(number).into()).collect();
        let mut faults = Faults::default();
        faults.add(FaultKind::Ring { members: members.clone() }, 0, None);
        let cuts = faults.on_links();
        faults.add(FaultKind::Bridge { members: members.clone() }, 0, Some(1));
        faults.end_due(1);
        assert_eq!((cuts.len(), faults.on_links()), (3, cuts));
        faults.heal(members.last()).unwrap();
        assert_eq!(faults.list(), []);
    }

    #[test]
    fn a_split_is_one_fault_that_cuts_only_between_its_groups() {
        let mut faults = Faults::default();
        let split = FaultKind::Split { side: vec![S1.into(), N1.into()], others: vec![S2.into(), N2.into()] };
        assert!(split.cuts_from_servers(N1) && split.cuts_from_servers(N2));
        faults.add(split, 0, None);
        for (from, to, is_cut) in [(N1, S1, false), (N2, S2, false), (N1, S2, true), (N2, S1, true), (S2, S1, true)] {
            assert_cut(&faults, from, to, is_cut, is_cut);
        }
        assert_eq!(faults.heal(Some(&N1.into())).unwrap().len(), 1);
    }

    #[test]
    fn faults_add_up_and_end_one_by_one() {
        let mut faults = Faults::default();
        let first = faults.add(partition(N1, &[S1], Direction::Both), 1_000, Some(500)).fault;
        faults.add(partition(N1, &[], Direction::In), 1_000, None);
        let delay = FaultKind::Delay {
            target: N1.into(),
            jitter_ms: 0,
            from: Vec::new(),
            direction: Direction::Out,
            delay_ms: 30,
        };
        faults.add(delay, 1_000, None);
        assert_eq!(faults.next_end_ms(), Some(1_500));
        assert_cut(&faults, N1, S1, true, true);
        assert_eq!(faults.effects_on_link(N1, S1).forward.delay_ms, 30);
        assert_eq!(faults.effects_on_link(N1, S1).backward.delay_ms, 0);
        assert_eq!(faults.end_due(1_499), vec![]);
        assert_eq!(faults.end_due(1_500), vec![first]);
        assert_cut(&faults, N1, S1, false, true);
        assert_eq!(faults.end(|fault| fault.kind.targets() == [N1]).len(), 2);
        assert_eq!(faults.effects_on_link(N1, S1), LinkEffects::default());
    }

    fn delay(target: ProcessName, from: &[ProcessName], direction: Direction, delay_ms: u64) -> FaultKind {
        FaultKind::Delay {
            target: target.into(),
            from: from.iter().map(|&name| name.into()).collect(),
            direction,
            delay_ms,
            jitter_ms: 0,
        }
    }

    #[test]
    fn the_newest_delay_of_a_process_counts_on_each_link() {
        let mut faults = Faults::default();
        let both = Direction::Both;
        let delays = |faults: &Faults| [S1, S2].map(|server| faults.effects_on_link(N1, server).forward.delay_ms);
        faults.add(delay(N1, &[], both, 200), 0, None);
        faults.add(delay(N1, &[S1], both, 1), 0, None);
        assert_eq!(delays(&faults), [1, 200], "a delay of one link leaves the others as they are");
        faults.add(delay(S2, &[N1], both, 300), 0, None);
        assert_eq!(delays(&faults), [1, 300], "both ends are slow");
        faults.add(delay(N1, &[], both, 5), 0, None);
        assert_eq!(delays(&faults), [5, 300]);
        assert_eq!(faults.list().len(), 2, "the delays that have no effect any more are replaced");
    }

    #[test]
    fn a_fault_replaces_only_what_it_covers() {
        let (both, out) = (Direction::Both, Direction::Out);
        for (older, newer, expected) in [
            (delay(N1, &[], both, 9), delay(N1, &[], both, 1), true),
            (delay(N1, &[S1], out, 9), delay(N1, &[S2, S1], both, 1), true),
            (delay(N1, &[S1, S2], both, 9), delay(N1, &[S1], both, 1), false),
            (delay(N1, &[], both, 9), delay(N1, &[], out, 1), false),
            (delay(N1, &[], both, 9), delay(N2, &[], both, 1), false),
            (partition(N1, &[S1, S2], both), partition(N1, &[S2, S1], both), true),
            (partition(N1, &[S1], both), partition(N1, &[S2], both), false),
            // The first one may last longer.
            (partition(N1, &[S1], both), partition(N1, &[], both), false),
            (partition(N1, &[], out), partition(N1, &[], both), false),
            (partition(N1, &[], both), delay(N1, &[], both, 1), false),
        ] {
            let mut faults = Faults::default();
            let first = faults.add(older.clone(), 0, None).fault;
            let begun = faults.add(newer.clone(), 5, Some(7));
            let replaced = if expected { vec![first.clone()] } else { Vec::new() };
            assert_eq!(begun.replaced, replaced, "{older}; {newer}");
            assert_ne!(begun.fault.id, first.id);
            assert_eq!(faults.next_end_ms(), Some(12));
        }
    }

    #[test]
    fn a_fault_keeps_its_number_until_it_ends() {
        let mut faults = Faults::default();
        let ids = [N1, N2, S1].map(|target| faults.add(partition(target, &[], Direction::Both), 0, None).fault.id);
        faults.heal(Some(&N1.into())).unwrap();
        assert!(faults.heal(Some(&N1.into())).is_err());
        assert_eq!(faults.find(ids[1]).unwrap().kind.targets(), [N2]);
        assert!(faults.find(ids[0]).unwrap_err().message.ends_with("active: 2, 3"));
        let next = faults.add(partition(N1, &[], Direction::Both), 0, None).fault.id;
        assert!(!ids.contains(&next));
        assert_eq!(faults.heal(None).unwrap().len(), 3);
        assert!(faults.heal(None).unwrap().is_empty());
    }
}
