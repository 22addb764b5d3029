//! Unpacks a layer into a directory that an overlay can use. An archive can have any content: nothing is written outside of the
//! directory.

use std::fs::{self, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{PermissionsExt as _, lchown};
use std::path::{Component, Path, PathBuf};

use container_runtime::ids::SubordinateIds;
use ring::digest::{Context, SHA256};
use rustix::fs::{CWD, FileType, Mode, XattrFlags};
use tar::{Archive, Entry, EntryType};

use crate::compression::decompressed;
use crate::{doing, invalid};

/// An entry with this prefix removes the file of lower layers that has the rest of its name.
const REMOVAL: &str = ".wh.";
/// An entry with this name hides the content that its directory has in lower layers.
const OPAQUE: &str = ".wh..wh..opq";

/// The owners that the files of an image get on this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owners {
    /// Those in the archive; for root.
    Unchanged,
    /// The ids that they have outside of a sandbox.
    Subordinate(SubordinateIds),
    /// All files belong to this user, who is root in a sandbox.
    OneUser,
}

pub(crate) fn hex(digest: ring::digest::Digest) -> String {
    digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Counts and digests the bytes that are read.
struct Digesting<R>(R, Context, u64);

impl<R: Read> Read for Digesting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        self.1.update(&buffer[..length]);
        self.2 += length as u64;
        Ok(length)
    }
}

/// Unpacks a layer into an empty directory. Returns the SHA-256 and the size of the archive without compression.
pub(crate) fn unpack(input: impl Read, into: &Path, owners: Owners) -> io::Result<(String, u64)> {
    let mut archive = Archive::new(Digesting(decompressed(input)?, Context::new(&SHA256), 0));
    let mut directories = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        let unpacked =
            unpack_entry(&mut entry, into, owners).map_err(doing(format_args!("unpacking {}", path.display())));
        directories.extend(unpacked?);
    }
    // Last, because a mode may forbid writing. A later entry may have taken the place of a directory.
    for (path, mode) in
        directories.into_iter().rev().filter(|(path, _)| fs::canonicalize(path).is_ok_and(|real| real == *path))
    {
        fs::set_permissions(path, Permissions::from_mode(mode))?;
    }
    let mut rest = archive.into_inner();
    io::copy(&mut rest, &mut io::sink())?;
    Ok((hex(rest.1.finish()), rest.2))
}

/// Returns a directory with the mode that it still has to get.
fn unpack_entry(entry: &mut Entry<'_, impl Read>, into: &Path, owners: Owners) -> io::Result<Option<(PathBuf, u32)>> {
    let path = entry.path()?.into_owned();
    let Some(name) = path.file_name() else { return Ok(None) };
    let dir = make_parents(into, &path)?;
    match name.to_str().and_then(|name| name.strip_prefix(REMOVAL)) {
        Some(_) if name == OPAQUE => return hide_lower_layers(&dir, owners).map(|()| None),
        Some("" | "." | "..") => return Err(invalid("it removes no file")),
        Some(removed) => {
            return match rustix::fs::mknodat(CWD, dir.join(removed), FileType::CharacterDevice, Mode::empty(), 0) {
                // This layer has the file anew.
                Ok(()) | Err(rustix::io::Errno::EXIST) => Ok(None),
                Err(errno) => Err(errno.into()),
            };
        }
        None => {}
    }
    let (at, kind, mode) = (dir.join(name), entry.header().entry_type(), entry.header().mode()? & 0o7777);
    match kind {
        EntryType::Directory if fs::symlink_metadata(&at).is_ok_and(|found| found.is_dir()) => {}
        EntryType::Directory => container_runtime::files::remove_file(&at).and_then(|()| fs::create_dir(&at))?,
        EntryType::Link => return hard_link(into, &entry.link_name()?.unwrap_or_default(), &at).map(|()| None),
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse | EntryType::Symlink => {
            entry.unpack_in(into)?;
        }
        // A sandbox has its own devices.
        _ => return Ok(None),
    }
    let id = |id: io::Result<u64>| id.ok().and_then(|id| u32::try_from(id).ok());
    let (user, group) = (id(entry.header().uid()), id(entry.header().gid()));
    match owners {
        Owners::Unchanged => lchown(&at, user, group)?,
        Owners::Subordinate(ids) => {
            lchown(&at, user.and_then(|id| ids.user_outside(id)), group.and_then(|id| ids.group_outside(id)))?;
        }
        Owners::OneUser => {}
    }
    if kind != EntryType::Symlink && kind != EntryType::Directory {
        fs::set_permissions(&at, Permissions::from_mode(mode))?;
    }
    Ok((kind == EntryType::Directory).then_some((at, mode)))
}

/// Gives a file of the layer another name. The target starts at the root of the image, with or without a slash.
fn hard_link(into: &Path, target: &Path, at: &Path) -> io::Result<()> {
    let missing = || invalid(format_args!("it links to {}, which is no earlier file of its layer", target.display()));
    let original = make_parents(into, target)?.join(target.file_name().ok_or_else(missing)?);
    if !fs::symlink_metadata(&original).is_ok_and(|found| !found.is_dir()) {
        return Err(missing());
    }
    if original == at {
        return Ok(());
    }
    container_runtime::files::remove_file(at)?;
    fs::hard_link(original, at)
}

/// Makes the directory of an entry, following no link.
fn make_parents(into: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut dir = into.to_owned();
    for part in path.parent().into_iter().flat_map(Path::components) {
        match part {
            Component::Normal(name) => dir.push(name),
            Component::RootDir | Component::CurDir => continue,
            Component::ParentDir | Component::Prefix(_) => return Err(invalid("it leads out of the layer")),
        }
        match fs::symlink_metadata(&dir) {
            Ok(found) if found.is_dir() => {}
            Ok(_) => return Err(invalid("it is below a link or a file")),
            Err(_) => fs::create_dir(&dir).and_then(|()| fs::set_permissions(&dir, Permissions::from_mode(0o755)))?,
        }
    }
    Ok(dir)
}

/// Overlays of root read the first attribute, and those in a user namespace the second.
fn hide_lower_layers(dir: &Path, owners: Owners) -> io::Result<()> {
    let set = |name| rustix::fs::setxattr(dir, name, b"y", XattrFlags::empty());
    let is_trusted = owners == Owners::Unchanged && set("trusted.overlay.opaque").is_ok();
    Ok(set("user.overlay.opaque").or_else(|errno| if is_trusted { Ok(()) } else { Err(errno) })?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// An entry with any bytes as its name; a link has a target.
    fn append(archive: &mut tar::Builder<Vec<u8>>, name: &str, kind: EntryType, target: &Path) {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(0o750);
        header.set_size(0);
        header.set_link_name(target).unwrap();
        header.set_cksum();
        archive.append(&header, io::empty()).unwrap();
    }

    #[test]
    fn the_target_of_a_hard_link_starts_at_the_root_of_the_image() {
        use std::os::unix::fs::MetadataExt as _;
        let unpacked = |target: &str| {
            let layer = tempfile::tempdir().unwrap();
            let mut archive = tar::Builder::new(Vec::new());
            append(&mut archive, "bin/tool", EntryType::Regular, Path::new("unused"));
            append(&mut archive, "sbin/alias", EntryType::Link, Path::new(target));
            unpack(&archive.into_inner().unwrap()[..], layer.path(), Owners::OneUser).map(|_| layer)
        };
        for target in ["bin/tool", "/bin/tool", "./bin/tool"] {
            let layer = unpacked(target).unwrap();
            let inode = |name| fs::metadata(layer.path().join(name)).unwrap().ino();
            assert_eq!(inode("sbin/alias"), inode("bin/tool"), "{target}");
        }
        let error = unpacked("/bin/sh").unwrap_err().to_string();
        assert!(error.contains("/bin/sh, which is no earlier file of its layer"), "{error}");
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(200) })]

        #[test]
        fn no_archive_changes_anything_outside_of_its_layer(
            entries in prop::collection::vec((
                "/?(a|b|\\.\\.|\\.wh\\.a|\\.wh\\.\\.\\.|kept)(/(a|kept|\\.\\.|\\.wh\\.kept|\\.wh\\.\\.wh\\.\\.opq)){0,2}",
                prop::sample::select(vec![EntryType::Regular, EntryType::Directory, EntryType::Symlink, EntryType::Link]),
                prop::sample::select(vec!["", "kept"]),
            ), 1..6),
        ) {
            let top = tempfile::tempdir().unwrap();
            let (layer, kept) = (top.path().canonicalize().unwrap().join("layer"), top.path().join("kept"));
            fs::create_dir(&layer).unwrap();
            fs::write(&kept, "kept").unwrap();
            let modes = || [top.path(), &kept].map(|path| fs::metadata(path).unwrap().permissions());
            let (before, mut archive) = (modes(), tar::Builder::new(Vec::new()));
            for (name, kind, target) in &entries {
                append(&mut archive, name, *kind, &top.path().join(target));
            }
            // It may be refused.
            let _ = unpack(&archive.into_inner().unwrap()[..], &layer, Owners::OneUser);
            prop_assert_eq!(fs::read_dir(top.path()).unwrap().count(), 2);
            prop_assert_eq!((fs::read_to_string(&kept).unwrap(), modes()), ("kept".to_owned(), before));
        }
    }
}
