//! The cluster of a stage after its setup, and before its loads. A caller looks at it to complete the scenario.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use cli::commands::scale::replicas_pointer;
use client::dynamic::ApiResource;
use console::error::CliError;
use domain::State;
use fault_hooks::ApiRequest;
use serde_json::Value;
use tokio::task::block_in_place;
use trace::facts::{Trace, requests_of};
use trace::logs::{newest_state, read_logs};

use super::containers::Container;
use super::installation;
use super::model_load::application;
pub(crate) use super::model_load::application::TRIAL_VALUES;
pub(crate) use super::model_load::probe::{Probe, Refusal};
use super::objects::Objects;
use super::picking::COMMAND_WITHIN;
use super::steps::Steps;
use crate::scenario::entrance::{Address, ApplicationPod};
use crate::scenario::planned::PlannedStep;
use crate::scenario::step::SETUP;
use crate::scenario::words::Words;
use crate::scenario::{Load, Place, Scenario};

pub(crate) struct Installed<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) steps: &'a Steps,
}

/// The running pod from which entrances are tried.
pub(crate) struct Application(Container);

impl Installed<'_> {
    /// Whether each pod has a network of its own.
    pub(crate) fn has_networks(&self) -> bool {
        self.steps.containers.have_networks()
    }

    pub(crate) async fn start_application(
        &self,
        (load, pod): (&Load, &ApplicationPod),
        probe: &Probe,
        within_ms: u64,
    ) -> Result<Application, CliError> {
        let Steps { client, containers, .. } = self.steps;
        Box::pin(application::start_pod(client, containers, (&load.name, pod), probe, within_ms)).await.map(Application)
    }

    /// Writes the values to an address, and finds them in a container of the pod `NAMESPACE/NAME`.
    pub(crate) async fn try_entrance(
        &self,
        (load, probe): (&Load, &Probe),
        (application, address): (&Application, &Address),
        (pod, container): (&str, &str),
        values: Range<u64>,
    ) -> Result<(), Refusal> {
        let primary = self.container(pod, container).map_err(|error| Refusal::passing(format!("{error:#}")))?;
        Box::pin(probe.try_entrance(
            (&application.0, &primary),
            address,
            values,
            Duration::from_millis(load.timeout_ms),
        ))
        .await
    }

    /// When a running container of the pod `NAMESPACE/NAME` was started.
    pub(crate) fn started_ms(&self, pod: &str, container: &str) -> anyhow::Result<u64> {
        Ok(self.container(pod, container)?.since_ms)
    }

    pub(crate) fn state(&self) -> Result<Arc<State>, CliError> {
        Ok(block_in_place(|| newest_state(&self.steps.dir))?)
    }

    /// From the start of the cluster.
    pub(crate) fn trace(&self) -> Result<Trace, CliError> {
        let dir = &self.steps.dir;
        Ok(block_in_place(|| Trace::of_cluster(dir, &read_logs(dir, None)?.servers))?)
    }

    pub(crate) fn objects_of(&self, state: &State) -> Objects {
        Objects::of_state(state, &self.steps.containers.renderer)
    }

    pub(crate) async fn wait_until_settled(&self, within_ms: u64) -> Result<(), CliError> {
        Box::pin(installation::wait_until_settled(self.steps, within_ms)).await
    }

    /// The recorded requests of all accounts.
    pub(crate) fn requests(&self) -> Result<Vec<ApiRequest>, CliError> {
        Ok(block_in_place(|| requests_of(&self.steps.dir))?)
    }

    /// The kind of a custom object as `KIND.GROUP`, and the JSON pointer to its replicas if it can be scaled.
    pub(crate) async fn custom_kind(&self, object: &Value) -> Result<(String, Option<String>), CliError> {
        let client = &self.steps.client;
        let is_its_own = |one: &ApiResource| object["apiVersion"] == one.api_version() && object["kind"] == one.kind();
        let resource =
            ApiResource::all(client).await?.into_iter().find(is_its_own).context("its kind is not served")?;
        Ok((resource.qualified_name(), replicas_pointer(client, &resource).await?))
    }

    /// Executes the step that follows those of `setup`.
    pub(crate) async fn execute(&self, step: &PlannedStep) -> Result<(), CliError> {
        let place = Place { field: SETUP, index: self.scenario.setup.len(), line: 0 };
        let step = self.scenario.read_step(step, place, &self.steps.cluster(), &self.steps.picked);
        Box::pin(self.steps.run(vec![step.map_err(CliError::refused)?], None)).await
    }

    /// Logs in at the server in a container of the pod `NAMESPACE/NAME`.
    pub(crate) async fn greet(&self, probe: &Probe, pod: &str, container: &str) -> Result<Value, Refusal> {
        let container = self.container(pod, container);
        let container = container.map_err(|error| Refusal::passing(format!("{error:#}")))?;
        Box::pin(probe.greet(&container)).await
    }

    pub(crate) async fn is_primary(&self, probe: &Probe, pod: &str, container: &str) -> anyhow::Result<bool> {
        Box::pin(probe.is_primary(&self.container(pod, container)?)).await
    }

    /// Whether a command ends with 0 in a container.
    pub(crate) async fn succeeds(&self, command: &Words, pod: &str, container: &str) -> anyhow::Result<bool> {
        Ok(self.container(pod, container)?.run(command, &[], COMMAND_WITHIN).await?.code == 0)
    }

    fn container(&self, pod: &str, name: &str) -> anyhow::Result<Container> {
        let mut all = self.steps.containers.all()?.into_iter();
        all.rfind(|one| one.pod == pod && one.name == name && one.is_alive()).context("its container does not run")
    }
}
