//! The last planner of each batch: it notes the statuses that the batch has changed, and makes the namespaces that its objects are
//! in, with their accounts and built-in objects. It is never postponed, so every state has true statuses. A report about a pod changes the noted numbers by its difference: all
//! pods of a set are counted only when its revisions change.
//!
//! The note of a service says only that its endpoints have changed. They are not stored, because each pod may be behind
//! many services.

use super::rosters::Rosters;
use crate::api_access::service_key;
use crate::budget::covers;
use crate::driver::REASON_NOT_MADE;
use crate::event::Event;
use crate::id::{Key, Name, NodeName, Uid, VolumeName};
use crate::lookup::{ACCOUNT, DEFAULT_ACCOUNT};
use crate::names::{NamedPod, NamedService, in_namespace, selects};
use crate::object::{LeftBehind, Node, Pod};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::state::State;
use crate::status::{NOTED_SINCE, SetStatus, Status};
use crate::workload::WorkloadKind;
use imbl::OrdMap;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The namespaces that every cluster has. They cannot be deleted.
pub const FIRST_NAMESPACES: [&str; 2] = ["default", "kube-system"];

/// What the events of a batch have touched.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unnoted {
    /// Whether nothing was noted before this batch.
    is_everything: bool,
    /// The pods, as they were before the batch.
    pods: BTreeMap<Key, Option<Arc<Pod>>>,
    /// The objects whose statuses are found anew.
    objects: BTreeSet<(ObjectKind, Key)>,
    /// The namespaces in which a set or a workload may want another number of pods, which budgets count.
    resized: BTreeSet<Name>,
    volumes: Vec<VolumeName>,
    /// The force-deleted pods before the batch, if it may have changed which of them can still run.
    left_behind: Option<OrdMap<(Key, Uid), LeftBehind>>,
    namespaces: BTreeSet<Name>,
    /// Whether written endpoints, which only an earlier release accepts, no longer hide those of the service `kubernetes`.
    reveals_api_endpoints: bool,
}

impl Unnoted {
    /// As if nothing had been noted yet.
    pub(crate) fn everything() -> Self {
        Self { is_everything: true, ..Self::default() }
    }

    /// Looks at an event before it is applied.
    pub(crate) fn see(&mut self, state: &State, event: &Event) {
        if state.event_level < NOTED_SINCE {
            self.is_everything |= matches!(event, Event::EventLevelRaised { level, .. } if NOTED_SINCE <= *level);
            return;
        }
        let (kind, key) = event.object();
        // A built-in object may take the place of one from an earlier release.
        let frees_name = matches!(event, Event::ConfigRemoved { .. } | Event::ServiceRemoved { .. });
        if !key.namespace.as_str().is_empty() {
            match state.namespaces.get(&key.namespace) {
                Some(namespace) if namespace.meta.is_deleting() => {
                    self.objects.insert((ObjectKind::Namespace, Key::cluster_wide(key.namespace.shared())));
                }
                Some(_) if kind != ObjectKind::Stored(ACCOUNT) && !state.is_built_in(kind, &key) && !frees_name => {}
                _ => drop(self.namespaces.insert(key.namespace.clone())),
            }
        }
        match (kind, event) {
            (ObjectKind::Pod, _) => {
                if matches!(event, Event::PodRemoved { cause, .. } | Event::PodEnded { cause, .. } if cause.is_assertion())
                {
                    self.left_behind.get_or_insert_with(|| state.left_behind.clone());
                }
                self.pods.entry(key).or_insert_with_key(|key| state.pods.get(key).cloned());
            }
            (_, Event::SetScaled { .. } | Event::SetUpdated { .. } | Event::SetRemoved { .. }) => {
                self.resized.insert(key.namespace);
            }
            (ObjectKind::StatefulSet, Event::DetailsChanged { .. }) => {}
            // Budgets count the pods of a removed set for a new one of the same name, until they are gone.
            (_, Event::SetCreated { .. }) => {
                self.resized.insert(key.namespace.clone());
                self.objects.insert((kind, key));
            }
            (ObjectKind::PersistentVolume, _) => {
                let name = VolumeName::from(key.name.shared());
                // The volume may be gone afterwards.
                let claim = state.volumes.get(&name).and_then(|volume| volume.claim.as_ref());
                self.objects.extend(claim.map(|(claim, _)| (ObjectKind::PersistentVolumeClaim, claim.clone())));
                self.volumes.push(name);
            }
            (_, Event::AuthorityAdded { .. } | Event::AuthorityRemoved { .. }) => {
                self.namespaces.extend(state.namespaces.keys().cloned());
            }
            // A higher level may add to the status of an ending namespace.
            (_, Event::EventLevelRaised { .. }) => {
                self.objects.extend(state.keys(ObjectKind::Namespace, None).map(|key| (ObjectKind::Namespace, key)));
            }
            (_, Event::StoredRemoved { kind: StoredKind::Endpoints | StoredKind::EndpointSlice, .. }) => {
                self.reveals_api_endpoints |= key == service_key();
            }
            (_, Event::NamespaceRemoved { .. }) => drop(self.namespaces.remove(&key.name)),
            (ObjectKind::Namespace, _) => {
                self.namespaces.insert(key.name.clone());
                self.objects.insert((kind, key));
            }
            (ObjectKind::Deployment | ObjectKind::ReplicaSet, _) => {
                self.resized.insert(key.namespace.clone());
                self.objects.extend(state.meta(kind, &key).and_then(|meta| meta.controller()?.place(&key)));
                self.objects.insert((kind, key));
            }
            (ObjectKind::Job, _) => {
                self.objects.extend(state.meta(kind, &key).and_then(|meta| meta.controller()?.place(&key)));
                self.objects.insert((kind, key));
            }
            (ObjectKind::CronJob | ObjectKind::DaemonSet, _) => drop(self.objects.insert((kind, key))),
            (ObjectKind::Node, _) => self.see_node(state, &key.name.shared().into(), event),
            (ObjectKind::StatefulSet | ObjectKind::PersistentVolumeClaim | ObjectKind::PodDisruptionBudget, _) => {
                self.objects.insert((kind, key));
            }
            _ => {}
        }
    }

    fn see_node(&mut self, state: &State, node: &NodeName, event: &Event) {
        self.objects
            .extend(state.workloads[WorkloadKind::DaemonSet].keys().map(|key| (ObjectKind::DaemonSet, key.clone())));
        self.left_behind.get_or_insert_with(|| state.left_behind.clone());
        if let Event::NodeRegistered { registration, .. } | Event::NodeUpdated { registration, .. } = event
            && state.nodes.get(node).and_then(|node| node.address())
                != registration.info.get(&Node::INFO_ADDRESS.into())
        {
            self.objects.extend(state.pods_on(node).map(|(key, _)| (ObjectKind::Pod, key.clone())));
        }
    }

    /// The events that follow the batch. `state` is the one after it.
    pub(crate) fn into_events(mut self, state: &State, rosters: &mut Rosters) -> Vec<Event> {
        if state.event_level < NOTED_SINCE {
            return Vec::new();
        }
        if self.is_everything {
            self.add_everything(state);
        }
        self.add_dependents(state);
        self.count_for_budgets(state, rosters);
        let made = self.namespaces.iter().filter(|name| !state.namespaces.contains_key(*name));
        let mut events: Vec<Event> = made.map(|name| Event::NamespaceCreated { namespace: name.clone() }).collect();
        let lacks_account = |name: &&Name| {
            !state.is_ending(name) && !state.stored.contains_key(&(ACCOUNT, Key::new(name.as_str(), DEFAULT_ACCOUNT)))
        };
        events.extend(
            self.namespaces.iter().filter(lacks_account).map(|name| Event::AccountCreated { namespace: name.clone() }),
        );
        events.extend(self.namespaces.iter().flat_map(|name| state.missing_built_ins(name)));
        let changed = self
            .objects
            .iter()
            .filter_map(|(kind, key)| Some((key.clone(), state.unnoted_status(rosters, *kind, key)?)));
        let noted = changed.chain(self.counted_sets(state)).chain(self.changed_endpoints(state));
        events.extend(noted.map(|(object, status)| Event::StatusNoted { object, status }));
        if self.reveals_api_endpoints && state.services.get(&service_key()).is_some_and(|service| service.is_api()) {
            events.push(Event::StatusNoted { object: service_key(), status: Status::Endpoints });
        }
        events
    }

    fn add_everything(&mut self, state: &State) {
        let namespaced = [
            (ObjectKind::StatefulSet, state.sets.keys().collect::<Vec<_>>()),
            (ObjectKind::Pod, state.pods.keys().collect()),
            (ObjectKind::PersistentVolumeClaim, state.claims.keys().collect()),
            (ObjectKind::PodDisruptionBudget, state.budgets.keys().collect()),
            (ObjectKind::Service, state.services.keys().collect()),
            (ObjectKind::ConfigMap, state.configs.keys().map(|(_, key)| key).collect()),
        ];
        let workloads = state.workloads.iter().map(|(kind, all)| (kind.kind(), all.keys().collect()));
        for (kind, keys) in namespaced.into_iter().chain(workloads) {
            self.namespaces.extend(keys.iter().map(|key| key.namespace.clone()));
            self.objects.extend(keys.into_iter().map(|key| (kind, key.clone())));
        }
        self.namespaces.extend(state.namespaces.keys().cloned().chain(FIRST_NAMESPACES.map(Name::new)));
        self.objects.extend(state.keys(ObjectKind::Namespace, None).map(|key| (ObjectKind::Namespace, key)));
        self.volumes.extend(state.volumes.keys().cloned());
        self.objects.extend(state.nodes.keys().map(|node| (ObjectKind::Node, Key::cluster_wide(node.shared()))));
    }

    /// Adds the objects whose statuses depend on the touched ones.
    fn add_dependents(&mut self, state: &State) {
        let objects = &mut self.objects;
        for (key, before) in &self.pods {
            let after = state.pods.get(key);
            let has_refusal = |pod: &&Arc<Pod>| pod.status.reason.as_str() == REASON_NOT_MADE;
            for used in before.iter().chain(after).filter(has_refusal).flat_map(|pod| &pod.claims) {
                objects.insert((ObjectKind::PersistentVolumeClaim, used.claim.clone()));
                self.volumes.extend(state.claims.get(&used.claim).and_then(|claim| claim.volume.clone()));
            }
            if after.is_some_and(|pod| pod.meta.noted.is_some()) || state.former_copies(key).next().is_some() {
                objects.insert((ObjectKind::Pod, key.clone()));
            }
            let sets = before.iter().chain(after).filter_map(|pod| state.replica_set_of(key, pod));
            objects.extend(sets.map(|(set, _)| (ObjectKind::ReplicaSet, set.clone())));
            let controllers = before.iter().chain(after).filter_map(|pod| pod.meta.controller()?.place(key));
            objects.extend(controllers.filter(|(kind, _)| matches!(kind, ObjectKind::DaemonSet | ObjectKind::Job)));
        }
        let jobs = objects.iter().filter(|(kind, _)| *kind == ObjectKind::Job);
        let crons: Vec<_> = jobs
            .filter_map(|(_, key)| state.workloads[WorkloadKind::Job].get(key)?.meta.controller()?.place(key))
            .collect();
        objects.extend(crons.into_iter().filter(|(kind, _)| *kind == ObjectKind::CronJob));
        let sets = objects.iter().filter(|(kind, _)| *kind == ObjectKind::ReplicaSet);
        let deployments =
            sets.filter_map(|(_, key)| state.deployment_of(key, state.workloads[WorkloadKind::ReplicaSet].get(key)?));
        let deployments: Vec<_> = deployments.map(|(key, _)| (ObjectKind::Deployment, key.clone())).collect();
        objects.extend(deployments);
        let budgets = self.resized.iter().flat_map(|namespace| in_namespace(&state.budgets, namespace));
        objects.extend(budgets.map(|(key, _)| (ObjectKind::PodDisruptionBudget, key.clone())));
        for name in &self.volumes {
            objects.insert((ObjectKind::PersistentVolume, Key::cluster_wide(name.shared())));
        }
        for ((pod, _), left) in self.left_behind.iter().flat_map(|before| before.iter().chain(&state.left_behind)) {
            objects.extend([(ObjectKind::Pod, pod.clone()), (ObjectKind::Node, Key::cluster_wide(left.node.shared()))]);
            objects.extend(state.successors(left).map(|successor| (ObjectKind::Pod, successor.clone())));
        }
    }

    /// The changed statuses of the sets that are not counted anew: the noted ones, with the differences of the touched pods.
    fn counted_sets<'a>(&self, state: &'a State) -> impl Iterator<Item = (Key, Status)> + 'a {
        let mut statuses: BTreeMap<Key, SetStatus> = BTreeMap::new();
        for (key, before) in &self.pods {
            for (pod, sign) in [(before.as_ref(), -1), (state.pods.get(key), 1)] {
                let Some((pod, set_key)) = pod.map(|pod| (pod, pod.set_key(key))) else { continue };
                if let Some(set) = state.sets.get(&set_key).filter(|set| pod.owner == Some(set.meta.uid)) {
                    statuses.entry(set_key).or_insert_with(|| set.noted()).count(set, pod, sign);
                }
            }
        }
        statuses.retain(|key, _| !self.objects.contains(&(ObjectKind::StatefulSet, key.clone())));
        let changed = statuses.into_iter().filter(|(key, status)| state.sets[key].noted() != *status);
        changed.map(|(key, status)| (key, Status::Set(status)))
    }

    /// Counts the differences of the touched pods for the budgets that cover them, and adds these budgets.
    fn count_for_budgets(&mut self, state: &State, rosters: &mut Rosters) {
        for (key, before) in &self.pods {
            for (budget_key, budget) in in_namespace(&state.budgets, &key.namespace) {
                for (pod, sign) in [(before.as_ref(), -1), (state.pods.get(key), 1)] {
                    if let Some(pod) = pod.filter(|pod| covers(&budget.spec, pod)) {
                        rosters.count_covered(budget_key, pod, sign);
                        self.objects.insert((ObjectKind::PodDisruptionBudget, budget_key.clone()));
                    }
                }
            }
        }
    }

    /// The services behind which a touched pod has come, gone or changed.
    fn changed_endpoints(&self, state: &State) -> Vec<(Key, Status)> {
        if self.pods.is_empty() || state.services.values().all(|service| service.spec.selector.is_empty()) {
            return Vec::new();
        }
        let mut changed: BTreeMap<&Name, Vec<[Option<NamedPod>; 2]>> = BTreeMap::new();
        for (key, before) in &self.pods {
            let named = [before.as_ref(), state.pods.get(key)].map(|pod| NamedPod::of(pod?, |_| true));
            if named[0] != named[1] {
                changed.entry(&key.namespace).or_default().push(named);
            }
        }
        let mut services = Vec::new();
        for (namespace, pods) in changed {
            for (key, service) in in_namespace(&state.services, namespace) {
                let selector = &service.spec.selector;
                if !pods.iter().flatten().flatten().any(|pod| selects(selector, &pod.labels)) {
                    continue;
                }
                let service = NamedService::selecting(service);
                let shown = |pod: &Option<NamedPod>| service.endpoint(key, pod.as_ref()?);
                if pods.iter().any(|[before, after]| shown(before) != shown(after)) {
                    services.push((key.clone(), Status::Endpoints));
                }
            }
        }
        services
    }
}
