//! The assignment of a node: everything that should be on it, derived from the state.

use super::touched::Touch;
use crate::agent::{AssignedConfig, AssignedPod, AssignedVolume, Assignment, AssignmentChange, VolumeRemoval};
use crate::api_access::{self, ApiAccess};
use crate::config::ConfigKind;
use crate::csi::{CsiVolume, VolumeWait};
use crate::driver;
use crate::id::{Incarnation, Key, Name, NodeName, Revision};
use crate::names::in_namespace;
use crate::object::{Node, Pod, Volume, VolumePhase};
use crate::spec::{Labels, Template};
use crate::state::State;
use crate::storage_client::{FormerClient, StorageClient};
use mutants::{Mutant, is_on};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The assignments of all nodes. The node that removes the storage of each deleted volume is computed once for all of
/// them.
#[derive(Debug)]
pub struct Assignments<'a> {
    state: &'a State,
    removals: OnceCell<BTreeMap<&'a NodeName, Vec<VolumeRemoval>>>,
}

/// The complete assignment of a node; `None` if the node does not exist.
#[must_use]
pub fn assignment(state: &State, node: &NodeName) -> Option<Assignment> {
    Assignments::of(state).whole(node)
}

impl<'a> Assignments<'a> {
    /// The assignments in a state.
    #[must_use]
    pub const fn of(state: &'a State) -> Self {
        Self { state, removals: OnceCell::new() }
    }

    /// The complete assignment of a node; `None` if the node does not exist.
    #[must_use]
    pub fn whole(&self, node: &NodeName) -> Option<Assignment> {
        let record = self.state.nodes.get(node)?;
        let here = self.state.pods_kept_by(node).filter(|(_, pod)| is_here(pod, node, record.incarnation));
        let mut pods: Vec<_> = here.map(|(key, pod)| Arc::new(assigned(self.state, node, key, pod))).collect();
        pods.sort_by(|one, other| one.pod.cmp(&other.pod));
        let wanted: BTreeSet<_> = pods.iter().flat_map(|pod| pod.configs()).collect();
        Some(Assignment {
            revision: self.state.revision,
            incarnation: record.incarnation,
            pods,
            removals: self.removals(node).to_vec(),
            configs: wanted.iter().filter_map(|config| self.config(config)).collect(),
            is_shutting_down: record.shutdown.is_some(),
            ..Assignment::default()
        })
    }

    /// The difference between `sent`, the assignment that the agent has, and the current one; `None` if there is none.
    /// Only the objects in `touch` are compared: otherwise the cost of a change would grow with the number of pods on
    /// the node. Updates `sent`.
    #[must_use]
    pub fn change(&self, node: &NodeName, sent: &mut Assignment, touch: &Touch) -> Option<AssignmentChange> {
        let record = self.state.nodes.get(node)?;
        let is_shutting_down = record.shutdown.is_some();
        let mut change = AssignmentChange { is_shutting_down, ..AssignmentChange::default() };
        let mut configs = touch.configs.clone();
        for key in &touch.pods {
            let here = self.state.pods.get(key).filter(|pod| is_here(pod, node, sent.incarnation));
            let now = here.map(|pod| Arc::new(assigned(self.state, node, key, pod)));
            let place = sent.pods.binary_search_by(|other| other.pod.cmp(key));
            if is_unchanged(&sent.pods, place, now.as_ref()) {
                continue;
            }
            let former = replace_at(&mut sent.pods, place, now.clone());
            configs.extend(former.iter().chain(&now).flat_map(|pod| pod.configs()));
            let is_same = |former: &Arc<AssignedPod>| now.as_ref().is_some_and(|now| now.uid == former.uid);
            change.gone_pods.extend(former.filter(|former| !is_same(former)).map(|former| former.uid));
            change.pods.extend(now);
        }
        for config in configs {
            self.change_config(config, sent, &mut change);
        }
        if touch.removals {
            let (former, now) = (std::mem::take(&mut sent.removals), self.removals(node));
            let is_in = |removals: &[VolumeRemoval], one: &VolumeRemoval| {
                removals.binary_search_by(|other| other.volume.cmp(&one.volume)).is_ok_and(|at| removals[at] == *one)
            };
            change.removals = now.iter().filter(|removal| !is_in(&former, removal)).cloned().collect();
            let gone = former.into_iter().filter(|removal| !is_in(now, removal));
            change.gone_removals = gone.map(|removal| removal.volume).collect();
            sent.removals = now.to_vec();
        }
        let has_changes =
            change != AssignmentChange { is_shutting_down: sent.is_shutting_down, ..AssignmentChange::default() };
        has_changes.then(|| {
            change.base = std::mem::replace(&mut sent.revision, self.state.revision);
            change.revision = sent.revision;
            sent.is_shutting_down = is_shutting_down;
            change
        })
    }

    fn change_config(&self, config: (ConfigKind, Key), sent: &mut Assignment, change: &mut AssignmentChange) {
        let (kind, key) = &config;
        // In most cases, a config arrives with the first pod that refers to it. The other pods are only checked if
        // no pod in `change` refers to it.
        let is_wanted = change.pods.iter().chain(&sent.pods).any(|pod| pod.reads(*kind, key));
        let now = self.config(&config).filter(|_| is_wanted);
        let place = sent.configs.binary_search_by(|other| (other.kind, &other.config).cmp(&(*kind, key)));
        if is_unchanged(&sent.configs, place, now.as_ref()) {
            return;
        }
        replace_at(&mut sent.configs, place, now.clone());
        match now {
            Some(now) => change.configs.push(now),
            None => change.gone_configs.push(config),
        }
    }

    /// The content of a config map or a secret, if it exists.
    fn config(&self, config: &(ConfigKind, Key)) -> Option<AssignedConfig> {
        let record = self.state.configs.get(config)?;
        let (kind, config) = config.clone();
        Some(AssignedConfig { kind, config, spec: Arc::clone(&record.spec) })
    }

    /// The removals of volumes that a node has to execute, in the order of their names.
    #[must_use]
    pub fn removals(&self, node: &NodeName) -> &[VolumeRemoval] {
        self.removals.get_or_init(|| removals(self.state)).get(node).map_or(&[], Vec::as_slice)
    }
}

/// Whether a sorted list has the item `now` at the position `place`, or has no item there if `now` is `None`.
fn is_unchanged<T: PartialEq>(list: &[T], place: Result<usize, usize>, now: Option<&T>) -> bool {
    place.ok().map(|at| &list[at]) == now
}

/// Replaces the item at the position `place`, or inserts or removes it; returns the former item.
fn replace_at<T>(list: &mut Vec<T>, place: Result<usize, usize>, now: Option<T>) -> Option<T> {
    let (Ok(at) | Err(at)) = place;
    list.splice(at..at + usize::from(place.is_ok()), now).next()
}

/// Whether a pod is bound to this node and this incarnation of it, or was released there.
fn is_here(pod: &Pod, node: &NodeName, incarnation: Incarnation) -> bool {
    pod.last_binding().is_some_and(|binding| binding.node == *node && binding.incarnation == incarnation)
}

pub(crate) fn assigned(state: &State, node: &NodeName, key: &Key, pod: &Pod) -> AssignedPod {
    if pod.released.is_some() {
        // The node only keeps its logs, and needs neither its template nor its secrets for that.
        let (uid, uid_text) = (pod.meta.uid, uid_text(state, pod));
        return AssignedPod { pod: key.clone(), uid, uid_text, is_finished: true, ..AssignedPod::default() };
    }
    let volumes = pod
        .claims
        .iter()
        .filter_map(|pod_claim| {
            let name = state.claims.get(&pod_claim.claim)?.volume.as_ref()?;
            let volume = state.volumes.get(name)?;
            let attachment = volume.attachments.get(node)?;
            Some(AssignedVolume {
                name: pod_claim.volume.clone(),
                volume: name.clone(),
                driver: volume.spec.driver.clone(),
                handle: volume.spec.handle_for_nodes().clone(),
                fence: attachment.fence,
                capacity_bytes: volume.spec.capacity_bytes,
                is_growing: volume.growth.is_some(),
                stored_fence: driver::required_fence(state, name, volume, attachment),
                parameters: volume.spec.parameters.clone(),
                client: volume.client_of(node).map(|client| client.address.clone()).unwrap_or_default(),
                former_clients: former_clients(volume),
                csi: volume.is_csi().then(|| Arc::new(CsiVolume::of(state, pod, &pod_claim.claim, volume, node))),
            })
        })
        .collect();
    let api =
        if state.nodes.get(node).is_some_and(|node| node.gives_tokens()) { pod.api } else { ApiAccess::default() };
    let mut template = without_spelling(&pod.template);
    if api.has_token {
        Arc::make_mut(&mut template).add_token_volume(&api_access::volume_name(pod.meta.uid));
    }
    for used in pod.claims.iter().filter(|used| state.is_mounted_read_only(&used.claim)) {
        let Template { init_containers, containers, .. } = Arc::make_mut(&mut template);
        let mounts = init_containers.iter_mut().chain(containers).flat_map(|container| &mut container.mounts);
        mounts.filter(|mount| mount.volume == used.volume).for_each(|mount| mount.read_only = true);
    }
    let services = || in_namespace(&state.services, &key.namespace).map(|(_, service)| service.meta.uid);
    let newest_service = || services().filter(|uid| *uid < pod.meta.uid).max().unwrap_or_default();
    let pulls = state.nodes.get(node).is_some_and(|node| node.pulls());
    AssignedPod {
        pull_secrets: if pulls { state.pull_secrets(&key.namespace, &pod.template) } else { Vec::new() },
        pull_policies: if pulls { pod.template.options.pull_policies.clone() } else { Labels::default() },
        has_api_address: api.has_address,
        links_since: api.has_service_links.then(|| Revision(newest_service().0)),
        pod: key.clone(),
        uid: pod.meta.uid,
        uid_text: uid_text(state, pod),
        ordinal: pod.ordinal,
        set: pod.set.clone(),
        address: pod.binding.as_ref().map_or(0, |b| b.address),
        service_name: pod.subdomain(),
        labels: pod.meta.labels.clone(),
        template,
        volumes,
        volume_wait: VolumeWait::of(state, pod, node),
        forces_unmount: pod.deletion.as_ref().is_some_and(|deletion| deletion.is_forced) && state.has_csi_volumes(pod),
        predecessor: pod.predecessor,
        checks_only_root: pod.template.options.checks_only_root,
        is_finished: pod.has_finished(),
        stop_within_ms: pod.deletion.as_ref().map(|d| d.grace_ms),
        annotations: pod.meta.annotations.clone(),
    }
}

fn former_clients(volume: &Volume) -> Vec<FormerClient> {
    let told = |client: &StorageClient| FormerClient {
        address: client.address.clone(),
        is_fenced: client.is_fenced(),
        has_ended: client.has_ended,
    };
    volume.former_clients().filter(|_| !is_on(Mutant::FormerClientsOmitted)).map(told).collect()
}

/// No agent needs the options, or the spelling, which is as large as the rest.
fn without_spelling(template: &Arc<Template>) -> Arc<Template> {
    let plain = Template::default();
    if template.is_written_like(&plain) { Arc::clone(template) } else { Arc::new(template.written_like(&plain)) }
}

fn uid_text(state: &State, pod: &Pod) -> String {
    crate::uid_text(&state.cluster, pod.meta.uid)
}

/// The node that executes the removal of each deleted volume: any reachable node that has the driver. The choice is the
/// same on every server.
fn removals(state: &State) -> BTreeMap<&NodeName, Vec<VolumeRemoval>> {
    let mut able: BTreeMap<&Name, Vec<&NodeName>> = BTreeMap::new();
    let mut by_node: BTreeMap<_, Vec<_>> = BTreeMap::new();
    if state.open_roll_call().is_some() {
        // A pod that the state does not have may use the storage.
        return by_node;
    }
    for (name, volume) in state.removals().filter_map(|name| state.volumes.get_key_value(name)) {
        let driver = &volume.spec.driver;
        let able = able.entry(driver).or_insert_with(|| {
            let can = |node: &Node| node.unreachable.is_none() && driver::refusal(node, driver).is_none();
            state.nodes.iter().filter(|(_, node)| can(node)).map(|(name, _)| name).collect()
        });
        if let Some(node) = removal_node(able, volume) {
            let loses_storage = volume.phase == VolumePhase::Deleting;
            by_node.entry(node).or_default().push(VolumeRemoval {
                volume: name.clone(),
                driver: driver.clone(),
                handle: if loses_storage { volume.spec.handle_for_nodes().clone() } else { Name::default() },
                parameters: volume.spec.parameters.clone(),
                unfenced: volume.unfenced_clients().map(|client| client.address.clone()).collect(),
            });
        }
    }
    by_node
}

/// One of the able nodes that can reach the volume. The identity of the volume determines the choice.
fn removal_node<'a>(able: &[&'a NodeName], volume: &'a Volume) -> Option<&'a NodeName> {
    let reaching: Vec<_> = volume.spec.nodes.iter().filter(|node| able.binary_search(node).is_ok()).collect();
    let candidates = if volume.spec.nodes.is_empty() { able } else { &reaching };
    let count = u64::try_from(candidates.len()).ok().filter(|count| 0 < *count)?;
    let index = usize::try_from(volume.meta.uid.0 % count).ok()?;
    candidates.get(index).copied()
}
