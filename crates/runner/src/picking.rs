//! Finds the running pods that fit a pick.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use console::duration;
use console::error::CliError;
use futures_util::future::join_all;
use scenario::pod_pick::PodPick;
use timeline::spans::short;
use tokio::time::Instant;

use crate::containers::Container;
use crate::model_load::probe::Probe;
use crate::{Cluster, Member};

/// How long a pick waits for a pod that fits, unless the scenario has `ready`.
const PICK_MS_DEFAULT: u64 = 60_000;
const PICK_PAUSE: Duration = Duration::from_millis(250);
/// How long the command of a pick may take for one pod.
pub(crate) const COMMAND_WITHIN: Duration = Duration::from_secs(10);

/// The pods that the servers have listed for a pick.
#[derive(Debug, Default)]
pub(crate) struct Listed {
    candidates: BTreeMap<String, Member>,
    askers: BTreeMap<String, Member>,
}

/// A running pod with the labels of a pick.
#[derive(Debug)]
pub(crate) struct Candidate {
    /// `NAMESPACE/NAME`.
    pub(crate) pod: String,
    address: String,
    /// The container in which the pick's command runs for this pod, if there is one.
    asker: Option<Container>,
}

impl Candidate {
    fn name(&self) -> &str {
        self.pod.rsplit('/').next().unwrap_or_default()
    }
}

/// Returns the name of a running pod that matches the pick. `seed` chooses among several matches. `picked` holds the values of the
/// picks named in `except`.
pub(crate) async fn resolve(
    pick: &PodPick,
    cluster: &dyn Cluster,
    picked: &BTreeMap<String, String>,
    seed: u64,
    within_ms: Option<u64>,
) -> Result<String, CliError> {
    let within_ms = within_ms.unwrap_or(PICK_MS_DEFAULT);
    let excepted: Vec<&str> = pick.except.iter().filter_map(|name| picked.get(name)).map(String::as_str).collect();
    let probe = match pick.role.as_ref().and_then(|role| role.load.as_ref()) {
        Some(load) => Some(Probe::open(load, cluster).await?),
        None => None,
    };
    let began = Instant::now();
    loop {
        let mut fitting = Vec::new();
        let mut reasons = Vec::new();
        let mut candidates = candidates(pick, &list(pick, cluster).await?, cluster)?;
        candidates.retain(|candidate| !excepted.contains(&candidate.name()));
        let check = async |candidate: &Candidate| {
            let is_paused = (pick.command.is_some() || probe.is_some())
                && candidate.asker.as_ref().is_some_and(|asker| asker.runtime.is_paused());
            anyhow::ensure!(!is_paused, "the pod in which the command runs is paused");
            let asking = async {
                match &probe {
                    Some(probe) => Box::pin(ask_for_role(pick, probe, candidate)).await,
                    None => ask(pick, candidate).await,
                }
            };
            tokio::time::timeout(Duration::from_millis(within_ms), asking).await.context("the command does not end")?
        };
        for (candidate, answer) in candidates.iter().zip(join_all(candidates.iter().map(check)).await) {
            match answer {
                Ok(()) => fitting.push(candidate.name().to_owned()),
                Err(error) => reasons.push(format!("{}: {error:#}", short(&candidate.pod))),
            }
        }
        fitting.sort();
        if let Some(index) = seed.checked_rem(fitting.len() as u64) {
            return Ok(fitting.swap_remove(index as usize));
        }
        if began.elapsed() >= Duration::from_millis(within_ms) {
            let message = match reasons.is_empty() {
                true if excepted.is_empty() => format!("no {} runs", pick.pods),
                true => format!("no {} runs, other than {}", pick.pods, excepted.join(" and ")),
                false if probe.is_some() => {
                    format!("no pod has had the role within {}", duration::format_ms(within_ms))
                }
                false => format!("`where` has succeeded for no pod within {}", duration::format_ms(within_ms)),
            };
            return Err(CliError { details: reasons, ..CliError::refused(message) });
        }
        tokio::time::sleep(PICK_PAUSE).await;
    }
}

pub(crate) async fn list(pick: &PodPick, cluster: &dyn Cluster) -> Result<Listed, CliError> {
    let askers = match &pick.askers {
        Some(askers) => cluster.members(askers).await?,
        None => BTreeMap::new(),
    };
    Ok(Listed { candidates: cluster.members(&pick.pods).await?, askers })
}

pub(crate) fn candidates(pick: &PodPick, listed: &Listed, cluster: &dyn Cluster) -> anyhow::Result<Vec<Candidate>> {
    let mut running = cluster.containers()?;
    running.retain(Container::is_alive);
    let member = |pods: &BTreeMap<String, Member>, container: &Container| {
        pods.get(&container.pod).filter(|member| member.container == container.name).cloned()
    };
    let other = running.iter().rfind(|container| member(&listed.askers, container).is_some());
    let candidate = |container: &Container| {
        let asker = if pick.askers.is_some() { other } else { Some(container) };
        let address = member(&listed.candidates, container)?.address;
        Some(Candidate { pod: container.pod.clone(), address, asker: asker.cloned() })
    };
    Ok(running.iter().filter_map(candidate).collect())
}

async fn ask_for_role(pick: &PodPick, probe: &Probe, candidate: &Candidate) -> anyhow::Result<()> {
    let is_primary = probe.is_primary(candidate.asker.as_ref().context("the pod does not run")?).await?;
    let fits = pick.role.as_ref().is_some_and(|role| role.is_primary == is_primary);
    anyhow::ensure!(fits, if is_primary { "it is a primary" } else { "it is not a primary" });
    Ok(())
}

/// Runs the pick's command, if any, to check whether a candidate matches. The error says why it does not.
pub(crate) async fn ask(pick: &PodPick, candidate: &Candidate) -> anyhow::Result<()> {
    let Some(command) = &pick.command else { return Ok(()) };
    let asker = candidate.asker.as_ref().context("no pod selected by `in` is running")?;
    let variables = [("CANDIDATE_NAME", candidate.name().to_owned()), ("CANDIDATE_IP", candidate.address.clone())];
    let output = asker.run(command, &variables, COMMAND_WITHIN).await?;
    anyhow::ensure!(output.code == 0, output.reason());
    Ok(())
}
