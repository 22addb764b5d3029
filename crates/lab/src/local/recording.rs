//! Adds the files of a local cluster to the timeline of a run.

use std::path::Path;

use anyhow::Context as _;
use console::error::CliError;
use console::print;
use domain::id::Revision;
use local_cluster::Layout;
use report::secrets;
use runner::RunState;
use sim::recording::Recording;
use timeline::Timeline;
use timeline::facts::Facts;
use trace::logs::read_logs;
use trace::objects::state_of;
use trace::{ServerLogs, Trace, requests_of};

use super::log_excerpts;

/// The logs from the start of the cluster, of which a timeline has only the end.
pub(super) struct WholeLogs {
    pub(super) servers: Vec<(u64, Recording)>,
    /// The revision after which the run began.
    pub(super) began: Revision,
    pub(super) timeline: Timeline,
    /// An error here aborts the run, but the logs are still checked for violations.
    pub(super) network: Result<(), CliError>,
}

pub(super) fn complete(dir: &Path, timeline: &mut Timeline, run_state: &RunState) -> Result<WholeLogs, CliError> {
    timeline.inputs.directories.extend(std::fs::canonicalize(dir));
    let known = run_state.first_objects.as_ref().and_then(state_of);
    let logs = read_logs(dir, known.as_ref())?;
    print::warnings(&logs.warnings);
    let mut trace = Trace::of_cluster(dir, &logs.servers)?;
    let whole = trace.clone().into_timeline();
    timeline.inputs.earlier_secrets = secrets::values_in_log(&whole).into_iter().collect();
    let mut own = timeline.facts.clone();
    own.requests = requests_of(dir)?.into_iter().filter(|request| request.at_ms >= run_state.setup_ms).collect();
    if let Some(state) = run_state.objects_before_steps.as_ref().and_then(state_of) {
        own.lacks_first_batches = trace.log.start.revision > state.revision;
        trace = trace.with_commit_before(state.revision, own.began_ms);
    }
    let Trace { log, facts } = trace.since(run_state.since_ms);
    let Facts { commits, faults, disks, leads, processes, pod_links, .. } = facts;
    let facts = &mut timeline.facts;
    *facts = Facts { commits, faults, disks, leads, processes, pod_links, ..own };
    facts.end_at(facts.ended_ms);
    facts.log_excerpts = log_excerpts::collect(facts);
    timeline.log = Some(ServerLogs::new(logs_after(&logs.servers, log.start.revision), facts));
    let hits = Layout::open(dir).and_then(|layout| local_cluster::record::hits(&layout, &facts.faults));
    let network = hits.map(|hits| facts.hits = hits).context("reading the network of the cluster");
    Ok(WholeLogs {
        servers: logs.servers,
        began: known.map_or(log.start.revision, |known| known.revision),
        timeline: whole,
        network: network.map_err(CliError::from),
    })
}

/// The part of each server's log that follows a revision, if the server has reached it.
fn logs_after(logs: &[(u64, Recording)], revision: Revision) -> Vec<(u64, Recording)> {
    let parts = logs.iter().map(|(server, log)| (*server, log.after(revision)));
    parts.filter(|(_, log)| revision <= log.start.revision).collect()
}
