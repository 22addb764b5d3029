//! Files with a secret: a token, a backup, or the authority of a cluster. Only their owner can read them, and they are never
//! seen half written.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use crate::text_file;

/// The permissions of such a file.
const MODE: u32 = 0o600;

/// Reads a file. `None` if it does not exist.
///
/// # Errors
/// If it cannot be read, or is no text.
pub fn load(path: &Path) -> io::Result<Option<String>> {
    match fs::read(path) {
        Ok(bytes) => text_file::decode(bytes).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Writes a file, or replaces it. The content is durable when this returns.
///
/// # Errors
/// If the disk refuses it. The file is then as it was.
pub fn save(path: &Path, text: &str) -> io::Result<()> {
    save_with(path, |file| file.write_all(text.as_bytes()))
}

/// The same for content that `fill` writes piece by piece.
///
/// # Errors
/// If the disk refuses it, or `fill` fails. The file is then as it was.
pub fn save_with(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    finish(path, fill, |aside| fs::rename(aside, path))
}

/// Writes a file, unless it exists. Returns its content, which may be that of another process that was faster.
///
/// # Errors
/// If the disk refuses it.
pub fn load_or_create(path: &Path, create: impl FnOnce() -> io::Result<String>) -> io::Result<String> {
    if let Some(text) = load(path)? {
        return Ok(text);
    }
    let text = create()?;
    match finish(path, |file| file.write_all(text.as_bytes()), |aside| fs::hard_link(aside, path)) {
        Ok(()) => Ok(text),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => fs::read_to_string(path),
        Err(error) => Err(error),
    }
}

/// Writes the content into another file, and then lets `name` give it its name.
fn finish(
    path: &Path,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
    name: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let (aside, directory) = (aside(path)?, directory_of(path));
    let written = write(&aside, fill).and_then(|()| name(&aside));
    // After a renaming there is nothing to remove.
    let _ = fs::remove_file(&aside);
    written?;
    File::open(directory)?.sync_all()
}

fn write(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(MODE).open(path)?;
    fill(&mut file)?;
    file.sync_all()
}

/// A hidden name beside the file, which no other writer uses.
fn aside(path: &Path) -> io::Result<PathBuf> {
    static LAST: AtomicU32 = AtomicU32::new(0);
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_string_lossy();
    let number = LAST.fetch_add(1, Ordering::Relaxed);
    let since = std::time::SystemTime::now().duration_since(std::time::SystemTime::UNIX_EPOCH).unwrap_or_default();
    // A process that was killed here may have had the same id.
    Ok(path.with_file_name(format!(".{name}.{}.{number}.{}", std::process::id(), since.as_nanos())))
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_file_is_private_and_replaced_whole() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        assert_eq!(load(&path).unwrap(), None);
        for text in ["one", "two"] {
            save(&path, text).unwrap();
            assert_eq!(load(&path).unwrap().as_deref(), Some(text));
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, MODE);
        }
        assert_eq!(load_or_create(&path, || Ok("three".to_owned())).unwrap(), "two");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1, "nothing else is left");
    }

    #[test]
    fn of_several_creators_one_wins_and_all_have_its_text() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("authority.pem");
        let texts: Vec<String> = std::thread::scope(|scope| {
            let create = |number: usize| load_or_create(&path, || Ok(number.to_string())).unwrap();
            let creators: Vec<_> = (0..8).map(|number| scope.spawn(move || create(number))).collect();
            creators.into_iter().map(|creator| creator.join().unwrap()).collect()
        });
        let kept = load(&path).unwrap().unwrap();
        assert!(texts.iter().all(|text| *text == kept), "{texts:?}");
    }
}
