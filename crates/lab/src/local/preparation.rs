//! The part of a run before its load: the checks of the scenario, its manifests, its `setup` and its picks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cli::commands::apply::{Report, apply_all, wait_for_rollouts};
use cli::commands::fault::accounts::check_exists;
use cli::commands::missing_images::MissingImages;
use cli::commands::pulls::until_all_pulled;
use cli::commands::readiness::wait_ready;
use cli::commands::up::SETS_READY_MS_MAX;
use cli::manifests::Manifest;
use client::ClusterAddress;
use client::objects::ApplyOptions;
use console::error::CliError;
use console::{duration, print};
use local_cluster::{ClusterFile, Control};
use runner::Session;
use runner::installation::unless_refused;
use scenario::Scenario;
use scenario::operator::Operator;
use tokio::task::block_in_place;
use tokio::time::Instant;
use trace::logs::newest_state;

use super::cluster::LocalCluster;
use super::needs;
use super::one_run::Experiment;
use super::operator_command::OperatorCommand;
use super::requirements::{check_drivers, check_requirements};

/// How long a webhook may take to answer after its pod has become ready.
const WEBHOOK_WITHIN: Duration = Duration::from_secs(30);
const WEBHOOK_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Preparation<'a> {
    pub(super) experiment: &'a Experiment<'a>,
    /// The scenario before its picks are known.
    pub(super) plan: &'a Scenario,
    pub(super) cluster: &'a LocalCluster,
}

impl Preparation<'_> {
    /// Refuses a scenario that cannot work on this cluster. It changes nothing, and returns the IDs of the present faults.
    pub(super) async fn check(&self) -> Result<BTreeSet<u64>, CliError> {
        let Self { experiment, plan, .. } = *self;
        let status = Control::connect(&self.cluster.dir).await?.status().await?;
        let checked = check_requirements(&self.cluster.client, &status, plan, &experiment.applied.all).await;
        checked.map_err(|error| experiment.options.in_file(error))?;
        let links = ClusterFile::read(&self.cluster.layout)?.as_ref().map(ClusterFile::pod_links).unwrap_or_default();
        let processes: Vec<_> = status.processes.iter().map(|process| process.name).collect();
        let state = block_in_place(|| newest_state(&self.cluster.dir))?;
        needs::check_faults(plan, &processes, links, &state)
            .map_err(|reason| CliError::in_file(&experiment.options.source.path, reason))?;
        for fault in &status.faults {
            print::note(format!("fault {} was there before, and is left alone: {}", fault.id, fault.kind));
        }
        Ok(status.faults.iter().map(|fault| fault.id).collect())
    }

    /// Applies the manifests, carries out `setup`, and resolves `pick` into `picked`. It starts `command` as soon as its account exists.
    pub(super) async fn run(
        &self,
        session: &Session,
        picked: &mut BTreeMap<String, String>,
        command: &mut Option<OperatorCommand>,
    ) -> Result<(), CliError> {
        self.apply().await?;
        *command = Box::pin(self.start_operator(false)).await?;
        session.set_up(self.plan, picked).await?;
        if command.is_none() {
            *command = Box::pin(self.start_operator(true)).await?;
        }
        until_all_pulled(&self.cluster.client).await
    }

    /// Starts the operator if it is a command. Unless this is the last chance, its account may be missing.
    async fn start_operator(&self, is_last_chance: bool) -> Result<Option<OperatorCommand>, CliError> {
        let Self { experiment, plan, .. } = *self;
        let Some(Operator { account, command: Some(argv), .. }) = &plan.operator else { return Ok(None) };
        let state = block_in_place(|| newest_state(&self.cluster.dir))?;
        match check_exists(&state, account) {
            Ok(()) => OperatorCommand::start(&self.cluster.layout, account, argv, experiment.options.source.dir())
                .await
                .map(Some),
            Err(_) if !is_last_chance => Ok(None),
            Err(error) => Err(CliError::in_file(&experiment.options.source.path, format!("operator: {error}"))
                .hint("create it with its roles in `apply` or `setup`")),
        }
    }

    /// Custom objects come last, because their definitions must be there, and their webhooks must answer.
    async fn apply(&self) -> Result<(), CliError> {
        let (built_in, custom) = self.experiment.applied.built_in_and_custom();
        let address = ClusterAddress::Directory(self.cluster.dir.clone());
        let missing_images = MissingImages::of_manifests(&self.cluster.client, &address, built_in).await;
        let sets = self.apply_all(built_in).await?;
        let state = block_in_place(|| newest_state(&self.cluster.dir))?;
        check_drivers(&state, &sets).map_err(|error| self.experiment.options.in_file(error))?;
        // A pod may need a custom object to become ready, so they are tried at once.
        let early = self.apply_all(custom).await;
        if !built_in.iter().any(Manifest::is_of_webhooks) {
            early?;
            return missing_images.guard(unless_refused(self.cluster, self.wait_until_ready(&sets, built_in))).await;
        }
        missing_images.guard(unless_refused(self.cluster, self.wait_until_ready(&sets, built_in))).await?;
        let began = Instant::now();
        let mut applied = early;
        while applied.is_err() && began.elapsed() < WEBHOOK_WITHIN {
            tokio::time::sleep(WEBHOOK_PAUSE).await;
            applied = self.apply_all(custom).await;
        }
        applied.map(drop)
    }

    /// Returns the namespaces and names of the sets.
    async fn apply_all(&self, given: &[Manifest]) -> Result<Vec<(String, String)>, CliError> {
        apply_all(&self.cluster.client, given, &ApplyOptions::default(), Report::Nothing).await
    }

    async fn wait_until_ready(&self, sets: &[(String, String)], given: &[Manifest]) -> Result<(), CliError> {
        let client = &self.cluster.client;
        let within_ms = self.plan.ready_ms.unwrap_or(SETS_READY_MS_MAX);
        until_all_pulled(client).await?;
        let with_time = |mut error: CliError| {
            let within = duration::format_ms(within_ms);
            error.details.push(format!(
                "the run has waited {within}; `ready` in a scenario, or --timeout of a check, changes that"
            ));
            error
        };
        for (namespace, name) in sets {
            wait_ready(client, namespace, name, within_ms).await.map_err(with_time)?;
        }
        wait_for_rollouts(client, given, within_ms).await.map_err(with_time)
    }
}
