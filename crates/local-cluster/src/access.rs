//! Access to a local cluster. Programs of its user need no token: servers ask the kernel whose they are. If it does not
//! say, they send the [owner's token](owner_token). The processes of the cluster call through [links](crate::link), and need one.
//! Servers make theirs from the authority, and the launcher makes those of agents.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use access::same_machine::{self, OVERFLOW_USER};
use access::{Authority, Grant, Role, Token, owner_token, private_file};
use anyhow::Context as _;
use faults::ProcessName;
use rustix::process::geteuid;

use crate::Refused;
use crate::data_loss::Survey;
use crate::layout::{ClusterFile, Layout};

/// The variable in which `sudo` names the user who typed it.
const SUDO_VARIABLE: &str = "SUDO_UID";
pub(crate) const ROOT: u32 = 0;
/// Others may pass to a path that they know.
const PASSAGE: u32 = 0o011;

/// The users whose programs may do everything, besides those of root: the present user, and the one who typed `sudo`.
pub(crate) fn trusted_users() -> Vec<u32> {
    let typed = std::env::var(SUDO_VARIABLE).ok().and_then(|user| user.parse().ok());
    trusted_with(geteuid().as_raw(), typed)
}

fn trusted_with(own: u32, typed_sudo: Option<u32>) -> Vec<u32> {
    let other = typed_sudo.filter(|user| own == ROOT && ![ROOT, OVERFLOW_USER].contains(user));
    [own].into_iter().chain(other).collect()
}

/// Lets the user who typed `sudo` through to the description of the cluster, if the directory belongs to root.
pub(crate) fn let_sudo_user_in(data_dir: &Path) -> io::Result<()> {
    let metadata = fs::metadata(data_dir)?;
    let mode = metadata.mode() | PASSAGE;
    if trusted_users().len() == 1 || metadata.uid() != ROOT || mode == metadata.mode() {
        return Ok(());
    }
    fs::set_permissions(data_dir, Permissions::from_mode(mode & 0o7777))
}

/// Refuses a command of a user to whom the cluster does not belong.
pub(crate) fn refusal_of_stranger(layout: &Layout) -> Option<Refused> {
    let own = geteuid().as_raw();
    let found = fs::metadata(layout.cluster_file()).or_else(|_| fs::metadata(layout.root()));
    let owner = found.ok()?.uid();
    (owner != own && own != ROOT).then(|| {
        Refused::new(belongs_to(layout.root(), owner))
            .hint(format!("run this as user {owner}, or start your own cluster"))
    })
}

/// The sentence that names the owner of a cluster.
pub(crate) fn belongs_to(data_dir: &Path, owner: u32) -> String {
    format!("the cluster in {} belongs to user {owner}, and you are user {}", data_dir.display(), geteuid().as_raw())
}

/// The credentials of the processes of a cluster.
#[derive(Debug)]
pub(crate) struct Access {
    file: PathBuf,
    authority: Authority,
    trusted_users: Vec<u32>,
}

impl Access {
    /// Reads the authority of a cluster whose servers do not run, or makes one.
    pub(crate) fn open(layout: &Layout, file: &ClusterFile) -> anyhow::Result<Self> {
        let path = layout.authority();
        if !path.exists()
            && let Some(survivor) = Survey::of(layout, file).survivor
            && let Some(known) = survivor.server.end().state.access.authorities.first()
        {
            // The file was removed, and the servers know the authority, too.
            private_file::save(&path, known.pem.as_str()).with_context(|| format!("writing {}", path.display()))?;
        }
        let authority = Authority::load_or_create(&path).with_context(|| format!("reading {}", path.display()))?;
        let trusted_users = trusted_users();
        let token = layout.root().join(owner_token::FILE);
        // The user who typed `sudo` is the last one, and root can read any file.
        let written = match (same_machine::check(), trusted_users.last()) {
            (Err(_), Some(&user)) => owner_token::save(&token, &authority, user),
            _ => container_runtime::files::remove_file(&token),
        };
        written.with_context(|| format!("writing {}", token.display()))?;
        Ok(Self { file: path, authority, trusted_users })
    }

    /// The flags that a server or an agent needs. The token of an agent is written before it starts.
    pub(crate) fn arguments(&mut self, layout: &Layout, name: ProcessName) -> anyhow::Result<Vec<OsString>> {
        self.follow_rotation()?;
        let mut arguments: Vec<OsString> = Vec::new();
        match name {
            ProcessName::Server(_) => {
                arguments.extend(["--authority".into(), self.file.clone().into()]);
                for user in &self.trusted_users {
                    arguments.extend(["--trust-user".into(), user.to_string().into()]);
                }
                arguments.push("--require-tokens".into());
            }
            ProcessName::Node(_) => {
                let path = layout.token(name);
                self.write_token(name, &layout.process_dir(name), &path)
                    .with_context(|| format!("writing {}", path.display()))?;
                arguments.extend(["--token-file".into(), path.into()]);
            }
        }
        Ok(arguments)
    }

    /// Writes the token of a node, unless the file has one that the cluster has made. That one counts also after those of
    /// launchers were revoked.
    fn write_token(&self, node: ProcessName, directory: &Path, path: &Path) -> io::Result<()> {
        let key = self.authority.token_key();
        let grant = Grant { role: Role::Node, name: node.to_string(), number: 0, expires_at_s: 0 };
        let saved = private_file::load(path)?.and_then(|text| text.trim().parse::<Token>().ok());
        // The launcher's own is not written again either, so that an agent starts on a full disk.
        let is_kept = |saved: &Grant| *saved == grant || (saved.number != 0 && saved.name == grant.name);
        if saved.is_some_and(|token| is_kept(&token.grant) && token.is_signed_with(key)) {
            return Ok(());
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        private_file::save(path, &grant.sign(&self.authority.fingerprint(), key))
    }

    /// Servers replace the file when the authority is rotated. If it was removed, they go on with the one that they know, and so
    /// does this launcher.
    fn follow_rotation(&mut self) -> anyhow::Result<()> {
        let known = self.authority.to_pem();
        let read = private_file::load_or_create(&self.file, || Ok(known.to_owned()));
        let context = || format!("reading {}", self.file.display());
        self.authority = Authority::from_pem(&read.with_context(context)?).with_context(context)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_who_typed_sudo_is_trusted_by_clusters_of_root() {
        for (own, typed, expected) in [
            (1000, None, vec![1000]),
            (0, None, vec![0]),
            (0, Some(1000), vec![0, 1000]),
            (0, Some(0), vec![0]),
            (0, Some(OVERFLOW_USER), vec![0]),
            // `sudo -u` leaves the variable, and the user has not become root.
            (1001, Some(1000), vec![1001]),
        ] {
            assert_eq!(trusted_with(own, typed), expected, "user {own}, sudo by {typed:?}");
        }
    }

    #[test]
    fn an_agent_has_a_private_token_of_the_newest_authority() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let file = ClusterFile::new(&layout).unwrap();
        let mut access = Access::open(&layout, &file).unwrap();
        let node = ProcessName::Node(7);
        let mut token = || -> Token {
            let arguments = access.arguments(&layout, node).unwrap();
            assert_eq!(arguments, [OsString::from("--token-file"), layout.token(node).into()]);
            fs::read_to_string(layout.token(node)).unwrap().parse().unwrap()
        };
        let authority = || Authority::load_or_create(&layout.authority()).unwrap();
        let (first, made) = (token(), authority());
        assert_eq!((first.grant.role, first.grant.name.as_str(), first.grant.number), (Role::Node, "n7", 0));
        assert!(first.is_signed_with(made.token_key()));

        fs::remove_file(layout.authority()).unwrap();
        assert_eq!(token().fingerprint, made.fingerprint(), "the servers still know it");
        let next = Authority::generate().unwrap();
        private_file::save(&layout.authority(), next.to_pem()).unwrap();
        assert!(token().is_signed_with(next.token_key()));
        let grant = Grant { role: Role::JoinNode, name: "n7".to_owned(), number: 5, expires_at_s: 0 };
        private_file::save(&layout.token(node), &grant.sign(&next.fingerprint(), next.token_key())).unwrap();
        assert_eq!(token().grant, grant, "a person has put it there");
        private_file::save(&layout.token(node), &grant.sign(&made.fingerprint(), made.token_key())).unwrap();
        assert_eq!(token().grant.number, 0, "the authority of the other one has gone");
        for path in [layout.authority(), layout.token(node)] {
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600, "{}", path.display());
        }
        let contents = layout.contents(&file);
        assert!(contents.contains(&layout.authority()), "it is removed with the cluster");
    }
}
