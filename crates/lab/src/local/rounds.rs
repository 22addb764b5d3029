//! Runs a scenario on a real cluster, as often as it is asked for.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use clap::Args;
use cli::commands::fault::draw_seed;
use cli::local::local_dir;
use cli::privileged::PrivilegedFlag;
use client::ClusterAddress;
use console::error::CliError;
use console::{print, terminal};
use report::Out;
use report::config_maps::ShowConfig;
use report::junit::{self, Suite};
use runner::RunOptions;
use scenario::Scenario;
use scenario::archive::Archive;
use scenario::cluster_options::ClusterOptions;
use scenario::confinement::announce_rights;
use scenario::policy::Policy;
use timeline::source::Source;
use verdict::Conclusion;

use super::kept_volumes::KeepVolumes;
use super::one_run::{Experiment, Interrupt};
use super::own_cluster::OwnCluster;
use super::site::Site;
use super::{inputs, needs, secret_watch};

/// What is kept of a run on a real cluster.
#[derive(Debug, Default, Args)]
pub(crate) struct Results {
    #[command(flatten)]
    pub(crate) out: Out,
    /// Also write the results to this file, as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// When to keep the volumes of the run's temporary cluster, up to 1 GiB [default: failed].
    #[arg(long, value_name = "WHEN", value_enum)]
    pub(crate) keep_volumes: Option<KeepVolumes>,
    #[command(flatten)]
    pub(crate) config: ShowConfig,
    /// Link the report to this page, which has the table of a sweep.
    #[arg(long, value_name = "PATH", hide = true)]
    pub(crate) table_page: Option<String>,
}

pub(crate) struct Options<'a> {
    pub(crate) times: Option<u32>,
    pub(crate) seed: Option<u64>,
    pub(crate) results: &'a Results,
    /// Whether the user has named the cluster.
    pub(crate) is_named: bool,
    pub(crate) privileged: PrivilegedFlag,
    pub(crate) kubernetes: Option<kube_cluster::Options>,
    /// The file that describes a cluster which could not be removed.
    pub(crate) left_behind: Option<&'a Path>,
    /// The archive that has the scenario.
    pub(crate) archive: Option<&'a Arc<Archive>>,
}

pub(crate) async fn run_source(
    address: &ClusterAddress,
    source: &Source,
    options: Options<'_>,
) -> Result<(), CliError> {
    let mut suites = Vec::new();
    write_unfinished(options.results, source, &suites)?;
    let mut conclusions = Vec::new();
    let mut outcome = run_rounds(address, source, &options, &mut suites, &mut conclusions).await;
    conclusions.retain(|one| *one != Conclusion::Passed);
    // Any other failure outweighs the undecided runs.
    if let Some(worst) = conclusions.into_iter().min_by_key(|one| *one == Conclusion::Undecided) {
        outcome = outcome.map_err(|error| worst.with_exit_code(error));
    }
    if let Err(error) = &outcome
        && suites.iter().all(Suite::has_passed)
    {
        suites.push(Suite::not_started(&source.name(), error));
    }
    let written = write_junit(options.results, &suites);
    outcome.and(written)
}

/// A process that is killed leaves the results that it has, and none of an earlier process.
fn write_unfinished(results: &Results, source: &Source, finished: &[Suite]) -> Result<(), CliError> {
    let unfinished =
        Suite::not_started(&source.name(), &CliError::refused("holdfast was killed before the run had a result"));
    write_junit(results, &[finished, &[unfinished]].concat())
}

pub(crate) fn write_junit(results: &Results, suites: &[Suite]) -> Result<(), CliError> {
    junit::write(results.junit.as_deref(), suites)
}

/// Refuses a scenario whose own cluster needs privileged pods, unless the user allows them.
pub(super) fn check_privileged(source: &Source, scenario: &Scenario, is_allowed: bool) -> Result<(), CliError> {
    if !is_allowed && scenario.own_cluster.as_ref().is_some_and(ClusterOptions::needs_privileged) {
        let reason = "its pods can change this machine; if you trust it, run it as root with --allow-privileged";
        return Err(CliError::in_file(&source.path, format!("cluster: allow-privileged: {reason}")));
    }
    Ok(())
}

/// Refuses the fields and flags that need a new local cluster, or warns that they have no effect.
fn check_without_own_cluster(source: &Source, scenario: &Scenario, options: &Options<'_>) -> Result<(), CliError> {
    if let Some(own) = scenario.own_cluster.as_ref().filter(|own| options.is_named && !own.others.is_empty()) {
        print::note(format!(
            "warning: cluster: {} has no effect on a cluster that is already running",
            own.others.join(", ")
        ));
    }
    if scenario.policy != Policy::Refuse {
        let reason = "policy: it ends the holds of all pods, so the run needs a new cluster from the field `cluster`";
        return Err(CliError::in_file(&source.path, reason));
    }
    if options.results.keep_volumes.is_some_and(|when| when != KeepVolumes::Never) {
        let reason = match options.kubernetes {
            Some(_) => "with --context, the volumes are removed with the release",
            None => "this cluster keeps its volumes",
        };
        return Err(CliError::usage(format!("--keep-volumes is for a run with its own cluster: {reason}")));
    }
    if options.privileged.allow_privileged && options.kubernetes.is_none() {
        print::note("warning: --allow-privileged has no effect on a cluster that is already running");
    }
    Ok(())
}

/// Adds the results of each run to `suites` and `conclusions`.
async fn run_rounds(
    address: &ClusterAddress,
    source: &Source,
    options: &Options<'_>,
    suites: &mut Vec<Suite>,
    conclusions: &mut Vec<Conclusion>,
) -> Result<(), CliError> {
    let mut note_unreadable = |_: &CliError| suites.push(Suite::unreadable(&source.name()));
    let scenario = Scenario::parse(source, &BTreeMap::new());
    let scenario =
        scenario.map_err(|error| CliError::in_file(&source.path, error)).inspect_err(&mut note_unreadable)?;
    let is_own = scenario.own_cluster.is_some() && !options.is_named && options.kubernetes.is_none();
    let times = options.times.unwrap_or(scenario.times);
    needs::check(&scenario).map_err(|error| CliError::in_file(&source.path, error))?;
    if !is_own {
        check_without_own_cluster(source, &scenario, options)?;
    }
    let confinement = options.archive.and_then(|archive| archive.confinement.as_ref());
    let allows_privileged = is_own && confinement.is_none() && options.privileged.consent()?;
    if is_own {
        check_privileged(source, &scenario, allows_privileged)?;
    }
    let archive = options.archive.map(Arc::as_ref);
    let applied = inputs::read_manifests(source, &scenario, is_own, archive).inspect_err(note_unreadable)?;
    let inputs = inputs::gather(source, &scenario, &applied, archive)?;
    match confinement {
        Some(confinement) => confinement.announce(),
        None => announce_rights(source, &scenario),
    }
    let first_seed = options.seed.or(scenario.seed).map_or_else(draw_seed, Ok)?;
    // From here on a signal does not end this process by itself: the faults must be ended first.
    let mut interrupt: Interrupt<'_> = std::pin::pin!(terminal::wait_for_signal());
    let mut failed = Vec::new();
    // With --times, the user measures the rate.
    let stops_at_failure = scenario.rate.is_some() && options.times.is_none();
    for round in 0..times {
        if times > 1 {
            print::note(format!("run {} of {times}", round + 1));
        }
        let site = match &options.kubernetes {
            Some(kubernetes) => Site::in_kubernetes(kubernetes, source, &scenario).await?,
            None if is_own => Site::Own(OwnCluster::reserve(allows_privileged)?),
            None => Site::Running(local_dir(address)?.to_owned()),
        };
        let experiment = Experiment {
            options: RunOptions {
                source: source.clone(),
                inputs: inputs.clone(),
                seed: first_seed.wrapping_add(round.into()),
                archive: options.archive.cloned(),
                ..RunOptions::default()
            },
            site: &site,
            applied: &applied,
        };
        let watch = site.dir().map(secret_watch::start);
        let ended = Box::pin(experiment.run(&scenario, options.results, &mut interrupt)).await;
        drop(watch);
        if let Err(left) = site.remove().await {
            left.warn();
            if let Some(file) = options.left_behind {
                container_runtime::files::write_json(file, &left)
                    .with_context(|| format!("writing {}", file.display()))?;
            }
        }
        let for_user =
            |error: CliError| if is_own || options.kubernetes.is_some() { error.without_cluster() } else { error };
        let ended = ended.map_err(for_user)?;
        suites.push(ended.suite);
        conclusions.push(ended.conclusion);
        write_unfinished(options.results, source, suites)?;
        match ended.error.map(for_user) {
            Some(error) if times > 1 && !ended.is_aborted && !stops_at_failure => {
                print::error(&error);
                failed.push((round + 1).to_string());
            }
            Some(error) => return Err(error),
            None => {}
        }
    }
    if let Some(rate) = scenario.rate.filter(|_| failed.is_empty()) {
        let runs = if times == 1 { "one run".to_owned() } else { format!("{times} runs") };
        let luck = rate.luck_in_words(times);
        print::sentence(&format!(
            "passed {runs}; a program that failed {rate} runs does so by luck {luck}, and --times lowers that"
        ));
    }
    match failed.len() {
        0 => Ok(()),
        count => Err(CliError::in_file(
            &source.path,
            format!("{count} of {times} runs failed: {}", print::some_names(failed)),
        )),
    }
}
