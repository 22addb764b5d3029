//! The changes of a node to the runtime's list of what a sandbox without an image shows: the directories of `--show` are added. Homes,
//! the data of clusters and the directories of `--hide` are left out, even where they lie in a directory that is shown.
//!
//! If a hidden path is a link, its target is hidden. A pod can mount a volume at a hidden path, or write its own files there.

mod clusters;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use container_runtime::sandbox::SHOWN;

use self::clusters::Clusters;
use super::user_dirs;

/// The settings and tokens of servers and agents that are started by hand.
const SETTINGS_DIR: &str = "/etc/holdfast";
/// People also keep their projects there, and no built-in image needs it. So it is shown only with `--host-programs` or `--show`.
pub(crate) const ADD_ON_PROGRAMS: &str = "/opt";
/// A sandbox has its own.
const OF_KERNEL: [&str; 3] = ["/dev", "/proc", "/sys"];

#[derive(Debug)]
pub(crate) struct MachineView {
    /// The directories of `--show` and `--host-programs`.
    pub(crate) added: Vec<PathBuf>,
    /// All directories that are shown, without links.
    shown: Vec<PathBuf>,
    hidden: Vec<PathBuf>,
    clusters: Clusters,
}

impl MachineView {
    /// Both lists have absolute paths.
    pub(crate) fn new(added: Vec<PathBuf>, mut hidden: Vec<PathBuf>) -> Self {
        let shown = real_paths(SHOWN.iter().map(PathBuf::from).chain(added.iter().cloned()));
        // An account without files may have a home such as `/` or `/bin`.
        let kept = real_paths(["/", "/bin", "/sbin"].map(PathBuf::from));
        let is_wanted = |home: &PathBuf| kept.contains(home) || shown.contains(home);
        hidden.extend(real_paths(user_dirs::homes()).into_iter().filter(|home| !is_wanted(home)));
        hidden.push(SETTINGS_DIR.into());
        Self { added, shown, hidden, clusters: Clusters::default() }
    }

    /// The hidden paths for a container that starts now. Some may not exist. This reads files.
    pub(crate) fn hidden(&self) -> io::Result<Vec<PathBuf>> {
        Ok([self.hidden.clone(), self.clusters.data_dirs(Path::new("/proc"))?].concat())
    }

    /// Whether a sandbox finds a program at this path. It needs both the directory and the target of a link.
    pub(crate) fn shows(&self, program: &Path) -> bool {
        let is_shown = |path: &Path| {
            let Ok(path) = fs::canonicalize(path) else { return false };
            let nearest = |dirs: &[PathBuf]| dirs.iter().filter(|dir| path.starts_with(dir)).max().cloned();
            nearest(&self.shown) > nearest(&self.hidden)
        };
        is_shown(program) && program.parent().is_some_and(is_shown)
    }
}

/// The paths that exist, without links.
fn real_paths(paths: impl IntoIterator<Item = PathBuf>) -> Vec<PathBuf> {
    paths.into_iter().flat_map(fs::canonicalize).collect()
}

/// Checks a directory of `--show`, and returns its absolute path.
pub fn dir_to_show(dir: &Path) -> io::Result<PathBuf> {
    let real = fs::canonicalize(dir)?;
    if !real.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    if real.parent().is_none() || OF_KERNEL.iter().any(|own| real.starts_with(own)) {
        return Err(io::Error::other("a sandbox has its own /, /dev, /proc and /sys"));
    }
    std::path::absolute(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_found_only_if_its_directory_and_its_file_are_shown() {
        let top = tempfile::tempdir().unwrap();
        let top = fs::canonicalize(top.path()).unwrap();
        for file in ["shown/tool", "shown/hidden/tool", "other/tool"] {
            fs::create_dir_all(top.join(file).parent().unwrap()).unwrap();
            fs::write(top.join(file), "").unwrap();
        }
        std::os::unix::fs::symlink("../other/tool", top.join("shown/link")).unwrap();
        std::os::unix::fs::symlink("../shown/tool", top.join("other/link")).unwrap();
        let view = MachineView::new(vec![top.join("shown")], vec![top.join("shown/hidden")]);
        assert!(view.shows(Path::new("/bin/sh")) && view.shows(&top.join("shown/tool")));
        for file in ["shown/hidden/tool", "other/tool", "shown/link", "other/link"] {
            assert!(!view.shows(&top.join(file)), "{file}");
        }
    }

    #[test]
    fn only_a_directory_with_files_can_be_shown() {
        for dir in ["/", "/usr/..", "/proc/self", "/etc/passwd", "/no/such/directory"] {
            assert!(dir_to_show(Path::new(dir)).is_err(), "{dir}");
        }
    }
}
