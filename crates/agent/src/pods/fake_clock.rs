//! A wall clock that a fault can set wrong: the containers of a pod with [`ANNOTATION`] load libfaketime, which reads an
//! offset from a file of the pod whenever a program asks for the time.
//!
//! The library cannot be loaded into a running process, and some programs do not work with it. So a pod has to ask for it.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use agent_core::{FIRST_PROCESS, Failure, REASON_CONFIG};
use container_runtime::sandbox::{RUN_DIR, Sandbox};
use domain::agent::AssignedPod;

use crate::pods::run_spec::failure;

/// The annotation of a pod, with the value `"true"`.
pub const ANNOTATION: &str = "holdfast.dev/fake-clock";
/// The name of the library: the variant for programs with threads.
pub const LIBRARY: &str = "libfaketimeMT.so.1";
const OFFSET_FILE: &str = "clock-offset";
/// The library reads this one in a program that has cleared its environment, as the workers of nginx do.
const DEFAULT_FILE: &str = "/etc/faketimerc";

/// Whether the pod with this directory has such a clock.
pub fn exists(pod_dir: &Path) -> io::Result<bool> {
    pod_dir.join(OFFSET_FILE).try_exists()
}

/// Whether a container of such a pod loads the library. The one that only holds the namespaces of the pod does not.
pub fn applies_to(container: &str) -> bool {
    container != FIRST_PROCESS
}

/// Sets the clock of a pod ahead of the true time. It is no error if the pod is gone.
pub fn set(pod_dir: &Path, ahead_ms: i64) -> io::Result<()> {
    // Containers have this very file mounted, so it is overwritten and not replaced.
    match File::options().write(true).open(pod_dir.join(OFFSET_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => file?.write_all_at(offset_text(ahead_ms).as_bytes(), 0),
    }
}

/// The offset in seconds. Each text has the same length, so that one write replaces it.
fn offset_text(ahead_ms: i64) -> String {
    let sign = if ahead_ms < 0 { '-' } else { '+' };
    let ms = ahead_ms.unsigned_abs();
    format!("{sign}{:016}.{:03}\n", ms / 1_000, ms % 1_000)
}

/// Adds the library, the file and their variables to a container, if its pod asks for them.
pub(crate) fn add(
    pod_dir: &Path,
    pod: &AssignedPod,
    container: &str,
    sandbox: Option<&mut Sandbox>,
    env: &mut BTreeMap<String, String>,
) -> Result<(), Failure> {
    let refused = |reason: &str| failure(REASON_CONFIG, format!("annotation {ANNOTATION}: {reason}"));
    match pod.annotations.get(&ANNOTATION.into()).map(ToString::to_string).as_deref() {
        Some("true") if applies_to(container) => {}
        None | Some("true" | "false") => return Ok(()),
        Some(other) => return Err(refused(&format!("invalid value {other:?}: expected \"true\" or \"false\""))),
    }
    let sandbox =
        sandbox.ok_or_else(|| refused("it needs a sandbox, and containers of this node are plain processes"))?;
    let library =
        find_library().ok_or_else(|| refused("this machine has no libfaketime: install the package of that name"))?;
    make_files(pod_dir, &library).map_err(|error| failure("StartFailed", format!("preparing the clock: {error}")))?;
    for name in [LIBRARY, OFFSET_FILE] {
        sandbox.shared_files.insert(Path::new(RUN_DIR).join(name), pod_dir.join(name));
    }
    sandbox.shared_files.insert(DEFAULT_FILE.into(), pod_dir.join(OFFSET_FILE));
    let preloaded = env.get("LD_PRELOAD").map(|own| format!(":{own}")).unwrap_or_default();
    env.insert("LD_PRELOAD".to_owned(), format!("{RUN_DIR}/{LIBRARY}{preloaded}"));
    env.insert("FAKETIME_TIMESTAMP_FILE".to_owned(), format!("{RUN_DIR}/{OFFSET_FILE}"));
    // A change counts at once, and only for the wall clock: timeouts and the times of files stay true.
    for name in ["FAKETIME_NO_CACHE", "FAKETIME_DONT_FAKE_MONOTONIC", "NO_FAKE_STAT"] {
        env.insert(name.to_owned(), "1".to_owned());
    }
    // With this workaround of libfaketime, a wait for a condition variable with a monotonic deadline ends at once.
    env.insert("FAKETIME_FORCE_MONOTONIC_FIX".to_owned(), "0".to_owned());
    Ok(())
}

/// The file of libfaketime on this machine.
pub fn find_library() -> Option<PathBuf> {
    let of_debian = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let dirs = [&of_debian, "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    dirs.into_iter().map(|dir| Path::new(dir).join("faketime").join(LIBRARY)).find(|path| path.is_file())
}

/// Makes the files, unless an earlier container has them. The library is a copy, because containers can write to shared files.
fn make_files(pod_dir: &Path, library: &Path) -> io::Result<()> {
    if exists(pod_dir)? {
        return Ok(());
    }
    fs::copy(library, pod_dir.join(LIBRARY))?;
    let aside = pod_dir.join(OFFSET_FILE).with_extension("new");
    fs::write(&aside, offset_text(0))?;
    fs::set_permissions(&aside, Permissions::from_mode(0o644))?;
    fs::rename(aside, pod_dir.join(OFFSET_FILE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_offset_has_a_sign_and_the_same_length() {
        assert_eq!(offset_text(-30_250), "-0000000000000030.250\n");
        assert_eq!(offset_text(0), "+0000000000000000.000\n");
        assert_eq!(offset_text(i64::MIN).len(), offset_text(0).len());
    }
}
