//! Volumes that end with their pod: directories below that of the pod, which are deleted with it.
//!
//! Files are stored as in Kubernetes: each file in the volume is a link through `..data`, which is itself a link to the
//! directory of one version. To replace that one link changes all files at once, also below a mount of the volume.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _, symlink};
use std::path::{Component, Path, PathBuf};

use agent_core::{PodFile, VolumeContent};
use container_runtime::files;

use crate::volume::{self, GroupPolicy};

/// The link to the current version.
const DATA: &str = "..data";
/// The name under which the new link is created before it replaces the current one.
const DATA_ASIDE: &str = "..data_aside";
/// The name of the directory of a version, which is followed by a number.
const VERSION: &str = "..version-";
/// All containers of the pod may write, whichever user they run as.
const EMPTY_MODE: u32 = 0o777;
/// The same with the sticky bit, as every new tmpfs has it.
const MEMORY_MODE: u32 = 0o1777;

/// The path of a volume on the host.
pub(crate) fn dir(pod_dir: &Path, volume: &str) -> PathBuf {
    pod_dir.join("volumes").join(volume)
}

/// Creates a volume, or replaces its content. If a group is given, the volume belongs to it. This may be repeated.
pub(crate) fn place(dir: &Path, content: &VolumeContent, group: Option<u32>) -> io::Result<()> {
    match content {
        VolumeContent::Empty => place_empty(dir, EMPTY_MODE, group),
        VolumeContent::Memory { size_max_bytes } => {
            fs::create_dir_all(dir)?;
            if !volume::memory::keep_in_memory(dir, *size_max_bytes)? {
                tracing::warn!(dir = %dir.display(), "may not mount: a volume that is to be in memory is a directory");
            }
            place_empty(dir, MEMORY_MODE, group)
        }
        VolumeContent::Files(content) => {
            fs::create_dir_all(dir)?;
            place_files(dir, content, group)
        }
    }
}

/// An empty directory for the mounts of keys that a volume lacks. No volume can have its name.
pub(crate) fn place_nothing(pod_dir: &Path) -> io::Result<PathBuf> {
    let nothing = dir(pod_dir, "..nothing");
    place_empty(&nothing, EMPTY_MODE, None).map(|()| nothing)
}

/// A volume with files is left as the pod has made it.
fn place_empty(dir: &Path, mode: u32, group: Option<u32>) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    if fs::read_dir(dir)?.next().is_some() {
        return Ok(());
    }
    fs::set_permissions(dir, Permissions::from_mode(mode))?;
    group.map_or(Ok(()), |group| volume::give_to_group(dir, group, GroupPolicy::OnRootMismatch).map(drop))
}

fn place_files(dir: &Path, content: &BTreeMap<String, PodFile>, group: Option<u32>) -> io::Result<()> {
    let numbers = versions(dir)?;
    let present = fs::read_link(dir.join(DATA)).ok();
    if present.is_some() && is_there(&dir.join(DATA), content, group) {
        // The agent that wrote this version may have been killed before it created the links.
        return link_names(dir, content);
    }
    let version = format!("{VERSION}{}", numbers.last().map_or(0, |number| number + 1));
    write_version(&dir.join(&version), content, group)?;
    // A link that was left by a crash would prevent the creation of the new one.
    let _ = fs::remove_file(dir.join(DATA_ASIDE));
    symlink(&version, dir.join(DATA_ASIDE))?;
    fs::rename(dir.join(DATA_ASIDE), dir.join(DATA))?;
    link_names(dir, content)?;
    for number in numbers {
        files::remove_tree(&dir.join(format!("{VERSION}{number}")))?;
    }
    Ok(())
}

fn versions(dir: &Path) -> io::Result<BTreeSet<u64>> {
    let mut numbers = BTreeSet::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        numbers.extend(name.to_str().and_then(|name| name.strip_prefix(VERSION)?.parse::<u64>().ok()));
    }
    Ok(numbers)
}

/// Whether the current version has exactly the wanted files, with their content and mode. Only the number of names at
/// its top is compared, not the names themselves.
fn is_there(data: &Path, content: &BTreeMap<String, PodFile>, group: Option<u32>) -> bool {
    let is_same = |(path, file): (&String, &PodFile)| {
        let at = data.join(path);
        let mode = fs::metadata(&at).map(|metadata| metadata.permissions().mode() & 0o7777);
        mode.is_ok_and(|mode| mode == mode_for(file, group))
            && fs::read(&at).is_ok_and(|bytes| *bytes == *file.content.0)
    };
    let names = fs::read_dir(data).into_iter().flatten().flatten().count();
    names == top_names(content).len() && content.iter().all(is_same)
}

/// A group that owns a file may read it.
fn mode_for(file: &PodFile, group: Option<u32>) -> u32 {
    file.mode | group.map_or(0, |_| 0o440)
}

fn write_version(version: &Path, content: &BTreeMap<String, PodFile>, group: Option<u32>) -> io::Result<()> {
    fs::create_dir(version)?;
    fs::set_permissions(version, Permissions::from_mode(0o755))?;
    for (path, file) in content {
        let at = version.join(path);
        if let Some(parent) = at.parent() {
            fs::DirBuilder::new().recursive(true).mode(0o755).create(parent)?;
        }
        fs::write(&at, &file.content.0)?;
        std::os::unix::fs::chown(&at, None, group)?;
        fs::set_permissions(&at, Permissions::from_mode(mode_for(file, group)))?;
    }
    Ok(())
}

/// The names at the top of the volume.
fn top_names(content: &BTreeMap<String, PodFile>) -> BTreeSet<&str> {
    content.keys().filter_map(|path| path.split('/').next()).collect()
}

fn link_names(dir: &Path, content: &BTreeMap<String, PodFile>) -> io::Result<()> {
    let wanted = top_names(content);
    for name in &wanted {
        let link = dir.join(name);
        match fs::symlink_metadata(&link) {
            Ok(metadata) if metadata.is_symlink() => continue,
            // An older agent made a directory in the place of a file that a mount showed, and that did not exist yet.
            Ok(_) => files::remove_entry(&link)?,
            Err(_) => {}
        }
        symlink(Path::new(DATA).join(name), &link)?;
    }
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let is_stale = entry.file_name().to_str().is_some_and(|name| !name.starts_with("..") && !wanted.contains(name));
        // Other files are the mount points of volumes below this one, which would go with them.
        if is_stale && entry.file_type()?.is_symlink() {
            files::remove_file(&entry.path())?;
        }
    }
    Ok(())
}

/// The part of a volume that a mount shows. A missing directory is created, except in a volume that the agent fills:
/// there it would be in the way of a file that comes later, so the mount shows nothing.
///
/// The volume may have links that a pod created; they must not lead out of it.
pub(crate) fn part(volume: &Path, sub_path: &str, is_filled: bool) -> io::Result<Option<PathBuf>> {
    if sub_path.is_empty() {
        return Ok(Some(volume.to_owned()));
    }
    let refused = || io::Error::new(io::ErrorKind::InvalidInput, format!("subPath {sub_path} leads out of the volume"));
    let volume = fs::canonicalize(volume)?;
    let relative = Path::new(sub_path);
    if !relative.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir)) {
        return Err(refused());
    }
    let wanted = volume.join(relative);
    // The longest existing part of the path shows where the rest would be created.
    let existing = wanted.ancestors().find(|path| fs::symlink_metadata(path).is_ok()).unwrap_or(&volume);
    if !fs::canonicalize(existing)?.starts_with(&volume) {
        return Err(refused());
    }
    if fs::symlink_metadata(&wanted).is_err() {
        if is_filled {
            return Ok(None);
        }
        fs::create_dir_all(&wanted)?;
        // The part of the volume gets the same permissions as the volume.
        let permissions = fs::metadata(&volume)?.permissions();
        let made = wanted.ancestors().take_while(|path| *path != existing);
        made.into_iter().try_for_each(|path| fs::set_permissions(path, permissions.clone()))?;
    }
    Ok(Some(wanted))
}

/// The path of a file relative to its volume, without links. If it is opened step by step without following links, the
/// file is inside of the volume, even if the pod changes the volume at the same time.
pub(crate) fn within(volume: &Path, path: &Path) -> io::Result<PathBuf> {
    let (volume, path) = (fs::canonicalize(volume)?, fs::canonicalize(path)?);
    let relative = path.strip_prefix(&volume).map(Path::to_owned);
    relative
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, format!("{} leads out of the volume", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::config::Blob;

    fn content(files: &[(&str, &str)]) -> VolumeContent {
        let file = |text: &str| PodFile { mode: 0o640, content: Blob::from(text.to_owned()) };
        VolumeContent::Files(files.iter().map(|(path, text)| ((*path).to_owned(), file(text))).collect())
    }

    #[test]
    fn files_change_all_at_once_and_through_a_mount() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("settings");
        place(&volume, &content(&[("colour", "blue"), ("sub/size", "3")]), None).unwrap();
        assert_eq!(fs::read_to_string(volume.join("colour")).unwrap(), "blue");
        assert_eq!(fs::read_to_string(volume.join("sub/size")).unwrap(), "3");
        assert_eq!(fs::metadata(volume.join("colour")).unwrap().permissions().mode() & 0o777, 0o640);

        let before = fs::read_link(volume.join(DATA)).unwrap();
        place(&volume, &content(&[("colour", "blue"), ("sub/size", "3")]), None).unwrap();
        assert_eq!(fs::read_link(volume.join(DATA)).unwrap(), before, "the same again changes nothing");
        fs::remove_file(volume.join("colour")).unwrap();
        place(&volume, &content(&[("colour", "blue"), ("sub/size", "3")]), None).unwrap();
        assert_eq!(fs::read_to_string(volume.join("colour")).unwrap(), "blue", "what was interrupted is finished");

        place(&volume, &content(&[("colour", "green"), ("shape", "round")]), None).unwrap();
        assert_eq!(fs::read_to_string(volume.join("colour")).unwrap(), "green");
        assert_eq!(fs::read_to_string(volume.join("shape")).unwrap(), "round");
        assert!(!volume.join("sub").exists());
        assert_eq!(versions(&volume).unwrap().len(), 1, "old versions go");
    }

    #[test]
    fn an_empty_directory_keeps_what_was_written() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("scratch");
        place(&volume, &VolumeContent::Empty, None).unwrap();
        fs::write(volume.join("a"), "1").unwrap();
        place(&volume, &VolumeContent::Empty, None).unwrap();
        assert_eq!(fs::read_to_string(volume.join("a")).unwrap(), "1");
    }

    #[test]
    fn a_part_of_a_volume_stays_in_it() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("v");
        fs::create_dir(&volume).unwrap();
        assert!(part(&volume, "a/b", false).unwrap().unwrap().is_dir());
        symlink("/tmp", volume.join("out")).unwrap();
        for outside in ["out", "out/x", "../x"] {
            assert!(part(&volume, outside, false).is_err(), "{outside}");
        }
    }

    #[test]
    fn a_file_that_comes_later_finds_nothing_in_its_way() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("settings");
        place(&volume, &content(&[("other", "x")]), None).unwrap();
        assert_eq!(part(&volume, "colour", true).unwrap(), None);
        assert!(!volume.join("colour").exists());
        // As an older agent left it.
        fs::create_dir(volume.join("colour")).unwrap();
        place(&volume, &content(&[("other", "x"), ("colour", "blue")]), None).unwrap();
        let shown = part(&volume, "colour", true).unwrap().unwrap();
        assert_eq!(fs::read_to_string(shown).unwrap(), "blue");
        fs::create_dir(volume.join("size")).unwrap();
        place(&volume, &content(&[("other", "y")]), None).unwrap();
        assert!(!volume.join("colour").exists());
        assert!(volume.join("size").is_dir(), "it may be the mount point of another volume");
    }
}
