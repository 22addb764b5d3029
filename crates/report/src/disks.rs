//! Describes the data that volumes of the storage class `fuse` lost, and their last operations before the loss.

use disk_model::{Loss, LostFile, Operation};
use faults::{DiskEffect, DiskEvent};
use serde::Serialize;
use timeline::Timeline;

use super::relative;
use super::secrets::Secrets;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Disk {
    pub(crate) at_ms: i64,
    pub(crate) sentence: String,
    pub(crate) files: Vec<LostFile>,
    pub(crate) undone: Vec<String>,
    pub(crate) last_operations: Vec<String>,
}

pub(crate) fn from_trace(timeline: &Timeline, secrets: &Secrets) -> Vec<Disk> {
    let texts = |operations: &[Operation]| operations.iter().map(|one| secrets.hide(&one.to_string())).collect();
    let disk = |event: &DiskEvent| {
        let loss = match &event.effect {
            DiskEffect::Loss(loss) => loss,
            DiskEffect::FailedSync(_) => &Loss::default(),
            DiskEffect::DelayedSync(_) | DiskEffect::Rejections(_) => return None,
        };
        let rename =
            loss.unsynced_rename.as_ref().map(|rename| format!("; `{rename}` came without a sync of that file"));
        Some(Disk {
            at_ms: relative(timeline, event.at_ms),
            sentence: secrets.hide(&format!("{event}{}", rename.unwrap_or_default())),
            files: loss.files.iter().map(|file| LostFile { path: secrets.hide(&file.path), ..file.clone() }).collect(),
            undone: texts(&loss.undone),
            last_operations: texts(&loss.last_operations),
        })
    };
    timeline.facts.disks.iter().filter_map(disk).collect()
}
