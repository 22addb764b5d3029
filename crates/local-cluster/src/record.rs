//! The launcher's record of the faults, with their true beginnings and ends, their hits, and their effects on volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use fault_hooks::{FACTS, Observation, Record};
use faults::{DiskEvent, Fault, FaultKind};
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
