//! Unpacks an untrusted archive. Only regular files and directories are extracted, so no path can escape the target directory.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, ensure};
use flate2::read::GzDecoder;

const BYTES_MAX: u64 = 256 << 20;
const ENTRIES_MAX: usize = 10_000;
/// The most directories in an archive, including those that occur only in the paths of files.
const DIRECTORIES_MAX: usize = 1_000;
const PATH_BYTES_MAX: usize = 1_024;
const DEPTH_MAX: usize = 32;
/// The limit for all headers of one entry, which the tar library reads into memory.
const HEADER_BYTES_MAX: u64 = 8 << 10;

/// Fails when more than `left` bytes are read.
struct Limited<'a, R> {
    inner: R,
    left: &'a Cell<u64>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        let too_long = || io::Error::other(format!("a header has more than {} KiB", HEADER_BYTES_MAX >> 10));
        self.left.set(self.left.get().checked_sub(count as u64).ok_or_else(too_long)?);
        Ok(count)
    }
}

/// Writes the content of the archive's only top directory to `root`, which must not exist.
pub(super) fn unpack(packed: impl Read, root: &Path) -> anyhow::Result<()> {
    fs::create_dir(root)?;
    read(packed, BYTES_MAX, &mut |path, file| write(file, &root.join(path)))
}

/// A plain file of an archive.
#[expect(missing_debug_implementations, reason = "its reader has none")]
pub struct PackedFile<'a> {
    pub content: &'a mut dyn Read,
    pub size: u64,
    is_executable: bool,
}

/// A callback that receives each path in an archive and, for a file, its content. The callback must read the content to the end.
pub type Visitor<'a> = dyn FnMut(&Path, Option<PackedFile<'_>>) -> anyhow::Result<()> + 'a;

/// Visits everything below the archive's single top directory. It fails if the files have more than `bytes_max` in all.
pub fn read(packed: impl Read, bytes_max: u64, visit: &mut Visitor<'_>) -> anyhow::Result<()> {
    let left = Cell::new(HEADER_BYTES_MAX);
    let mut archive = tar::Archive::new(Limited { inner: GzDecoder::new(packed.take(BYTES_MAX)), left: &left });
    let mut first_top = None;
    let mut dirs = BTreeSet::new();
    let mut bytes = 0_u64;
    for (index, entry) in archive.entries()?.enumerate() {
        let mut entry = entry?;
        let (top, path) = split(&entry.path()?)?;
        ensure!(*first_top.get_or_insert_with(|| top.clone()) == top, "expected all files in one directory");
        ensure!(index < ENTRIES_MAX, "it has more than {ENTRIES_MAX} files");
        let is_file = !entry.header().entry_type().is_dir();
        dirs.extend(path.ancestors().skip(is_file.into()).map(Path::to_owned));
        ensure!(dirs.len() <= DIRECTORIES_MAX, "it has more than {DIRECTORIES_MAX} directories");
        bytes = bytes.saturating_add(entry.size());
        ensure!(bytes <= bytes_max, "its files have more than {} MiB", bytes_max >> 20);
        left.set(entry.size());
        visit_entry(&mut entry, &path, visit).with_context(|| top.join(&path).display().to_string())?;
        left.set(HEADER_BYTES_MAX);
    }
    // Read past the tar padding, so that the gzip checksum after it is verified.
    io::copy(&mut archive.into_inner().inner.take(bytes_max - bytes), &mut io::sink())?;
    Ok(())
}

/// Returns the top directory of a path, and the rest.
fn split(path: &Path) -> anyhow::Result<(PathBuf, PathBuf)> {
    ensure!(path.as_os_str().len() <= PATH_BYTES_MAX, "a path has more than {PATH_BYTES_MAX} bytes");
    let mut parts = path.components().filter(|part| *part != Component::CurDir);
    let is_plain = parts.clone().all(|part| matches!(part, Component::Normal(_)));
    ensure!(is_plain, "{} leads out of the archive", path.display());
    ensure!(parts.clone().count() <= DEPTH_MAX, "a path has more than {DEPTH_MAX} parts");
    Ok((parts.next().into_iter().collect(), parts.collect()))
}

fn visit_entry(entry: &mut tar::Entry<'_, impl Read>, path: &Path, visit: &mut Visitor<'_>) -> anyhow::Result<()> {
    let kind = entry.header().entry_type();
    if kind.is_dir() {
        return visit(path, None);
    }
    ensure!(kind.is_file(), "expected a plain file or a directory");
    let size = entry.size();
    let is_executable = entry.header().mode()? & 0o100 != 0;
    let mut content = entry.take(size);
    visit(path, Some(PackedFile { content: &mut content, size, is_executable }))?;
    ensure!(content.limit() == 0, "it is cut off");
    Ok(())
}

fn write(packed: Option<PackedFile<'_>>, path: &Path) -> anyhow::Result<()> {
    let Some(packed) = packed else { return Ok(fs::create_dir_all(path)?) };
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let mode = if packed.is_executable { 0o755 } else { 0o644 };
    io::copy(packed.content, &mut File::options().write(true).create_new(true).mode(mode).open(path)?)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::unix::fs::PermissionsExt as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use proptest::prelude::*;

    use super::*;

    /// Builds a tar entry. Long content is truncated.
    fn entry(path: &str, kind: u8, size: u64) -> Vec<u8> {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_entry_type(tar::EntryType::new(kind));
        header.set_link_name("..").unwrap();
        header.set_size(size);
        header.set_mode(0o6777);
        header.set_cksum();
        [&header.as_bytes()[..], &vec![b'a'; usize::try_from(size.min(1 << 15)).unwrap().next_multiple_of(512)]]
            .concat()
    }

    fn packed(tar: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(tar).unwrap();
        encoder.finish().unwrap()
    }

    /// Unpacks `bytes`, and asserts that only regular files were created, all inside the target directory.
    fn unpacked(bytes: &[u8]) -> Result<(), String> {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("1/2/3/4/root");
        fs::create_dir_all(root.parent().unwrap()).unwrap();
        let outcome = unpack(bytes, &root).map_err(|error| format!("{error:#}"));
        let mut paths = vec![dir.path().to_owned()];
        while let Some(path) = paths.pop() {
            let found = path.symlink_metadata().unwrap();
            assert!(path.starts_with(&root) || root.starts_with(&path), "{path:?}");
            if found.is_dir() {
                paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            } else {
                assert!(found.is_file() && found.permissions().mode() & 0o7022 == 0, "{path:?}");
            }
        }
        outcome
    }

    #[test]
    fn each_limit_has_its_sentence() {
        let file = entry("a/b/c", b'0', 20_000);
        assert_eq!(unpacked(&packed(&[entry("./a/", b'5', 0), file.clone()].concat())), Ok(()));
        for (tar, reason) in [
            (entry("a/../../b", b'0', 1), "leads out"),
            (entry("/a/b", b'0', 1), "leads out"),
            (entry("a/b", b'2', 0), "expected a plain file"),
            (entry("a/b", b'1', 0), "expected a plain file"),
            (entry("a/b", b'0', 1 << 40), "more than 256 MiB"),
            (entry("a/b", b'0', 1 << 20), "cut off"),
            (entry("a/b", b'L', 1 << 30), "a header has more"),
            (entry("a/b", b'x', 1 << 30), "a header has more"),
            ([entry("a/b", b'L', 2_000), file.clone()].concat(), "1024 bytes"),
            (entry(&"a/".repeat(40), b'5', 0), "32 parts"),
            (entry("a/b", b'5', 0).repeat(10_002), "10000 files"),
            (
                (0..100).flat_map(|top| entry(&format!("a/{top}{}", "/d".repeat(20)), b'0', 0)).collect(),
                "1000 directories",
            ),
            (file.repeat(2), "exists"),
            ([file, entry("b/c", b'0', 0)].concat(), "one directory"),
        ] {
            let error = unpacked(&packed(&tar)).unwrap_err();
            assert!(error.contains(reason), "{reason}: {error}");
        }
    }

    proptest! {
        #[test]
        fn a_generated_archive_stays_in_its_directory(
            entries in prop::collection::vec((
                r"a(/(a|b|c|\.|\.\.|)){1,4}",
                prop::sample::select(&b"0000000055123467LKxgS"[..]),
                prop_oneof![4 => Just(0), 4 => 0..2_000_u64, 1 => any::<u64>()],
            ), 0..6),
            damage in any::<Option<(prop::sample::Index, u8)>>(),
        ) {
            let tar: Vec<u8> = entries.iter().flat_map(|(path, kind, size)| entry(path, *kind, *size)).collect();
            let mut bytes = packed(&tar);
            if let Some((place, byte)) = damage {
                *place.get_mut(&mut bytes) = byte;
            }
            prop_assert_ne!(unpacked(&bytes), Err(String::new()));
        }
    }
}
