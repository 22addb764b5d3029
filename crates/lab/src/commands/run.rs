//! `experiment run`: runs a scenario on a local cluster or in a Kubernetes, or shrinks it.

use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, ValueEnum as _};
use cli::privileged::PrivilegedFlag;
use client::ClusterAddress;
use console::error::CliError;
use report::junit::Suite;
use scenario::archive::{Archive, is_archive};
use scenario::{Parameters, open_source};
use timeline::source::Source;

use crate::kubernetes::{self, KubernetesFlags};
use crate::local::rounds::{Options, Results, run_source, write_junit};
use crate::search::{self, Shrinking};
use crate::sweep;

/// The flags of `experiment run`.
#[derive(Debug, Args)]
pub struct Run {
    /// File with the scenario in YAML, the name of a built-in one, or an archive from `experiment share`, which runs
    /// confined.
    #[arg(value_name = "SCENARIO")]
    file: PathBuf,
    #[command(flatten)]
    parameters: Parameters,
    #[command(flatten)]
    sweep: sweep::Flags,
    /// Run it, or each combination of a sweep, this many times [default: as the file says, or 1].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    times: Option<u32>,
    /// Seed for selectors with `any` [default: the scenario's seed, or random].
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    results: Results,
    #[command(flatten)]
    privileged: PrivilegedFlag,
    /// Run an archive unconfined, with all your permissions.
    #[arg(long)]
    trust: bool,
    /// Let a confined run pull from a registry that its archive does not name; can be repeated.
    #[arg(long, value_name = "HOST[:PORT]", conflicts_with = "trust")]
    allow_registry: Vec<String>,
    /// If it fails, look for a shorter scenario that fails in the same way, and rerun it.
    #[arg(long, conflicts_with_all = ["times", "junit", "keep_volumes", "show_config"])]
    shrink: bool,
    #[command(flatten)]
    shrinking: Shrinking,
    /// Run it as if it were this file. A search runs its drafts so.
    #[arg(long, value_name = "FILE", hide = true)]
    named: Option<PathBuf>,
    /// Describe a cluster that cannot be removed in this file, for a search.
    #[arg(long, value_name = "FILE", hide = true)]
    left_behind: Option<PathBuf>,
    #[command(flatten, next_help_heading = kubernetes::HEADING)]
    kubernetes: KubernetesFlags,
}

pub(crate) async fn run(address: &ClusterAddress, args: &Run, is_named: bool) -> Result<(), CliError> {
    let privileged = args.privileged;
    let options = Options {
        times: args.times,
        seed: args.seed,
        results: &args.results,
        is_named,
        privileged,
        kubernetes: args.kubernetes.options(privileged),
        left_behind: args.left_behind.as_deref(),
        archive: None,
    };
    let can_sweep = !args.shrink && !is_archive(&args.file) && args.allow_registry.is_empty();
    if options.kubernetes.is_some() && (!can_sweep || is_named) {
        return Err(CliError::usage(
            "--context works neither with --cluster, HOLDFAST_CLUSTER and --shrink, nor with an archive",
        ));
    }
    if args.sweep.are_given() && !can_sweep {
        return Err(CliError::usage("--sweep and --resume work neither with --shrink nor with an archive"));
    }
    let source = open_source(&args.file, &args.parameters);
    if let Some(source) = source.as_ref().ok().filter(|_| can_sweep)
        && let Some(plan) = args.sweep.plan(source)?
    {
        return Box::pin(run_sweep(args, &plan, is_named)).await;
    }
    if !args.shrink && args.shrinking != Shrinking::default() {
        return Err(CliError::usage("--save, --shrink-for, --repeats and --jobs need --shrink"));
    }
    if !is_archive(&args.file) && !args.allow_registry.is_empty() {
        return Err(CliError::usage("--allow-registry is for an archive: a plain scenario is not confined"));
    }
    if is_archive(&args.file) && !args.shrink {
        return Box::pin(run_archive(address, args, options)).await;
    }
    if args.shrink {
        let out = args.results.out.out.as_deref();
        return Box::pin(search::shrink(source, &args.shrinking, args.seed, out, is_named, privileged)).await;
    }
    match source {
        Ok(source) => {
            run_source(address, &Source { path: args.named.clone().unwrap_or(source.path), ..source }, options).await
        }
        Err(error) => refuse(args, error),
    }
}

async fn run_sweep(args: &Run, plan: &sweep::Plan<'_>, is_named: bool) -> Result<(), CliError> {
    let Results { out, junit, keep_volumes, config, .. } = &args.results;
    if is_named || args.kubernetes.context.is_some() || junit.is_some() || args.shrinking.has_own_flags() {
        let flags = "--cluster, HOLDFAST_CLUSTER, --context, --junit, --save, --shrink-for and --repeats do not work in a sweep";
        return Err(CliError::usage(flags).hint("--times repeats each combination, and --with chooses one"));
    }
    let keep_volumes = keep_volumes.and_then(|when| when.to_possible_value());
    let passed_on = [
        keep_volumes.map(|when| format!("--keep-volumes={}", when.get_name())),
        config.show_config.then(|| "--show-config".to_owned()),
        args.privileged.allow_privileged.then(|| "--allow-privileged".to_owned()),
    ];
    let options = sweep::real::Options {
        times: args.times,
        seed: args.seed,
        jobs: args.shrinking.jobs.map(usize::from),
        out: out.out.as_deref(),
        passed_on: passed_on.into_iter().flatten().collect(),
    };
    sweep::real::run(plan, &options).await
}

async fn run_archive(address: &ClusterAddress, args: &Run, options: Options<'_>) -> Result<(), CliError> {
    let archive = if args.trust {
        Archive::trusted(&args.file, &args.parameters)
    } else if options.is_named || args.privileged.allow_privileged {
        Err(CliError::usage(
            "a confined run makes its own cluster: expected no --cluster, HOLDFAST_CLUSTER or --allow-privileged",
        ))
    } else {
        Archive::confined(&args.file, &args.parameters, &args.allow_registry)
    };
    let archive = match archive {
        Ok(archive) => Arc::new(archive),
        Err(error) => return refuse(args, error),
    };
    let options = Options { seed: options.seed.or(Some(archive.seed)), archive: Some(&archive), ..options };
    run_source(address, &archive.source, options).await.map_err(|error| archive.named_in(error))
}

/// Also replaces the results of an earlier run.
fn refuse(args: &Run, error: CliError) -> Result<(), CliError> {
    let name = Source { path: args.file.clone(), ..Source::default() }.name();
    write_junit(&args.results, &[Suite::unreadable(&name)])?;
    Err(error)
}
