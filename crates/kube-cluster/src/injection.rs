//! Crashes, pauses and partitions of pods, with `fault.sh` in a helper pod.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use api::selector::Selector as Labels;
use cli::commands::fault::cluster_view::sample;
use console::error::CliError;
use console::print;
use faults::{ClusterView, Direction, Effect, Endpoint, Fault, FaultKind, ProcessName, Selector};
use futures_util::future::{join_all, try_join_all};
use kube::api::{AttachParams, AttachedProcess};
use runner::{Ability, FaultRequest, now_ms};
use timeline::{Key, Pod};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::sync::watch;

use crate::helpers::{CONTAINER, Helper};
use crate::requests::in_time;
use crate::{KubeCluster, lock};

const SCRIPT: &str = include_str!("fault.sh");
/// Runs the script as a child. A container runtime may kill the command of an `exec` whose connection breaks, and the child then
/// still ends the fault.
const LAUNCHER: &str = r#"exec 3<&0; script=$1; shift; sh -c "$script" fault.sh "$@" <&3 & wait $!"#;
const RENEW_EVERY: Duration = Duration::from_secs(2);
const ANSWER_WITHIN: Duration = Duration::from_secs(20);
/// The script ends a fault after 30 s without a line from its caller.
const ENDS_ITSELF_WITHIN: Duration = Duration::from_secs(35);

#[derive(Debug, Default)]
pub(crate) struct Faults {
    /// All faults so far. While a fault lasts, `until_ms` is its planned end.
    pub(crate) all: Vec<Fault>,
    /// Whether each partition has hit a packet.
    pub(crate) hits: BTreeMap<u64, bool>,
    /// The faults that last. Sending true ends one, and its receiver is dropped when it has ended.
    pub(crate) active: BTreeMap<u64, watch::Sender<bool>>,
    /// The nodes that selectors have found. A fault line knows nodes only by their numbers.
    nodes: BTreeMap<ProcessName, String>,
}

/// A fault that is about to be injected.
#[derive(Clone)]
struct Planned {
    kind: FaultKind,
    verb: &'static str,
    pod: Pod,
    /// The indexes of the attempts that it hits.
    attempts: Vec<usize>,
    ids: Vec<String>,
}

/// The script of a fault that has begun.
struct Running {
    process: AttachedProcess,
    lines: Lines<BufReader<Box<dyn AsyncRead + Send + Sync + Unpin>>>,
}

/// Returns the ID of a container without its scheme. A short or empty ID would match the processes of other containers.
fn bare_id(container_id: &str) -> Option<&str> {
    Some(container_id.split_once("://")?.1)
        .filter(|id| id.len() >= 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

impl KubeCluster {
    pub(crate) fn look(&self, selectors: &[Selector], seed: u64) -> Result<ClusterView, CliError> {
        let (objects, mut view) = (self.observer.snapshot()?, ClusterView::empty(seed, sample));
        let endpoint = |pod: &Pod| Endpoint::of_pod(&pod.key.to_string());
        let nodes = &mut lock(&self.faults).nodes;
        for pod in objects.pods().iter().filter(|pod| !pod.spec.node_name.is_empty()) {
            let node = &pod.spec.node_name;
            let known = nodes.iter().find(|(_, name)| *name == node).map(|(number, _)| *number);
            let own = node.parse().ok().filter(|own| matches!(own, ProcessName::Node(_)));
            let mut free = own.into_iter().chain((1..).map(ProcessName::Node)).filter(|one| !nodes.contains_key(one));
            let number = known.or_else(|| free.next()).expect("invariant: numbers do not run out");
            nodes.insert(number, node.clone());
            view.homes.insert(endpoint(pod), number);
            view.processes.insert(number);
        }
        for selector in selectors {
            if let Selector::Pods(some) = selector {
                let pods = objects.select_pods(&some.namespace, &Labels::parse(&some.labels).map_err(CliError::usage)?);
                view.pods.insert(
                    some.clone(),
                    pods.iter().map(endpoint).filter(|pod| view.homes.contains_key(pod)).collect(),
                );
            }
        }
        Ok(view)
    }

    /// The real name of a node that a pick has found.
    pub(crate) fn node_named(&self, picked: &str) -> Result<String, CliError> {
        let name = picked.parse().ok().and_then(|number| lock(&self.faults).nodes.get(&number).cloned());
        name.ok_or_else(|| {
            CliError::refused(format!("with --context, a node must come from a pick, and {picked} does not"))
        })
    }

    pub(crate) async fn inject_faults(self: Arc<Self>, request: FaultRequest<'_>) -> Result<Vec<String>, CliError> {
        let FaultRequest { injection, namespace, by, seed, .. } = request;
        let mut view = self.look(&injection.selectors(namespace)?, seed)?;
        let mut planned = Vec::new();
        for effect in injection.effects(namespace, &mut |selector| view.resolve(selector))? {
            match effect {
                Effect::Begin(kind) => planned.push(self.plan(kind)?),
                Effect::Clear | Effect::Heal(None) => self.end_faults(|_| true).await,
                _ => return Err(CliError::refused("this fault works only in a local cluster")),
            }
        }
        let helpers = planned.iter().map(|one| self.running_helper(one.pod.namespace(), &one.pod.spec.node_name));
        let helpers = try_join_all(helpers).await?;
        let begin = async |(planned, helper): (Planned, Helper)| {
            let running = self.start_script(&planned, &helper).await.with_context(|| planned.kind.to_string())?;
            print::line(planned.kind.to_string());
            self.record_fault(planned, running, injection.for_ms(), by);
            anyhow::Ok(())
        };
        join_all(planned.into_iter().zip(helpers).map(begin)).await.into_iter().collect::<anyhow::Result<()>>()?;
        Ok(view.resolved)
    }

    fn plan(&self, kind: FaultKind) -> Result<Planned, CliError> {
        let (verb, target, container) = match &kind {
            FaultKind::Crash { target, container, .. } => ("crash", target, container.as_ref()),
            FaultKind::PodPause { target } => ("pause", target, None),
            FaultKind::Partition { target, from, direction: Direction::Both } if from.is_empty() => {
                ("partition", target, None)
            }
            other => return Err(CliError::refused(format!("this fault works only in a local cluster: {other}"))),
        };
        self.require(Ability::PodFaults)?;
        let Endpoint::Pod { namespace, name } = target else {
            return Err(CliError::refused("faults of nodes work only in a local cluster"));
        };
        let pod = self.observer.snapshot()?.pod(&Key::new(namespace, name));
        let pod = pod.ok_or_else(|| CliError::not_found(format!("the run has no {target}")))?;
        if verb == "partition" && (pod.spec.host_network || pod.status.pod_ip.contains(':')) {
            return Err(CliError::refused(format!(
                "{target} cannot be cut off: it has the network of its node, or IPv6"
            )));
        }
        let (mut attempts, mut ids) = (Vec::new(), Vec::new());
        for (index, attempt) in lock(&self.observer.seen).attempts.0.iter().enumerate() {
            let process = &attempt.process;
            if process.uid == pod.uid
                && process.until_ms.is_none()
                && container.is_none_or(|name| *name == process.container)
            {
                let id = bare_id(&attempt.container_id)
                    .with_context(|| format!("unknown container ID {:?}", attempt.container_id))?;
                attempts.push(index);
                ids.push(id.to_owned());
            }
        }
        if ids.is_empty() {
            return Err(CliError::refused(format!("no container of {target} runs")));
        }
        Ok(Planned { kind, verb, pod, attempts, ids })
    }

    async fn start_script(&self, planned: &Planned, helper: &Helper) -> anyhow::Result<Running> {
        let words = ["sh", "-c", LAUNCHER, "sh", SCRIPT, planned.verb, &planned.pod.status.host_ip];
        let words: Vec<&str> = words.into_iter().chain(planned.ids.iter().map(String::as_str)).collect();
        let pods = self.api.pods(&helper.namespace);
        let mut process =
            in_time(pods.exec(&helper.name, words, &AttachParams::default().container(CONTAINER).stdin(true))).await?;
        let stdout: Box<dyn AsyncRead + Send + Sync + Unpin> = Box::new(process.stdout().context("no output")?);
        let mut lines = BufReader::new(stdout).lines();
        let line = tokio::time::timeout(ANSWER_WITHIN, lines.next_line())
            .await
            .context("the helper pod does not answer")??;
        if line.as_deref() != Some("began") {
            let mut errors = String::new();
            process.stderr().context("no output")?.read_to_string(&mut errors).await?;
            anyhow::bail!("the fault has not hit: {}", errors.trim());
        }
        Ok(Running { process, lines })
    }

    fn record_fault(self: &Arc<Self>, planned: Planned, running: Running, for_ms: Option<u64>, by: &str) {
        let Planned { kind, verb, attempts, .. } = planned.clone();
        let (since_ms, faults) = (now_ms(), &mut *lock(&self.faults));
        let (id, is_crash) = (faults.all.len() as u64 + 1, verb == "crash");
        let until_ms = if is_crash { Some(since_ms) } else { for_ms.map(|ms| since_ms.saturating_add(ms)) };
        faults.all.push(Fault { id, kind, since_ms, until_ms, by: by.to_owned() });
        for index in &attempts {
            let attempt = &mut lock(&self.observer.seen).attempts.0[*index];
            attempt.is_paused |= verb == "pause";
            attempt.process.until_ms = attempt.process.until_ms.or(until_ms.filter(|_| is_crash));
        }
        if is_crash {
            return;
        }
        let (must_end, mut end) = watch::channel(false);
        faults.active.insert(id, must_end);
        let cluster = Arc::clone(self);
        self.observer.spawn(async move {
            let length = for_ms.map_or(Duration::MAX, Duration::from_millis);
            let is_due = async { drop(tokio::time::timeout(length, end.changed()).await) };
            let hits = running.hold(is_due).await;
            if hits.is_err() {
                let since_ms = now_ms();
                let undoing = Box::pin(cluster.undo(Planned { verb: "undo", ..planned }));
                // If the node cannot be reached, the script has ended the fault by now.
                let _ = tokio::time::timeout(ENDS_ITSELF_WITHIN, undoing).await;
                cluster.observer.note_disconnection(since_ms);
            }
            for index in attempts.into_iter().filter(|_| verb == "pause") {
                lock(&cluster.observer.seen).attempts.0[index].is_paused = false;
            }
            let faults = &mut *lock(&cluster.faults);
            faults.all[id as usize - 1].until_ms = Some(now_ms());
            // A partition whose end was not seen has no count, so it proves nothing.
            faults.hits.extend((verb == "partition").then(|| (id, hits.is_ok_and(|count| count > 0))));
            faults.active.remove(&id);
        });
    }

    /// Ends a fault whose script is lost. If its helper pod was killed, the script could not do that.
    async fn undo(&self, planned: Planned) {
        loop {
            if let Ok(helper) = self.running_helper(planned.pod.namespace(), &planned.pod.spec.node_name).await
                && self.start_script(&planned, &helper).await.is_ok()
            {
                return;
            }
            tokio::time::sleep(RENEW_EVERY).await;
        }
    }

    /// Ends the active faults that `is_meant` selects by their IDs, and waits for that.
    pub(crate) async fn end_faults(&self, is_meant: impl Fn(u64) -> bool) {
        let ends: Vec<_> =
            lock(&self.faults).active.iter().filter(|(id, _)| is_meant(**id)).map(|(_, end)| end.clone()).collect();
        for end in &ends {
            end.send_replace(true);
        }
        join_all(ends.iter().map(watch::Sender::closed)).await;
    }
}

impl Running {
    /// Keeps the fault alive until `is_due` returns, and ends it. Returns the number of hits, or an error if the connection broke.
    async fn hold(mut self, is_due: impl Future<Output = ()>) -> anyhow::Result<u64> {
        let mut stdin = self.process.stdin().context("no input")?;
        let mut status = self.process.take_status().context("no status")?;
        let mut is_due = std::pin::pin!(is_due);
        loop {
            tokio::select! {
                () = &mut is_due => break,
                _ = &mut status => anyhow::bail!("the fault has ended early"),
                () = tokio::time::sleep(RENEW_EVERY) => stdin.write_all(b"\n").await?,
            }
        }
        stdin.write_all(b"end\n").await?;
        let hits = tokio::time::timeout(ANSWER_WITHIN, self.lines.next_line()).await??;
        tokio::time::timeout(ANSWER_WITHIN, status).await?.context("the connection has broken")?;
        Ok(hits.map(|count| count.parse()).transpose()?.unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_whole_hexadecimal_id_selects_processes() {
        let id = "0123456789abcdef".repeat(4);
        assert_eq!(super::bare_id(&format!("cri-o://{id}")), Some(&*id));
        for wrong in ["", "containerd://", "containerd://abc", &id, &format!("containerd://{id}|.")] {
            assert_eq!(super::bare_id(wrong), None, "{wrong}");
        }
    }
}
