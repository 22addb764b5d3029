//! `holdfast experiment run FILE`: runs a scenario on a local cluster, judges what has happened, and keeps it with a report.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use cli::commands::apply::{Report, apply_all, wait_for_deployments};
use cli::commands::fault::injection::Injection;
use cli::commands::fault::{draw_seed, sight};
use cli::commands::pulls::until_all_pulled;
use cli::commands::readiness::wait_ready;
use cli::commands::up::SETS_READY_MS_MAX;
use cli::error::CliError;
use cli::local::local_dir;
use cli::manifests::Manifest;
use cli::output::{duration, print};
use cli::past::kept;
use cli::past::logs::{newest_state, read_logs};
use cli::past::source::Source;
use cli::past::trace::{Facts, Trace};
use cli::{local_images, terminal};
use client::objects::ApplyOptions;
use client::{Client, ClusterAddress};
use domain::id::Revision;
use instruments::Observation;
use local_cluster::{Control, Layout, Status};
use sim::recording::{Judged, Recording, judge_except};
use tokio::time::Instant;

use super::container_logs::{self, Collector};
use super::containers::Containers;
use super::expectation::{Expectation, Mode};
use super::load::Clients;
use super::own_cluster::OwnCluster;
use super::requirements::{check_drivers, check_requirements};
use super::steps::{Before, Steps};
use super::{Parameters, Scenario, WARM_UP_MS, manifests, needs, open_source};
use crate::report::{self, Checked};

/// How long a condition of the steady state or of the end is waited for, unless it has a timeout.
pub(crate) const TIMEOUT_MS_DEFAULT: u64 = 30_000;

/// The flags of `experiment run`.
#[derive(Debug, Args)]
pub struct Run {
    /// File with the scenario in YAML, or the name of a built-in one.
    #[arg(value_name = "SCENARIO")]
    file: PathBuf,
    #[command(flatten)]
    parameters: Parameters,
    /// Run it this many times [default: as the file says, or 1].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    times: Option<u32>,
    /// Seed for selectors with `any` [default: that of the file, or a random one].
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    out: Out,
}

#[derive(Debug, Args)]
pub(crate) struct Out {
    /// Directory below which each run is kept with its report [default: holdfast-runs].
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
}

type Interrupt<'a> = Pin<&'a mut dyn Future<Output = u8>>;

/// `is_named`: whether the user has named the cluster.
pub(crate) async fn run(address: &ClusterAddress, args: &Run, is_named: bool) -> Result<(), CliError> {
    let source = open_source(&args.file, &args.parameters)?;
    run_source(address, &source, Options { times: args.times, seed: args.seed, out: &args.out, is_named }).await
}

pub(super) struct Options<'a> {
    pub(super) times: Option<u32>,
    pub(super) seed: Option<u64>,
    pub(super) out: &'a Out,
    pub(super) is_named: bool,
}

pub(super) async fn run_source(
    address: &ClusterAddress,
    source: &Source,
    options: Options<'_>,
) -> Result<(), CliError> {
    let scenario = Scenario::parse(source, "", &BTreeMap::new()).map_err(|error| source.refusal(error))?;
    let (is_own, times) =
        (scenario.own_cluster.is_some() && !options.is_named, options.times.unwrap_or(scenario.times));
    needs::check(&scenario).map_err(|error| source.refusal(error))?;
    if let Some(own) = scenario.own_cluster.as_ref().filter(|own| !is_own && !own.others.is_empty()) {
        print::note(format!(
            "warning: cluster: {} has no effect on a cluster that runs already",
            own.others.join(", ")
        ));
    }
    let mut applied = if is_own { manifests::of_sets(source, &scenario)? } else { Vec::new() };
    applied.extend(manifests::read(source, &scenario)?);
    let first_seed = options.seed.or(scenario.seed).map_or_else(draw_seed, Ok)?;
    // From here on a signal does not end this process by itself: the faults must be ended first.
    let mut interrupt: Interrupt<'_> = std::pin::pin!(terminal::wait_for_signal());
    let mut failed = Vec::new();
    for round in 0..times {
        if 1 < times {
            print::note(format!("run {} of {times}", round + 1));
        }
        let own = is_own.then(OwnCluster::reserve).transpose()?;
        let dir = own.as_ref().map_or_else(|| local_dir(address), |own| Ok(own.dir()))?.to_owned();
        let seed = first_seed.wrapping_add(round.into());
        let experiment = Experiment { source, dir, own: own.as_ref(), applied: &applied, seed, out: options.out };
        let outcome = Box::pin(experiment.run(&scenario, &mut interrupt)).await;
        if let Some(own) = own {
            own.remove().await;
        }
        let for_user = |error: CliError| if is_own { error.without_cluster() } else { error };
        match outcome.map_err(for_user)?.map_err(for_user) {
            Err(error) if 1 < times => {
                print::error(&error);
                failed.push((round + 1).to_string());
            }
            verdict => verdict?,
        }
    }
    match failed.len() {
        0 => Ok(()),
        count => Err(source.refusal(format!("{count} of {times} runs failed: {}", print::some_names(failed)))),
    }
}

/// One run.
struct Experiment<'a> {
    source: &'a Source,
    dir: PathBuf,
    own: Option<&'a OwnCluster>,
    applied: &'a [Manifest],
    seed: u64,
    out: &'a Out,
}

async fn unless_interrupted<T>(
    interrupt: &mut Interrupt<'_>,
    work: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    tokio::select! {
        biased;
        _ = interrupt => Err(CliError::refused("interrupted; the faults of the scenario are ended")),
        outcome = Box::pin(work) => outcome,
    }
}

impl Experiment<'_> {
    /// The outer error means that the run could not be carried out, and the inner one that it was not as expected.
    async fn run(&self, plan: &Scenario, interrupt: &mut Interrupt<'_>) -> Result<Result<(), CliError>, CliError> {
        // From here on, signals are caught. A cluster is not left half started, so they are noticed afterwards.
        unless_interrupted(interrupt, async { Ok(()) }).await?;
        if let Some(own) = self.own {
            own.start(plan).await?;
        }
        let client = Client::new(&ClusterAddress::Directory(self.dir.clone()));
        let containers = Arc::new(Containers::of(&self.dir)?);
        let collector = Collector::start(Arc::clone(&containers), duration::now_ms());
        let mut steps = self.steps(&client);
        let (before, picked) = match unless_interrupted(interrupt, self.prepare(&steps, &containers, plan)).await {
            Ok(prepared) => prepared,
            Err(error) => {
                container_logs::print_ends(&collector.finish().await?);
                return Err(error);
            }
        };
        let (scenario, setup) = (self.parse(&picked)?, steps.take_done());
        let known = tokio::task::block_in_place(|| newest_state(&self.dir))?;
        let (prepared_ms, mut clients) = (duration::now_ms(), Clients::default());
        let mut began_ms = prepared_ms;
        let mut began_after = known.revision;
        let outcome = unless_interrupted(interrupt, async {
            let steady = self.begin(&client, &containers, &scenario, &mut clients).await?;
            began_after = tokio::task::block_in_place(|| newest_state(&self.dir))?.revision;
            (steps.began, began_ms) = (Instant::now(), duration::now_ms());
            local_cluster::record::note(&self.layout()?, &Observation::RunBegan { at_ms: began_ms });
            let done = if steady.is_ok() { steps.run(self.parse(&picked)?.steps).await } else { steady };
            if done.is_ok() {
                before.wait_for_ends(&self.dir).await?;
            }
            Ok(done)
        })
        .await;
        let ended = before.end_others(&self.dir).await;
        let outcome = match ended.and(outcome) {
            Ok(Ok(())) => unless_interrupted(interrupt, rest(&client, &scenario)).await.map(Ok),
            outcome => outcome,
        };
        let outcome = match outcome {
            Ok(done) => unless_interrupted(interrupt, async { Ok(done.and(clients.read_last().await)) }).await,
            Err(error) => Err(error),
        };
        let (changes, histories, load_failure) = clients.stop().await;
        let (ended_ms, container_logs) = (duration::now_ms(), collector.finish().await?);
        let logs = tokio::task::block_in_place(|| read_logs(&self.dir, Some(&known)));
        if self.own.is_none() {
            let removed = clients.clean_up(&client).await;
            removed.unwrap_or_else(|error| print::note(format!("warning: removing the load: {error}")));
        }
        let outcome = outcome.inspect_err(|_| container_logs::print_ends(&container_logs));
        let (failure, logs) = (outcome?.err().or(load_failure), logs?);
        let mut trace =
            Trace::of_cluster(&self.dir, &logs)?.with_commit_before(began_after, began_ms).since(prepared_ms);
        (trace.facts.began_ms, trace.facts.changes) = (began_ms, changes);
        trace.facts.end_at(ended_ms);
        trace.facts = Facts { steps: steps.take_done(), setup, histories, container_logs, ..trace.facts };
        let checked = judge_except(&logs, &Expectation::excused(&scenario.expectations))
            .map(|judged| verdict(&judged, known.revision));
        let run = kept::Run {
            source: self.source.clone(),
            picked,
            is_simulated: false,
            seed: self.seed,
            logs: logs_after(&logs, trace.log.start.revision),
            facts: trace.facts,
            failure: failure.as_ref().map(ToString::to_string),
        };
        Ok(self.conclude(&run, &scenario, &checked, failure))
    }

    fn steps(&self, client: &Client) -> Steps {
        Steps {
            client: client.clone(),
            dir: self.dir.clone(),
            source: self.source.clone(),
            seed: self.seed,
            began: Instant::now(),
            done: Arc::default(),
        }
    }

    fn parse(&self, picked: &BTreeMap<String, String>) -> Result<Scenario, CliError> {
        Scenario::parse(self.source, &self.dir.display().to_string(), picked)
            .map_err(|error| self.source.refusal(error))
    }

    fn layout(&self) -> Result<Layout, CliError> {
        Ok(Layout::open(&self.dir).map_err(anyhow::Error::from)?)
    }

    /// Checks the names in the scenario, applies its manifests, carries out its `setup`, and resolves its `pick`.
    async fn prepare(
        &self,
        steps: &Steps,
        containers: &Containers,
        plan: &Scenario,
    ) -> Result<(Before, BTreeMap<String, String>), CliError> {
        let (client, status) = (&steps.client, Control::connect(&self.dir).await?.status().await?);
        check_requirements(client, &status, plan, self.applied).await.map_err(|error| self.in_file(error))?;
        for fault in &status.faults {
            print::note(format!("fault {} was there before, and is left alone: {}", fault.id, fault.kind));
        }
        let cuts = plan.steps.iter().filter_map(|step| step.command.injection()).any(Injection::is_of_links);
        if cuts && !containers.have_networks() && plan.loads.iter().any(|load| load.model.is_some()) {
            print::note(
                "warning: pods have no networks of their own here, so faults of links leave their traffic alone",
            );
        }
        local_images::warn(&ClusterAddress::Directory(self.dir.clone()), self.applied).await;
        let sets = apply_all(client, self.applied, &ApplyOptions::default(), Report::Nothing).await?;
        let state = tokio::task::block_in_place(|| newest_state(&self.dir))?;
        check_drivers(&state, &sets).map_err(|error| self.in_file(error))?;
        until_all_pulled(client).await?;
        for (namespace, name) in sets {
            wait_ready(client, &namespace, &name, SETS_READY_MS_MAX).await?;
        }
        wait_for_deployments(client, self.applied, SETS_READY_MS_MAX).await?;
        // A pick may depend on the setup, so it is resolved as late as possible.
        let early = plan.setup.iter().take_while(|step| !plan.picks.are_in(&step.template)).count();
        let first = self.parse(&BTreeMap::new())?.setup.drain(..early).collect();
        steps.run(first).await.map_err(|error| self.in_file(error))?;
        let picked = self.pick(client, containers, &status, plan).await?;
        steps.run(self.parse(&picked)?.setup.split_off(early)).await.map_err(|error| self.in_file(error))?;
        until_all_pulled(client).await?;
        Ok((Before { faults: status.faults.iter().map(|fault| fault.id).collect() }, picked))
    }

    async fn pick(
        &self,
        client: &Client,
        containers: &Containers,
        status: &Status,
        plan: &Scenario,
    ) -> Result<BTreeMap<String, String>, CliError> {
        let mut picked = BTreeMap::new();
        for (name, pick) in &plan.picks.pods {
            let refusal = |error: CliError| CliError { message: format!("pick: {name}: {}", error.message), ..error };
            let pod = pick.resolve(client, containers, self.seed).await;
            picked.insert(name.clone(), pod.map_err(|error| self.in_file(refusal(error)))?);
        }
        let picks = self.parse(&picked)?.picks;
        let mut sight = sight::look(client, status, &picks.selectors(), self.seed).await?;
        picked.extend(picks.resolve(&mut sight).map_err(|error| self.source.refusal(error))?);
        picked.iter().for_each(|(name, value)| print::note(format!("{name} is {value}")));
        Ok(picked)
    }

    /// Waits for the steady state, and starts the load. The inner error means that the cluster is not steady.
    async fn begin(
        &self,
        client: &Client,
        containers: &Arc<Containers>,
        scenario: &Scenario,
        clients: &mut Clients,
    ) -> Result<Result<(), CliError>, CliError> {
        if let Err(error) = wait_for(client, scenario, &[Mode::SteadyBefore]).await {
            return Ok(Err(CliError::refused(format!(
                "the cluster is not steady, so no step was carried out: {error}"
            ))));
        }
        for load in &scenario.loads {
            let started = clients.start(load, &self.dir, containers, self.source, self.seed).await;
            started.map_err(|error| self.source.refusal(format!("{}: {error}", load.place)))?;
        }
        // Otherwise the time of the last change could be that of the first step.
        tokio::time::sleep(Duration::from_millis(if scenario.loads.is_empty() { 2 } else { WARM_UP_MS })).await;
        Ok(Ok(()))
    }

    fn conclude(
        &self,
        run: &kept::Run,
        scenario: &Scenario,
        checked: &Checked,
        failure: Option<CliError>,
    ) -> Result<(), CliError> {
        let cluster = if self.own.is_some() { String::new() } else { cli::local::cluster_flag(&self.dir, "--cluster") };
        let outcome = report::Outcome::of(run, scenario, checked, &cluster);
        outcome.print_findings();
        let logs = self.layout().ok().map(|layout| layout.logs());
        report::keep(run, &outcome, self.out.out.as_deref(), logs.as_deref());
        outcome.print_checkers(checked);
        failure.map_or_else(|| outcome.error().map_or(Ok(()), Err), Err).map_err(|error| self.in_file(error))
    }

    fn in_file(&self, error: CliError) -> CliError {
        in_file(&self.source.path, error)
    }
}

/// The part of each server's log that follows a revision, if the server has reached it.
fn logs_after(logs: &[(u64, Recording)], revision: Revision) -> Vec<(u64, Recording)> {
    let parts = logs.iter().map(|(server, log)| (*server, log.after(revision)));
    parts.filter(|(_, log)| revision <= log.start.revision).collect()
}

fn in_file(file: &Path, error: CliError) -> CliError {
    CliError { message: format!("{}: {}", file.display(), error.message), ..error }
}

/// Waits for the conditions of these modes, each as long as its timeout says.
async fn wait_for(client: &Client, scenario: &Scenario, modes: &[Mode]) -> Result<(), CliError> {
    for asked in scenario.expectations.iter().filter_map(|one| one.awaited_in(modes)) {
        asked
            .wait(
                client,
                Instant::now() + Duration::from_millis(asked.awaited.timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT)),
            )
            .await?;
    }
    Ok(())
}

async fn rest(client: &Client, scenario: &Scenario) -> Result<(), CliError> {
    print::note(format!(
        "the faults of the scenario are ended; waiting {} before the check",
        duration::format_ms(scenario.rest_ms)
    ));
    tokio::time::sleep(Duration::from_millis(scenario.rest_ms)).await;
    // A condition that stays false is reported with the other expectations.
    let _ = wait_for(client, scenario, &[Mode::SteadyAfter, Mode::End]).await;
    Ok(())
}

/// The result of the check, with the part of the history that was checked.
pub(crate) fn verdict(judged: &Judged, began: Revision) -> String {
    if judged.batch_count == 0 {
        if began > Revision(0) && judged.ranges.iter().all(|(_, upto)| *upto <= began) {
            return format!(
                "the checkers found no violation: the cluster recorded no events during the run, and those before it \
                 (revisions 1 to {began}) are not kept"
            );
        }
        return "the checkers found no violation: there were no events to check".to_owned();
    }
    let checker_count = judged.counts.iter().filter(|(_, count)| 0 < *count).count();
    let ranges: Vec<String> = judged.ranges.iter().map(|(after, upto)| format!("{} to {upto}", after.0 + 1)).collect();
    let first = judged.ranges.iter().map(|(after, _)| *after).min().unwrap_or_default();
    let part = match judged.ranges.len() {
        1 if first == Revision(0) => "everything since the cluster began".to_owned(),
        1 if first <= began => "the whole run".to_owned(),
        _ => format!("not the whole run, which began after revision {began}: the servers keep only the last events"),
    };
    let (batches, ranges) = (judged.batch_count, ranges.join(" and "));
    format!("{checker_count} checkers found no violation in {batches} batches: revisions {ranges}, {part}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_names_the_part_that_was_judged() {
        for (ranges, expected) in [
            (vec![(0, 900)], "revisions 1 to 900, everything since the cluster began"),
            (vec![(400, 900)], "revisions 401 to 900, the whole run"),
            (vec![(500, 900)], "revisions 501 to 900, not the whole run, which began after revision 400"),
            (vec![(0, 300), (500, 900)], "revisions 1 to 300 and 501 to 900, not the whole run"),
        ] {
            let ranges = ranges.into_iter().map(|(after, upto)| (Revision(after), Revision(upto))).collect();
            let text = verdict(&Judged { ranges, batch_count: 7, ..Judged::default() }, Revision(400));
            assert!(text.contains("in 7 batches: ") && text.contains(expected), "{text}");
        }
    }

    #[test]
    fn a_run_without_events_says_that_the_earlier_ones_are_not_kept() {
        let judged = Judged { ranges: vec![(Revision(9), Revision(9))], ..Judged::default() };
        assert!(verdict(&judged, Revision(9)).ends_with("those before it (revisions 1 to 9) are not kept"));
        assert!(verdict(&judged, Revision(0)).ends_with("no events to check"));
    }
}
