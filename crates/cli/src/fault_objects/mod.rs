//! Faults as objects: the controller of the custom kind `Fault`, which runs in the launcher's process. The servers know nothing of it.
//!
//! It writes `Starting` before it imposes a fault, so that no fault is imposed twice, not even by the next launcher.

mod spec;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use client::dynamic::{self, ApiResource, DynamicObject, ListOptions, Patch, Watch, WriteOptions};
use client::{Client, ClusterAddress};
use console::error::CliError;
use console::print;
use faults::{FAULT_RESOURCE, Injection};
use local_cluster::Control;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use self::spec::FaultSpec;
use crate::commands::fault::{Injector, draw_seed, end_request, send};

const DEFINITION: &str = include_str!("definition.yaml");
/// It keeps an object until its fault has ended.
const FINALIZER: &str = "holdfast.dev/heal";
/// The launcher knows the faults of an object by this and its name.
const BY: &str = "fault/";
/// The pause between two looks at active faults, which may end by themselves.
const LOOK_PAUSE: Duration = Duration::from_millis(200);
/// The pause after a failure, such as a cluster without a leader.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Gives a cluster the definition of the kind.
pub(crate) async fn define(client: &Client) -> Result<(), CliError> {
    let mut definition = api::manifest::parse_value("definition.yaml", DEFINITION).expect("invariant: it is YAML");
    let schema = &mut definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    schema["properties"]["spec"]["properties"]["action"]["enum"] = Injection::verbs_that_inject().into();
    dynamic::apply(client, &definition.into(), &WriteOptions::default()).await?;
    Ok(())
}

/// Runs the controller of a local cluster until the result is dropped.
pub(crate) fn control(dir: &Path) -> JoinSet<()> {
    let client = Client::new(&ClusterAddress::Directory(dir.to_owned()));
    let mut controller = Controller { client, dir: dir.to_owned(), unwritten: BTreeMap::new(), said: String::new() };
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        loop {
            if let Err(error) = controller.step().await {
                controller.report(&error);
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    });
    tasks
}

struct Controller {
    client: Client,
    dir: PathBuf,
    /// The results of injections that their objects lack, by uid. A fault may keep the servers from taking its own status.
    unwritten: BTreeMap<String, Value>,
    /// The last failure that was reported.
    said: String,
}

impl Controller {
    /// Servers that do not answer are a part of experiments, and so are lost races for an object.
    fn report(&mut self, error: &CliError) {
        if error.is_refusal() && !error.is_conflict() && self.said != error.message {
            print::note(format!("warning: objects of the kind Fault: {}", error.message));
            self.said.clone_from(&error.message);
        }
    }

    /// Brings the faults in line with the objects, and waits until there may be more to do.
    async fn step(&mut self) -> Result<(), CliError> {
        let resource = match ApiResource::find(&self.client, FAULT_RESOURCE).await {
            Err(client::Error::NotServed(_)) => {
                tokio::time::sleep(RETRY_PAUSE).await;
                return define(&self.client).await;
            }
            found => found?,
        };
        let (revision, objects) = dynamic::list(&self.client, &resource, &ListOptions::default()).await?;
        self.end(|name| objects.iter().all(|object| object.name() != name)).await?;
        self.unwritten.retain(|uid, _| objects.iter().any(|object| object.metadata().uid == *uid));
        let mut results = Vec::new();
        for object in &objects {
            results.push(self.reconcile(&resource, object).await);
        }
        results.into_iter().try_for_each(|result| result)?;
        if objects.iter().any(|object| object.json()["status"]["phase"] == "Active") {
            tokio::time::sleep(LOOK_PAUSE).await;
            return Ok(());
        }
        let mut watch = Watch::start(&self.client, &resource, &ListOptions::default(), Some(revision)).await?;
        match watch.next().await {
            Err(client::Error::Status(status)) if status.code() == tonic::Code::OutOfRange => Ok(()),
            changed => Ok(changed.map(drop)?),
        }
    }

    async fn reconcile(&mut self, resource: &ApiResource, object: &DynamicObject) -> Result<(), CliError> {
        let (name, metadata, json) = (object.name(), object.metadata(), object.json());
        let mut finalizers: Vec<&str> =
            metadata.finalizers.iter().map(String::as_str).filter(|own| *own != FINALIZER).collect();
        if !metadata.deletion_timestamp.is_empty() {
            self.end(|own| own == name).await?;
            return self.write(resource, object, json!({"metadata": {"finalizers": finalizers}})).await;
        }
        if finalizers.len() == metadata.finalizers.len() {
            finalizers.push(FINALIZER);
            return self.write(resource, object, json!({"metadata": {"finalizers": finalizers}})).await;
        }
        let next = match text(&json["status"]["phase"]) {
            _ if json["status"]["observedGeneration"] != metadata.generation => {
                self.end(|own| own == name).await?;
                let mut starting = status("Starting", "");
                (starting["observedGeneration"], starting["targets"]) = (metadata.generation.into(), Value::Null);
                self.write(resource, object, json!({"status": starting})).await?;
                let result = self.impose(name, &json["spec"]).await;
                self.unwritten
                    .insert(metadata.uid.clone(), result.unwrap_or_else(|error| status("Failed", &error.message)));
                return Ok(());
            }
            "Starting" => {
                let lost = || status("Failed", "the launcher has ended while it imposed the fault");
                self.unwritten.get(&metadata.uid).cloned().unwrap_or_else(lost)
            }
            "Active" if self.faults(|own| own == name).await?.is_empty() => status("Ended", "the fault is over"),
            _ => return Ok(()),
        };
        self.write(resource, object, json!({"status": next})).await
    }

    /// Imposes a fault, and returns its status.
    async fn impose(&self, name: &str, spec: &Value) -> Result<Value, CliError> {
        let spec: FaultSpec = serde_json::from_value(spec.clone())?;
        let injection = spec.injection()?;
        let by = format!("{BY}{name}");
        let injector = Injector { dir: &self.dir, namespace: &spec.namespace, by: &by };
        let injected = match injector.inject(&injection, draw_seed()?).await {
            Ok(injected) => injected,
            // It may have hit some of its targets.
            Err(error) => return self.end(|own| own == name).await.and(Err(error)),
        };
        let is_over = self.faults(|own| own == name).await?.is_empty();
        let mut status = status(if is_over { "Ended" } else { "Active" }, &injected.messages.join("; "));
        status["targets"] = injected.targets.into();
        Ok(status)
    }

    async fn write(&self, resource: &ApiResource, object: &DynamicObject, patch: Value) -> Result<(), CliError> {
        let options = WriteOptions { expected_revision: object.revision(), ..WriteOptions::default() };
        match dynamic::patch(&self.client, resource, "", object.name(), &Patch::Merge(patch), &options).await {
            Err(error) if error.is_not_found() => Err(CliError::refused(format!("fault {} is gone", object.name()))),
            changed => Ok(changed.map(drop)?),
        }
    }

    /// The active faults of the objects with some names.
    async fn faults(&self, is_meant: impl Fn(&str) -> bool) -> Result<Vec<faults::Fault>, CliError> {
        let mut faults = Control::connect(&self.dir).await?.status().await?.faults;
        faults.retain(|fault| fault.by.strip_prefix(BY).is_some_and(&is_meant));
        Ok(faults)
    }

    /// Ends those faults.
    async fn end(&self, is_meant: impl Fn(&str) -> bool) -> Result<(), CliError> {
        for fault in self.faults(is_meant).await? {
            let mut control = Control::connect(&self.dir).await?.by(&fault.by);
            send(&self.client, &mut control, end_request(&fault)).await?;
        }
        Ok(())
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The condition lets `kubectl wait` wait for a fault that may be over at once.
fn status(phase: &str, message: &str) -> Value {
    let is_imposed = if matches!(phase, "Active" | "Ended") { "True" } else { "False" };
    json!({"phase": phase, "message": message, "conditions": [{"type": "Imposed", "status": is_imposed}]})
}
