//! The only pod of a stage that has a volume. It is started again and again on other files, and then its set is read.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use console::error::CliError;
use console::{duration, print};
use disk_fs::{CONTENT_DIR, OWNERS_FILE, Recorded, Volume};
use domain::id::{Key, Uid};
use local_cluster::Layout;
use runner::Stage;
use runner::container_logs::read_last_lines;
use runner::containers::Container;
pub(crate) use runner::model_load::Additions;
pub(crate) use runner::model_load::probe::Access;
use runner::model_load::probe::{Probe, Refusal};
use scenario::planned::PlannedStep;
use serde_json::Value;
use timeline::spans::is_of_user;
use tokio::task::block_in_place;
use trace::logs::newest_state;

use super::cluster::LocalCluster;
use super::copy_volume;
use super::disks::fuse_volumes;

const LOOK_EVERY: Duration = Duration::from_millis(20);
/// The pause after a read that has failed, or is wrong.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// How long a program may answer with wrong data after a quick restart, and after a power loss unless the load has `settle`.
const QUICK_SETTLE: Duration = Duration::from_secs(1);
const SETTLE: Duration = Duration::from_secs(5);
/// A program may repair its files and exit, so after a power loss only this exit counts.
const EXITS_MAX: usize = 3;
/// The largest saved state that can be tried again.
const STATE_BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Restart {
    /// Only the containers start again, and their first exit counts.
    Quick,
    /// The node loses power, so init containers run, too.
    PowerLoss,
}

#[derive(Debug)]
pub(crate) enum Reading {
    /// The first values that were right, or the last ones.
    Values(Vec<Value>),
    /// With the reason, and the last lines of the server.
    Nothing(String, Vec<String>),
}

pub(crate) struct LoneServer<'a, 'b> {
    stage: &'a mut Stage<'b>,
    pod: Key,
    uid: Uid,
    /// The pod that the last power loss has ended. Its container may have started once more just before.
    ended: Option<Uid>,
    volume: Volume,
    /// The names of its containers that have run under the load.
    containers: BTreeSet<String>,
    probe: Probe,
    /// The pods of the load, each with its container.
    readers: BTreeSet<(String, String)>,
    /// Whether its last start has failed, so that a back-off may delay the next one.
    has_failed: bool,
}

/// The pod and the volume whose crash states can be tried.
fn find(dir: &Path) -> Result<(Key, Uid, Volume), CliError> {
    let state = block_in_place(|| newest_state(dir))?;
    let pods: Vec<_> = state.pods.iter().filter(|(_, pod)| !pod.has_finished() && !pod.claims.is_empty()).collect();
    let [(key, pod)] = pods.as_slice() else {
        let names = if pods.is_empty() {
            "none".to_owned()
        } else {
            print::some_names(pods.iter().map(|(key, _)| key.name.as_str()))
        };
        return Err(CliError::usage(format!("crash states need exactly one pod with a claim, but found {names}")));
    };
    match fuse_volumes(&Layout::open(dir).map_err(anyhow::Error::from)?.storage(), &state, pod).pop() {
        Some(volume) if pod.claims.len() == 1 => Ok(((*key).clone(), pod.meta.uid, volume)),
        _ => Err(CliError::usage(format!("crash states need exactly one claim in {}, of the class fuse", key.name))),
    }
}

impl<'a, 'b> LoneServer<'a, 'b> {
    /// Lets the loads run for so long, and then ends them and the recording of the volume.
    pub(crate) async fn record(
        stage: &'a mut Stage<'b>,
        time: Duration,
    ) -> Result<(Self, Recorded, Additions), CliError> {
        let (pod, uid, volume) = find(LocalCluster::dir_of(&**stage.cluster())?)?;
        stage.begin(&[]).await?;
        tokio::time::sleep(time).await;
        let (probe, additions) = stage.halt().await?;
        let recorded = block_in_place(|| volume.end_recording()).context("reading the recording of the volume")?;
        let running = stage.cluster().containers()?.into_iter().filter(Container::is_alive);
        let containers = running.filter(|one| one.pod == pod.to_string()).map(|one| one.name).collect();
        let mut server = Self {
            stage,
            pod,
            uid,
            ended: None,
            volume,
            containers,
            probe,
            readers: BTreeSet::new(),
            has_failed: false,
        };
        server.find_pods().await?;
        Ok((server, recorded, additions))
    }

    pub(crate) fn name(&self) -> &str {
        self.pod.name.as_str()
    }

    pub(crate) fn has_init_containers(&self) -> anyhow::Result<bool> {
        let (all, pod) = (self.stage.cluster().containers()?, self.pod.to_string());
        Ok(all.iter().any(|one| one.pod == pod && is_of_user(&one.name) && !self.containers.contains(&one.name)))
    }

    pub(crate) fn access(&self) -> Access {
        self.probe.access()
    }

    pub(crate) fn set_access(&mut self, access: &Access) {
        self.probe = self.probe.with_access(access);
    }

    /// Reads without a restart.
    pub(crate) async fn read_now(&mut self, is_right: impl Fn(&[Value]) -> bool) -> Result<Reading, CliError> {
        let since_ms = self.started(0)?.iter().filter(|one| one.is_alive()).map(|one| one.since_ms).min();
        self.read(since_ms.unwrap_or_else(duration::now_ms), Restart::PowerLoss, true, is_right).await
    }

    /// Starts the server on the state that `fill` writes to an empty directory, and reads. `has_data`: whether any write was
    /// acknowledged before that state.
    pub(crate) async fn try_state(
        &mut self,
        fill: impl FnOnce(&Path) -> anyhow::Result<()>,
        restart: Restart,
        has_data: bool,
        is_right: impl Fn(&[Value]) -> bool,
    ) -> Result<Reading, CliError> {
        let next = self.volume.next_state_dir();
        let prepare = || {
            let unfinished = next.with_extension("new");
            fs::create_dir(&unfinished)?;
            fill(&unfinished)?;
            anyhow::Ok(fs::rename(unfinished, &next)?)
        };
        block_in_place(prepare).context("writing a crash state")?;
        let since_ms = duration::now_ms();
        if restart == Restart::PowerLoss || self.has_failed || !self.crash().await? {
            self.find_pods().await?;
            self.ended = Some(self.uid);
            if !self.fault(&format!("power-loss node of pod/{}", self.name())).await? {
                return Err(CliError::refused(self.stage.last_error().unwrap_or_default()));
            }
        }
        let reading = self.read(since_ms, restart, has_data, is_right).await?;
        if next.exists() {
            return Err(CliError::refused(format!("{} has not mounted its volume again", self.name())));
        }
        self.has_failed = matches!(reading, Reading::Nothing(..));
        Ok(reading)
    }

    /// Returns whether there were containers to kill.
    async fn crash(&mut self) -> Result<bool, CliError> {
        block_in_place(|| self.volume.lose_power(None)).context("stopping the volume")?;
        let has_crashed = self.fault(&format!("crash pod/{} --no-backoff", self.name())).await?;
        // A process cannot end while it waits for the volume.
        block_in_place(|| self.volume.release_waiters()).context("stopping the volume")?;
        Ok(has_crashed)
    }

    async fn fault(&mut self, line: &str) -> Result<bool, CliError> {
        let step = PlannedStep::command(&format!("fault {line} -n {}", self.pod.namespace));
        print::recording(self.stage.execute(&step), 0, false).await.0
    }

    /// After a power loss, the pods of a Deployment have new names.
    async fn find_pods(&mut self) -> Result<(), CliError> {
        let cluster = &**self.stage.cluster();
        let pods = cluster.members(self.probe.pods()).await?;
        self.readers.extend(pods.into_iter().map(|(pod, member)| (pod, member.container)));
        // The pod may be missing for a moment.
        if let Ok((pod, uid, _)) = find(LocalCluster::dir_of(cluster)?) {
            (self.pod, self.uid) = (pod, uid);
        }
        Ok(())
    }

    /// The containers of the server that have started at this time or later.
    fn started(&self, since_ms: u64) -> anyhow::Result<Vec<Container>> {
        let (mut all, pod) = (self.stage.cluster().containers()?, self.pod.to_string());
        all.retain(|one| one.since_ms >= since_ms && one.pod == pod && self.containers.contains(&one.name));
        all.retain(|one| Some(Uid(one.uid)) != self.ended);
        Ok(all)
    }

    async fn read(
        &mut self,
        since_ms: u64,
        restart: Restart,
        has_data: bool,
        is_right: impl Fn(&[Value]) -> bool,
    ) -> Result<Reading, CliError> {
        let scenario = self.stage.scenario();
        let own_settle = scenario.loads.iter().find_map(|load| load.model.as_ref()?.settle_ms);
        let (exits_max, settle) = match restart {
            Restart::Quick => (1, QUICK_SETTLE),
            Restart::PowerLoss => (EXITS_MAX, own_settle.map_or(SETTLE, Duration::from_millis)),
        };
        let patience_ms = scenario.patience_ms();
        let (mut answered, mut error) =
            (None, "a container has not started, perhaps because an init container fails".to_owned());
        let began = Instant::now();
        loop {
            let started = self.started(since_ms)?;
            let (running, mut ended): (Vec<_>, Vec<_>) = started.iter().partition(|one| one.is_alive());
            // A sidecar may exit while the server recovers.
            if let Some((_, name)) = self.readers.iter().find(|(pod, _)| *pod == self.pod.to_string()) {
                ended.retain(|one| one.name == *name);
            }
            let is_late = began.elapsed() >= Duration::from_millis(patience_ms);
            if ended.len() >= exits_max || is_late {
                let reason = match ended.len() {
                    0 => format!("it has not answered within {}: {error}", duration::format_ms(patience_ms)),
                    1 => "it has exited".to_owned(),
                    count => format!("it has exited {count} times"),
                };
                let lines = ended.last().or(running.first()).map_or(Ok(Vec::new()), |one| read_last_lines(one));
                return Ok(Reading::Nothing(
                    reason,
                    lines.unwrap_or_else(|error| vec![format!("it cannot be read: {error}")]),
                ));
            }
            let all = self.stage.cluster().containers()?;
            let reader =
                all.iter().rfind(|one| self.readers.contains(&(one.pod.clone(), one.name.clone())) && one.is_alive());
            let Some(reader) = reader.filter(|_| running.len() >= self.containers.len()) else {
                if restart == Restart::PowerLoss || self.has_failed {
                    self.find_pods().await?;
                }
                tokio::time::sleep(LOOK_EVERY).await;
                continue;
            };
            match self.probe.read_set(reader, has_data).await {
                Ok(_) if !running.iter().all(|one| one.is_alive()) => {}
                Ok(values) if is_right(&values) || answered.get_or_insert_with(Instant::now).elapsed() >= settle => {
                    return Ok(Reading::Values(values));
                }
                Ok(_) => {}
                Err(Refusal { reason, .. }) => error = reason,
            }
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// Copies a saved state to an empty directory.
pub(crate) fn copy_state(from: &Path, to: &Path) -> anyhow::Result<()> {
    let copied = copy_volume::copy(&from.join(CONTENT_DIR), &to.join(CONTENT_DIR), STATE_BYTES_MAX)?;
    anyhow::ensure!(copied.left_out == 0, "it has more than {} GiB", STATE_BYTES_MAX >> 30);
    fs::copy(from.join(OWNERS_FILE), to.join(OWNERS_FILE))?;
    Ok(())
}
