//! Finds the pods with the data of an installation, the container of their database, and its protocol.

use std::collections::{BTreeMap, BTreeSet};

use api::selector::Selector;
use console::error::CliError;
use console::print::some_names;
use runner::objects::{Objects, Service, ServicePort, Workload};
use timeline::pod::SET_POD_LABEL;
use timeline::{ObjectKind, Pod, Timeline};

use super::discovery::Found;
use super::flags::DatabaseFlags;
use super::protocols::{self, Protocol};

/// A Job that fails makes one pod after another.
const HOOKS_NAMED_MAX: usize = 3;
/// Parts of the keys of labels that a pod may lose in a failover, or its successor in an upgrade.
const CHANGING_LABELS: [&str; 4] = ["hash", "revision", "role", "version"];
const NAMING: &str = "--selector LABELS and -n NAMESPACE name the pods of one database";

#[derive(Clone, Debug, Default)]
pub(super) struct DataPods {
    pub(super) namespace: String,
    /// They select these pods and their successors, and no others.
    pub(super) labels: String,
    pub(super) names: Vec<String>,
    /// The container of the database in each of these pods.
    pub(super) containers: Vec<String>,
    /// `KIND/NAME` of their sets and Deployments, each with whether it replaces its pods after a change.
    pub(super) workloads: BTreeMap<String, bool>,
    /// Whether one of them has no controller.
    pub(super) are_bare: bool,
    pub(super) grace_ms: u64,
    /// The longest grace period of any pod of the cluster. A drain may have to wait for it.
    pub(super) grace_ms_of_all: u64,
    /// Whether a Service selects any of them.
    pub(super) has_service: bool,
    /// The other pods that may have data.
    pub(super) left_out: Vec<String>,
    /// The other databases in these pods, in words.
    pub(super) other_servers: BTreeSet<String>,
    /// Those of them that belong to a StatefulSet, by their names.
    pub(super) of_sets: BTreeMap<String, SetMember>,
    /// With the name of a pod, these give the names of its own claims.
    pub(super) claim_prefixes: BTreeMap<String, Vec<String>>,
    /// With its port.
    pub(super) protocol: Option<(Protocol, u16)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SetMember {
    /// `sts/NAME`.
    pub(super) set: String,
    pub(super) replicas: u64,
}

/// A workload beside the database that may have data, or that stands in front of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Companion {
    /// They select its pods.
    pub(super) labels: String,
    /// `KIND/NAME`, if it replaces its pods after a change.
    pub(super) rolling: Option<String>,
    /// Whether a controller replaces a deleted pod.
    pub(super) has_controller: bool,
}

impl SetMember {
    fn new(set: &Workload) -> Self {
        Self { set: set.reference(), replicas: set.desired_replicas() }
    }
}

impl DataPods {
    pub(super) fn as_words(&self) -> String {
        in_words(&self.labels, &self.namespace)
    }

    /// The name that the container has in all pods. If there is none, it is the first of each pod.
    pub(super) fn container(&self) -> Option<&str> {
        self.containers.first().filter(|first| self.containers.iter().all(|one| one == *first)).map(String::as_str)
    }
}

/// Pods as the fields `in` and `hits` of a scenario name them.
pub(super) fn in_words(labels: &str, in_namespace: &str) -> String {
    let words = format!("pods -l {}", local_cluster::shell_word(labels.as_ref()));
    if in_namespace == "default" { words } else { format!("{words} -n {in_namespace}") }
}

/// A port of a container.
#[derive(Clone, Copy, Debug)]
struct Port<'a> {
    container: &'a str,
    name: &'a str,
    number: u16,
}

struct Finder<'a> {
    objects: &'a Objects,
    flags: &'a DatabaseFlags,
    protocols: &'a [Protocol],
}

/// Adds each conclusion to `found`. `in_namespace` is that of `-n`.
pub(super) fn find(
    objects: &Objects,
    flags: &DatabaseFlags,
    protocols: &[Protocol],
    in_namespace: Option<&str>,
    found: &mut Vec<Found>,
) -> Result<DataPods, CliError> {
    let finder = Finder { objects, flags, protocols };
    let (pods, source) = finder.choose(in_namespace)?;
    let names: Vec<String> = pods.iter().map(|pod| pod.name().to_owned()).collect();
    found.push(Found::new("pods", some_names(&names), source));
    let servers: Vec<_> = pods.iter().filter_map(|pod| finder.server_in(pod)).collect();
    let kinds: BTreeSet<_> = servers.iter().map(|(protocol, port)| (&protocol.name, port.number)).collect();
    if kinds.len() > 1 || !servers.is_empty() && servers.len() < pods.len() {
        return Err(finder.refusal("these pods do not all have the same database", &pods));
    }
    let container = |pod: &&Pod| match (&flags.container, finder.server_in(pod)) {
        (Some(named), _) => named.clone(),
        (None, Some((_, port))) => port.container.to_owned(),
        (None, None) => first_container(pod).to_owned(),
    };
    let data_pods = DataPods {
        namespace: pods[0].namespace().to_owned(),
        labels: flags.selector.clone().map_or_else(|| finder.labels_of(&pods), Ok)?,
        containers: pods.iter().map(container).collect(),
        workloads: pods
            .iter()
            .filter_map(|pod| objects.workload_of(pod))
            .map(|one| (one.reference(), one.is_rolling()))
            .collect(),
        are_bare: pods.iter().any(|pod| pod.metadata.owner_references.is_empty()),
        grace_ms: pods.iter().map(|pod| pod.grace_ms()).max().unwrap_or(0),
        grace_ms_of_all: objects.long_running_pods().map(Pod::grace_ms).max().unwrap_or(0),
        protocol: servers.first().map(|(protocol, port)| ((*protocol).clone(), port.number)),
        left_out: others_with_data(objects, &pods),
        other_servers: pods
            .iter()
            .filter_map(|pod| Some(other_servers(objects, pod, finder.server_in(pod)?.1)))
            .flatten()
            .collect(),
        of_sets: pods
            .iter()
            .filter_map(|pod| {
                Some((
                    pod.name().to_owned(),
                    SetMember::new(objects.workload_of(pod).filter(|one| one.is_stateful_set())?),
                ))
            })
            .collect(),
        claim_prefixes: pods.iter().map(|pod| (pod.name().to_owned(), claim_prefixes(objects, pod))).collect(),
        has_service: pods.iter().any(|pod| services_of(objects, pod).next().is_some()),
        names,
    };
    for (pod, container) in pods.iter().zip(&data_pods.containers) {
        let all = &pod.spec.containers;
        if all.iter().all(|one| one.name != *container) {
            let names = some_names(all.iter().map(|one| &one.name));
            return Err(CliError::usage(format!(
                "--container: {} has no container {container:?}, only {names}",
                pod.name()
            )));
        }
        if data_pods.container().is_none() && *container != first_container(pod) {
            return Err(finder.refusal("the containers of the database have different names", &pods));
        }
    }
    found.push(finder.describe(servers.first().copied(), &pods));
    Ok(data_pods)
}

impl<'a> Finder<'a> {
    /// The pods, and the reason for them.
    fn choose(&self, in_namespace: Option<&str>) -> Result<(Vec<&'a Pod>, &'static str), CliError> {
        let all: Vec<&Pod> = self.objects.long_running_pods().collect();
        let mut pods = all.clone();
        pods.retain(|pod| in_namespace.is_none_or(|wanted| pod.namespace() == wanted));
        let mut source = "--selector";
        if let Some(labels) = &self.flags.selector {
            let selector = Selector::parse(labels).map_err(CliError::usage)?;
            pods.retain(|pod| selects(&selector, pod));
        } else {
            let is_stateful = narrow(&mut pods, is_stateful);
            let has_port = narrow(&mut pods, |pod| self.declared_server_in(pod).is_some());
            let is_owned = (is_stateful || has_port) && narrow(&mut pods, |pod| self.objects.top_owner(pod).is_some());
            source = match (is_stateful, has_port) {
                _ if is_owned => "a custom object owns them",
                (true, true) => "a StatefulSet or a claim, and the port of a database",
                (true, false) => "a StatefulSet or a claim",
                (false, true) => "the port of a database; no pod has a claim",
                (false, false) => return Err(self.refusal("no pod has a claim, a StatefulSet or a known port", &all)),
            };
        }
        match pods.iter().map(|pod| pod.namespace()).collect::<BTreeSet<_>>().len() {
            0 => Err(self.refusal("no pod has these labels", &all)),
            1 => Ok((pods, source)),
            _ => Err(self.refusal("the pods with data are in several namespaces", &pods)),
        }
    }

    /// The ports that its containers declare, and then those of its services.
    fn ports_of(&self, pod: &'a Pod) -> Vec<Port<'a>> {
        let mut containers = pod.spec.containers.as_slice();
        if let Some(index) = containers.iter().position(|one| Some(&one.name) == self.flags.container.as_ref()) {
            containers = &containers[index..=index];
        }
        let mut ports = Vec::new();
        for container in containers {
            ports.extend(container.ports.iter().filter_map(|port| {
                Some(Port {
                    container: &container.name,
                    name: &port.name,
                    number: port.container_port.try_into().ok()?,
                })
            }));
        }
        let target = |port: &'a ServicePort| {
            Some(Port { container: &containers.first()?.name, name: &port.name, number: port.target().number()? })
        };
        ports.extend(services_of(self.objects, pod).flat_map(|service| &service.spec.ports).filter_map(target));
        ports
    }

    fn is_protocol_named(&self) -> bool {
        self.flags.protocol.is_some() || self.flags.recipe.is_some()
    }

    /// The database that the ports of a pod show.
    fn declared_server_in(&self, pod: &'a Pod) -> Option<(&'a Protocol, Port<'a>)> {
        let mut ports = self.ports_of(pod);
        ports.retain(|port| self.flags.port.is_none_or(|wanted| port.number == wanted));
        let first = |fits: &dyn Fn(&Protocol, &Port<'_>) -> bool| {
            ports.iter().find_map(|port| Some((self.protocols.iter().find(|protocol| fits(protocol, port))?, *port)))
        };
        first(&|protocol, port| protocol.port == port.number)
            .or_else(|| first(&|protocol, port| protocol.port_names.iter().any(|name| name == port.name)))
            .or_else(|| first(&|_, _| self.flags.port.is_some() && self.is_protocol_named()))
    }

    /// A protocol that the user has named needs no declared port.
    fn server_in(&self, pod: &'a Pod) -> Option<(&'a Protocol, Port<'a>)> {
        self.declared_server_in(pod).or_else(|| {
            let protocol = self.protocols.first().filter(|_| self.is_protocol_named())?;
            let container = self.flags.container.as_deref().unwrap_or_else(|| first_container(pod));
            Some((protocol, Port { container, name: "", number: self.flags.port.unwrap_or(protocol.port) }))
        })
    }

    /// The labels that all their workloads select. For other pods, the common labels that name their owner, or else all that last.
    fn labels_of(&self, pods: &[&Pod]) -> Result<String, CliError> {
        let stable = |pod: &&Pod| -> BTreeSet<String> {
            let is_stable = |key: &String| CHANGING_LABELS.iter().all(|word| !key.to_lowercase().contains(word));
            let workload = self.objects.workload_of(pod);
            let labels = workload.map_or(&pod.metadata.labels, |one| &one.spec.selector.match_labels).iter();
            let labels = labels.filter(|(key, _)| workload.is_some() || is_stable(key));
            labels.map(|(key, value)| format!("{key}={value}")).collect()
        };
        let common = pods.iter().map(stable).reduce(|one, other| &one & &other).unwrap_or_default();
        let owner = self.objects.top_owner(pods[0]).filter(|_| self.objects.workload_of(pods[0]).is_none());
        let owner = owner.map(|owner| owner.metadata.name.as_str());
        let of_owner = common.iter().filter(|label| label.split_once('=').map(|(_, value)| value) == owner).cloned();
        // An operator gives the pods of its Jobs the same labels.
        let selector = |mut labels: Vec<String>| {
            labels.extend((owner.is_some() && !labels.is_empty()).then(|| "!job-name".to_owned()));
            labels.join(",")
        };
        let by_labels = [selector(of_owner.collect()), selector(Vec::from_iter(common))];
        let by_names =
            format!("{SET_POD_LABEL} in ({})", pods.iter().map(|pod| pod.name()).collect::<Vec<_>>().join(","));
        let are_of_sets = pods.iter().all(|pod| self.objects.workload_of(pod).is_some_and(|one| one.is_stateful_set()));
        let is_exact = |labels: &String| {
            let Ok(selector) = Selector::parse(labels) else { return false };
            let selected = self
                .objects
                .long_running_pods()
                .filter(|pod| pod.namespace() == pods[0].namespace() && selects(&selector, pod));
            !labels.is_empty() && selected.count() == pods.len()
        };
        let exact = by_labels.into_iter().chain(are_of_sets.then_some(by_names)).find(is_exact);
        exact.ok_or_else(|| self.refusal("no labels select the pods with data alone", pods))
    }

    fn describe(&self, server: Option<(&Protocol, Port<'_>)>, pods: &[&'a Pod]) -> Found {
        let flag = if self.flags.recipe.is_some() { "--recipe" } else { "--protocol" };
        match server {
            Some((protocol, port)) => {
                let place = format!("port {} of the container {}", port.number, port.container);
                Found::new(
                    "protocol",
                    &protocol.name,
                    if self.is_protocol_named() { format!("{flag}; {place}") } else { place },
                )
            }
            None if self.is_protocol_named() => Found::new("protocol", protocols::NONE, flag),
            None => Found::new(
                "protocol",
                "unknown",
                format!("{}; --protocol or --recipe names one", self.ports_in_words(pods[0])),
            ),
        }
    }

    fn ports_in_words(&self, pod: &'a Pod) -> String {
        let numbers: BTreeSet<u16> = self.ports_of(pod).iter().map(|port| port.number).collect();
        if numbers.is_empty() {
            "no ports".to_owned()
        } else {
            format!("ports {}", some_names(numbers.iter().map(u16::to_string)))
        }
    }

    fn refusal(&self, reason: &str, pods: &[&'a Pod]) -> CliError {
        let line = |pod: &&'a Pod| {
            let labels =
                self.objects.workload_of(pod).map_or(&pod.metadata.labels, |one| &one.spec.selector.match_labels);
            let labels: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
            format!("{}/{}: {}; labels {}", pod.namespace(), pod.name(), self.ports_in_words(pod), labels.join(","))
        };
        CliError { details: pods.iter().map(line).collect(), ..CliError::usage(reason).hint(NAMING) }
    }
}

/// Refuses workloads that each have a primary, such as a cache and a queue. A load over both would see a split brain.
pub(super) fn check_is_one_database(objects: &Objects, pods: &DataPods, primaries: &[String]) -> Result<(), CliError> {
    let primaries: Vec<&Pod> = primaries.iter().filter_map(|name| objects.pod(&pods.namespace, name)).collect();
    let controller = |pod: &&Pod| {
        let workload = objects.workload_of(pod).map(|one| &one.metadata.name);
        workload.or_else(|| Some(&objects.top_owner(pod)?.metadata.name))
    };
    if primaries.iter().filter_map(controller).collect::<BTreeSet<_>>().len() > 1 {
        let finder = Finder { objects, flags: &DatabaseFlags::default(), protocols: &[] };
        return Err(finder.refusal("these primaries seem to belong to separate databases", &primaries));
    }
    Ok(())
}

/// A sentence for each pod of a hook or a Job that has not succeeded. Helm may have deleted the pod, so its last state before that
/// counts.
pub(super) fn failed_hooks(timeline: &Timeline) -> Vec<String> {
    let snapshots = timeline.snapshots();
    let mut seen = BTreeSet::new();
    let mut sentences = Vec::new();
    for (_, objects) in snapshots.iter().rev() {
        for pod in objects.pods().into_iter().filter(|pod| !pod.is_long_running() && !pod.is_terminating()) {
            if !seen.insert(pod.key.clone()) || pod.status.phase == "Succeeded" {
                continue;
            }
            let reason = match objects.why(ObjectKind::Pod, &pod.key) {
                Some(explanation) if !pod.is_ready() => explanation.sentence,
                _ => format!("pod {} still runs; --timeout gives it more time", pod.short_name()),
            };
            sentences.push(format!("a hook or a Job has not succeeded: {reason}"));
        }
    }
    sentences.extend(snapshots.last().into_iter().flat_map(|(_, objects)| objects.refused_pods()));
    sentences.truncate(HOOKS_NAMED_MAX);
    sentences
}

/// A sentence about the first pod that its node has evicted, because it has used too much storage.
pub(super) fn evicted_pod(timeline: &Timeline) -> Option<String> {
    let (_, pod) =
        timeline.pod_versions().find(|(at_ms, pod)| *at_ms > 0 && pod.status.reason == agent::REASON_EVICTED)?;
    Some(format!("{} was evicted: {}", pod.key.name, pod.status.message))
}

/// Those of the claims that its set or its operator would make again.
fn claim_prefixes(objects: &Objects, pod: &Pod) -> Vec<String> {
    if let Some(workload) = objects.workload_of(pod) {
        let templates = workload.spec.volume_claim_templates.iter();
        return templates.map(|template| format!("{}-", template.metadata.name)).collect();
    }
    let volumes = pod.spec.volumes.iter().filter(|_| objects.top_owner(pod).is_some());
    let claims = volumes.filter_map(|volume| Some(&volume.persistent_volume_claim.as_ref()?.claim_name));
    claims.map(|claim| claim.strip_suffix(pod.name()).map(str::to_owned)).collect::<Option<_>>().unwrap_or_default()
}

fn services_of<'a>(objects: &'a Objects, pod: &'a Pod) -> impl Iterator<Item = &'a Service> {
    objects.services.iter().filter(move |service| service.selects(pod))
}

fn first_container(pod: &Pod) -> &str {
    pod.spec.containers.first().map_or("", |container| &container.name)
}

fn is_stateful(pod: &Pod) -> bool {
    pod.set_name().is_some() || pod.spec.volumes.iter().any(|volume| volume.persistent_volume_claim.is_some())
}

/// The workloads in the namespace of the database whose pods have state or a `hostPath`, or are among the `proxies`.
pub(super) fn companions(objects: &Objects, data: &DataPods, proxies: &[String]) -> Vec<Companion> {
    let is_among = |names: &[String], pod: &Pod| names.iter().any(|one| one == pod.name());
    let has_host_path = |pod: &Pod| pod.spec.volumes.iter().any(|volume| volume.host_path.is_some());
    let mut groups = BTreeMap::<String, Vec<&Pod>>::new();
    for pod in
        objects.long_running_pods().filter(|pod| pod.namespace() == data.namespace && !is_among(&data.names, pod))
    {
        if is_stateful(pod) || has_host_path(pod) || is_among(proxies, pod) {
            let owner = pod.metadata.owner_references.first().map_or(pod.name(), |owner| &owner.name);
            groups.entry(owner.to_owned()).or_default().push(pod);
        }
    }
    let finder = Finder { objects, flags: &DatabaseFlags::default(), protocols: &[] };
    // The table names the pods that no labels select alone, because no event hits them.
    let companion = |pods: &Vec<&Pod>| {
        Some(Companion {
            labels: finder.labels_of(pods).ok()?,
            rolling: objects.workload_of(pods[0]).filter(|workload| workload.is_rolling()).map(Workload::reference),
            has_controller: !pods[0].metadata.owner_references.is_empty(),
        })
    };
    groups.values().filter_map(companion).collect()
}

/// The names of the pods that may have data, and are not chosen.
fn others_with_data(objects: &Objects, chosen: &[&Pod]) -> Vec<String> {
    let finder = Finder { objects, flags: &DatabaseFlags::default(), protocols: &protocols::built_in() };
    let others = objects.long_running_pods().filter(|pod| chosen.iter().all(|one| one.key != pod.key));
    let with_data = others.filter(|pod| is_stateful(pod) || finder.declared_server_in(pod).is_some());
    with_data.map(|pod| pod.name().to_owned()).collect()
}

/// The databases that other containers of a pod declare, or its own on the usual port of another protocol.
fn other_servers(objects: &Objects, pod: &Pod, chosen: Port<'_>) -> Vec<String> {
    let protocols = protocols::built_in();
    let finder = Finder { objects, flags: &DatabaseFlags::default(), protocols: &protocols };
    let mut numbers = BTreeSet::from([chosen.number]);
    let ports = finder.ports_of(pod).into_iter().filter(|port| numbers.insert(port.number));
    let describe = |port: Port<'_>| {
        let is_named = |protocol: &Protocol| {
            port.container != chosen.container && protocol.port_names.iter().any(|name| name == port.name)
        };
        let protocol = protocols.iter().find(|protocol| protocol.port == port.number || is_named(protocol))?;
        Some(format!("{} on port {} of the container {}", protocol.name, port.number, port.container))
    };
    ports.filter_map(describe).collect()
}

/// Keeps the pods that fit, if any does. Returns whether one does.
fn narrow<'a>(pods: &mut Vec<&'a Pod>, fits: impl Fn(&'a Pod) -> bool) -> bool {
    let has_any = pods.iter().any(|pod| fits(pod));
    pods.retain(|pod| !has_any || fits(pod));
    has_any
}

pub(super) fn selects(selector: &Selector, pod: &Pod) -> bool {
    selector.selects_pairs(&pod.metadata.labels)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A set with one pod. It has the labels `app=shop` and `part=NAME`, and a sidecar before its container `main`.
    fn set(name: &str, ports: &str) -> String {
        let labels = format!("app: shop, part: {name}");
        format!(
            "- {{kind: StatefulSet, metadata: {{namespace: a, name: {name}}}, spec: {{selector: {{matchLabels: {{{labels}}}}}}}}}
- kind: Pod
  metadata: {{namespace: a, name: {name}-0, labels: {{{labels}, {SET_POD_LABEL}: {name}-0}}, ownerReferences: [{{kind: StatefulSet, name: {name}}}]}}
  spec: {{containers: [{{name: sidecar}}, {{name: main, ports: [{ports}]}}]}}\n"
        )
    }

    fn summary(objects: &[String], flags: &DatabaseFlags) -> String {
        let protocols = protocols::candidates(flags).unwrap();
        match find(&Objects::from_yaml(&objects.concat()), flags, &protocols, None, &mut Vec::new()) {
            Ok(DataPods { labels, containers, protocol, .. }) => {
                format!(
                    "{labels} {} {:?}",
                    containers[0],
                    protocol.map(|(protocol, port)| format!("{}:{port}", protocol.name))
                )
            }
            Err(error) => error.message,
        }
    }

    #[test]
    fn the_pods_with_data_are_found_by_their_state_and_their_ports() {
        let redis = |name| set(name, "{containerPort: 6379}");
        let proxy = "- {kind: Pod, metadata: {namespace: a, name: proxy, labels: {app: shop}}, spec: {containers: [{name: p, ports: [{containerPort: 5432}]}]}}\n";
        let service = "- {kind: Service, metadata: {namespace: a}, spec: {selector: {app: shop}, ports: [{port: 1, targetPort: 3306}]}}\n";
        for (objects, expected) in [
            (vec![redis("one"), redis("two")], r#"app=shop main Some("redis:6379")"#),
            (vec![redis("one"), set("queue", "")], r#"app=shop,part=one main Some("redis:6379")"#),
            (vec![redis("one"), redis("two"), proxy.into()], "pod-name in (one-0,two-0) main"),
            (vec![set("db", "{name: postgres, containerPort: 7000}")], r#"main Some("postgresql:7000")"#),
            (vec![set("db", ""), service.into()], r#"sidecar Some("mysql:3306")"#),
            (vec![set("queue", "{containerPort: 4222}")], "sidecar None"),
            (vec![proxy.into()], r#"app=shop p Some("postgresql:5432")"#),
            (vec![proxy.replace("5432", "80")], "no pod has a claim"),
            (vec![redis("one"), set("db", "{containerPort: 2379}")], "do not all have the same database"),
        ] {
            let found = summary(&objects, &DatabaseFlags::default());
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }

    #[test]
    fn the_bare_pods_of_an_operator_are_selected_by_the_labels_that_name_their_owner() {
        let pod = |name: &str, labels: &str, volumes: &str| {
            format!(
                "- {{kind: Pod, metadata: {{namespace: a, name: {name}, labels: {{{labels}}}, ownerReferences: [{{uid: s}}]}},
                     spec: {{containers: [{{name: main, ports: [{{containerPort: 5432}}]}}], volumes: [{volumes}]}}}}\n"
            )
        };
        let mut objects = vec![
            "- {apiVersion: a.b/v1, kind: Store, metadata: {namespace: a, name: shop, uid: s}}\n".to_owned(),
            pod(
                "shop-1",
                "of: shop, part: db, role: primary, version: v15",
                "{persistentVolumeClaim: {claimName: shop-1}}",
            ),
        ];
        assert!(summary(&objects, &DatabaseFlags::default()).starts_with("of=shop,!job-name main"));
        objects.push(pod("pooler", "of: shop", ""));
        assert!(summary(&objects, &DatabaseFlags::default()).starts_with("of=shop,part=db,!job-name main"));
    }

    #[test]
    fn a_second_database_is_named_or_refused() {
        let redis = |name| set(name, "{containerPort: 6379}");
        let objects = Objects::from_yaml(&[redis("one"), redis("two"), set("queue", "")].concat());
        let pods = find(&objects, &DatabaseFlags::default(), &protocols::built_in(), None, &mut Vec::new()).unwrap();
        assert_eq!(pods.left_out, ["queue-0"]);
        assert!(pods.other_servers.is_empty());
        assert!(check_is_one_database(&objects, &pods, &pods.names[..1]).is_ok());
        assert_eq!(check_is_one_database(&objects, &pods, &pods.names).unwrap_err().details.len(), 2);
    }

    #[test]
    fn a_second_database_in_the_same_pod_is_named() {
        let objects =
            Objects::from_yaml(&set("one", "{containerPort: 6379}, {containerPort: 26379}, {containerPort: 2379}"));
        let pods = find(&objects, &DatabaseFlags::default(), &protocols::built_in(), None, &mut Vec::new()).unwrap();
        assert_eq!(Vec::from_iter(pods.other_servers), ["etcd on port 2379 of the container main"]);
    }

    #[test]
    fn a_flag_overrides_each_conclusion() {
        let objects = [set("one", "{containerPort: 6379}"), set("db", "{containerPort: 5432}, {containerPort: 7000}")];
        let flags = |protocol: Option<&str>, port, container: Option<&str>| DatabaseFlags {
            selector: Some("part=db".into()),
            protocol: protocol.map(Into::into),
            container: container.map(Into::into),
            port,
            ..DatabaseFlags::default()
        };
        for (flags, expected) in [
            (flags(None, None, None), r#"part=db main Some("postgresql:5432")"#),
            (flags(Some("mariadb"), Some(7000), None), r#"main Some("mysql:7000")"#),
            (flags(Some("etcd"), None, Some("main")), r#"main Some("etcd:2379")"#),
            (flags(Some("none"), None, None), "None"),
            (flags(None, None, Some("other")), "only sidecar, main"),
            (DatabaseFlags { protocol: Some("redis".into()), ..DatabaseFlags::default() }, "app=shop,part=one main"),
            (DatabaseFlags { selector: Some("a=b".into()), ..DatabaseFlags::default() }, "no pod has these labels"),
        ] {
            let found = summary(&objects, &flags);
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }
}
