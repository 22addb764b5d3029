//! The services of a cluster and their pods, from which DNS answers and the targets of service addresses follow. This is a view of
//! the state that is updated with each batch; it is never stored, and planners do not use it.
//!
//! Each pod is kept once, and the pods of a service are found by its selector when somebody asks. So neither the memory nor the
//! cost of a pod's change depends on the number of services that select it.

mod endpoint;
mod news;
mod records;
mod written;

pub use endpoint::{Endpoint, NamedPod, NamedService, selects};
pub use news::NamesUpdate;
pub use records::{CLUSTER_DOMAIN, Found, Target, Wanted, pod_host, service_host};

use crate::id::{Key, Name, Revision};
use crate::network_policy::Isolation;
use crate::object::Pod;
use crate::state::State;
use endpoint::Feature;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use std::collections::BTreeSet;
use std::sync::Arc;

/// All names of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    /// The revision of the state that they are true at.
    pub revision: Revision,
    services: OrdMap<Key, Arc<NamedService>>,
    /// The pods that have an address, and a label that a service of their namespace asks for.
    pods: OrdMap<Key, Arc<NamedPod>>,
    /// The number of services that ask for a feature of pods, in each namespace.
    asked: OrdMap<(Name, Feature), u32>,
    /// The pods by their namespace, a label and its value.
    by_label: OrdMap<(Name, Name, Name), OrdMap<Name, Arc<NamedPod>>>,
    by_address: OrdMap<u32, Key>,
    /// Whose each other address is: a service's own, or that of a member which a service lists.
    addresses: OrdMap<u32, (Key, Name)>,
    /// The network policies, with the addresses that they select.
    isolations: OrdMap<Key, Arc<Isolation>>,
}

impl Names {
    /// The names that follow from a state.
    #[must_use]
    pub fn of(state: &State) -> Self {
        let mut names = Self::default();
        names.follow(&State::default(), state);
        names
    }

    /// Updates the names from one state to a later one, and returns whether any changed. Only the differences between
    /// the states are examined, and the pods of a namespace whose services ask for other features than before.
    pub fn follow(&mut self, before: &State, after: &State) -> bool {
        let (asked, mut has_changed) = (self.asked.clone(), false);
        for change in before.services.diff(&after.services) {
            has_changed |= match change {
                DiffItem::Update { old: (_, old), new: (_, new) }
                    if (&old.spec, old.address) == (&new.spec, new.address) =>
                {
                    false
                }
                DiffItem::Add(key, _) | DiffItem::Update { new: (key, _), .. } | DiffItem::Remove(key, _) => {
                    self.follow_service(after, key)
                }
            };
        }
        for change in before.index.backends.diff(&after.index.backends) {
            let (DiffItem::Add(place, _) | DiffItem::Update { new: (place, _), .. } | DiffItem::Remove(place, _)) =
                change;
            has_changed |= self.follow_service(after, &place.0);
        }
        let namespace_of = |change: DiffItem<'_, '_, (Name, Feature), u32>| match change {
            DiffItem::Add((namespace, _), _) | DiffItem::Remove((namespace, _), _) => Some(namespace.clone()),
            DiffItem::Update { .. } => None,
        };
        for namespace in asked.diff(&self.asked).filter_map(namespace_of).collect::<BTreeSet<_>>() {
            for (key, pod) in in_namespace(&after.pods, &namespace) {
                has_changed |= self.follow_pod(after, key, pod);
            }
        }
        if before.rules != after.rules {
            for (key, pod) in &after.pods {
                has_changed |= self.follow_pod(after, key, pod);
            }
        }
        for change in before.pods.diff(&after.pods) {
            has_changed |= match change {
                DiffItem::Add(key, pod) | DiffItem::Update { new: (key, pod), .. } => self.follow_pod(after, key, pod),
                DiffItem::Remove(key, _) => self.put_pod(key, None),
            };
        }
        if let Some(isolations) = after.isolations_since(before).filter(|now| *now != self.isolations) {
            self.isolations = isolations;
            has_changed = true;
        }
        self.revision = after.revision;
        has_changed
    }

    /// The network policies.
    pub fn isolations(&self) -> impl Iterator<Item = &Isolation> {
        self.isolations.values().map(|isolation| &**isolation)
    }

    /// A service.
    #[must_use]
    pub fn service(&self, key: &Key) -> Option<&NamedService> {
        self.services.get(key).map(|service| &**service)
    }

    /// All services, in key order.
    pub fn services(&self) -> impl Iterator<Item = (&Key, &NamedService)> {
        self.services.iter().map(|(key, service)| (key, &**service))
    }

    /// The services of a namespace, in key order.
    pub fn services_of<'a>(&'a self, namespace: &Name) -> impl Iterator<Item = (&'a Key, &'a NamedService)> + use<'a> {
        in_namespace(&self.services, namespace).map(|(key, service)| (key, &**service))
    }

    /// The pods behind a service that have an address, named or not, in the order of their names.
    pub fn endpoints<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = (&'a Name, Endpoint)> {
        self.service(key).into_iter().flat_map(move |service| {
            let with_label = |(label, value): (&Name, &Name)| {
                self.by_label.get(&(key.namespace.clone(), label.clone(), value.clone()))
            };
            let fewest = service.selector.iter().map(with_label).min_by_key(|pods| pods.map(OrdMap::len)).flatten();
            let selected =
                fewest.into_iter().flatten().filter_map(|(name, pod)| Some((name, service.endpoint(key, pod)?)));
            service.pods.iter().map(|(name, endpoint)| (name, endpoint.clone())).chain(selected)
        })
    }

    /// The pods behind a service that names lead to.
    pub fn named<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = (&'a Name, Endpoint)> {
        self.endpoints(key).filter(|(_, endpoint)| endpoint.is_named)
    }

    /// The pods that get new connections to a service: the named ones, or else those that are to go and still serve.
    pub fn serving<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = Endpoint> {
        let has_named = self.named(key).next().is_some();
        let endpoints = self.endpoints(key).map(|(_, endpoint)| endpoint);
        endpoints.filter(move |endpoint| if has_named { endpoint.is_named } else { endpoint.is_draining })
    }

    /// One pod behind a service.
    #[must_use]
    pub fn endpoint(&self, key: &Key, pod: &Name) -> Option<Endpoint> {
        let service = self.service(key)?;
        let pod_key = Key { namespace: key.namespace.clone(), name: pod.clone() };
        service.pods.get(pod).cloned().or_else(|| service.endpoint(key, self.pods.get(&pod_key)?))
    }

    /// Whether the services themselves are the same as in an earlier version of these names.
    #[must_use]
    pub fn has_services_of(&self, earlier: &Self) -> bool {
        self.services.ptr_eq(&earlier.services) || earlier.services.diff(&self.services).next().is_none()
    }

    /// Whether each name has the same addresses as in an earlier version of these names.
    #[must_use]
    pub fn has_addresses_of(&self, earlier: &Self) -> bool {
        let is_seen = |(key, pod): &(&Key, &NamedPod)| {
            self.services_of(&key.namespace).any(|(key, service)| {
                (service.address == 0 || key.name == pod.service_name) && service.selects(&pod.labels)
            })
        };
        self.has_services_of(earlier) && !self.changed_pods(earlier).iter().any(is_seen)
    }

    /// The former and the present version of each pod that differs.
    fn changed_pods<'a>(&'a self, earlier: &'a Self) -> Vec<(&'a Key, &'a NamedPod)> {
        let mut pods: Vec<(&Key, &NamedPod)> = Vec::new();
        for change in earlier.pods.diff(&self.pods) {
            match change {
                DiffItem::Add(key, pod) => pods.push((key, pod)),
                DiffItem::Remove(key, pod) => pods.push((key, pod)),
                DiffItem::Update { old: (key, old), new: (_, new) } => pods.extend([(key, &**old), (key, &**new)]),
            }
        }
        pods
    }

    fn follow_service(&mut self, state: &State, key: &Key) -> bool {
        let named = state.services.get(key).map(|service| NamedService::selecting(service).with_backends(state, key));
        self.put_service(key, named.map(Arc::new))
    }

    fn follow_pod(&mut self, state: &State, key: &Key, pod: &Pod) -> bool {
        let is_asked = |feature| self.asked.contains_key(&(key.namespace.clone(), feature));
        let is_hidden = state.rules.hides_unstarted_pods && !pod.status.has_started();
        let named = NamedPod::of(pod, is_asked).filter(|_| !is_hidden).map(Arc::new);
        self.put_pod(key, named)
    }

    /// Adds, replaces or removes a service. Returns whether that was a change, as the next function does.
    fn put_service(&mut self, key: &Key, service: Option<Arc<NamedService>>) -> bool {
        if self.services.get(key) == service.as_ref() {
            return false;
        }
        if let Some(former) = self.services.remove(key) {
            for (address, _) in former.addresses() {
                // Another service may have taken the address already.
                if self.addresses.get(&address).is_some_and(|(owner, _)| owner == key) {
                    self.addresses.remove(&address);
                }
            }
            for feature in former.features().map(|feature| (key.namespace.clone(), feature)) {
                if let Some(count) = self.asked.remove(&feature).filter(|count| 1 < *count) {
                    self.asked.insert(feature, count - 1);
                }
            }
        }
        if let Some(service) = service {
            self.addresses.extend(service.addresses().map(|(address, pod)| (address, (key.clone(), pod))));
            for feature in service.features() {
                *self.asked.entry((key.namespace.clone(), feature)).or_insert(0) += 1;
            }
            self.services.insert(key.clone(), service);
        }
        true
    }

    fn put_pod(&mut self, key: &Key, pod: Option<Arc<NamedPod>>) -> bool {
        if self.pods.get(key) == pod.as_ref() {
            return false;
        }
        let at = |(label, value): (&Name, &Name)| (key.namespace.clone(), label.clone(), value.clone());
        if let Some(former) = self.pods.remove(key) {
            if self.by_address.get(&former.address) == Some(key) {
                self.by_address.remove(&former.address);
            }
            for label in former.labels.iter().map(at) {
                let Some(pods) = self.by_label.get_mut(&label) else { continue };
                pods.remove(&key.name);
                if pods.is_empty() {
                    self.by_label.remove(&label);
                }
            }
        }
        if let Some(pod) = pod {
            self.by_address.insert(pod.address, key.clone());
            for label in pod.labels.iter().map(at) {
                self.by_label.entry(label).or_default().insert(key.name.clone(), Arc::clone(&pod));
            }
            self.pods.insert(key.clone(), pod);
        }
        true
    }
}

pub(crate) fn in_namespace<'a, V>(
    map: &'a OrdMap<Key, V>,
    namespace: &Name,
) -> impl Iterator<Item = (&'a Key, &'a V)> + use<'a, V> {
    let namespace = namespace.clone();
    let first = Key { namespace: namespace.clone(), name: Name::default() };
    map.range(first..).take_while(move |(key, _)| key.namespace == namespace)
}
