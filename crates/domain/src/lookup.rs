//! Finds the metadata of an object of any kind, its owners and its dependents.

use crate::config::ConfigKind;
use crate::custom_kind::CustomKind;
use crate::extra::Owner;
use crate::id::{ClassName, Key, Name, NodeName, Uid, VolumeName};
use crate::object::{Meta, Stored, VolumePhase};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::state::State;
use crate::workload::WorkloadKind;
use imbl::OrdMap;
use mutants::{Mutant, is_on};
use std::sync::Arc;

/// The kind of the account that every namespace has.
pub(crate) const ACCOUNT: StoredKind = StoredKind::ServiceAccount;
/// Its name.
pub const DEFAULT_ACCOUNT: &str = "default";
/// The kind of the definitions of custom kinds.
pub(crate) const DEFINITION: ObjectKind = ObjectKind::Stored(StoredKind::CustomResourceDefinition);

type Keys<'a> = Box<dyn Iterator<Item = Key> + 'a>;

impl State {
    /// The metadata of an object. The namespace is ignored if the kind has none.
    #[must_use]
    pub fn meta(&self, kind: ObjectKind, key: &Key) -> Option<&Meta> {
        let name = || key.name.shared();
        Some(match kind {
            ObjectKind::ConfigMap => &self.configs.get(&(ConfigKind::ConfigMap, key.clone()))?.meta,
            ObjectKind::Secret => &self.configs.get(&(ConfigKind::Secret, key.clone()))?.meta,
            ObjectKind::CronJob
            | ObjectKind::DaemonSet
            | ObjectKind::Deployment
            | ObjectKind::Job
            | ObjectKind::ReplicaSet => &self.workloads[WorkloadKind::of(kind)?].get(key)?.meta,
            ObjectKind::Namespace => &self.namespaces.get(&key.name)?.meta,
            ObjectKind::Node => &self.nodes.get(&NodeName::from(name()))?.meta,
            ObjectKind::PersistentVolume => &self.volumes.get(&VolumeName::from(name()))?.meta,
            ObjectKind::PersistentVolumeClaim => &self.claims.get(key)?.meta,
            ObjectKind::Pod => &self.pods.get(key)?.meta,
            ObjectKind::PodDisruptionBudget => &self.budgets.get(key)?.meta,
            ObjectKind::Service => &self.services.get(key)?.meta,
            ObjectKind::StatefulSet => &self.sets.get(key)?.meta,
            ObjectKind::StorageClass => &self.classes.get(&ClassName::from(name()))?.meta,
            ObjectKind::Stored(kind) => &self.stored.get(&(kind, key.clone()))?.meta,
            ObjectKind::Cluster | ObjectKind::Server | ObjectKind::Token => return None,
        })
    }

    /// The objects of a stored kind in a namespace.
    pub(crate) fn stored_in<'a>(
        &'a self,
        kind: StoredKind,
        namespace: &'a Name,
    ) -> impl Iterator<Item = (&'a Key, &'a crate::object::Stored)> {
        let first = Key { namespace: namespace.clone(), name: Name::default() };
        let entries = self
            .stored
            .range((kind, first)..)
            .take_while(move |((of, key), _)| *of == kind && key.namespace == *namespace);
        entries.map(|((_, key), stored)| (key, &**stored))
    }

    /// The keys of the objects of a kind in a namespace, or in all, in order.
    pub fn keys<'a>(&'a self, kind: ObjectKind, namespace: Option<&Name>) -> Keys<'a> {
        fn from<'a, V>(map: &'a OrdMap<Key, V>, first: Key) -> Keys<'a> {
            Box::new(map.range(first..).map(|(key, _)| key.clone()))
        }
        fn of_kind<'a, K: Copy + Ord, V>(map: &'a OrdMap<(K, Key), V>, kind: K, first: Key) -> Keys<'a> {
            let entries = map.range((kind, first)..).take_while(move |((of, _), _)| *of == kind);
            Box::new(entries.map(|((_, key), _)| key.clone()))
        }
        let namespace = namespace.cloned();
        let first = Key { namespace: namespace.clone().unwrap_or_default(), ..Key::default() };
        let all: Keys<'a> = match kind {
            ObjectKind::ConfigMap => of_kind(&self.configs, ConfigKind::ConfigMap, first),
            ObjectKind::Secret => of_kind(&self.configs, ConfigKind::Secret, first),
            ObjectKind::Stored(kind) => of_kind(&self.stored, kind, first),
            ObjectKind::CronJob
            | ObjectKind::DaemonSet
            | ObjectKind::Deployment
            | ObjectKind::Job
            | ObjectKind::ReplicaSet => {
                let kind = WorkloadKind::of(kind).expect("invariant: these are workloads");
                from(&self.workloads[kind], first)
            }
            ObjectKind::PersistentVolumeClaim => from(&self.claims, first),
            ObjectKind::Pod => from(&self.pods, first),
            ObjectKind::PodDisruptionBudget => from(&self.budgets, first),
            ObjectKind::Service => from(&self.services, first),
            ObjectKind::StatefulSet => from(&self.sets, first),
            ObjectKind::Namespace => Box::new(self.namespaces.keys().map(|name| Key::cluster_wide(name.as_str()))),
            ObjectKind::Node => Box::new(self.nodes.keys().map(|name| Key::cluster_wide(name.as_str()))),
            ObjectKind::PersistentVolume => Box::new(self.volumes.keys().map(|name| Key::cluster_wide(name.as_str()))),
            ObjectKind::StorageClass => Box::new(self.classes.keys().map(|name| Key::cluster_wide(name.as_str()))),
            ObjectKind::Cluster | ObjectKind::Server | ObjectKind::Token => Box::new(std::iter::empty()),
        };
        Box::new(all.take_while(move |key| namespace.as_ref().is_none_or(|namespace| key.namespace == *namespace)))
    }

    /// The built-in kinds, and then those that have a definition.
    pub fn kinds(&self) -> impl Iterator<Item = ObjectKind> + '_ {
        ObjectKind::ALL.iter().copied().chain(self.index.custom_kinds.iter().map(|kind| (*kind).into()))
    }

    /// The defined kind with this name and group.
    #[must_use]
    pub fn custom_kind(&self, name: &str, group: &str) -> Option<CustomKind> {
        self.index.custom_kinds.iter().copied().find(|kind| kind.parts() == (name, group))
    }

    /// The kind that an object defines, if it is a definition.
    pub(crate) fn defined_by(&self, kind: ObjectKind, key: &Key) -> Option<ObjectKind> {
        let ObjectKind::Stored(kind) = kind else { return None };
        self.stored.get(&(kind, key.clone()))?.facts.defines.map(Into::into)
    }

    /// The objects of a stored kind, in the order of their keys.
    pub fn stored_of(&self, kind: StoredKind) -> impl Iterator<Item = (&Key, &Arc<Stored>)> {
        let of_kind = self.stored.range((kind, Key::default())..).take_while(move |((of, _), _)| *of == kind);
        of_kind.map(|((_, key), object)| (key, object))
    }

    /// The kinds of which a namespace has objects.
    pub fn kinds_in<'a>(&'a self, namespace: &'a Name) -> impl Iterator<Item = ObjectKind> + 'a {
        let is_there =
            move |kind: &ObjectKind| kind.is_namespaced() && self.keys(*kind, Some(namespace)).next().is_some();
        self.kinds().filter(is_there)
    }

    /// The finalizers of an object.
    #[must_use]
    pub fn finalizers(&self, kind: ObjectKind, key: &Key) -> &[Name] {
        match kind {
            ObjectKind::Pod => self.pods.get(key).map(|pod| &pod.finalizers[..]),
            ObjectKind::PersistentVolumeClaim => self.claims.get(key).map(|claim| &claim.finalizers[..]),
            _ => self.meta(kind, key).map(|meta| &meta.extra().finalizers[..]),
        }
        .unwrap_or_default()
    }

    /// Whether an object exists, and is to go.
    #[must_use]
    pub fn is_deleting(&self, kind: ObjectKind, key: &Key) -> bool {
        match kind {
            ObjectKind::Pod => self.pods.get(key).is_some_and(|pod| pod.deletion.is_some()),
            ObjectKind::PersistentVolumeClaim => {
                self.claims.get(key).is_some_and(|claim| claim.deleting_at_ms.is_some())
            }
            ObjectKind::PersistentVolume => {
                let volume = self.volumes.get(&VolumeName::from(key.name.shared()));
                volume.is_some_and(|volume| volume.phase == VolumePhase::Deleting || volume.meta.is_deleting())
            }
            _ => self.meta(kind, key).is_some_and(Meta::is_deleting),
        }
    }

    /// Whether the removal of a volume's storage has been ordered.
    pub(crate) fn loses_storage(&self, volume: &Key) -> bool {
        let volume = self.volumes.get(&VolumeName::from(volume.name.shared()));
        volume.is_some_and(|volume| volume.phase == VolumePhase::Deleting)
    }

    /// Whether a namespace is being deleted.
    #[must_use]
    pub fn is_ending(&self, namespace: &Name) -> bool {
        self.namespaces.get(namespace).is_some_and(|record| record.meta.is_deleting())
    }

    /// Whether an owner that can be looked for is the object at its place.
    pub(crate) fn has_owner(&self, owner: &Owner, (kind, key): &(ObjectKind, Key)) -> bool {
        self.meta(*kind, key).is_some_and(|meta| meta.uid == owner.uid || is_on(Mutant::OwnerFoundByName))
    }

    /// A reference with its kind, also if a definition has added that. A reference to a derived object gets none: the revision of a
    /// set and the endpoints of a selector have no record of their own, so the collector would take them for gone.
    pub(crate) fn resolve_owner(&self, dependent: &Key, owner: &Owner) -> Owner {
        let group = owner.api_version.as_str().split_once('/').map_or("", |(group, _)| group);
        let key = Key { namespace: dependent.namespace.clone(), name: owner.name.clone() };
        let revision = ObjectKind::Stored(StoredKind::ControllerRevision);
        if group == "apps" && owner.kind.as_str() == revision.as_str() {
            return Owner { known: self.meta(revision, &key).map(|_| revision), ..owner.clone() };
        }
        if matches!(owner.known, Some(ObjectKind::Stored(StoredKind::Endpoints | StoredKind::EndpointSlice)))
            && self.services.get(&key).is_some_and(|service| service.has_derived_endpoints())
        {
            return Owner { known: None, ..owner.clone() };
        }
        let custom = || self.custom_kind(owner.kind.as_str(), group).map(Into::into);
        Owner { known: owner.known.or_else(custom), ..owner.clone() }
    }

    /// The objects that name an owner. The pods of a set are not among them.
    pub fn dependents(&self, owner: Uid) -> impl Iterator<Item = (ObjectKind, &Key)> {
        let from_first = self.index.dependents.range((owner, ObjectKind::ALL[0], Key::default())..);
        from_first.take_while(move |(uid, ..)| *uid == owner).map(|(_, kind, key)| (*kind, key))
    }

    /// The dependents for which the deletion of an object in the foreground waits. A reference that does not lead to the object,
    /// such as one from another namespace, blocks nothing.
    pub(crate) fn blockers<'a>(
        &'a self,
        kind: ObjectKind,
        key: &'a Key,
    ) -> impl Iterator<Item = (ObjectKind, &'a Key)> {
        let uid = self.meta(kind, key).map(|meta| meta.uid);
        let blocks = move |owner: &Owner, dependent: &Key| {
            Some(owner.uid) == uid
                && owner.blocks_deletion == Some(true)
                && owner.place(dependent).is_some_and(|place| place.0 == kind && place.1 == *key)
        };
        let dependents = uid.into_iter().flat_map(|uid| self.dependents(uid)).filter(move |&(of, other)| {
            let owners = self.meta(of, other).map_or(&[][..], Meta::owners);
            (of, other) != (kind, key) && owners.iter().any(|owner| blocks(owner, other))
        });
        let members = (kind == ObjectKind::StatefulSet).then(|| self.members(key)).into_iter().flatten();
        dependents.chain(members.map(|(pod, _)| (ObjectKind::Pod, pod)))
    }

    /// The keys of all objects that have owners, or wait for their finalizers or their contents.
    pub(crate) fn owned_or_deleting(&self) -> impl Iterator<Item = Key> {
        // These three kinds may have too many objects to look each one up.
        let many = [ObjectKind::Pod, ObjectKind::PersistentVolumeClaim, ObjectKind::PersistentVolume];
        let pods = self.pods.iter().filter(|(_, pod)| !pod.finalizers.is_empty()).map(|(key, _)| key.clone());
        let claims = self.claims.iter().filter(|(_, claim)| !claim.finalizers.is_empty()).map(|(key, _)| key.clone());
        let volumes = self
            .volumes
            .iter()
            .filter(|(_, volume)| volume.meta.is_deleting())
            .map(|(name, _)| Key::cluster_wide(name.as_str()));
        let kinds = self.kinds().filter(move |kind| !many.contains(kind));
        let others = kinds.flat_map(move |kind| self.keys(kind, None).filter(move |key| self.is_deleting(kind, key)));
        self.index.dependents.iter().map(|(.., key)| key.clone()).chain(pods).chain(claims).chain(volumes).chain(others)
    }
}
