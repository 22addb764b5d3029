//! Finds the processes that keep a file system in use, for the message that says why a node cannot release it.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use container_runtime::mounts::mounts_in;

/// More processes do not help in one sentence.
const NAMED_MAX: usize = 3;

/// The processes that use the file system of a device, such as "process 12 (tail)". If none has a file of it open, these are
/// processes that see it mounted in a mount namespace of their own. Empty if this process may not look.
pub(crate) fn users_of(device: u64, kernel_name: &str) -> String {
    let others = || processes().into_iter().filter(|process| *process != std::process::id());
    let mut users: Vec<u32> = others().filter(|process| has_open(*process, device)).collect();
    if users.is_empty() {
        let mut seen = vec![fs::read_link("/proc/self/ns/mnt").ok()];
        users.extend(others().filter(|process| {
            let dir = Path::new("/proc").join(process.to_string());
            let namespace = fs::read_link(dir.join("ns/mnt")).ok();
            if seen.contains(&namespace) {
                return false;
            }
            seen.push(namespace);
            mounts_in(&dir.join("mountinfo"), kernel_name).is_ok_and(|mounts| !mounts.is_empty())
        }));
    }
    let mut named: Vec<String> = users.iter().take(NAMED_MAX).map(|process| named(*process)).collect();
    if NAMED_MAX < users.len() {
        named.push(format!("{} more", users.len() - NAMED_MAX));
    }
    named.join(", ")
}

/// The processes of this machine, in the order of their numbers.
fn processes() -> Vec<u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut all: Vec<u32> = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    all.sort_unstable();
    all
}

/// Whether a process works in the file system, or has a file of it open.
fn has_open(process: u32, device: u64) -> bool {
    let dir = Path::new("/proc").join(process.to_string());
    let open = fs::read_dir(dir.join("fd")).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut places = ["cwd", "root", "exe"].into_iter().map(|name| dir.join(name)).chain(open);
    places.any(|place| fs::metadata(place).is_ok_and(|metadata| metadata.dev() == device))
}

/// A process with its name, which the process chooses itself.
fn named(process: u32) -> String {
    let name = fs::read_to_string(format!("/proc/{process}/comm")).unwrap_or_default();
    match name.trim_end_matches('\n') {
        "" => format!("process {process}"),
        name => format!("process {process} ({})", name.escape_debug()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};
    use time_limit::ChildInTime as _;

    #[test]
    fn a_process_that_works_in_a_file_system_uses_it() {
        let dir = tempfile::tempdir().unwrap();
        let device = fs::metadata(dir.path()).unwrap().dev();
        let mut child = Command::new("sleep").arg("60").current_dir(dir.path()).stdout(Stdio::null()).spawn().unwrap();
        let (is_user, name) = (has_open(child.id(), device), named(child.id()));
        child.kill().and_then(|()| child.wait_in_time()).unwrap();
        assert!(is_user && !has_open(child.id(), device), "it has ended");
        assert!(name.starts_with(&format!("process {} (", child.id())), "{name}");
    }
}
