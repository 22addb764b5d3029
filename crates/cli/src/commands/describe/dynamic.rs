//! `describe` for the kinds without a message: a summary of workloads, and the fields of all others as YAML.

use api::{status_column, v1};
use client::dynamic::{self, ApiResource, DynamicObject, ListOptions};
use client::{Client, Resource};
use console::error::CliError;
use console::print::section;
use serde_json::Value;

use super::{field, show_conditions, show_fields};
use crate::any_object::{AnyObject, Pages};
use crate::kinds::Kind;
use crate::output::jsonpath::text_of;

/// Prints everything about an object but its metadata and its events.
pub(super) async fn show(client: &Client, object: &DynamicObject) -> Result<(), CliError> {
    match object.kind() {
        "Deployment" => show_deployment(client, object).await?,
        "ReplicaSet" => show_replica_set(client, object).await?,
        "DaemonSet" => show_daemon_set(client, object).await?,
        "Job" => show_job(client, object).await?,
        "CronJob" => show_cron_job(object.json()),
        _ => return show_fields(object.json().clone()),
    }
    let condition = |condition: &Value| v1::Condition {
        r#type: text(condition, "/type"),
        status: text(condition, "/status"),
        last_transition_time: text(condition, "/lastTransitionTime"),
        reason: text(condition, "/reason"),
        message: text(condition, "/message"),
        ..v1::Condition::default()
    };
    show_conditions(&items(object.json(), "/status/conditions").map(condition).collect::<Vec<_>>());
    Ok(())
}

async fn show_deployment(client: &Client, deployment: &DynamicObject) -> Result<(), CliError> {
    let json = deployment.json();
    let [updated, available] = ["/status/updatedReplicas", "/status/availableReplicas"].map(|path| count(json, path));
    field("Replicas", format!("{}, {updated} updated, {available} available", replicas(json)));
    field("Selector", selector(json));
    let [strategy, surge, unavailable] = ["type", "rollingUpdate/maxSurge", "rollingUpdate/maxUnavailable"]
        .map(|path| text(json, &format!("/spec/strategy/{path}")));
    let bounds = format!(", max surge {surge}, max unavailable {unavailable}");
    field("Strategy", format!("{strategy}{}", if surge.is_empty() { "" } else { &bounds }));
    if json["spec"]["paused"] == true {
        field("Paused", "true");
    }
    show_containers(json);
    let options = ListOptions { namespace: deployment.namespace().to_owned(), ..ListOptions::default() };
    let (_, sets) = dynamic::list(client, &ApiResource::find(client, "replicasets.apps").await?, &options).await?;
    let line = |set: &DynamicObject| {
        let revision = text(set.json(), "/metadata/annotations/deployment.kubernetes.io~1revision");
        format!("{}: revision {revision}, {}", set.name(), replicas(set.json()))
    };
    section("Replica sets:", sets.iter().filter(|set| owns(deployment, set.metadata())).map(line));
    Ok(())
}

async fn show_replica_set(client: &Client, set: &DynamicObject) -> Result<(), CliError> {
    field("Replicas", replicas(set.json()));
    show_pods(client, set).await
}

async fn show_daemon_set(client: &Client, set: &DynamicObject) -> Result<(), CliError> {
    let [desired, there, updated, available] =
        ["desiredNumberScheduled", "currentNumberScheduled", "updatedNumberScheduled", "numberAvailable"]
            .map(|name| count(set.json(), &format!("/status/{name}")));
    field("Nodes", format!("{desired} desired, {there} with a pod, {updated} updated, {available} available"));
    show_given(
        set.json(),
        &[
            ("Strategy", "/spec/updateStrategy/type"),
            ("Max unavailable", "/spec/updateStrategy/rollingUpdate/maxUnavailable"),
        ],
    );
    show_pods(client, set).await
}

async fn show_job(client: &Client, job: &DynamicObject) -> Result<(), CliError> {
    let [active, succeeded, failed] =
        ["/status/active", "/status/succeeded", "/status/failed"].map(|path| count(job.json(), path));
    field("Attempts", format!("{active} active, {succeeded} succeeded, {failed} failed"));
    let fields = [
        ("Completions", "/spec/completions"),
        ("Parallelism", "/spec/parallelism"),
        ("Backoff limit", "/spec/backoffLimit"),
        ("Indexes done", "/status/completedIndexes"),
        ("Started", "/status/startTime"),
        ("Completed", "/status/completionTime"),
    ];
    show_given(job.json(), &fields);
    show_pods(client, job).await
}

fn show_cron_job(cron: &Value) {
    let fields = [
        ("Schedule", "/spec/schedule"),
        ("Concurrency", "/spec/concurrencyPolicy"),
        ("Suspended", "/spec/suspend"),
        ("Last schedule", "/status/lastScheduleTime"),
        ("Last success", "/status/lastSuccessfulTime"),
    ];
    show_given(cron, &fields);
    show_containers(&cron["spec"]["jobTemplate"]);
    section("Active jobs:", items(cron, "/status/active").map(|job| text(job, "/name")));
}

/// Prints those of these fields that an object has.
fn show_given(object: &Value, fields: &[(&str, &str)]) {
    for (name, pointer) in fields.iter().filter(|(_, pointer)| object.pointer(pointer).is_some()) {
        field(name, text(object, pointer));
    }
}

/// Prints the selector, the containers and the pods of a workload.
async fn show_pods(client: &Client, set: &DynamicObject) -> Result<(), CliError> {
    field("Selector", selector(set.json()));
    show_containers(set.json());
    let (_, pods) = Pages::new(client, &Kind::Typed(Resource::Pod), set.namespace(), "").all().await?;
    let line = |object: &AnyObject| match object.as_typed()? {
        api::manifest::Object::Pod(pod) if owns(set, object.metadata()?) => {
            Some(format!("{} {}", object.name(), status_column::pod_status(pod)))
        }
        _ => None,
    };
    section("Pods:", pods.iter().filter_map(line));
    Ok(())
}

fn owns(owner: &DynamicObject, other: &v1::ObjectMeta) -> bool {
    other.owner_references.iter().any(|reference| reference.uid == owner.metadata().uid)
}

fn show_containers(workload: &Value) {
    let image = |container: &Value| format!("{}: {}", text(container, "/name"), text(container, "/image"));
    section("Init Containers:", items(workload, "/spec/template/spec/initContainers").map(image));
    section("Containers:", items(workload, "/spec/template/spec/containers").map(image));
}

fn replicas(workload: &Value) -> String {
    let [desired, there, ready] =
        ["/spec/replicas", "/status/replicas", "/status/readyReplicas"].map(|path| count(workload, path));
    format!("{desired} desired, {there} there, {ready} ready")
}

fn selector(workload: &Value) -> String {
    let labels = workload.pointer("/spec/selector/matchLabels").and_then(Value::as_object).into_iter().flatten();
    let expression = |term: &Value| {
        let values: Vec<_> = items(term, "/values").map(text_of).collect();
        let values = if values.is_empty() { String::new() } else { format!(" ({})", values.join(",")) };
        format!("{} {}{values}", text(term, "/key"), text(term, "/operator"))
    };
    let terms = labels.map(|(key, value)| format!("{key}={}", text_of(value)));
    terms.chain(items(workload, "/spec/selector/matchExpressions").map(expression)).collect::<Vec<_>>().join(",")
}

fn text(value: &Value, pointer: &str) -> String {
    value.pointer(pointer).filter(|found| !found.is_null()).map(text_of).unwrap_or_default()
}

fn count(value: &Value, pointer: &str) -> u64 {
    value.pointer(pointer).and_then(Value::as_u64).unwrap_or(0)
}

fn items<'a>(value: &'a Value, pointer: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}
