//! The kubeconfig in the data directory. Only the launcher writes it, so that it has the right owner whichever user's command
//! supplies the token.

mod document;

use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use ::access::private_file;
use anyhow::Context as _;
use faults::ProcessName;

pub use self::document::{Credentials, Kubeconfig};
use crate::layout::{ClusterFile, Layout};
use crate::{Refused, access, shell_word};

/// The name of the main context, of its cluster entry, and of the user of all contexts.
pub const CONTEXT: &str = "holdfast";

/// Sets the main context, which leads to `address`, and a context for each server. Removes those of other servers.
pub fn set_contexts(config: &mut Kubeconfig, address: &str, servers: &[(u64, String)], credentials: &Credentials) {
    config.set_context(CONTEXT, CONTEXT, address, credentials);
    for (id, address) in servers {
        config.set_context(&format!("{CONTEXT}-{}", ProcessName::Server(*id)), CONTEXT, address, credentials);
    }
    let is_removed = |name: &&str| server_of(name).is_some_and(|id| servers.iter().all(|(known, _)| *known != id));
    let removed: Vec<String> = config.contexts().filter(is_removed).map(str::to_owned).collect();
    removed.iter().for_each(|name| config.remove(name));
    if config.current_context().is_none() {
        config.select(CONTEXT);
    }
}

/// The server that a context such as `holdfast-s1` leads to.
fn server_of(context: &str) -> Option<u64> {
    context.strip_prefix(CONTEXT)?.strip_prefix("-s")?.parse().ok()
}

/// Reads the kubeconfig of a cluster, if it has one. Refuses a file that no launcher has written: the data directory may have
/// files of the user.
pub fn read(layout: &Layout) -> anyhow::Result<Option<Kubeconfig>> {
    let path = layout.kubeconfig();
    let text = private_file::load(&path).with_context(|| format!("reading {}", path.display()))?;
    let Some(text) = text else { return Ok(None) };
    let reason = match Kubeconfig::parse(&path.display().to_string(), &text) {
        Ok(config) if config.credentials(CONTEXT).is_some() => return Ok(Some(config)),
        Ok(_) => format!("{} is not the kubeconfig of this cluster: it has no token for \"{CONTEXT}\"", path.display()),
        Err(error) => error.to_string(),
    };
    Err(Refused::new(reason).hint(format!("move or remove {}, then: holdfast kubeconfig", shell_word(&path))).into())
}

/// Whether a path is that of the kubeconfig of any local cluster.
pub fn is_in_data_dir(path: &Path) -> bool {
    let layout = path.parent().and_then(|directory| Layout::open(directory).ok());
    layout.is_some_and(|layout| layout.cluster_file().exists() && layout.kubeconfig().file_name() == path.file_name())
}

/// Whether the data directory has a kubeconfig with nothing but what a launcher has written. While `KUBECONFIG` names it, other tools
/// add their clusters to it.
pub(crate) fn is_only_ours(layout: &Layout) -> bool {
    matches!(read(layout), Ok(Some(config)) if config.names().all(|name| name == CONTEXT || server_of(name).is_some()))
}

/// Writes the present addresses into the kubeconfig, with new credentials or else with those that it has. Keeps the context and
/// the namespaces that the user has selected. Without credentials and without a file, nothing is written.
pub(crate) fn update(layout: &Layout, file: &ClusterFile, credentials: Option<Credentials>) -> anyhow::Result<()> {
    let before = read(layout)?;
    let Some(credentials) = credentials.or_else(|| before.as_ref()?.credentials(CONTEXT)) else { return Ok(()) };
    let address = file.kubernetes.context("the cluster has no stable port")?;
    let servers: Vec<_> = file.servers.iter().map(|(&id, address)| (id, address.to_string())).collect();
    let mut config = before.clone().unwrap_or_default();
    set_contexts(&mut config, &address.to_string(), &servers, &credentials);
    let path = layout.kubeconfig();
    // The user who typed `sudo` has all rights anyway, and runs kubectl without it.
    let owner = access::trusted_users().last().copied();
    let has_owner = std::fs::metadata(&path).is_ok_and(|metadata| Some(metadata.uid()) == owner);
    if has_owner && before.as_ref() == Some(&config) {
        return Ok(());
    }
    let text = config.to_yaml()?;
    private_file::save_with(&path, |new| fchown(&*new, owner, None).and_then(|()| new.write_all(text.as_bytes())))
        .with_context(|| format!("writing {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::ANY_PORT;

    fn fixture() -> anyhow::Result<(tempfile::TempDir, Layout, ClusterFile, Credentials)> {
        let dir = tempfile::tempdir()?;
        let layout = Layout::create(dir.path())?;
        let mut file = ClusterFile::new(&layout)?;
        file.kubernetes = Some(ANY_PORT);
        file.servers.extend([(1, ANY_PORT), (2, ANY_PORT)]);
        Ok((dir, layout, file, Credentials { authority_data: "Q0E=".to_owned(), token: "secret".to_owned() }))
    }

    #[test]
    fn a_kubeconfig_with_a_context_of_the_user_is_not_purged() {
        let (_dir, layout, file, credentials) = fixture().unwrap();
        update(&layout, &file, Some(credentials.clone())).unwrap();
        assert!(layout.contents(&file).contains(&layout.kubeconfig()));
        let mut config = read(&layout).unwrap().unwrap();
        config.set_context("work", "work", "work.example:443", &credentials);
        std::fs::write(layout.kubeconfig(), config.to_yaml().unwrap()).unwrap();
        assert!(!layout.contents(&file).contains(&layout.kubeconfig()));
    }

    #[test]
    fn the_contexts_follow_the_servers_and_the_selection_is_kept() {
        let (_dir, layout, mut file, credentials) = fixture().unwrap();
        update(&layout, &file, None).unwrap();
        assert!(!layout.kubeconfig().exists());
        update(&layout, &file, Some(credentials.clone())).unwrap();
        let mut config = read(&layout).unwrap().unwrap();
        config.select("holdfast-s2");
        std::fs::write(layout.kubeconfig(), config.to_yaml().unwrap()).unwrap();

        file.add_server(ANY_PORT);
        update(&layout, &file, None).unwrap();
        assert_eq!(read(&layout).unwrap().unwrap().current_context(), Some("holdfast-s2"));
        file.remove_server(2);
        update(&layout, &file, None).unwrap();
        let config = read(&layout).unwrap().unwrap();
        assert_eq!(config.contexts().collect::<Vec<_>>(), ["holdfast", "holdfast-s1", "holdfast-s3"]);
        assert_eq!(config.current_context(), Some(CONTEXT));
        assert_eq!(config.credentials(CONTEXT), Some(credentials));
        assert!(layout.contents(&file).contains(&layout.kubeconfig()));
    }

    #[test]
    fn a_file_of_the_user_is_neither_changed_nor_purged() {
        let (_dir, layout, file, credentials) = fixture().unwrap();
        std::fs::write(layout.kubeconfig(), "current-context: work\n").unwrap();
        assert!(update(&layout, &file, Some(credentials)).is_err());
        assert_eq!(std::fs::read_to_string(layout.kubeconfig()).unwrap(), "current-context: work\n");
        assert!(!layout.contents(&file).contains(&layout.kubeconfig()));
    }
}
