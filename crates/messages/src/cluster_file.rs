//! The file in the data directory of a local cluster that describes it. The launcher writes it, and clients read the addresses
//! of the servers there.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use serde::{Deserialize, Serialize};

/// The name of the file.
pub const NAME: &str = "cluster.json";
/// The number in its field `format`. Files with another number are refused.
pub const FORMAT: u32 = 1;

/// The properties that a directory keeps when it is renamed, and that a copy does not get. Its device may change with a reboot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryId {
    inode: u64,
    /// `None` if the file system does not record it.
    created: Option<SystemTime>,
}

impl DirectoryId {
    /// That of a directory.
    ///
    /// # Errors
    /// If it cannot be reached.
    pub fn of(directory: &Path) -> io::Result<Self> {
        fs::metadata(directory).map(|metadata| Self { inode: metadata.ino(), created: metadata.created().ok() })
    }
}

/// The part of a description that says which cluster it is, and where it was started last.
#[derive(Deserialize)]
struct Origin {
    cluster_id: Option<String>,
    directory: Option<PathBuf>,
    directory_id: Option<DirectoryId>,
    control_socket: Option<PathBuf>,
}

impl Origin {
    /// The data directory in which the cluster was started last. Older descriptions name only the socket in it.
    fn directory(&self) -> Option<&Path> {
        self.directory.as_deref().or_else(|| self.control_socket.as_deref()?.parent())
    }
}

/// The data directory of which this one is a copy, if the cluster is still there. The description of a copy names the
/// processes of the original, so no command may follow it. A directory that was moved is no copy.
#[must_use]
pub fn original_of(data_dir: &Path, description: &str) -> Option<PathBuf> {
    let origin: Origin = serde_json::from_str(description).ok()?;
    let directory = origin.directory()?;
    let identity = |path: &Path| fs::metadata(path).map(|metadata| (metadata.dev(), metadata.ino())).ok();
    if identity(directory) == identity(data_dir) {
        return None;
    }
    // A copy may have taken the former path of this directory. The clone of a disk has the same id at both paths.
    let has_id = |path: &Path| DirectoryId::of(path).is_ok_and(|id| origin.directory_id == Some(id));
    if has_id(data_dir) && !has_id(directory) {
        return None;
    }
    let other: Origin = serde_json::from_str(&fs::read_to_string(directory.join(NAME)).ok()?).ok()?;
    let is_same_cluster = origin.cluster_id.is_some() && other.cluster_id == origin.cluster_id;
    is_same_cluster.then(|| directory.to_owned())
}

/// Why a copy of a data directory is refused.
#[must_use]
pub fn refusal_of_copy(data_dir: &Path, original: &Path) -> String {
    format!(
        "{} is a copy of {}, whose cluster still exists; it can be used once the original is stopped and renamed, or as a \
         cluster of its own (holdfast up --new-cluster)",
        data_dir.display(),
        original.display()
    )
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_recognised_while_its_original_exists_and_a_moved_directory_never() {
        let parent = tempfile::tempdir().unwrap();
        let at = |name: &str| parent.path().join(name);
        let place = |name: &str, description: &str| {
            fs::create_dir_all(at(name)).unwrap();
            fs::write(at(name).join(NAME), description).unwrap();
        };
        let names_directory = format!(r#"{{"cluster_id": "a", "directory": {:?}}}"#, at("first"));
        let names_socket = format!(r#"{{"cluster_id": "a", "control_socket": {:?}}}"#, at("first/launcher.sock"));
        for description in [names_directory, names_socket] {
            place("first", &description);
            place("copy", &description);
            assert_eq!(original_of(&at("first"), &description), None);
            assert_eq!(original_of(&at("copy"), &description), Some(at("first")));
            // Another cluster has taken the place of the original.
            place("first", r#"{"cluster_id": "b"}"#);
            assert_eq!(original_of(&at("copy"), &description), None);
            fs::remove_dir_all(at("first")).unwrap();
            assert_eq!(original_of(&at("copy"), &description), None);
        }
        assert_eq!(original_of(&at("copy"), "{}"), None);
    }
}
