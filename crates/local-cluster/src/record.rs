//! The launcher's record of the faults, with their true beginnings and ends, their hits, and their effects on volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, io};

use disk_model::{Loss, Operation};
use fault_hooks::{FACTS, Observation, Record};
use faults::{Endpoint, Fault, FaultKind};
use pod_network::directory::Directory;
use serde::{Deserialize, Serialize};

use crate::Layout;

const FAULTS: &str = "faults";
const DISKS: &str = "disks";
const WRITER: &str = "launcher";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Began(Fault),
    Ended {
        id: u64,
        at_ms: u64,
    },
    /// A launcher has begun or ended, and with it all faults.
    AllEnded {
        at_ms: u64,
    },
}

/// Writes the record.
#[derive(Debug)]
pub(crate) struct FaultRecord {
    record: Record,
    active: BTreeSet<u64>,
}

impl FaultRecord {
    pub(crate) fn open(layout: &Layout, at_ms: u64) -> io::Result<Self> {
        std::fs::create_dir_all(layout.records())?;
        let mut record = Self { record: Record::new(&layout.records().join(WRITER), FAULTS), active: BTreeSet::new() };
        record.end_all(at_ms)?;
        Ok(record)
    }

    pub(crate) fn begin(&mut self, fault: &Fault) -> io::Result<()> {
        self.active.insert(fault.id);
        self.record.append(&Line::Began(fault.clone()))
    }

    /// Notes the end of all faults except these.
    pub(crate) fn keep(&mut self, active: &[Fault], at_ms: u64) -> io::Result<()> {
        let former = std::mem::replace(&mut self.active, active.iter().map(|fault| fault.id).collect());
        former.difference(&self.active).try_for_each(|&id| self.record.append(&Line::Ended { id, at_ms }))
    }

    pub(crate) fn end_all(&mut self, at_ms: u64) -> io::Result<()> {
        self.active.clear();
        self.record.append(&Line::AllEnded { at_ms })
    }
}

/// Every recorded fault of a cluster, oldest first. `until_ms` is its true end, and `None` while it lasts.
pub fn recorded_faults(layout: &Layout) -> io::Result<Vec<Fault>> {
    let (mut faults, mut active) = (Vec::<Fault>::new(), Vec::<usize>::new());
    for line in fault_hooks::read_all(&layout.records(), FAULTS)? {
        let (id, at_ms) = match line {
            Line::Began(fault) => {
                let until_ms = fault.kind.is_momentary().then_some(fault.since_ms);
                active.extend(until_ms.is_none().then_some(faults.len()));
                faults.push(Fault { until_ms, ..fault });
                continue;
            }
            Line::Ended { id, at_ms } => (Some(id), at_ms),
            Line::AllEnded { at_ms } => (None, at_ms),
        };
        let ended: Vec<usize> = active.extract_if(.., |index| id.is_none_or(|id| faults[*index].id == id)).collect();
        ended.into_iter().for_each(|index| faults[index].until_ms = Some(at_ms));
    }
    Ok(faults)
}

/// By the ID of a fault: whether a fault of links has met a packet of a pod's program, or a reset of a pod has broken a connection.
///
/// An ID is absent if that is not known: for other kinds, without networks of pods, and for very old faults.
/// `since_ms` of each fault must be as recorded.
pub fn hits(layout: &Layout, faults: &[Fault]) -> io::Result<BTreeMap<u64, bool>> {
    let mut hits = BTreeMap::new();
    let directory = match Directory::open(&layout.network()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(hits),
        directory => directory?,
    };
    for fault in faults {
        if fault.kind.on_links().is_empty() && !matches!(fault.kind, FaultKind::PodReset { .. }) {
            continue;
        }
        if let Some(has_hit) = directory.has_hit(fault.id, fault.since_ms)? {
            hits.insert(fault.id, has_hit);
        }
    }
    Ok(hits)
}

/// The effect of a fault on a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskEvent {
    /// In Unix time.
    pub at_ms: u64,
    /// The ID of the fault; of the one that has waited, if the power was cut at an operation.
    pub fault: u64,
    /// The newest pod of the volume, if that has started.
    pub pod: Option<Endpoint>,
    /// The name of the volume in that pod.
    pub volume: String,
    /// The effect.
    pub effect: DiskEffect,
}

/// The kinds of [`DiskEvent`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DiskEffect {
    /// It has lost power.
    Loss(Loss),
    /// This sync has failed.
    FailedSync(Operation),
    /// This sync was the first that a slow volume delayed.
    DelayedSync(Operation),
    /// The operations that a full or failing volume has rejected so far; `None` if it cannot count them. It is recorded when the
    /// fault reaches the volume, and again after the first rejection.
    Rejections(Option<u64>),
}

impl DiskEvent {
    /// Whether it is an effect of this fault. Each launcher counts its IDs anew.
    pub const fn is_from(&self, fault: &Fault) -> bool {
        self.fault == fault.id && self.at_ms >= fault.since_ms
    }
}

impl fmt::Display for DiskEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "volume {}", self.volume)?;
        if let Some(pod) = &self.pod {
            write!(f, " of {pod}")?;
        }
        let loss = match &self.effect {
            DiskEffect::FailedSync(operation) => return write!(f, " had a {operation}"),
            DiskEffect::DelayedSync(operation) => return write!(f, " has delayed `{operation}`"),
            DiskEffect::Rejections(Some(count)) => return write!(f, " has rejected {count} of its operations"),
            DiskEffect::Rejections(None) => return f.write_str(" does not count rejected operations"),
            DiskEffect::Loss(loss) => loss,
        };
        write!(f, " has lost {}", loss.summary())?;
        if let Some(operation) = &loss.trigger {
            write!(f, ", after `{operation}`")?;
        }
        loss.torn_seed.map_or(Ok(()), |seed| write!(f, " (torn, seed {seed})"))
    }
}

pub(crate) fn note_disk(layout: &Layout, event: &DiskEvent) -> io::Result<()> {
    Record::new(&layout.records().join(WRITER), DISKS).append(event)
}

/// All effects of faults on volumes, oldest first.
pub fn disk_events(layout: &Layout) -> io::Result<Vec<DiskEvent>> {
    fault_hooks::read_all(&layout.records(), DISKS)
}

/// Records a fact that no server and no agent can see.
pub fn note(layout: &Layout, fact: &Observation) {
    // Nothing that the caller does depends on the record. Without the end of a boot, the confirmation of a restart counts as an
    // assertion, and warns.
    let _ = Record::new(&layout.records().join(WRITER), FACTS).append(fact);
}
