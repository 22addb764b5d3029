//! The file with the milestones of an attempt. The next agent reads it, so that it does not repeat the hooks and probes
//! that are done.
//!
//! If the agent's state files for a running container are lost, only that container restarts.

use std::io;
use std::path::Path;

use agent_core::{Grace, Milestones, ProbeKind};
use container_runtime::files;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// The file in the directory of an attempt. A field that is added needs a default.
const MILESTONES_FILE: &str = "milestones.json";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct MilestonesFile {
    is_post_start_done: bool,
    is_startup_done: bool,
    /// The beginning of the grace period by the monotonic clock of the machine, and its length.
    grace_ms: Option<(u64, u64)>,
    is_pre_stop_done: bool,
    is_restarting: bool,
    failed_probe: Option<(ProbeName, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum ProbeName {
    Readiness,
    Liveness,
    Startup,
}

/// Replaces the file of the attempt in this directory. A grace keeps the time at which it was first written.
pub(crate) fn write(attempt_dir: &Path, milestones: &Milestones) -> io::Result<()> {
    let path = attempt_dir.join(MILESTONES_FILE);
    let mut file = MilestonesFile::from(milestones);
    if file.grace_ms.is_some() {
        let former: Option<MilestonesFile> = files::read_json_if_whole(&path)?;
        file.grace_ms = former.and_then(|former| former.grace_ms).or(file.grace_ms);
    }
    files::write_json_of_boot(&path, &file)
}

/// All processes of a boot share this clock.
fn monotonic_ms() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec.unsigned_abs() * 1_000 + now.tv_nsec.unsigned_abs() / 1_000_000
}

/// The milestones of the attempt in this directory; `None` if there is no whole file.
pub(crate) fn read(attempt_dir: &Path) -> io::Result<Option<Milestones>> {
    let file: Option<MilestonesFile> = files::read_json_if_whole(&attempt_dir.join(MILESTONES_FILE))?;
    Ok(file.map(Milestones::from))
}

/// Whether the agent has begun to stop the attempt in this directory in order to start it again, as after a failed liveness probe.
pub fn is_restarting(attempt_dir: &Path) -> io::Result<bool> {
    Ok(read(attempt_dir)?.is_some_and(|milestones| milestones.is_restarting))
}

impl From<&Milestones> for MilestonesFile {
    fn from(milestones: &Milestones) -> Self {
        let name = |kind: &ProbeKind| match kind {
            ProbeKind::Readiness => ProbeName::Readiness,
            ProbeKind::Liveness => ProbeName::Liveness,
            ProbeKind::Startup => ProbeName::Startup,
        };
        let Milestones { is_post_start_done, is_startup_done, grace, is_pre_stop_done, is_restarting, failed_probe } =
            milestones;
        Self {
            is_post_start_done: *is_post_start_done,
            is_startup_done: *is_startup_done,
            grace_ms: grace.map(|grace| (monotonic_ms().saturating_sub(grace.passed_ms), grace.length_ms)),
            is_pre_stop_done: *is_pre_stop_done,
            is_restarting: *is_restarting,
            failed_probe: failed_probe.as_ref().map(|(kind, message)| (name(kind), message.clone())),
        }
    }
}

impl From<MilestonesFile> for Milestones {
    fn from(file: MilestonesFile) -> Self {
        let kind = |name| match name {
            ProbeName::Readiness => ProbeKind::Readiness,
            ProbeName::Liveness => ProbeKind::Liveness,
            ProbeName::Startup => ProbeKind::Startup,
        };
        let MilestonesFile {
            is_post_start_done,
            is_startup_done,
            grace_ms,
            is_pre_stop_done,
            is_restarting,
            failed_probe,
        } = file;
        let failed_probe = failed_probe.map(|(name, message)| (kind(name), message));
        let grace = grace_ms
            .map(|(begun_ms, length_ms)| Grace { passed_ms: monotonic_ms().saturating_sub(begun_ms), length_ms });
        Self { is_post_start_done, is_startup_done, grace, is_pre_stop_done, is_restarting, failed_probe }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grace_counts_from_its_first_record() {
        let dir = tempfile::tempdir().unwrap();
        for passed_ms in [1_000, 0] {
            let grace = Some(Grace { passed_ms, length_ms: 30_000 });
            write(dir.path(), &Milestones { grace, ..Milestones::default() }).unwrap();
        }
        let grace = read(dir.path()).unwrap().unwrap().grace.unwrap();
        assert!(grace.passed_ms >= 1_000 && grace.length_ms == 30_000, "{grace:?}");
    }

    #[test]
    fn a_file_of_an_earlier_release_has_no_grace() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(MILESTONES_FILE), r#"{"is_pre_stop_done":true}"#).unwrap();
        assert_eq!(read(dir.path()).unwrap(), Some(Milestones { is_pre_stop_done: true, ..Milestones::default() }));
    }

    #[test]
    fn milestones_come_back_and_damaged_ones_are_none() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()).unwrap(), None);
        for kind in [ProbeKind::Readiness, ProbeKind::Liveness, ProbeKind::Startup] {
            let failed_probe = Some((kind, "it says \"no\"".to_owned()));
            let milestones = Milestones { is_startup_done: true, failed_probe, ..Milestones::default() };
            write(dir.path(), &milestones).unwrap();
            assert_eq!(read(dir.path()).unwrap(), Some(milestones));
        }
        let path = dir.path().join(MILESTONES_FILE);
        let whole = std::fs::read(&path).unwrap();
        for length in 0..whole.len() {
            std::fs::write(&path, &whole[..length]).unwrap();
            assert_eq!(read(dir.path()).unwrap(), None, "{length} bytes are left");
        }
    }
}
