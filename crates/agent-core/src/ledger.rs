//! The data that an agent needs after a restart, and the changes of that data. The shell writes them to disk when the
//! core requests it.

use crate::value_sources::Configs;
use domain::agent::{AssignedConfig, AssignedPod, AssignmentChange, LedgerChange};
use domain::csi::MountCalls;
use domain::id::{BootId, Fence, Incarnation, Name, Revision, Uid, VolumeName};
use domain::roll_call::{Inventory, Memory, Seen};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The data that an agent needs after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// The boot for which the rest is valid.
    pub boot_id: BootId,
    /// The boots of this node that have ended while this ledger was in use, oldest first. Only of these can the agent say
    /// that their processes are dead: a machine with a copied id has other ones.
    pub former_boots: Vec<BootId>,
    /// The random id of the directory with this ledger. One agent at a time can use it.
    pub directory_id: Name,
    /// The last granted incarnation.
    pub incarnation: Incarnation,
    /// The revision of the assignment.
    pub revision: Revision,
    /// The newest state of the control plane. Servers that have an older one learn from it that they have lost changes.
    pub seen: Seen,
    /// The highest known fence of each volume.
    pub fences: BTreeMap<VolumeName, Fence>,
    /// The assigned pods.
    pub pods: BTreeMap<Uid, Arc<AssignedPod>>,
    /// The objects to which the pods refer: a container that has to be restarted while no server is reachable needs
    /// them.
    pub configs: Configs,
    /// The calls of CSI drivers that may still mount a volume.
    pub csi_calls: Vec<MountCalls>,
}

/// How many ended boots a ledger remembers. The control plane may know the node in an earlier one if the node did not reach
/// it in as many boots; then a person has to remove the node.
pub const FORMER_BOOTS_MAX: usize = 64;

impl Ledger {
    /// Records that the boot of this ledger has ended.
    pub(crate) fn note_ended_boot(&mut self) {
        if self.boot_id == BootId::default() || self.former_boots.contains(&self.boot_id) {
            return;
        }
        if self.former_boots.len() == FORMER_BOOTS_MAX {
            self.former_boots.remove(0);
        }
        self.former_boots.push(self.boot_id.clone());
    }

    /// The memory for a registration.
    pub(crate) fn memory(&self, inventory: Option<Inventory>) -> Memory {
        // A ledger of an earlier release has only the revision of an assignment.
        let assigned = Seen { revision: self.revision, at_ms: 0, ..self.seen };
        let seen = if self.seen.revision < self.revision { assigned } else { self.seen };
        Memory { seen, incarnation: self.incarnation, inventory }
    }

    /// The whole ledger, as a change of an empty one.
    #[must_use]
    pub fn whole(&self) -> LedgerChange {
        LedgerChange { is_whole: true, ..self.change_since(&Self::default()) }
    }

    /// The change from a former ledger to this one. Equal parts are not compared in depth.
    #[must_use]
    pub fn change_since(&self, former: &Self) -> LedgerChange {
        let configs = changed_entries(&former.configs, &self.configs);
        let config = |((kind, config), spec)| AssignedConfig { kind, config, spec };
        LedgerChange {
            is_whole: false,
            boot_id: self.boot_id.clone(),
            incarnation: self.incarnation,
            fences: changed_entries(&former.fences, &self.fences).collect(),
            gone_fences: removed_keys(&former.fences, &self.fences),
            directory_id: if self.directory_id == former.directory_id {
                Name::default()
            } else {
                self.directory_id.clone()
            },
            former_boots: if self.former_boots == former.former_boots { Vec::new() } else { self.former_boots.clone() },
            csi_calls: self.csi_calls.clone(),
            assignment: AssignmentChange {
                base: former.revision,
                revision: self.revision,
                seen: self.seen,
                pods: changed_entries(&former.pods, &self.pods).map(|(_, pod)| pod).collect(),
                gone_pods: removed_keys(&former.pods, &self.pods),
                configs: configs.map(config).collect(),
                gone_configs: removed_keys(&former.configs, &self.configs),
                ..AssignmentChange::default()
            },
        }
    }

    /// Applies a change to this ledger.
    pub fn apply(&mut self, change: LedgerChange) {
        if change.is_whole {
            *self = Self::default();
        }
        self.csi_calls = change.csi_calls;
        let LedgerChange { boot_id, incarnation, fences, gone_fences, directory_id, former_boots, assignment, .. } =
            change;
        if directory_id != Name::default() {
            self.directory_id = directory_id;
        }
        if !former_boots.is_empty() {
            self.former_boots = former_boots;
        }
        (self.boot_id, self.incarnation, self.revision) = (boot_id, incarnation, assignment.revision);
        self.seen = assignment.seen;
        update_map(&mut self.fences, &gone_fences, fences);
        update_map(&mut self.pods, &assignment.gone_pods, assignment.pods.into_iter().map(|pod| (pod.uid, pod)));
        let configs = assignment.configs.into_iter().map(|known| ((known.kind, known.config), known.spec));
        update_map(&mut self.configs, &assignment.gone_configs, configs);
    }
}

fn update_map<K: Ord, V>(known: &mut BTreeMap<K, V>, gone: &[K], new: impl IntoIterator<Item = (K, V)>) {
    for key in gone {
        known.remove(key);
    }
    known.extend(new);
}

fn changed_entries<K: Ord + Clone, V: PartialEq + Clone>(
    former: &BTreeMap<K, V>,
    now: &BTreeMap<K, V>,
) -> impl Iterator<Item = (K, V)> {
    now.iter().filter(|(key, value)| former.get(key) != Some(value)).map(|(key, value)| (key.clone(), value.clone()))
}

fn removed_keys<K: Ord + Clone, V>(former: &BTreeMap<K, V>, now: &BTreeMap<K, V>) -> Vec<K> {
    former.keys().filter(|key| !now.contains_key(key)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::config::{ConfigKind, ConfigSpec};
    use domain::id::Key;
    use proptest::prelude::*;

    /// Uses only a few names, so that two ledgers have some in common, with equal or different content.
    fn ledger() -> impl Strategy<Value = Ledger> {
        let fences = prop::collection::btree_map(0..4_u64, 1..3_u64, 0..4);
        let pods = prop::collection::btree_map(0..4_u64, 0..2_u32, 0..4);
        let configs = prop::collection::btree_map(0..3_u64, any::<bool>(), 0..3);
        (0..3_u64, fences, pods, configs).prop_map(|(number, fences, pods, configs)| Ledger {
            boot_id: format!("b{number}").into(),
            former_boots: (0..=number).map(|former| format!("a{former}").into()).collect(),
            directory_id: format!("d{number}").into(),
            csi_calls: (1..=number).map(|_| MountCalls { lost_count: 1, ..MountCalls::default() }).collect(),
            incarnation: Incarnation(number),
            revision: Revision(number),
            seen: Seen { revision: Revision(number), at_ms: number, joins: number },
            fences: fences.into_iter().map(|(volume, fence)| (format!("v{volume}").into(), Fence(fence))).collect(),
            pods: pods
                .into_iter()
                .map(|(uid, address)| {
                    (Uid(uid), AssignedPod { uid: Uid(uid), address, ..AssignedPod::default() }.into())
                })
                .collect(),
            configs: configs
                .into_iter()
                .map(|(name, is_immutable)| {
                    let key = (ConfigKind::Secret, Key::new("default", &format!("c{name}")));
                    (key, ConfigSpec { is_immutable, ..ConfigSpec::default() }.into())
                })
                .collect(),
        })
    }

    proptest! {
        #[test]
        fn applying_a_change_gives_the_new_ledger(ledgers in prop::collection::vec(ledger(), 1..6)) {
            let mut made = Ledger::default();
            for ledger in &ledgers {
                let former = made.clone();
                made.apply(ledger.change_since(&former));
                prop_assert_eq!(&made, ledger);
                made.apply(ledger.whole());
                prop_assert_eq!(&made, ledger);
            }
        }
    }
}
