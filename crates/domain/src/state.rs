//! The state of the cluster: the result of applying all events. Cloning takes constant time, and iteration has the
//! order of the keys on every server. Only [`State::apply`] changes it while the cluster runs.

use crate::access::Access;
use crate::anti_affinity::Rules;
use crate::config::{Config, ConfigKind};
use crate::custom_kind::CustomKind;
use crate::driver::handle_not_made;
use crate::facts::Backends;
use crate::id::{ClassName, Incarnation, Key, Name, NodeName, Revision, RevisionName, ServerId, Uid, VolumeName};
use crate::level::EventLevel;
use crate::object::{
    Budget, Claim, Class, LeftBehind, Meta, Namespace, Node, Pod, Server, Service, Set, Stored, Volume, VolumePhase,
};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::requests::Requests;
use crate::roll_call::Past;
use crate::spec::Template;
use crate::status::Progress;
use crate::workload::{ByKind, Workload, WorkloadKind};
use imbl::{OrdMap, OrdSet};
use std::sync::Arc;

/// The state.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// How many events were applied, and how many numbers were skipped after a loss.
    pub revision: Revision,
    /// The latest time stamp of any batch.
    pub at_ms: u64,
    /// The name of the cluster: random, unless a person chose it.
    pub cluster: Name,
    /// The random identity of the cluster; empty before event level 1.
    pub identity: Name,
    /// Sets.
    pub sets: OrdMap<Key, Arc<Set>>,
    /// Pods.
    pub pods: OrdMap<Key, Arc<Pod>>,
    /// Claims.
    pub claims: OrdMap<Key, Arc<Claim>>,
    /// Volumes.
    pub volumes: OrdMap<VolumeName, Arc<Volume>>,
    /// Classes.
    pub classes: OrdMap<ClassName, Arc<Class>>,
    /// Services.
    pub services: OrdMap<Key, Arc<Service>>,
    /// Disruption budgets.
    pub budgets: OrdMap<Key, Arc<Budget>>,
    /// Config maps and secrets.
    pub configs: OrdMap<(ConfigKind, Key), Arc<Config>>,
    /// Namespaces; there are none below event level 2.
    pub namespaces: OrdMap<Name, Arc<Namespace>>,
    /// Deployments, replica sets, daemon sets, jobs and cron jobs.
    pub workloads: ByKind<OrdMap<Key, Arc<Workload>>>,
    /// The objects of all stored kinds.
    pub stored: OrdMap<(StoredKind, Key), Arc<Stored>>,
    /// Nodes.
    pub nodes: OrdMap<NodeName, Arc<Node>>,
    /// The last incarnation of every node that ever existed, so that no number is used twice.
    pub node_incarnations: OrdMap<NodeName, Incarnation>,
    /// The servers of the control plane: exactly the members of the Raft group as of the same log entry.
    pub servers: OrdMap<ServerId, Server>,
    /// The servers that formed the group. A new server needs them to read the log from its beginning.
    pub founders: Vec<ServerId>,
    /// The highest number that any server ever had.
    pub last_server: ServerId,
    /// Only events of this level and of lower ones are written: every server knows them.
    pub event_level: EventLevel,
    /// The revision that raised the event level to 2. Objects with a lower uid were made by an earlier release.
    pub level_two_since: Revision,
    /// The ids of the latest applied requests.
    pub requests: Requests,
    /// The data by which a loss of changes is noticed, and the roll call after it.
    pub past: Arc<Past>,
    /// The pods that only a user called dead, until their nodes report more.
    pub left_behind: OrdMap<(Key, Uid), LeftBehind>,
    /// The tokens of callers, and the authorities that sign them.
    pub access: Arc<Access>,
    /// The rules of the cluster's profile.
    pub rules: crate::profile::Rules,
    /// The places that wait for a successor, by the uid of the pod that has had them.
    pub places: OrdMap<Uid, crate::places::Place>,
    pub(crate) index: Index,
}

/// The maps of a state that hold objects. Code that must see every kind destructures this, so that the compiler names it when a kind is added.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "the fields of `State` have them")]
pub struct Maps<'a> {
    pub sets: &'a OrdMap<Key, Arc<Set>>,
    pub pods: &'a OrdMap<Key, Arc<Pod>>,
    pub claims: &'a OrdMap<Key, Arc<Claim>>,
    pub volumes: &'a OrdMap<VolumeName, Arc<Volume>>,
    pub classes: &'a OrdMap<ClassName, Arc<Class>>,
    pub services: &'a OrdMap<Key, Arc<Service>>,
    pub budgets: &'a OrdMap<Key, Arc<Budget>>,
    pub configs: &'a OrdMap<(ConfigKind, Key), Arc<Config>>,
    pub namespaces: &'a OrdMap<Name, Arc<Namespace>>,
    pub workloads: &'a ByKind<OrdMap<Key, Arc<Workload>>>,
    pub stored: &'a OrdMap<(StoredKind, Key), Arc<Stored>>,
    pub nodes: &'a OrdMap<NodeName, Arc<Node>>,
}

impl State {
    /// Its maps of objects.
    #[must_use]
    pub const fn maps(&self) -> Maps<'_> {
        let Self {
            sets,
            pods,
            claims,
            volumes,
            classes,
            services,
            budgets,
            configs,
            namespaces,
            workloads,
            stored,
            nodes,
            // These hold no objects.
            revision: _,
            at_ms: _,
            cluster: _,
            identity: _,
            node_incarnations: _,
            servers: _,
            founders: _,
            last_server: _,
            event_level: _,
            level_two_since: _,
            requests: _,
            past: _,
            left_behind: _,
            rules: _,
            places: _,
            access: _,
            index: _,
        } = self;
        Maps { sets, pods, claims, volumes, classes, services, budgets, configs, namespaces, workloads, stored, nodes }
    }
}

/// Indexes that are derived from the objects, and never stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) pods_by_node: OrdMap<NodeName, OrdSet<Key>>,
    /// The released pods, by the nodes that have their logs.
    pub(crate) released_by_node: OrdMap<NodeName, OrdSet<Key>>,
    pub(crate) pods_by_set: OrdMap<Key, OrdSet<Key>>,
    /// Pairs of a claim and a pod that uses it. Hardly any claim has more than one pod.
    pub(crate) pods_by_claim: OrdSet<(Key, Key)>,
    /// The pairs of `pods_by_claim` whose pod is held or ending.
    pub(crate) held_or_ending: OrdSet<(Key, Key)>,
    pub(crate) pods_by_config: OrdMap<(ConfigKind, Key), OrdSet<Key>>,
    /// Pods without a node, except for released ones.
    pub(crate) unplaced: OrdSet<Key>,
    /// Those of them with a required term or constraint about the zones of other pods.
    pub(crate) zone_bound: OrdSet<Key>,
    /// The required anti-affinity of the pods that have a node.
    pub(crate) anti_affinity: Rules,
    /// Pods that are ready and not available yet.
    pub(crate) ready_unavailable: OrdSet<Key>,
    /// Pods that were ready, and are not ready now.
    pub(crate) failing: OrdSet<Key>,
    /// Pods whose nodes could not make the storage of a volume.
    pub(crate) without_storage: OrdSet<Key>,
    /// Claims without a volume.
    pub(crate) unbound_claims: OrdSet<Key>,
    /// Volumes that are being deleted.
    pub(crate) removals: OrdSet<VolumeName>,
    /// Volumes that are not bound to a claim yet.
    pub(crate) free_volumes: OrdSet<VolumeName>,
    /// The addresses of pods and services.
    pub(crate) addresses: OrdSet<u32>,
    /// The number of pods that each node has of a set.
    pub(crate) siblings: OrdMap<Key, OrdMap<NodeName, u32>>,
    /// The number of pods that a set has at each revision.
    pub(crate) revisions: OrdMap<Key, OrdMap<RevisionName, u32>>,
    /// The nodes by their load, the emptiest first.
    pub(crate) nodes_by_load: OrdSet<(u64, NodeName)>,
    /// The [silent](crate::silence) nodes.
    pub(crate) silent_nodes: OrdSet<NodeName>,
    /// Each owner of this cluster with each of its dependents.
    pub(crate) dependents: OrdSet<(Uid, ObjectKind, Key)>,
    /// Pods that have neither a set nor a controller.
    pub(crate) unmanaged: OrdSet<Key>,
    /// Held pods with a controller that still counts them.
    pub(crate) counted_held: OrdSet<Key>,
    /// Deployments whose rollouts are under way, and within their deadlines.
    pub(crate) updating: OrdSet<Key>,
    /// The jobs and cron jobs that wait for a time, the earliest first.
    pub(crate) timers: OrdSet<(u64, WorkloadKind, Key)>,
    /// The size of the JSON of all stored objects.
    pub(crate) stored_bytes: u64,
    /// The kinds that have a definition.
    pub(crate) custom_kinds: OrdSet<CustomKind>,
    /// The posted events, by the time at which they expire.
    pub(crate) posted_events: OrdSet<(u64, Key)>,
    /// The written addresses, by their service and the kind and the name of their object.
    pub(crate) backends: OrdMap<(Key, StoredKind, Name), Arc<Backends>>,
}

/// The index keys of a pod that may change; those for its set and its claims never do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PodKeys {
    place: PodPlace,
    is_ready_unavailable: bool,
    is_failing: bool,
    lacks_storage: bool,
    is_counted_held: bool,
    is_held_or_ending: bool,
}

/// Those of them that no report about its health changes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PodPlace {
    set: Name,
    group: Name,
    revision: RevisionName,
    node: Option<(NodeName, u32)>,
    released_on: Option<NodeName>,
    is_zone_bound: bool,
    /// Its template, if that has terms about other pods.
    with_terms: Option<Arc<Template>>,
}

impl PodKeys {
    pub(crate) fn of(pod: &Pod) -> Self {
        Self {
            place: PodPlace {
                set: pod.set.clone(),
                group: pod.group().clone(),
                revision: pod.revision.clone(),
                node: pod.binding.as_ref().map(|binding| (binding.node.clone(), binding.address)),
                released_on: pod.released.as_ref().map(|binding| binding.node.clone()),
                is_zone_bound: pod.template.pod_affinity.iter().any(|term| term.weight.is_none())
                    || pod.template.may_require_spread(),
                with_terms: (!pod.template.anti_affinity.is_empty() || !pod.template.pod_affinity.is_empty())
                    .then(|| Arc::clone(&pod.template)),
            },
            is_ready_unavailable: pod.is_ready() && !pod.is_available,
            is_failing: pod.is_failing(),
            lacks_storage: handle_not_made(&pod.status).is_some(),
            is_counted_held: pod.hold.is_some() && pod.is_replica() && pod.meta.controller().is_some(),
            is_held_or_ending: pod.is_held_or_ending(),
        }
    }
}

pub(crate) fn index_add<K: Ord + Clone>(map: &mut OrdMap<K, OrdSet<Key>>, at: &K, key: &Key) {
    match map.get_mut(at) {
        Some(keys) => {
            keys.insert(key.clone());
        }
        None => {
            map.insert(at.clone(), OrdSet::unit(key.clone()));
        }
    }
}

pub(crate) fn index_drop<K: Ord + Clone>(map: &mut OrdMap<K, OrdSet<Key>>, at: &K, key: &Key) {
    let Some(keys) = map.get_mut(at) else { return };
    keys.remove(key);
    if keys.is_empty() {
        map.remove(at);
    }
}

fn count_add<K: Ord + Clone>(map: &mut OrdMap<Key, OrdMap<K, u32>>, set: &Key, at: &K) {
    *map.entry(set.clone()).or_default().entry(at.clone()).or_insert(0) += 1;
}

fn count_drop<K: Ord + Clone>(map: &mut OrdMap<Key, OrdMap<K, u32>>, set: &Key, at: &K) {
    let Some(counts) = map.get_mut(set) else { return };
    match counts.get_mut(at) {
        Some(count) if 1 < *count => *count -= 1,
        _ => {
            counts.remove(at);
        }
    }
    if counts.is_empty() {
        map.remove(set);
    }
}

/// Returns every second entry first, then the others. Keys that are inserted in order leave the nodes of a persistent
/// tree half full. This way, the second half of the keys fills them, and the tree needs half the memory.
fn interleaved<T>(entries: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let (mut entries, mut rest) = (entries.into_iter(), Vec::new());
    let mut first = Vec::new();
    while let Some(entry) = entries.next() {
        first.push(entry);
        rest.extend(entries.next());
    }
    first.into_iter().chain(rest)
}

/// Builds a map with full tree nodes from entries in the order of their keys, as a snapshot has them.
pub fn packed<K: Ord + Clone, V: Clone>(entries: impl IntoIterator<Item = (K, V)>) -> OrdMap<K, V> {
    interleaved(entries).collect()
}

/// The load of a node: the higher of its CPU and memory usage in thousandths, then its number of pods.
pub(crate) fn load(node: &Node) -> u64 {
    let cpu = node.reserved.cpu_milli.saturating_mul(1000) / node.capacity.cpu_milli.max(1);
    let memory = node.reserved.memory_bytes.saturating_mul(1000) / node.capacity.memory_bytes.max(1);
    cpu.max(memory).saturating_mul(1_000_000).saturating_add(u64::from(node.pod_count))
}

impl State {
    /// The nodes by their load, the emptiest first, and among equals by name.
    pub(crate) fn nodes_by_load(&self) -> impl Iterator<Item = (&NodeName, &Arc<Node>)> {
        self.index.nodes_by_load.iter().filter_map(|(_, name)| self.nodes.get_key_value(name))
    }

    /// The number of pods that each node has of a set; nodes without any are missing.
    pub(crate) fn siblings(&self, set: &Key) -> Option<&OrdMap<NodeName, u32>> {
        self.index.siblings.get(set)
    }

    /// Whether all pods of a set are at this revision.
    pub(crate) fn are_all_at(&self, set: &Key, revision: &RevisionName) -> bool {
        self.index.revisions.get(set).is_none_or(|counts| counts.keys().all(|at| at == revision))
    }

    /// Whether a pod with a name of the set is at this revision.
    pub(crate) fn is_any_at(&self, set: &Key, revision: &RevisionName) -> bool {
        self.index.revisions.get(set).is_some_and(|counts| counts.contains_key(revision))
    }

    /// The pods bound to a node, in key order.
    pub fn pods_on<'a>(&'a self, node: &NodeName) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        self.index.pods_by_node.get(node).into_iter().flatten().filter_map(|key| self.pods.get_key_value(key))
    }

    /// The released pods whose logs a node has, in key order.
    pub fn released_on<'a>(&'a self, node: &NodeName) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        self.index.released_by_node.get(node).into_iter().flatten().filter_map(|key| self.pods.get_key_value(key))
    }

    /// The pods of which a node has anything: the bound ones, then the released ones.
    pub(crate) fn pods_kept_by<'a>(&'a self, node: &NodeName) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        self.pods_on(node).chain(self.released_on(node))
    }

    /// The pods whose names belong to this set, with any owner, in key order.
    pub fn pods_named_by<'a>(&'a self, set: &Key) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        self.index.pods_by_set.get(set).into_iter().flatten().filter_map(|key| self.pods.get_key_value(key))
    }

    /// All pods in the order of lists, from a namespace and a name on: by namespace, by the name of the set or of the bare pod, and
    /// by ordinal. It takes time only for the sets that are reached.
    pub fn pods_from<'a>(&'a self, first: &Key) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> + use<'a> {
        let by_set = &self.index.pods_by_set;
        // Bare pods are in the index as those of a set without a name.
        let start_of = |namespace: &str| Key::new(namespace, "");
        let next_namespace = move |key: &Key| {
            let (next, _) = by_set.range(start_of(&format!("{}\0", key.namespace))..).next()?;
            Some(start_of(next.namespace.as_str()))
        };
        let of_namespace = move |first: Key| {
            let all_bare = by_set.get(&start_of(first.namespace.as_str()));
            let mut bare = all_bare.map(|pods| pods.range(first.clone()..)).into_iter().flatten().peekable();
            let sets = by_set.range(first.clone()..).take_while(move |(set, _)| set.namespace == first.namespace);
            let mut sets = sets.filter(|(set, _)| !set.name.as_str().is_empty()).peekable();
            let groups = std::iter::from_fn(move || {
                let next_set = sets.next_if(|(set, _)| bare.peek().is_none_or(|pod| set <= pod));
                let Some((_, pods)) = next_set else { return Some(vec![bare.next()?]) };
                let mut pods: Vec<&Key> = pods.iter().collect();
                // The names differ only in their ordinals, and are in the order of texts.
                pods.sort_by_key(|pod| pod.name.as_str().len());
                Some(pods)
            });
            groups.flatten()
        };
        let keys = std::iter::successors(Some(first.clone()), next_namespace).flat_map(of_namespace);
        keys.filter_map(|key| self.pods.get_key_value(key))
    }

    /// The number of these pods.
    pub(crate) fn named_count(&self, set: &Key) -> u64 {
        self.index.pods_by_set.get(set).map_or(0, |pods| pods.len() as u64)
    }

    /// The pods that a set owns, in key order.
    pub fn members<'a>(&'a self, set: &'a Key) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        let owner = self.sets.get(set).map(|s| s.meta.uid);
        self.pods_named_by(set).filter(move |(_, pod)| owner.is_some() && pod.owner == owner)
    }

    /// The pods that use a claim, in key order.
    pub fn users<'a>(&'a self, claim: &'a Key) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> {
        let first = (claim.clone(), Key::default());
        let users = self.index.pods_by_claim.range(first..).take_while(move |(other, _)| other == claim);
        users.filter_map(|(_, key)| self.pods.get_key_value(key))
    }

    /// The pods whose templates refer to a config map or a secret, in key order.
    pub(crate) fn readers<'a>(&'a self, config: &(ConfigKind, Key)) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        self.index.pods_by_config.get(config).into_iter().flatten().filter_map(|key| self.pods.get(key))
    }

    /// The pods without a node, in key order.
    pub fn unplaced(&self) -> impl Iterator<Item = &Key> {
        self.index.unplaced.iter()
    }

    /// The pods that are ready and not available yet.
    pub fn ready_unavailable(&self) -> impl Iterator<Item = &Key> {
        self.index.ready_unavailable.iter()
    }

    /// The pods that were ready and are not ready now, except for those that are held or being deleted.
    pub(crate) fn failing(&self) -> impl Iterator<Item = &Key> {
        self.index.failing.iter()
    }

    /// The claims without a volume.
    pub fn unbound_claims(&self) -> impl Iterator<Item = &Key> {
        self.index.unbound_claims.iter()
    }

    /// The volumes that go once a node has fenced their clients, or has removed their storage.
    pub fn removals(&self) -> impl Iterator<Item = &VolumeName> {
        self.index.removals.iter().filter(|name| self.volumes.get(*name).is_some_and(|volume| volume.awaits_node()))
    }

    /// The volumes that are not bound to a claim yet.
    pub fn free_volumes(&self) -> impl Iterator<Item = (&VolumeName, &Arc<Volume>)> {
        self.index.free_volumes.iter().filter_map(|name| self.volumes.get_key_value(name))
    }

    /// The number of volumes that are not bound to a claim yet.
    pub(crate) fn free_volume_count(&self) -> u64 {
        self.index.free_volumes.len() as u64
    }

    /// Whether a pod or a service has this address.
    #[must_use]
    pub fn is_address_taken(&self, address: u32) -> bool {
        self.index.addresses.contains(&address)
    }

    /// The pods that are held, in key order.
    pub fn held(&self) -> impl Iterator<Item = (&Key, &Arc<Pod>)> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.unreachable.is_some())
            .flat_map(|(name, _)| self.pods_on(name))
            .filter(|(_, pod)| pod.hold.is_some())
    }

    /// The users of a claim that are [held or ending](Pod::is_held_or_ending), in key order.
    pub(crate) fn held_or_ending_users<'a>(&'a self, claim: &'a Key) -> impl Iterator<Item = &'a Key> {
        let from_claim = self.index.held_or_ending.range((claim.clone(), Key::default())..);
        from_claim.take_while(move |(other, _)| other == claim).map(|(_, pod)| pod)
    }

    /// The held or ending users of all claims in a namespace, once for each claim.
    pub(crate) fn held_or_ending_in<'a>(&'a self, namespace: &Name) -> impl Iterator<Item = &'a Key> {
        let first = Key { namespace: namespace.clone(), name: Name::default() };
        let from_namespace = self.index.held_or_ending.range((first, Key::default())..);
        from_namespace.take_while(move |(claim, _)| claim.namespace == *namespace).map(|(_, pod)| pod)
    }

    /// The volumes of a pod, in the order of its claims.
    pub fn volumes_of<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = (&'a VolumeName, &'a Arc<Volume>)> {
        pod.claims
            .iter()
            .filter_map(|c| self.claims.get(&c.claim)?.volume.as_ref())
            .filter_map(|name| self.volumes.get_key_value(name))
    }

    /// A pod, if it still has this identity.
    #[must_use]
    pub fn pod(&self, key: &Key, uid: Uid) -> Option<&Arc<Pod>> {
        self.pods.get(key).filter(|pod| pod.meta.uid == uid)
    }

    /// Rebuilds the indexes after the state was read from a snapshot. The index of the pods takes longer than all
    /// others, so it is a parameter: it can be built in parallel to the rest of the state.
    pub fn reindex(&mut self, PodIndex(index): PodIndex) {
        self.index = index;
        self.index_dependents();
        let updating = self.workloads[WorkloadKind::Deployment]
            .iter()
            .filter(|(_, deployment)| deployment.noted().progress == Progress::Updating);
        self.index.updating = updating.map(|(key, _)| key.clone()).collect();
        for kind in [WorkloadKind::Job, WorkloadKind::CronJob] {
            let timers =
                self.workloads[kind].iter().filter_map(|(key, one)| Some((one.due_at_ms(kind)?, kind, key.clone())));
            self.index.timers.extend(timers.collect::<Vec<_>>());
        }
        self.stored.iter().for_each(|((kind, key), stored)| self.index.add_stored(*kind, key, stored));
        for (key, claim) in &self.claims {
            if claim.volume.is_none() {
                self.index.unbound_claims.insert(key.clone());
            }
        }
        self.index.addresses.extend(self.services.values().map(|s| s.address).filter(|address| *address != 0));
        for (name, node) in &self.nodes {
            self.index.move_node(name, None, Some(load(node)));
            self.index.silent_nodes.extend(node.silence.is_some().then(|| name.clone()));
        }
        for (name, volume) in &self.volumes {
            match volume.phase {
                VolumePhase::Deleting => self.index.removals.insert(name.clone()),
                VolumePhase::Available => self.index.free_volumes.insert(name.clone()),
                VolumePhase::Bound | VolumePhase::Released => None,
            };
            if volume.meta.is_deleting() {
                self.index.removals.insert(name.clone());
            }
        }
    }

    fn index_dependents(&mut self) {
        let mut index = std::mem::take(&mut self.index);
        // These two kinds may have many objects, most of which have no owner.
        self.claims
            .iter()
            .for_each(|(key, claim)| index.add_dependent(ObjectKind::PersistentVolumeClaim, key, &claim.meta));
        for (name, volume) in self.volumes.iter().filter(|(_, volume)| volume.meta.extra.is_some()) {
            index.add_dependent(ObjectKind::PersistentVolume, &Key::cluster_wide(name.as_str()), &volume.meta);
        }
        let done = [ObjectKind::Pod, ObjectKind::PersistentVolumeClaim, ObjectKind::PersistentVolume];
        for ((kind, key), stored) in &self.stored {
            index.add_dependent(ObjectKind::Stored(*kind), key, &stored.meta);
        }
        for &kind in
            ObjectKind::ALL.iter().filter(|kind| !done.contains(kind) && !matches!(kind, ObjectKind::Stored(_)))
        {
            for key in self.keys(kind, None) {
                self.meta(kind, &key).into_iter().for_each(|meta| index.add_dependent(kind, &key, meta));
            }
        }
        self.index = index;
    }
}

/// The indexes that depend only on the pods.
#[derive(Debug)]
pub struct PodIndex(Index);

impl PodIndex {
    /// Builds the indexes.
    #[must_use]
    pub fn new(pods: &OrdMap<Key, Arc<Pod>>) -> Self {
        let mut index = Index::default();
        for (key, pod) in interleaved(pods) {
            index.add_pod(key, pod);
        }
        Self(index)
    }
}

impl State {
    /// Whether the indexes match the objects. Checks all objects; for tests.
    #[must_use]
    pub fn is_indexed(&self) -> bool {
        let mut anew = self.clone();
        anew.reindex(PodIndex::new(&self.pods));
        anew.index == self.index
    }
}

impl Index {
    pub(crate) fn add_pod(&mut self, key: &Key, pod: &Pod) {
        let set = pod.set_key(key);
        index_add(&mut self.pods_by_set, &set, key);
        for claim in &pod.claims {
            self.pods_by_claim.insert((claim.claim.clone(), key.clone()));
        }
        for config in pod.template.configs(&key.namespace) {
            index_add(&mut self.pods_by_config, &config, key);
        }
        self.add_dependent(ObjectKind::Pod, key, &pod.meta);
        let keys = PodKeys::of(pod);
        self.add_place(key, &keys.place);
        self.by_health(&keys).for_each(|pods| drop(pods.insert(key.clone())));
        if keys.is_held_or_ending {
            self.set_held_or_ending(key, pod, true);
        }
    }

    fn set_held_or_ending(&mut self, key: &Key, pod: &Pod, is_member: bool) {
        for used in &pod.claims {
            let pair = (used.claim.clone(), key.clone());
            if is_member {
                self.held_or_ending.insert(pair);
            } else {
                self.held_or_ending.remove(&pair);
            }
        }
    }

    /// The indexes that have a pod because of its health.
    fn by_health(&mut self, keys: &PodKeys) -> impl Iterator<Item = &mut OrdSet<Key>> {
        let indexes = [
            keys.is_ready_unavailable.then_some(&mut self.ready_unavailable),
            keys.is_failing.then_some(&mut self.failing),
            keys.lacks_storage.then_some(&mut self.without_storage),
            keys.is_counted_held.then_some(&mut self.counted_held),
        ];
        indexes.into_iter().flatten()
    }

    fn add_place(&mut self, key: &Key, keys: &PodPlace) {
        let set = Key { namespace: key.namespace.clone(), name: keys.set.clone() };
        count_add(&mut self.revisions, &set, &keys.revision);
        match (&keys.node, &keys.released_on) {
            (None, Some(node)) => index_add(&mut self.released_by_node, node, key),
            (Some((node, address)), _) => {
                index_add(&mut self.pods_by_node, node, key);
                self.addresses.insert(*address);
                if let Some(template) = &keys.with_terms {
                    self.anti_affinity.add(key, template, node);
                }
                count_add(&mut self.siblings, &Key { name: keys.group.clone(), ..set }, node);
            }
            (None, None) => {
                self.unplaced.insert(key.clone());
                if keys.is_zone_bound {
                    self.zone_bound.insert(key.clone());
                }
            }
        }
        if keys.group.as_str().is_empty() {
            self.unmanaged.insert(key.clone());
        }
    }

    fn drop_place(&mut self, key: &Key, keys: &PodPlace) {
        let set = Key { namespace: key.namespace.clone(), name: keys.set.clone() };
        count_drop(&mut self.revisions, &set, &keys.revision);
        match (&keys.node, &keys.released_on) {
            (None, Some(node)) => index_drop(&mut self.released_by_node, node, key),
            (Some((node, address)), _) => {
                index_drop(&mut self.pods_by_node, node, key);
                self.addresses.remove(address);
                if let Some(template) = &keys.with_terms {
                    self.anti_affinity.remove(key, template, node);
                }
                count_drop(&mut self.siblings, &Key { name: keys.group.clone(), ..set }, node);
            }
            (None, None) => {
                self.unplaced.remove(key);
                self.zone_bound.remove(key);
            }
        }
        if keys.group.as_str().is_empty() {
            self.unmanaged.remove(key);
        }
    }

    pub(crate) fn add_dependent(&mut self, kind: ObjectKind, key: &Key, meta: &Meta) {
        self.dependents.extend(meta.owners().iter().map(|owner| (owner.uid, kind, key.clone())));
    }

    pub(crate) fn drop_dependent(&mut self, kind: ObjectKind, key: &Key, meta: &Meta) {
        for owner in meta.owners() {
            self.dependents.remove(&(owner.uid, kind, key.clone()));
        }
    }

    /// Updates the index after a node may have changed; `None` stands for a node that did not exist, or was removed.
    pub(crate) fn move_node(&mut self, name: &NodeName, before: Option<u64>, after: Option<u64>) {
        if before == after {
            return;
        }
        if let Some(load) = before {
            self.nodes_by_load.remove(&(load, name.clone()));
        }
        if let Some(load) = after {
            self.nodes_by_load.insert((load, name.clone()));
        }
    }

    /// Updates the index after a pod may have changed; its set and its claims never do.
    pub(crate) fn move_pod(&mut self, key: &Key, before: &PodKeys, pod: &Pod) {
        let after = &PodKeys::of(pod);
        if before.is_held_or_ending != after.is_held_or_ending {
            self.set_held_or_ending(key, pod, after.is_held_or_ending);
        }
        if before != after {
            self.by_health(before).for_each(|pods| drop(pods.remove(key)));
            self.by_health(after).for_each(|pods| drop(pods.insert(key.clone())));
        }
        if before.place != after.place {
            self.drop_place(key, &before.place);
            self.add_place(key, &after.place);
        }
    }

    pub(crate) fn drop_pod(&mut self, key: &Key, pod: &Pod) {
        let set = pod.set_key(key);
        index_drop(&mut self.pods_by_set, &set, key);
        for claim in &pod.claims {
            self.pods_by_claim.remove(&(claim.claim.clone(), key.clone()));
        }
        for config in pod.template.configs(&key.namespace) {
            index_drop(&mut self.pods_by_config, &config, key);
        }
        self.drop_dependent(ObjectKind::Pod, key, &pod.meta);
        let keys = PodKeys::of(pod);
        self.drop_place(key, &keys.place);
        self.by_health(&keys).for_each(|pods| drop(pods.remove(key)));
        if keys.is_held_or_ending {
            self.set_held_or_ending(key, pod, false);
        }
    }
}
