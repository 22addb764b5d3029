//! How to undo the pauses of pods, and the faults of memory and processors. It is saved before they are imposed, because containers outlive their launcher.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use container_runtime::cgroups::FormerLimit;
use container_runtime::container_dir::ShimFile;
use container_runtime::{files, marks, processes};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::pod_changes;
use crate::layout::Layout;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Undo {
    /// The directories of the containers whose processes may be stopped.
    pub(super) throttled: Vec<PathBuf>,
    pub(super) limits: Vec<FormerLimit>,
}

impl Undo {
    fn path(layout: &Layout) -> PathBuf {
        layout.logs().join("undo-faults.json")
    }

    pub(super) fn save(&self, layout: &Layout) -> io::Result<()> {
        match self.throttled.is_empty() && self.limits.is_empty() {
            true => files::remove_entry(&Self::path(layout)),
            false => files::write_json_of_boot(&Self::path(layout), self),
        }
    }

    /// Ends the faults that an earlier launcher has left.
    pub(super) fn carry_out(layout: &Layout) -> io::Result<()> {
        pod_changes::undo_saved(layout)?;
        let Some(undo) = files::read_json_if_whole::<Self>(&Self::path(layout))? else { return Ok(()) };
        let boot_id = processes::boot_id()?;
        let mut shims = BTreeMap::new();
        for dir in &undo.throttled {
            if let Some(file) = ShimFile::read(dir)?.filter(|file| file.boot_id == boot_id) {
                shims.insert(dir.as_path(), file.shim);
            }
        }
        for process in marks::processes_of(&shims) {
            process.signal(Signal::CONT)?;
        }
        undo.limits.iter().try_for_each(FormerLimit::restore)?;
        Self::default().save(layout)
    }
}
