//! Kills and pauses the containers of pods, and makes memory and processor time scarce.
//!
//! A process gets less processor time by being stopped for a part of each [`PERIOD`], which needs neither root nor control groups.
//! A paused pod is stopped for all of each period.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use container_runtime::cgroups::FormerLimit;
use container_runtime::container_dir::RunFile;
use container_runtime::marks;
use container_runtime::processes::Identity;
use faults::{Endpoint, Fault, FaultKind};
use rustix::process::Signal;
use tokio::time::Instant;

use super::Launcher;
use super::pods::Container;
use super::undo::Undo;
use crate::{Notice, Refused};

const PERIOD: Duration = Duration::from_millis(100);
/// How often the containers of pods are looked for, because a fault also applies to later ones.
pub(super) const SEARCH_PAUSE: Duration = Duration::from_millis(500);

/// The state of the faults of memory and processors, and of the pauses of pods.
#[derive(Debug, Default)]
pub(super) struct Scarcity {
    /// The active faults of these kinds.
    faults: Vec<FaultKind>,
    /// When something is to be done next.
    turn_at: Option<Instant>,
    /// The beginning of the first period.
    began_at: Option<Instant>,
    searched_at: Option<Instant>,
    /// The containers that may be stopped.
    throttled: Vec<Container>,
    stopped: BTreeSet<Identity>,
    /// By the directory of the container, and the limit of the fault.
    squeezed: BTreeMap<(PathBuf, u64), FormerLimit>,
}

impl Scarcity {
    pub(super) async fn next_turn(&self) {
        match self.turn_at {
            Some(at) => tokio::time::sleep_until(at).await,
            None => std::future::pending().await,
        }
    }
}

impl Launcher {
    pub(super) fn crash(&self, pod: &Endpoint, name: Option<&str>, no_backoff: bool) -> anyhow::Result<()> {
        for container in self.running_containers(pod, name)? {
            if no_backoff {
                let file = agent::layout::no_backoff_file(&container.dir);
                std::fs::write(&file, "").with_context(|| format!("writing {}", file.display()))?;
            }
            container.process.signal(Signal::KILL).with_context(|| format!("killing container {}", container.name))?;
        }
        Ok(())
    }

    /// Refuses a pod that is paused already, or has nothing to pause.
    pub(super) fn check_pauses(&self, pod: &Endpoint) -> anyhow::Result<()> {
        if self.faults.list().iter().any(|fault| is_pause_of(fault, pod)) {
            let refused = Refused::new(format!("{pod} is already paused"));
            return Err(refused.hint(format!("holdfast fault resume {pod}")).into());
        }
        self.running_containers(pod, None).map(drop)
    }

    pub(super) fn on_resume_pod(&mut self, pod: &Endpoint) -> anyhow::Result<String> {
        let ended = self.faults.end(|fault| is_pause_of(fault, pod));
        if ended.is_empty() {
            return Err(Refused::new(format!("{pod} is not paused")).hint(crate::LIST_FAULTS).into());
        }
        self.execute_ends(&ended)?;
        Ok(format!("{pod} is resumed"))
    }

    /// Refuses a pod whose memory cannot be limited.
    pub(super) fn check_has_groups(&self, pod: &Endpoint) -> anyhow::Result<()> {
        for container in self.running_containers(pod, None)? {
            if !RunFile::read(&container.dir)?.is_some_and(|run| run.groups.has_memory()) {
                let refused =
                    Refused::new(format!("no control group bounds the memory of {pod}, which usually needs root"));
                return Err(refused.hint(crate::DESCRIBE_NODES).into());
            }
        }
        Ok(())
    }

    pub(super) fn impose_scarcity(&mut self) {
        let mut faults: Vec<FaultKind> = self.faults.list().into_iter().map(|fault| fault.kind).collect();
        faults.retain(|kind| {
            matches!(kind, FaultKind::Cpu { .. } | FaultKind::Memory { .. } | FaultKind::PodPause { .. })
        });
        let now = Instant::now();
        self.scarcity.turn_at = (!faults.is_empty()).then_some(now + SEARCH_PAUSE);
        let is_search_due = self.scarcity.searched_at.is_none_or(|at| at + SEARCH_PAUSE <= now) && !faults.is_empty();
        if faults != self.scarcity.faults || is_search_due {
            let has_any_ended = self.scarcity.faults.iter().any(|fault| !faults.contains(fault));
            self.scarcity.faults = faults;
            self.scarcity.searched_at = Some(now);
            if has_any_ended {
                // Containers whose fault has ended go on before they leave the record.
                self.throttle(now);
            }
            if let Err(error) = self.follow_containers() {
                self.notify(Notice::Failed { message: format!("imposing a fault on a pod: {error:#}") });
            }
        }
        self.throttle(now);
    }

    /// Finds the containers of the faults, and limits their memory.
    fn follow_containers(&mut self) -> anyhow::Result<()> {
        let pods: Vec<Endpoint> = self.scarcity.faults.iter().flat_map(FaultKind::targets).collect();
        let mut containers = self.containers_of(&pods)?;
        let Scarcity { faults, throttled, squeezed, .. } = &mut self.scarcity;
        let limit_of = |container: &Container| {
            faults.iter().find_map(|fault| match fault {
                FaultKind::Memory { target, bytes } if *target == container.pod => {
                    Some((container.dir.clone(), *bytes))
                }
                _ => None,
            })
        };
        let wanted: Vec<(PathBuf, u64)> = containers.iter().filter_map(limit_of).collect();
        squeezed.iter().filter(|(key, _)| !wanted.contains(key)).try_for_each(|(_, former)| former.restore())?;
        squeezed.retain(|key, _| wanted.contains(key));
        let mut new = Vec::new();
        for key in wanted.into_iter().filter(|key| !squeezed.contains_key(key)) {
            if let Some(run) = RunFile::read(&key.0)?
                && let Some(former) = run.groups.memory_limit()?
            {
                new.push((key, run.groups, former));
            }
        }
        containers.retain(|one| faults.iter().filter_map(share_of).any(|(target, _)| *target == one.pod));
        let undo = Undo {
            throttled: containers.iter().map(|container| container.dir.clone()).collect(),
            limits: squeezed.values().chain(new.iter().map(|(.., former)| former)).cloned().collect(),
        };
        undo.save(&self.parts.layout).context("saving how to undo it")?;
        *throttled = containers;
        for (key, groups, former) in new {
            groups.squeeze(&key.0, &former, key.1)?;
            squeezed.insert(key, former);
        }
        Ok(())
    }

    /// Stops the processes whose share of this period is over, and lets all others run.
    fn throttle(&mut self, now: Instant) {
        let began_at = *self.scarcity.began_at.get_or_insert(now);
        let phase = Duration::from_nanos(((now - began_at).as_nanos() % PERIOD.as_nanos()) as u64);
        let mut stopped = BTreeSet::new();
        let mut shims = BTreeMap::new();
        for (target, share) in self.scarcity.faults.iter().filter_map(share_of) {
            let turn_at = now + if phase < share { share } else { PERIOD } - phase;
            self.scarcity.turn_at = self.scarcity.turn_at.min(Some(turn_at));
            if phase < share {
                continue;
            }
            stopped.extend(target.process().and_then(|name| self.slots.get(&name)?.process));
            for container in self.scarcity.throttled.iter().filter(|container| container.pod == *target) {
                shims.insert(container.dir.as_path(), container.shim);
            }
        }
        stopped.extend(marks::processes_of(&shims));
        let paused = self.slots.iter().filter(|(name, _)| self.faults.is_paused(**name));
        let paused: Vec<Identity> = paused.filter_map(|(_, slot)| slot.process).collect();
        let former = std::mem::take(&mut self.scarcity.stopped);
        let freed = former.iter().filter(|process| !stopped.contains(process) && !paused.contains(process));
        let signals =
            freed.map(|process| (process, Signal::CONT)).chain(stopped.iter().map(|process| (process, Signal::STOP)));
        for (process, signal) in signals {
            if let Err(error) = process.signal(signal) {
                self.notify(Notice::Failed { message: format!("throttling process {}: {error}", process.pid) });
            }
        }
        self.scarcity.stopped = stopped;
    }
}

/// The target of a fault that stops processes, and the part of each period in which they run.
fn share_of(fault: &FaultKind) -> Option<(&Endpoint, Duration)> {
    match fault {
        FaultKind::Cpu { target, percent } => Some((target, PERIOD * *percent / 100)),
        FaultKind::PodPause { target } => Some((target, Duration::ZERO)),
        _ => None,
    }
}

fn is_pause_of(fault: &Fault, pod: &Endpoint) -> bool {
    matches!(&fault.kind, FaultKind::PodPause { target } if target == pod)
}
