//! A cluster after its setup and before its loads. `check` inspects it to find the database, and then completes the scenario.

use std::ops::Range;
use std::time::Duration;

use anyhow::Context as _;
use console::error::CliError;
use scenario::entrance::{Address, ApplicationPod};
use scenario::planned::PlannedStep;
use scenario::step::SETUP;
use scenario::words::Words;
use scenario::{Load, Place, Scenario};
use serde_json::Value;
use timeline::Timeline;

pub use super::model_load::application::TRIAL_VALUES;
pub use super::model_load::probe::{Probe, Refusal};
use crate::containers::Container;
use crate::model_load::application;
use crate::picking::COMMAND_WITHIN;
use crate::steps::Steps;
use crate::{Cluster, RunState, installation, now_ms};

#[derive(Debug)]
pub struct Installed<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) steps: &'a Steps,
}

/// The application's running container, from which entrances are tested.
#[derive(Debug)]
pub struct Application(Container);

impl Installed<'_> {
    pub async fn start_application(
        &self,
        (load, pod): (&Load, &ApplicationPod),
        probe: &Probe,
        within_ms: u64,
    ) -> Result<Application, CliError> {
        Box::pin(application::start_pod(self.cluster(), (&load.name, pod), probe, within_ms)).await.map(Application)
    }

    /// Writes `values` through `address`, and checks that they arrive in a container of the pod `NAMESPACE/NAME`.
    pub async fn try_entrance(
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
    pub fn started_ms(&self, pod: &str, container: &str) -> anyhow::Result<u64> {
        Ok(self.container(pod, container)?.since_ms)
    }

    pub fn cluster(&self) -> &dyn Cluster {
        &*self.steps.cluster
    }

    /// The timeline from the start of the cluster.
    pub fn timeline(&self) -> Result<Timeline, CliError> {
        let mut timeline = Timeline::default();
        timeline.facts.ended_ms = now_ms();
        self.cluster().record(&mut timeline, &RunState::default())?;
        Ok(timeline)
    }

    pub async fn wait_until_settled(&self, within_ms: u64) -> Result<(), CliError> {
        Box::pin(installation::wait_until_settled(self.cluster(), within_ms)).await
    }

    /// Executes one more step of the setup.
    pub async fn execute(&self, step: &PlannedStep) -> Result<(), CliError> {
        let place = Place { field: SETUP, index: self.scenario.setup.len(), line: 0 };
        let step = self.scenario.read_step(step, place, &self.steps.picked);
        Box::pin(self.steps.run(vec![step?], None)).await
    }

    /// Logs in at the server in a container of the pod `NAMESPACE/NAME`.
    pub async fn greet(&self, probe: &Probe, pod: &str, container: &str) -> Result<Value, Refusal> {
        let container = self.container(pod, container);
        let container = container.map_err(|error| Refusal::passing(format!("{error:#}")))?;
        Box::pin(probe.greet(&container)).await
    }

    pub async fn is_primary(&self, probe: &Probe, pod: &str, container: &str) -> anyhow::Result<bool> {
        Box::pin(probe.is_primary(&self.container(pod, container)?)).await
    }

    /// Runs a command in a container, and returns whether its exit code is 0.
    pub async fn succeeds(&self, command: &Words, pod: &str, container: &str) -> anyhow::Result<bool> {
        Ok(self.container(pod, container)?.run(command, &[], COMMAND_WITHIN).await?.code == 0)
    }

    fn container(&self, pod: &str, name: &str) -> anyhow::Result<Container> {
        let mut all = self.cluster().containers()?.into_iter();
        all.rfind(|one| one.pod == pod && one.name == name && one.is_alive()).context("its container does not run")
    }
}
