//! The kubeconfig files of the user, found and changed by the rules of kubectl.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use access::private_file;
use anyhow::{Context as _, ensure};
use console::error::CliError;
use local_cluster::kubeconfig::Kubeconfig;
use local_cluster::shell_word;

/// How long another program may hold the lock of a file. kubectl holds it only while it writes.
const LOCK_WAIT: Duration = Duration::from_secs(2);
const LOCK_POLL: Duration = Duration::from_millis(20);
/// How many symbolic links are followed, as in Linux.
const LINKS_MAX: usize = 40;

/// The files that kubectl reads, in its order.
#[derive(Debug)]
pub(crate) struct UserFiles(Vec<PathBuf>);

impl UserFiles {
    /// The files in `KUBECONFIG`, or else `~/.kube/config`.
    pub(crate) fn from_environment() -> Self {
        Self::new(std::env::var_os("KUBECONFIG"), std::env::home_dir())
    }

    /// The same, and `~/.kube/config` in any case: `KUBECONFIG` may have been set after a merge.
    pub(crate) fn with_home() -> Self {
        let Self(mut paths) = Self::from_environment();
        let home = Self::new(None, std::env::home_dir()).0.pop();
        paths.extend(home.filter(|path| !paths.contains(path)));
        Self(paths)
    }

    fn new(variable: Option<OsString>, home: Option<PathBuf>) -> Self {
        Self(match variable.filter(|list| !list.is_empty()) {
            Some(list) => std::env::split_paths(&list).filter(|path| !path.as_os_str().is_empty()).collect(),
            None => home.map(|home| home.join(".kube/config")).into_iter().collect(),
        })
    }

    /// The file to which kubectl writes new entries and the current context: the first that exists, or else the last.
    pub(crate) fn default_file(&self) -> Result<&Path, CliError> {
        let found = self.0.iter().find(|path| path.exists()).or(self.0.last());
        let unknown = || CliError::refused("there is no kubeconfig to merge into").hint("export KUBECONFIG=FILE");
        found.map(PathBuf::as_path).ok_or_else(unknown)
    }

    /// The file to which kubectl writes this context: the first that has it, or else the default one.
    pub(crate) fn file_for(&self, context: &str) -> Result<PathBuf, CliError> {
        let found =
            self.mentioning(context)?.into_iter().find(|(_, config)| config.contexts().any(|name| name == context));
        found.map_or_else(|| self.default_file().map(Path::to_owned), |(path, _)| Ok(path))
    }

    /// The files in which a name occurs. The others are not parsed, so their mistakes do not matter.
    pub(crate) fn mentioning(&self, name: &str) -> Result<Vec<(PathBuf, Kubeconfig)>, CliError> {
        let mut found = Vec::new();
        for path in self.0.iter().filter(|path| path.is_file()) {
            let text = match access::text_file::read(path) {
                Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
                // No merge of this user can have written it.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => continue,
                Err(error) => return Err(CliError::refused(format!("reading {}: {error}", path.display()))),
            };
            if text.contains(name) {
                found.push((path.clone(), Kubeconfig::parse(&path.display().to_string(), &text)?));
            }
        }
        Ok(found)
    }
}

/// Takes all rights on a file from its group and from others. Returns whether they had any.
pub(crate) fn make_private(path: &Path) -> anyhow::Result<bool> {
    const OF_OTHERS: u32 = 0o077;
    // An edit creates a missing file with the right mode, and refuses one that is not regular.
    let mode = fs::metadata(path).ok().filter(fs::Metadata::is_file).map_or(0, |metadata| metadata.mode());
    if mode & OF_OTHERS == 0 {
        return Ok(false);
    }
    let changed = fs::set_permissions(path, fs::Permissions::from_mode(mode & !OF_OTHERS));
    changed.with_context(|| format!("closing {} to other users", path.display()))?;
    Ok(true)
}

/// Changes a file under kubectl's lock, or creates it. Its mode, its owner and symbolic links to it stay. Blocks the thread.
pub(crate) fn edit(path: &Path, change: impl FnOnce(&mut Kubeconfig)) -> Result<(), CliError> {
    if path.exists() && !path.is_file() {
        let text = format!("cannot write a kubeconfig to {}: it is not a regular file", path.display());
        return Err(CliError::refused(text).hint("export KUBECONFIG=FILE"));
    }
    let lock = lock(path)?;
    let rewritten = rewrite(path, change);
    let unlocked = fs::remove_file(&lock).with_context(|| format!("removing {}", lock.display()));
    Ok(rewritten.and(unlocked)?)
}

/// Creates the lock file of a kubeconfig, and returns its path.
fn lock(path: &Path) -> Result<PathBuf, CliError> {
    let mut name = path.as_os_str().to_owned();
    name.push(".lock");
    let lock = PathBuf::from(name);
    if let Some(directory) = lock.parent() {
        fs::create_dir_all(directory).with_context(|| format!("creating {}", directory.display()))?;
    }
    let deadline = Instant::now() + LOCK_WAIT;
    loop {
        match File::create_new(&lock) {
            Ok(_) => return Ok(lock),
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(CliError::refused(format!("creating {}: {error}", lock.display())));
            }
            Err(_) if Instant::now() >= deadline => {
                return Err(CliError::refused(format!("another program has locked {}", path.display()))
                    .hint(format!("if none is changing it: rm {}", shell_word(&lock))));
            }
            Err(_) => std::thread::sleep(LOCK_POLL),
        }
    }
}

fn rewrite(path: &Path, change: impl FnOnce(&mut Kubeconfig)) -> anyhow::Result<()> {
    let target = follow_links(path)?;
    let reading = || format!("reading {}", path.display());
    let text = private_file::load(&target).with_context(reading)?;
    let metadata = text.is_some().then(|| fs::metadata(&target)).transpose().with_context(reading)?;
    let before = Kubeconfig::parse(&path.display().to_string(), &text.unwrap_or_default())?;
    let mut config = before.clone();
    change(&mut config);
    if config == before {
        return Ok(());
    }
    let text = config.to_yaml()?;
    let fill = |file: &mut File| {
        if let Some(old) = &metadata {
            let new = file.metadata()?;
            if (new.uid(), new.gid()) != (old.uid(), old.gid()) {
                fchown(&*file, Some(old.uid()), Some(old.gid()))?;
            }
            file.set_permissions(old.permissions())?;
        }
        file.write_all(text.as_bytes())
    };
    private_file::save_with(&target, fill).with_context(|| format!("writing {}", path.display()))
}

/// The file that a path leads to. Unlike with `fs::canonicalize`, it need not exist.
fn follow_links(path: &Path) -> anyhow::Result<PathBuf> {
    let mut target = path.to_owned();
    for _ in 0..LINKS_MAX {
        if target.is_symlink() {
            let next = fs::read_link(&target).with_context(|| format!("reading {}", target.display()))?;
            target.pop();
            target.push(next);
        }
    }
    ensure!(!target.is_symlink(), "{} leads through too many symbolic links", path.display());
    Ok(target)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_context_goes_to_the_file_that_kubectl_would_write() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("broken"), "a: [").unwrap();
        fs::write(dir.path().join("empty"), "").unwrap();
        let in_utf16 = "\u{feff}contexts: [{name: ours}]".encode_utf16().flat_map(u16::to_le_bytes);
        fs::write(dir.path().join("has"), in_utf16.collect::<Vec<_>>()).unwrap();
        for (names, expected) in [
            (&[][..], ".kube/config"),
            (&["missing"], "missing"),
            (&["missing", "absent"], "absent"),
            (&["missing", "empty", "broken"], "empty"),
            (&["empty", "has"], "has"),
        ] {
            let variable = std::env::join_paths(names.iter().map(|name| dir.path().join(name))).unwrap();
            let files = UserFiles::new(Some(variable), Some(dir.path().to_owned()));
            assert_eq!(files.file_for("ours").unwrap(), dir.path().join(expected), "{names:?}");
        }
        assert!(UserFiles::new(None, None).file_for("ours").is_err());
    }

    #[test]
    fn an_edit_keeps_links_and_the_mode() {
        let dir = tempfile::tempdir().unwrap();
        let (link, real) = (dir.path().join("link"), dir.path().join("real"));
        let mode = || fs::metadata(&real).unwrap().mode() & 0o777;
        symlink("real", &link).unwrap();
        edit(&link, |config| config.select("one")).unwrap();
        assert_eq!(mode(), 0o600);
        fs::set_permissions(&real, fs::Permissions::from_mode(0o640)).unwrap();
        edit(&link, |config| config.select("two")).unwrap();
        assert_eq!(mode(), 0o640);
        assert_eq!([make_private(&link).unwrap(), make_private(&link).unwrap()], [true, false]);
        assert_eq!(mode(), 0o600);
        assert!(link.is_symlink() && fs::read_to_string(&real).unwrap().contains("two"));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2, "the lock is removed");
    }

    #[test]
    fn a_locked_or_invalid_file_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let (path, lock) = (dir.path().join("config"), dir.path().join("config.lock"));
        let refusal = |path: &Path| edit(path, |config| config.select("one")).unwrap_err().message;
        fs::write(&path, "kind: Pod").unwrap();
        assert!(refusal(&path).contains("is not a kubeconfig") && !lock.exists());
        fs::write(&lock, "").unwrap();
        assert!(refusal(&path).contains("has locked") && lock.exists());
        assert_eq!(fs::read_to_string(&path).unwrap(), "kind: Pod");
        assert!(refusal(dir.path()).contains("not a regular file"));
    }
}
