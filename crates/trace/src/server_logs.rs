//! Fills a [`Timeline`] from the logs of Holdfast's servers.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use codec::EntryWriter;
use domain::config::{Blob, ConfigSpec};
use domain::event::{RemovalCause, USER};
use domain::id::{Key, Name};
use domain::job::{Step, Verdict};
use domain::{Batch, Event, EventLevel, ObjectKind, State};
use sim::recording::Recording;
use timeline::facts::{Facts, Process};
use timeline::log::{
    Change, ChangeFilter, Checked, ClusterLog, ConfigVersion, Deletion, Narrative, ProcessEnd, SchedulerFacts,
    Transition,
};
use timeline::{Snapshot, Timeline};

use crate::objects::Renderer;
use crate::pod_ends::PodEnds;
use crate::step_writes::requested_object;
use crate::{Trace, causes, checks, longest, narrative};

/// The logs of all servers, for the time of a run.
#[derive(Debug)]
pub struct ServerLogs {
    servers: Vec<(u64, Recording)>,
    /// It has the longest of the logs.
    trace: Trace,
    renderer: Arc<Renderer>,
    pod_ends: PodEnds,
    scheduler_facts: OnceLock<SchedulerFacts>,
}

impl ServerLogs {
    /// `facts` must have the time of each batch of the longest log.
    pub fn new(servers: Vec<(u64, Recording)>, facts: &Facts) -> Arc<Self> {
        let trace = Trace { log: longest(&servers), facts: facts.clone() };
        let pod_ends = PodEnds::new(&trace);
        Arc::new(Self { servers, trace, renderer: Arc::default(), pod_ends, scheduler_facts: OnceLock::new() })
    }

    pub(crate) fn read(data: &Path, numbers: &[u64], facts: &Facts) -> anyhow::Result<Arc<dyn ClusterLog>> {
        let failed = |path: &Path| format!("reading {}", path.display());
        let mut servers = Vec::new();
        for server in numbers {
            let path = data.join(format!("s{server}.state"));
            let read = || -> anyhow::Result<State> { Ok(codec::decode_state(&fs::read(&path)?, EventLevel::NEWEST)?) };
            let start = read().with_context(|| failed(&path))?;
            let path = path.with_extension("batches");
            let bytes = fs::read(&path).with_context(|| failed(&path))?;
            let batches =
                if bytes.is_empty() { Ok(Vec::new()) } else { codec::decode_entry(&bytes, EventLevel::NEWEST) };
            let batches = batches.with_context(|| failed(&path))?.into_iter().map(Arc::new).collect();
            servers.push((*server, Recording::of(Arc::new(start), batches)));
        }
        let logs = Self::new(servers, facts);
        let is_whole = logs.trace.log.batches.len() == facts.commits.len();
        anyhow::ensure!(is_whole, "the logs in {} do not have the batches that run.json counts", data.display());
        Ok(logs)
    }
}

impl Trace {
    /// A timeline without a scenario.
    pub fn into_timeline(self) -> Timeline {
        Timeline {
            log: Some(ServerLogs::new(vec![(0, self.log)], &self.facts)),
            facts: self.facts,
            ..Timeline::default()
        }
    }

    /// Each version of each Secret, or of each ConfigMap.
    pub fn config_versions(&self, wanted: ObjectKind) -> Vec<ConfigVersion> {
        let present = self.log.start.configs.iter().map(|((kind, key), config)| (*kind, key, &*config.spec));
        let applied = self.events().filter_map(|(_, event)| match event {
            Event::ConfigApplied { kind, config, spec, .. } => Some((*kind, config, &**spec)),
            _ => None,
        });
        let all = present.chain(applied).filter(|(kind, ..)| kind.kind() == wanted);
        all.map(|(_, key, spec)| config_version(key, spec)).collect()
    }

    /// The event log behind a timeline, for questions that only Holdfast can answer. It is empty for any other cluster.
    pub fn behind(timeline: &Timeline) -> Self {
        let logs = (timeline.log() as &dyn Any).downcast_ref::<ServerLogs>();
        Self { log: logs.map(|logs| logs.trace.log.clone()).unwrap_or_default(), facts: timeline.facts.clone() }
    }
}

impl ClusterLog for ServerLogs {
    fn objects_at(&self, at_ms: u64) -> Snapshot {
        self.renderer.snapshot(self.trace.state_at(at_ms))
    }

    fn transitions<'a>(&'a self, is_wanted: ChangeFilter<'a>) -> Box<dyn Iterator<Item = Transition> + 'a> {
        let start = &self.trace.log.start;
        let present = start.kinds().flat_map(|kind| start.keys(kind, None).map(move |key| Change::new(kind, key)));
        let first = Transition {
            at_ms: 0,
            before: self.renderer.snapshot(State::default()),
            after: self.renderer.snapshot(Arc::clone(start)),
            changes: present.collect(),
        };
        let mut state = State::clone(start);
        let later = self.trace.batches().filter_map(move |(at_ms, batch)| {
            let changes = changes(batch);
            let before = changes.iter().any(&is_wanted).then(|| self.renderer.snapshot(state.clone()));
            state.apply_batch(batch);
            Some(Transition { at_ms, before: before?, after: self.renderer.snapshot(state.clone()), changes })
        });
        Box::new(std::iter::once(first).chain(later))
    }

    fn deletions(&self) -> &BTreeMap<u64, Deletion> {
        &self.pod_ends.deletions
    }

    fn end_of(&self, process: &Process) -> ProcessEnd {
        self.pod_ends.end_of(process)
    }

    fn config_versions(&self, kind: ObjectKind) -> Vec<ConfigVersion> {
        self.trace.config_versions(kind)
    }

    fn failed_job(&self) -> Option<(u64, String)> {
        self.trace.batches().enumerate().find_map(|(index, (at_ms, batch))| {
            batch.events.iter().find_map(|event| match event {
                Event::RunAdvanced { workload, step: Step::Decided { verdict }, .. }
                    if *verdict != Verdict::CompletionsReached =>
                {
                    let before = self.trace.state_after(index);
                    let is_owned = before.meta(ObjectKind::Job, workload).is_some_and(|job| !job.owners().is_empty());
                    (!is_owned)
                        .then(|| (at_ms, format!("job {} has failed, because {}", workload.name, verdict.meaning())))
                }
                _ => None,
            })
        })
    }

    fn write(&self, data: &Path) -> io::Result<Vec<u64>> {
        for (server, log) in &self.servers {
            let mut state = Vec::new();
            codec::encode_in_pieces(&log.start, |piece| state.write_all(piece))?;
            fs::write(data.join(format!("s{server}.state")), state)?;
            let mut entry = EntryWriter::default();
            log.batches.iter().for_each(|batch| entry.push(batch));
            fs::write(data.join(format!("s{server}.batches")), entry.take().unwrap_or_default())?;
        }
        Ok(self.servers.iter().map(|(server, _)| *server).collect())
    }

    fn scheduler_facts(&self) -> &SchedulerFacts {
        self.scheduler_facts.get_or_init(|| SchedulerFacts {
            holds: self.trace.holds(),
            silences: self.trace.silences(),
            rivals: self.trace.rivals(),
            declared_dead: self.trace.forcing_callers().keys().map(|uid| uid.0).collect(),
            notes: causes::of_run(&self.trace),
            disk_caveat: causes::disk_caveat(&self.trace),
        })
    }

    fn narrative(&self) -> Narrative {
        narrative::narrative(&self.trace)
    }

    fn committed_requests(&self) -> BTreeSet<String> {
        self.trace.log.batches.iter().filter_map(|batch| Some(batch.request.as_ref()?.name().to_owned())).collect()
    }

    fn check(&self, excused: &[String]) -> Checked {
        checks::check_logs(&self.servers, excused, self.trace.log.start.revision)
    }
}

/// One change for each event.
fn changes(batch: &Batch) -> Vec<Change> {
    let asked = batch.events.len().saturating_sub(batch.planned as usize);
    let has_caller = batch.actor.as_str() == USER || !batch.caller.as_str().is_empty();
    let requested = requested_object(batch);
    let change = |(index, event): (usize, &Event)| {
        let (is_force_deletion, is_assertion) = match event {
            Event::PodDeletionRequested { is_forced, .. } => (*is_forced, false),
            Event::PodRemoved { cause, .. } | Event::PodEnded { cause, .. } => {
                (*cause == RemovalCause::ForceDeleted, cause.leaves_former_copy())
            }
            _ => (false, matches!(event, Event::NodeRemoved { .. })),
        };
        let object = event.object();
        let is_requested = requested.as_ref() == Some(&object);
        let caller = (index < asked && has_caller).then(|| batch.caller.to_string());
        let (kind, key) = object;
        Change { kind, key, caller, is_requested, is_bookkeeping: event.is_note(), is_force_deletion, is_assertion }
    };
    batch.events.iter().enumerate().map(change).collect()
}

fn config_version(key: &Key, spec: &ConfigSpec) -> ConfigVersion {
    let entry = |(name, blob): (&Name, &Blob)| (name.to_string(), Arc::clone(&blob.0));
    ConfigVersion {
        key: key.clone(),
        secret_type: spec.type_name.to_string(),
        data: spec.data.iter().map(entry).collect(),
        binary_data: spec.binary_data.iter().map(entry).collect(),
    }
}
