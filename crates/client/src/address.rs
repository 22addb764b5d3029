//! Where a cluster is: the data directory of a local one, or the addresses of its servers.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use messages::cluster_file;
use serde::Deserialize;

use crate::error::Error;

/// The data directory of a local cluster where no other is named, below the directory in which the cluster was started.
pub const DATA_DIR: &str = ".holdfast";
/// The variable that names the cluster: a data directory, or servers as `host:port[,host:port…]`.
pub const CLUSTER_VARIABLE: &str = "HOLDFAST_CLUSTER";

/// The user who may always change the files of others.
pub(crate) const ROOT: u32 = 0;

/// Where a cluster is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterAddress {
    /// The data directory of a local cluster.
    Directory(PathBuf),
    /// Servers, as `host:port`.
    Servers(Vec<String>),
}

/// The part of a local cluster's description that clients need.
#[derive(Deserialize)]
struct Description {
    format: u32,
    servers: BTreeMap<u64, SocketAddr>,
}

impl ClusterAddress {
    /// Reads the form that `--cluster` and [`CLUSTER_VARIABLE`] have. Nothing given means [`DATA_DIR`].
    #[must_use]
    pub fn parse(text: Option<&str>) -> Self {
        match text {
            None | Some("") => Self::Directory(DATA_DIR.into()),
            Some(text) if text.contains(':') && !Path::new(text).exists() => {
                Self::Servers(text.split(',').map(|server| server.trim().to_owned()).collect())
            }
            Some(text) => Self::Directory(text.into()),
        }
    }

    /// The cluster that a text names, as [`ClusterAddress::parse`] reads it. Without a text, the nearest local cluster: that
    /// of the working directory, or else of the nearest parent directory that has one, as git finds its repository.
    ///
    /// # Errors
    /// [`Error::OtherUsersCluster`] if only other users have clusters in the parent directories.
    pub fn find(text: Option<&str>) -> Result<Self, Error> {
        let named = Self::parse(text);
        if text.is_some_and(|text| !text.is_empty()) {
            return Ok(named);
        }
        // A working directory that was removed has no parents.
        let Ok(working_directory) = std::env::current_dir() else { return Ok(named) };
        nearest(working_directory.ancestors(), rustix::process::geteuid().as_raw())
    }

    /// The value of [`CLUSTER_VARIABLE`], or else [`DATA_DIR`].
    #[must_use]
    pub fn name_from_environment() -> OsString {
        std::env::var_os(CLUSTER_VARIABLE).filter(|name| !name.is_empty()).unwrap_or_else(|| DATA_DIR.into())
    }

    /// The cluster that [`CLUSTER_VARIABLE`] names, or else the nearest one, as [`ClusterAddress::find`] finds it.
    ///
    /// # Errors
    /// As [`ClusterAddress::find`].
    pub fn from_environment() -> Result<Self, Error> {
        match std::env::var_os(CLUSTER_VARIABLE) {
            None => Self::find(None),
            Some(name) => match name.to_str() {
                Some(text) => Self::find(Some(text)),
                None => Ok(Self::Directory(name.into())),
            },
        }
    }

    /// The servers' addresses. Those of a local cluster are read from its directory.
    ///
    /// # Errors
    /// If the directory holds no cluster, or its description cannot be read.
    pub fn servers(&self) -> Result<Vec<String>, Error> {
        let directory = match self {
            Self::Servers(servers) => return Ok(servers.clone()),
            Self::Directory(directory) => directory,
        };
        let path = directory.join(cluster_file::NAME);
        let text = std::fs::read_to_string(&path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {
                Error::NoCluster(std::path::absolute(directory).unwrap_or_else(|_| directory.clone()))
            }
            _ => Error::Description(format!("reading {}: {error}", path.display())),
        })?;
        if let Some(original) = cluster_file::original_of(directory, &text) {
            return Err(Error::Description(cluster_file::refusal_of_copy(directory, &original)));
        }
        let description: Description = serde_json::from_str(&text)
            .map_err(|error| Error::Description(format!("reading {}: {error}", path.display())))?;
        if description.format != cluster_file::FORMAT {
            let (path, format, known) = (path.display(), description.format, cluster_file::FORMAT);
            return Err(Error::Description(format!(
                "{path} has format {format}: this version reads only format {known}"
            )));
        }
        Ok(description.servers.values().map(ToString::to_string).collect())
    }
}

/// The cluster of the first of these directories that has one. The first directory is the working directory; the others are
/// its parents.
///
/// The user has chosen the working directory, but not its parents, and some are open to others, as `/tmp` is. The
/// description of a cluster says to which servers changes go. So in a parent it counts only if it belongs to this user or
/// to root.
fn nearest<'a>(directories: impl IntoIterator<Item = &'a Path>, user: u32) -> Result<ClusterAddress, Error> {
    let mut directories = directories.into_iter().map(|directory| directory.join(DATA_DIR));
    let here = ClusterAddress::Directory(DATA_DIR.into());
    if directories.next().is_some_and(|directory| directory.join(cluster_file::NAME).exists()) {
        return Ok(here);
    }
    let mut skipped = None;
    for directory in directories {
        // An error means that there is no cluster, or none that this user may read.
        let Ok(owners) = owners(&directory) else { continue };
        match owners.into_iter().find(|&owner| owner != user && owner != ROOT) {
            None => return Ok(ClusterAddress::Directory(directory)),
            Some(owner) => {
                skipped.get_or_insert(Error::OtherUsersCluster { directory, owner });
            }
        }
    }
    skipped.map_or(Ok(here), Err)
}

/// The owners of a data directory and of the description in it. Those of symbolic links count, too: a link of another user
/// could lead to a cluster of this user that is not meant.
fn owners(directory: &Path) -> io::Result<[u32; 4]> {
    let description = directory.join(cluster_file::NAME);
    let found = [
        fs::symlink_metadata(directory)?,
        fs::metadata(directory)?,
        fs::symlink_metadata(&description)?,
        fs::metadata(&description)?,
    ];
    Ok(found.map(|metadata| metadata.uid()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{chown, lchown, symlink};

    use super::*;

    #[test]
    fn clusters_are_named_by_directory_or_address() {
        let directory = |path: &str| ClusterAddress::Directory(path.into());
        assert_eq!(ClusterAddress::parse(None), directory(DATA_DIR));
        assert_eq!(ClusterAddress::parse(Some("")), directory(DATA_DIR));
        assert_eq!(ClusterAddress::parse(Some("/tmp/x")), directory("/tmp/x"));
        let servers = ClusterAddress::Servers(vec!["a:1".into(), "b:2".into()]);
        assert_eq!(ClusterAddress::parse(Some("a:1, b:2")), servers);
    }

    #[test]
    fn servers_of_a_local_cluster_are_read_from_its_directory() {
        let directory = tempfile::tempdir().unwrap();
        let address = ClusterAddress::Directory(directory.path().to_owned());
        assert!(matches!(address.servers(), Err(Error::NoCluster(_))));
        let path = directory.path().join(cluster_file::NAME);
        std::fs::write(&path, r#"{"format": 1, "servers": {"2": "127.0.0.1:2", "1": "127.0.0.1:1"}}"#).unwrap();
        assert_eq!(address.servers().unwrap(), ["127.0.0.1:1", "127.0.0.1:2"]);
        for (text, expected) in [("{", cluster_file::NAME), (r#"{"format": 2, "servers": {}}"#, "has format 2")] {
            std::fs::write(&path, text).unwrap();
            let error = address.servers().unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }

    /// A directory with a cluster, and a directory two levels below it.
    fn nested() -> (tempfile::TempDir, PathBuf) {
        let top = tempfile::tempdir().unwrap();
        make_cluster(top.path());
        let below = top.path().join("a/b");
        fs::create_dir_all(&below).unwrap();
        (top, below)
    }

    fn make_cluster(parent: &Path) {
        fs::create_dir_all(parent.join(DATA_DIR)).unwrap();
        fs::write(parent.join(DATA_DIR).join(cluster_file::NAME), "{}").unwrap();
    }

    /// What is found from a directory, without the directories above `top`.
    fn found(top: &Path, directory: &Path, user: u32) -> Result<ClusterAddress, Error> {
        nearest(directory.ancestors().take_while(|parent| parent.starts_with(top)), user)
    }

    #[test]
    fn the_nearest_cluster_above_the_working_directory_is_found() {
        let (top, below) = nested();
        let user = fs::metadata(top.path()).unwrap().uid();
        let above = ClusterAddress::Directory(top.path().join(DATA_DIR));
        assert_eq!(found(top.path(), &below, user).unwrap(), above);
        make_cluster(&top.path().join("a"));
        let nearer = ClusterAddress::Directory(top.path().join("a").join(DATA_DIR));
        assert_eq!(found(top.path(), &below, user).unwrap(), nearer);
        make_cluster(&below);
        let here = ClusterAddress::Directory(DATA_DIR.into());
        assert_eq!(found(top.path(), &below, user).unwrap(), here);
        let empty = tempfile::tempdir().unwrap();
        assert_eq!(found(empty.path(), empty.path(), user).unwrap(), here, "what is missing is reported by its name");
    }

    #[test]
    fn a_cluster_of_another_user_counts_only_in_the_working_directory() {
        let (top, below) = nested();
        let data_dir = top.path().join(DATA_DIR);
        let mut owner = fs::metadata(top.path()).unwrap().uid();
        if owner == ROOT {
            // Files of root are accepted, so these become those of somebody else.
            owner = 1;
            chown(data_dir.join(cluster_file::NAME), Some(owner), None).unwrap();
        }
        let stranger = owner + 1;
        let refused = found(top.path(), &below, stranger).unwrap_err();
        assert!(matches!(refused, Error::OtherUsersCluster { owner: found, .. } if found == owner), "{refused}");
        assert!(refused.to_string().contains(&format!("{} belongs to user {owner}", data_dir.display())), "{refused}");
        assert!(found(top.path(), top.path(), stranger).is_ok());
    }

    #[test]
    #[ignore = "needs root"]
    fn a_link_of_another_user_to_an_own_cluster_is_refused() {
        const OWNER: u32 = 1;
        let (top, _) = nested();
        let data_dir = top.path().join(DATA_DIR);
        chown(data_dir.join(cluster_file::NAME), Some(OWNER), None).expect("this test needs root");
        let other = tempfile::tempdir().unwrap();
        let link = other.path().join(DATA_DIR);
        symlink(&data_dir, &link).unwrap();
        assert!(found(other.path(), &other.path().join("below"), OWNER).is_ok());
        lchown(&link, Some(OWNER + 1), None).unwrap();
        assert!(found(other.path(), &other.path().join("below"), OWNER).is_err());
    }
}
