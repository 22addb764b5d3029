//! Finds the operator that runs the pods with data, from its recorded requests or its rights, and explains an installation that it has not finished.

use std::collections::BTreeSet;

use console::error::CliError;
use fault_hooks::ApiRequest;
use runner::Cluster;
use runner::installed::Installed;
use runner::objects::{self, Job, Objects};
use serde_json::Value;
use timeline::facts::ContainerLog;
use timeline::{ObjectKind, Pod, Timeline};

use super::discovery::Found;
use super::pods::DataPods;

/// An error has the status of so many custom objects.
const STATUSES_MAX: usize = 5;
const STATUS_CHARS_MAX: usize = 1_000;
const WORKLOADS: [&str; 2] = ["statefulsets.apps", "deployments.apps"];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Operator {
    /// `None` if the operator is no part of the release.
    pub(super) workload: Option<Workload>,
    /// The topmost custom object that owns the pods with data.
    pub(super) object: Option<CustomObject>,
    /// A write that belongs to a failover, as `fault crash --after` takes it.
    pub(super) failover_write: Option<String>,
}

/// The Deployment or the set of the operator itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Workload {
    pub(super) namespace: String,
    /// `KIND/NAME`.
    pub(super) name: String,
    pub(super) labels: String,
    /// The service account of its pods, as `NAMESPACE/NAME`.
    pub(super) account: String,
    pub(super) replicas: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CustomObject {
    pub(super) namespace: String,
    /// `KIND.GROUP/NAME`.
    pub(super) name: String,
    /// Only if it has the subresource `scale`.
    pub(super) replicas: Option<u64>,
}

impl Operator {
    pub(super) async fn find(
        installed: &Installed<'_>,
        objects: &Objects,
        pods: &DataPods,
    ) -> Result<Option<Self>, CliError> {
        let cluster = installed.cluster();
        let requests = cluster.requests()?;
        let mut operator = match Self::among(objects, pods, &requests) {
            Some(operator) => operator,
            None if !requests.is_empty() => return Ok(None),
            None => Self { workload: Workload::by_rights(cluster, objects, pods).await?, ..Self::default() },
        };
        if let Some(owner) = objects.pod(&pods.namespace, &pods.names[0]).and_then(|pod| objects.top_owner(pod)) {
            let (kind, replicas) = Box::pin(cluster.custom_kind(owner)).await?;
            let namespace =
                Some(owner.metadata.namespace.as_str()).filter(|own| !own.is_empty()).unwrap_or("default").to_owned();
            operator.object =
                Some(CustomObject { namespace, name: format!("{kind}/{}", owner.metadata.name), replicas });
        }
        Ok(Some(operator).filter(|one| one.workload.is_some() || one.object.is_some()))
    }

    /// The lasting pod that has created the pods with data, or has written their workload. It has no data itself.
    pub(super) fn among(objects: &Objects, pods: &DataPods, requests: &[ApiRequest]) -> Option<Self> {
        let changes = || requests.iter().filter(|one| one.is_change && one.namespace == pods.namespace);
        let is_of_data = |one: &ApiRequest| one.resource == "pods" && pods.names.contains(&one.name);
        let makes_data = |one: &&ApiRequest| {
            let is_named = |workload: &String| workload.split_once('/').is_some_and(|(_, name)| name == one.name);
            is_of_data(one) && one.verb == "create"
                || WORKLOADS.contains(&one.resource.as_str()) && pods.workloads.keys().any(is_named)
        };
        let (request, workload) = changes().filter(makes_data).find_map(|one| {
            let has_account = |pod: &&Pod| {
                one.account.split_once('/') == Some((pod.namespace(), &pod.service_account()))
                    && one.pod.as_ref().is_none_or(|caller| *caller == format!("{}/{}", pod.namespace(), pod.name()))
            };
            Some((one, Workload::of_pod(objects, pods_without_data(objects, pods).find(has_account)?)?))
        })?;
        let updates = || {
            changes().filter(|one| one.account == request.account && ["patch", "update"].contains(&one.verb.as_str()))
        };
        // Roles are labels of pods, or else they are in the selector or the endpoints of a Service, or else in a status.
        let write = updates()
            .find(|one| is_of_data(one) && one.subresource.is_empty())
            .or_else(|| updates().find(|one| ["services", "endpoints"].contains(&one.resource.as_str())))
            .or_else(|| updates().find(|one| one.subresource == "status"));
        Some(Self {
            workload: Some(workload),
            object: None,
            failover_write: Some(match write {
                Some(one) if one.subresource.is_empty() => format!("{} {}", one.verb, one.resource),
                Some(one) => format!("{} {}", one.verb, one.object()),
                None => "patch pods".to_owned(),
            }),
        })
    }

    pub(super) fn describe(&self) -> Found {
        let object = self.object.as_ref().map(|object| format!(" for {}", object.name)).unwrap_or_default();
        let name = self.workload.as_ref().map_or("outside of the release", |workload| &workload.name);
        Found::new("operator", name, format!("it has created these pods{object}"))
    }
}

impl Workload {
    fn of_pod(objects: &Objects, pod: &Pod) -> Option<Self> {
        let workload = objects.workload_of(pod)?;
        let labels = workload.spec.selector.match_labels.iter().map(|(key, value)| format!("{key}={value}"));
        Some(Self {
            namespace: workload.metadata.namespace.clone(),
            name: workload.reference(),
            labels: Vec::from_iter(labels).join(","),
            account: format!("{}/{}", pod.namespace(), pod.service_account()),
            replicas: workload.desired_replicas(),
        })
    }

    /// In a release with custom objects, the first workload that no custom object owns, and that may create the pods with data or
    /// their workload.
    async fn by_rights(cluster: &dyn Cluster, objects: &Objects, pods: &DataPods) -> Result<Option<Self>, CliError> {
        let Some(with_data) = objects.pod(&pods.namespace, &pods.names[0]).filter(|_| objects.has_operator()) else {
            return Ok(None);
        };
        let kind = match objects.workload_of(with_data) {
            Some(workload) if workload.is_stateful_set() => ObjectKind::StatefulSet,
            Some(_) => ObjectKind::Deployment,
            None => ObjectKind::Pod,
        };
        let unowned = pods_without_data(objects, pods).filter(|pod| objects.top_owner(pod).is_none());
        for workload in unowned.filter_map(|pod| Self::of_pod(objects, pod)) {
            if cluster.may_create(&workload.account, kind, &pods.namespace).await? {
                return Ok(Some(workload));
            }
        }
        Ok(None)
    }
}

fn pods_without_data<'a>(objects: &'a Objects, pods: &'a DataPods) -> impl Iterator<Item = &'a Pod> {
    let has_data = |pod: &&Pod| pod.namespace() == pods.namespace && pods.names.iter().any(|own| own == pod.name());
    objects.long_running_pods().filter(move |pod| !has_data(pod))
}

/// A line for each custom object of an installation that has failed.
pub(super) fn statuses(objects: &Objects) -> Vec<String> {
    let line = |object: &objects::CustomObject| {
        let status = &object.status;
        let is_simple = |(_, value): &(&String, &Value)| !value.is_object() && !value.is_array();
        let fields = status.as_object().into_iter().flatten().filter(is_simple);
        let (mut phase, others): (Vec<_>, Vec<_>) = fields.partition(|(field, _)| field.starts_with("phase"));
        phase.extend(others);
        let conditions = status["conditions"].as_array().into_iter().flatten().map(|one| {
            let [kind, status, message] =
                ["type", "status", "message"].map(|field| one[field].as_str().unwrap_or_default());
            format!("{kind}={status} {message}").trim_end().to_owned()
        });
        let parts: Vec<String> =
            conditions.chain(phase.into_iter().map(|(field, value)| format!("{field}: {value}"))).collect();
        let words =
            if parts.is_empty() { "has no status".to_owned() } else { format!("has the status {}", parts.join("; ")) };
        consistency::shorten(&format!("{} {words}", object.reference()), STATUS_CHARS_MAX)
    };
    objects.custom.iter().take(STATUSES_MAX).map(line).collect()
}

/// The logs of the Jobs that have failed, or else those of the operators.
pub(super) fn telling_logs(objects: &Objects, timeline: &Timeline) -> Vec<ContainerLog> {
    let has_failed = |job: &&Job| job.has_failed() || job.status.failed > 0;
    let jobs: Vec<String> = objects
        .jobs
        .iter()
        .filter(has_failed)
        .map(|job| format!("{}/{}-", job.metadata.namespace, job.metadata.name))
        .collect();
    let groups: BTreeSet<&str> = objects.custom.iter().filter_map(|one| one.api_version.split('/').next()).collect();
    let is_custom = |one: &&ApiRequest| one.resource.split_once('.').is_some_and(|(_, group)| groups.contains(group));
    let callers: BTreeSet<&String> =
        timeline.facts.requests.iter().filter(is_custom).filter_map(|one| one.pod.as_ref()).collect();
    // The pods of a database may watch their own object.
    let unowned = objects.long_running_pods().filter(|pod| objects.top_owner(pod).is_none());
    let operators: Vec<String> =
        unowned.map(|pod| format!("{}/{}", pod.namespace(), pod.name())).filter(|pod| callers.contains(pod)).collect();
    let is_telling = |log: &&ContainerLog| match jobs.as_slice() {
        [] => operators.contains(&log.pod),
        jobs => jobs.iter().any(|prefix| log.pod.starts_with(prefix)),
    };
    timeline.facts.container_logs.iter().filter(is_telling).cloned().collect()
}

#[cfg(test)]
mod tests {
    use runner::operator::example_requests as requests;

    use super::*;

    const OBJECTS: &str = "
- {kind: Deployment, metadata: {namespace: default, name: manager}, spec: {selector: {matchLabels: {app: manager}}}}
- kind: Pod
  metadata: {namespace: default, name: operator, ownerReferences: [{kind: ReplicaSet, name: manager-1}]}
- {kind: Pod, metadata: {namespace: default, name: db-0}}";

    #[test]
    fn the_operator_is_the_pod_that_has_made_the_pods_with_data() {
        for (caller, text, expected) in [
            ("operator", "1 create pods/db-0, 2 update services/db, 3 update pods/db-0", Some("update pods")),
            ("operator", "1 patch statefulsets.apps/db, 2 update services/db", Some("update services")),
            ("operator", "1 create pods/other, 2 patch pods/db-0", None),
            ("db-0", "1 patch statefulsets.apps/db", None),
            ("hook", "1 create pods/db-0", None),
        ] {
            let mut requests = requests(text);
            for one in &mut requests {
                (one.account, one.namespace) = ("default/default".into(), "default".into());
                one.pod = Some(format!("default/{caller}"));
            }
            let (names, workloads) = (vec!["db-0".to_owned()], [("sts/db".to_owned(), false)].into());
            let pods = DataPods { namespace: "default".into(), names, workloads, ..DataPods::default() };
            let found = Operator::among(&Objects::from_yaml(OBJECTS), &pods, &requests);
            assert_eq!(found.as_ref().and_then(|one| one.failover_write.as_deref()), expected, "{caller}: {text}");
            assert!(found.is_none_or(|one| one.workload.unwrap().name == "deployment/manager"));
        }
    }

    #[test]
    fn a_status_begins_with_its_conditions_and_its_phase() {
        let objects = Objects::from_yaml(
            "[{apiVersion: a.b/v1, kind: Store, metadata: {name: a}, status: {count: 1, phase: Stuck, deep: {a: 1},
               conditions: [{type: Ready, status: 'False', message: no room}]}}, {apiVersion: a.b/v1, kind: Store, metadata: {name: b}}]",
        );
        assert_eq!(
            statuses(&objects),
            [r#"store/a has the status Ready=False no room; phase: "Stuck"; count: 1"#, "store/b has no status"]
        );
    }
}
