//! A server that begins a cluster by itself: at its first start it draws the id of the cluster, and makes the authority and
//! the token of the administrator. Its directory keeps them, so that the same command line starts it again.

use crate::cluster::bootstrap::member_id::{check_empty, load, take_owner};
use crate::engine::forward::random_id;
use crate::storage::data_dir::open_dir;
use crate::{ServerConfig, ServerError};
use access::{Authority, Grant, Role, authority, private_file};
use domain::access::ADMINISTRATOR;
use journal::Ledger;
use server_store::Owner;
use std::path::Path;

/// The file with the id of the cluster that this server has begun. It is written last: without it, the next start begins anew.
pub(crate) const BEGUN: &str = "begun";
/// The file with the token of the administrator.
pub(crate) const ADMIN_TOKEN: &str = "admin-token";

/// The number of the server that begins a cluster.
const FIRST: u64 = 1;

/// Whether the server of this directory has begun a cluster by itself.
pub(crate) fn has_begun(data_dir: &Path) -> Result<bool, ServerError> {
    Ok(load(data_dir, BEGUN)?.is_some())
}

/// Completes the configuration of such a server. An empty directory becomes that of a new cluster.
pub(crate) fn bootstrap(mut config: ServerConfig) -> Result<ServerConfig, ServerError> {
    let data_dir = config.data_dir.clone();
    let cluster = match load(&data_dir, BEGUN)? {
        Some(cluster) => cluster,
        None => begin(&config)?,
    };
    take_owner(&mut config, Owner { server: FIRST, cluster })?;
    config.founders = vec![FIRST];
    config.peers.insert(FIRST, config.own_address());
    config.join.clear();
    config.access.requires_tokens = true;
    Ok(config)
}

/// Makes everything that a new cluster needs, and returns its id.
fn begin(config: &ServerConfig) -> Result<String, ServerError> {
    let data_dir = &config.data_dir;
    if load(data_dir, server_store::JOINING_FILE)?.is_some() {
        let why = "it has asked a cluster, and has no answer yet: start it with --join again".to_owned();
        return Err(ServerError::NotAdded { why });
    }
    // Locked until the end, so that no other server begins here at the same time.
    let disk = open_dir(data_dir)?;
    check_empty(data_dir)?;
    let authority = config.access.authority.clone().unwrap_or_else(|| data_dir.join(authority::FILE));
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| ServerError::Directory { path, source }
    };
    let authority = Authority::load_or_create(&authority).map_err(failed(&authority))?;
    let administrator = Grant { role: Role::Admin, name: ADMINISTRATOR.to_owned(), number: 0, expires_at_s: 0 };
    let token = administrator.sign(&authority.fingerprint(), authority.token_key());
    let path = data_dir.join(ADMIN_TOKEN);
    private_file::save(&path, &format!("{token}\n")).map_err(failed(&path))?;
    let cluster = random_id().map_err(ServerError::System)?;
    Ledger::open(disk, BEGUN)?.save(cluster.as_bytes())?;
    tell(config, &cluster, &path);
    Ok(cluster)
}

/// Says what to do next.
fn tell(config: &ServerConfig, cluster: &str, token: &Path) {
    let (address, token) = (config.own_address(), token.display());
    tracing::info!(cluster, "this server begins a new cluster");
    tracing::info!(
        "the token of its administrator is in {token}. To use it here: export HOLDFAST_CLUSTER={address} HOLDFAST_TOKEN_FILE={token}"
    );
    tracing::info!(
        "to add a server, type `holdfast token create --join server` here, and on the other machine, with that token in \
         HOLDFAST_TOKEN: holdfast server --join {address} --listen HOST:PORT --data-dir DIR"
    );
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use access::Token;
    use std::collections::BTreeMap;

    fn unnamed(data_dir: &Path) -> ServerConfig {
        let config = ServerConfig::new(0, ([127, 0, 0, 1], 7000).into(), data_dir.to_owned(), BTreeMap::new(), "");
        config.check().unwrap();
        config
    }

    #[test]
    fn a_first_server_keeps_what_it_chose() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let first = bootstrap(unnamed(path)).unwrap();
        assert_eq!((first.id, first.founders.as_slice(), first.cluster_id.len()), (1, [1].as_slice(), 32));
        assert!(first.access.requires_tokens);
        first.check().unwrap();
        let authority = Authority::load_or_create(&path.join(authority::FILE)).unwrap();
        let token: Token = std::fs::read_to_string(path.join(ADMIN_TOKEN)).unwrap().trim().parse().unwrap();
        assert!(token.is_signed_with(authority.token_key()) && token.grant.role == Role::Admin);

        // The administrator has taken it away.
        std::fs::remove_file(path.join(ADMIN_TOKEN)).unwrap();
        assert_eq!(bootstrap(unnamed(path)).unwrap().cluster_id, first.cluster_id);
        assert!(!path.join(ADMIN_TOKEN).exists());
    }

    #[test]
    fn a_first_start_that_was_interrupted_is_repeated_at_any_point() {
        let whole = tempfile::tempdir().unwrap();
        bootstrap(unnamed(whole.path())).unwrap();
        for written in
            [&[][..], &[authority::FILE], &[authority::FILE, ADMIN_TOKEN], &[authority::FILE, ADMIN_TOKEN, "begun.new"]]
        {
            let directory = tempfile::tempdir().unwrap();
            for name in written {
                let from = whole.path().join(name.trim_end_matches(".new"));
                std::fs::copy(from, directory.path().join(name)).unwrap();
            }
            let config = bootstrap(unnamed(directory.path())).unwrap();
            assert_eq!(bootstrap(unnamed(directory.path())).unwrap().cluster_id, config.cluster_id, "{written:?}");
        }
    }
}
