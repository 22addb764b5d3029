//! Finds out the number of this server, and whether it has data: it is one of the first servers, or gets its number from
//! the running cluster. This happens before any file is opened, so that no server ever votes under a number without the
//! votes and entries that belong to it.

use crate::access::own_authority;
use crate::access::own_tokens::OwnTokens;
use crate::cluster::addresses::Addresses;
use crate::cluster::bootstrap::group;
use crate::cluster::bootstrap::single::{self, ADMIN_TOKEN, BEGUN};
use crate::cluster::peers::Channels;
use crate::engine::forward::{Backoff, is_retryable, random_id};
use crate::storage::backup;
use crate::storage::data_dir::{founders, has_journal, open_dir, owner_of};
use crate::{ServerConfig, ServerError};
use access::dial::DialError;
use access::{Dialer, Role, Token, authority, private_file};
use api::ApiError;
use api::internal::joining_client::JoiningClient;
use api::internal::{JoinServerReply, JoinServerRequest};
use api::reason::{self, NOT_FOUND, SERVERS_CHANGING};
use api::v1::cluster_client::ClusterClient;
use api::v1::{AddMemberReply, AddMemberRequest};
use control_core::founding::{Asker, Holder, Response};
use domain::id::ServerId;
use journal::{DirDisk, Ledger};
use server_store::{DataDirError, FOUNDERS_FILE, JOINING_FILE, OWNER_FILE, Owner};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Code;
use tonic::transport::Endpoint;

/// A new server tries to be added until its cluster answers, because machines start in any order. It warns this often.
const JOIN_PATIENCE: Duration = Duration::from_secs(10);
/// How long one server may take to add another.
const ATTEMPT: Duration = Duration::from_secs(10);
/// How long connecting to a server may take.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// The file with the answer of the cluster to a server that joined it.
const JOINED: &str = "joined";
/// The word after the number in [`JOINED`], if the servers refuse callers without a token.
const CLOSED: &str = "closed";

/// The advice for a server that joins without a token.
const TOKEN_WANTED: &str = "`holdfast token create --join server` makes a token for a new server, which takes it from \
                            HOLDFAST_TOKEN or --token-file";

/// How a server starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// It has data, or a running cluster has added it.
    AsMember,
    /// It is one of the first servers and has no data, so it must not vote before the others have answered.
    AsFounder,
}

/// Whether the server of a data directory has a number already, and needs no token to start.
#[must_use]
pub fn has_number(data_dir: &Path) -> bool {
    [JOINED, BEGUN, OWNER_FILE].iter().any(|name| data_dir.join(name).exists())
}

/// Finds out the number of this server, and completes its configuration.
pub(crate) async fn resolve_identity(config: ServerConfig) -> Result<(ServerConfig, Start), ServerError> {
    if backup::is_interrupted(&config.data_dir) {
        return Err(ServerError::RestoreInterrupted { path: config.data_dir });
    }
    let (mut config, start) = find_number(config).await?;
    // An open cluster needs an authority, too, before it can require tokens.
    config.access.authority.get_or_insert_with(|| config.data_dir.join(authority::FILE));
    Ok((config, start))
}

/// The directory decides. The options count only if it has no number yet.
async fn find_number(mut config: ServerConfig) -> Result<(ServerConfig, Start), ServerError> {
    let owner = load(&config.data_dir, OWNER_FILE)?;
    if single::has_begun(&config.data_dir)? {
        config = single::bootstrap(config)?;
    } else if load(&config.data_dir, JOINED)?.is_some() || (owner.is_none() && !config.join.is_empty()) {
        return Ok((settle_joined(config).await?, Start::AsMember));
    } else if owner.is_none() && config.is_unnamed() {
        config = single::bootstrap(config)?;
    }
    if let Some(text) = owner {
        let owner = Owner::from_text(&text).ok_or_else(|| ServerError::Record(format!("{OWNER_FILE}: {text:?}")))?;
        take_owner(&mut config, owner)?;
        take_founders(&mut config)?;
        return Ok((config, Start::AsMember));
    }
    if has_journal(&config.data_dir) {
        check_owner_not_lost(&config).await?;
        return Ok((config, Start::AsMember));
    }
    Ok((config, Start::AsFounder))
}

/// Takes the number and the cluster from the directory, and refuses options that contradict them.
pub(crate) fn take_owner(config: &mut ServerConfig, owner: Owner) -> Result<(), ServerError> {
    if config.id == 0 {
        config.id = owner.server;
        // Without its own number, a list from the options is incomplete.
        config.founders.clear();
    }
    if config.cluster_id.is_empty() {
        config.cluster_id.clone_from(&owner.cluster);
    }
    let own = owner_of(config);
    if own == owner {
        return Ok(());
    }
    Err(DataDirError::OtherOwner { path: config.data_dir.clone(), owner: owner.to_string(), own: own.to_string() }
        .into())
}

/// Takes the first servers and their addresses from the directory.
fn take_founders(config: &mut ServerConfig) -> Result<(), ServerError> {
    config.first_addresses = founders(config)?;
    config.founders = config.first_addresses.keys().copied().collect();
    if config.founders.is_empty() {
        return Err(ServerError::Unnamed { path: config.data_dir.clone(), owner: owner_of(config).to_string() });
    }
    Ok(())
}

/// Refuses a directory with a journal but no owner if another of the first servers knows that this one has run: the
/// journal may belong to any server. Otherwise its first start was interrupted.
async fn check_owner_not_lost(config: &ServerConfig) -> Result<(), ServerError> {
    let channels = Channels::new(Addresses::new(config), OwnTokens::before_start(config)?);
    for (_, answer) in group::ask_all(config, &channels).await {
        let Ok(Response::HasData(Holder { asker, .. })) = answer else { continue };
        match asker {
            Asker::New => {}
            Asker::HasRun => {
                let (path, name) = (config.data_dir.clone(), ServerId(config.id).name());
                return Err(DataDirError::OwnerGone { path, name }.into());
            }
            Asker::Removed => return Err(DataDirError::Removed { id: config.id }.into()),
        }
    }
    Ok(())
}

/// Uses the number that the cluster assigned before, or requests one.
async fn settle_joined(mut config: ServerConfig) -> Result<ServerConfig, ServerError> {
    let joined = match load(&config.data_dir, JOINED)? {
        Some(text) => Joined::from_text(&text).ok_or_else(|| ServerError::Record(format!("{JOINED}: {text:?}")))?,
        None => {
            let joined = ask_to_join(&config).await?;
            let mut ledger = Ledger::open(open_dir(&config.data_dir)?, JOINED)?;
            ledger.save(joined.to_text().as_bytes())?;
            joined
        }
    };
    take_owner(&mut config, Owner { server: joined.id, cluster: joined.cluster })?;
    config.founders = joined.founders;
    config.access.requires_tokens |= joined.is_closed;
    config.first_addresses = joined.servers;
    Ok(config)
}

/// The ids of the requests of a server that joins.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Ids {
    /// That of the request to be added at an address.
    member: String,
    /// That of the use of a token, which stays the same at another address.
    token: String,
}

impl Ids {
    fn load(config: &ServerConfig) -> Result<Self, ServerError> {
        let Some(known) = load(&config.data_dir, JOINING_FILE)? else {
            check_empty(&config.data_dir)?;
            let id = draw()?;
            return Self { member: id.clone(), token: id }.saved(config);
        };
        let mut words = known.split(' ');
        let (member, address) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let ids = Self { member: member.to_owned(), token: words.next().unwrap_or(member).to_owned() };
        if address == config.own_address() { Ok(ids) } else { ids.for_another_member(config) }
    }

    /// Begins a new request to be added.
    fn for_another_member(self, config: &ServerConfig) -> Result<Self, ServerError> {
        Self { member: draw()?, ..self }.saved(config)
    }

    fn saved(self, config: &ServerConfig) -> Result<Self, ServerError> {
        let Self { member, token } = &self;
        let mut record = format!("{member} {}", config.own_address());
        if token != member {
            record.push(' ');
            record.push_str(token);
        }
        Ledger::open(open_dir(&config.data_dir)?, JOINING_FILE)?.save(record.as_bytes())?;
        Ok(self)
    }
}

fn draw() -> Result<String, ServerError> {
    random_id().map_err(ServerError::System)
}

async fn ask_to_join(config: &ServerConfig) -> Result<Joined, ServerError> {
    let has_token = config.join_token.is_some();
    let dialer = config.join_token.as_deref().map_or_else(|| own_dialer(config), join_token)?;
    let mut ids = Ids::load(config)?;
    let mut backoff = Backoff::new(Instant::now() + JOIN_PATIENCE);
    loop {
        let mut last = String::new();
        for address in &config.join {
            let asked = match has_token {
                true => ask_with_token(config, &dialer, address, &ids).await,
                false => ask(config, &dialer, address, &ids).await,
            };
            match asked {
                Ok(joined) => return Ok(joined),
                Err(status) if is_lasting(&status) => return Err(ServerError::NotAdded { why: message(&status) }),
                Err(status) if status.code() == Code::Unauthenticated && !has_token => {
                    return Err(ServerError::NotAdded { why: format!("{}. {TOKEN_WANTED}", status.message()) });
                }
                // Another change of the servers is in progress, and will end.
                Err(status)
                    if is_retryable(&ApiError::from_status(&status)) || reason::of(&status) == SERVERS_CHANGING =>
                {
                    last = format!("{address}: {}", message(&status));
                }
                // It was added for this request, and has been removed since. A used token is not enough to come back.
                Err(status) if reason::of(&status) == NOT_FOUND && has_token => {
                    let why = "it was added before, and removed: start it with an empty directory and another token";
                    return Err(ServerError::NotAdded { why: why.to_owned() });
                }
                Err(status) if reason::of(&status) == NOT_FOUND => {
                    ids = ids.for_another_member(config)?;
                    last = format!("{address}: {}", status.message());
                }
                Err(status) => return Err(refused(&status)),
            }
        }
        if !backoff.wait().await {
            tracing::warn!(reason = last, "no server has added this one yet");
            backoff = Backoff::new(Instant::now() + JOIN_PATIENCE);
        }
    }
}

/// Connections for the holder of a token with which a server can join.
fn join_token(text: &str) -> Result<Dialer, ServerError> {
    let refuse = |why: String| ServerError::NotAdded { why };
    let token: Token = text.trim().parse().map_err(|error: access::token::NoToken| refuse(error.to_string()))?;
    if token.grant.role != Role::JoinServer {
        let role = token.grant.role.word();
        let why = "a new server needs a join token, as `holdfast token create --join server` prints it";
        return Err(refuse(format!("{why}, and this one has the role {role}")));
    }
    Dialer::new(Some(text)).map_err(|error| refuse(error.to_string()))
}

/// Connections without a join token: to open servers, or to those of a cluster whose authority this one was given in a file.
fn own_dialer(config: &ServerConfig) -> Result<Dialer, ServerError> {
    let authority = if config.access.requires_tokens { own_authority(&config.access)? } else { None };
    Ok(authority.map_or_else(Dialer::default, |authority| Dialer::of_server(config.id, &[authority])))
}

/// Asks a server to add this one.
async fn ask(config: &ServerConfig, dialer: &Dialer, address: &str, ids: &Ids) -> Result<Joined, tonic::Status> {
    let (id, event_level) = (config.id, config.event_level.0);
    let request = AddMemberRequest { address: config.own_address(), id, request_id: ids.member.clone(), event_level };
    let channel = dialer.to(endpoint(address)?).connect_lazy();
    Ok(ClusterClient::new(channel).add_member(request).await?.into_inner().into())
}

/// Asks a server with a token, and keeps the authority of the cluster.
async fn ask_with_token(
    config: &ServerConfig,
    dialer: &Dialer,
    address: &str,
    ids: &Ids,
) -> Result<Joined, tonic::Status> {
    let request = JoinServerRequest {
        request_id: ids.token.clone(),
        member_request_id: ids.member.clone(),
        address: config.own_address(),
        id: config.id,
        event_level: config.event_level.0,
    };
    let channel = dialer.to(endpoint(address)?).connect_lazy();
    let reply = JoiningClient::new(channel).join_server(request).await?.into_inner();
    let path = config.access.authority.clone().unwrap_or_else(|| config.data_dir.join(authority::FILE));
    let saved = private_file::save(&path, &reply.authority);
    saved.map_err(|error| tonic::Status::failed_precondition(format!("writing {}: {error}", path.display())))?;
    Ok(reply.into())
}

fn endpoint(address: &str) -> Result<Endpoint, tonic::Status> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let endpoint = endpoint.map_err(|error| tonic::Status::invalid_argument(format!("{address}: {error}")))?;
    Ok(endpoint.connect_timeout(CONNECT_MAX).timeout(ATTEMPT))
}

pub(crate) fn refused(status: &tonic::Status) -> ServerError {
    ServerError::NotAdded { why: status.message().to_owned() }
}

/// Whether no connection can be opened, and that will not change by itself.
fn is_lasting(status: &tonic::Status) -> bool {
    DialError::behind(status).is_some_and(DialError::is_lasting)
}

/// The message of an error, with the causes that the transport found.
fn message(status: &tonic::Status) -> String {
    if let Some(error) = DialError::behind(status) {
        return error.to_string();
    }
    let mut text = status.message().to_owned();
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

pub(crate) fn load(data_dir: &Path, name: &str) -> Result<Option<String>, ServerError> {
    let ledger: Ledger<DirDisk> = Ledger::open(open_dir(data_dir)?, name)?;
    Ok(ledger.load()?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Refuses a directory with any file: it may belong to another server, or to a former start of this one.
pub(crate) fn check_empty(data_dir: &Path) -> Result<(), ServerError> {
    // Files of an interrupted first start, and those of a new file system, belong to no server.
    let is_interrupted = |name: &str| {
        [authority::FILE, ADMIN_TOKEN, FOUNDERS_FILE].contains(&name)
            || name.strip_suffix(".new").is_some_and(|name| [JOINING_FILE, BEGUN, FOUNDERS_FILE].contains(&name))
    };
    let is_nobodys = |name: &str| name.starts_with('.') || name == "lost+found" || is_interrupted(name);
    let is_visible = |entry: &std::fs::DirEntry| !is_nobodys(&entry.file_name().to_string_lossy());
    let entries = std::fs::read_dir(data_dir);
    let entries = entries.map_err(|source| ServerError::Directory { path: data_dir.to_owned(), source })?;
    if entries.flatten().any(|entry| is_visible(&entry)) {
        return Err(ServerError::NotEmpty { path: data_dir.to_owned() });
    }
    Ok(())
}

/// The answer of the cluster to a new server.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Joined {
    id: u64,
    cluster: String,
    founders: Vec<u64>,
    servers: BTreeMap<u64, String>,
    /// Whether the servers refuse callers without a token.
    is_closed: bool,
}

impl From<AddMemberReply> for Joined {
    fn from(reply: AddMemberReply) -> Self {
        let known = reply.members.into_iter().filter(|member| !member.address.is_empty() && member.id != reply.id);
        let servers = known.map(|member| (member.id, member.address)).collect();
        Self { id: reply.id, cluster: reply.cluster, founders: reply.founders, servers, is_closed: false }
    }
}

impl From<JoinServerReply> for Joined {
    fn from(reply: JoinServerReply) -> Self {
        let JoinServerReply { id, cluster, founders, servers, requires_tokens: is_closed, .. } = reply;
        Self { id, cluster, founders, servers, is_closed }
    }
}

impl Joined {
    fn to_text(&self) -> String {
        let founders: Vec<String> = self.founders.iter().map(u64::to_string).collect();
        let servers = api::routes::to_text(&self.servers);
        let closed = if self.is_closed { format!(" {CLOSED}") } else { String::new() };
        format!("{}{closed}\n{}\n{}\n{servers}", self.id, self.cluster, founders.join(" "))
    }

    fn from_text(text: &str) -> Option<Self> {
        let mut lines = text.splitn(4, '\n');
        let (id, closed) = lines.next().map(|line| line.split_once(' ').unwrap_or((line, "")))?;
        Some(Self {
            id: id.parse().ok()?,
            is_closed: closed == CLOSED,
            cluster: lines.next()?.to_owned(),
            founders: lines.next()?.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?,
            servers: api::routes::from_text(lines.next()?).ok()?,
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;

    #[test]
    fn what_the_cluster_gave_is_read_as_it_was_written() {
        let open = Joined {
            id: 4,
            cluster: "c 1".to_owned(),
            founders: vec![1, 2, 3],
            servers: [(1, "10.0.0.1:7000".to_owned()), (3, "10.0.0.3:7000".to_owned())].into(),
            is_closed: false,
        };
        assert!(open.to_text().starts_with("4\nc 1\n1 2 3\n"), "as version 0.1.0 wrote it");
        for joined in [Joined { is_closed: true, ..open.clone() }, open] {
            assert_eq!(Joined::from_text(&joined.to_text()), Some(joined));
        }
        assert_eq!(Joined::from_text("4\nc\n"), None);
    }

    #[test]
    fn a_request_to_join_is_repeated_for_the_same_address_alone() {
        let directory = tempfile::tempdir().unwrap();
        let at = |port: u16| {
            let listen = ([127, 0, 0, 1], port).into();
            ServerConfig::new(0, listen, directory.path().to_owned(), BTreeMap::new(), "")
        };
        let first = Ids::load(&at(7000)).unwrap();
        assert_eq!(Ids::load(&at(7000)).unwrap(), first);
        let moved = Ids::load(&at(7001)).unwrap();
        assert!(moved.member != first.member && Ids::load(&at(7001)).unwrap() == moved);
        assert_eq!(moved.token, first.token, "the token was used by the same server");
    }

    #[test]
    fn a_server_joins_with_a_join_token_alone() {
        let authority = access::Authority::generate().unwrap();
        for role in Role::ALL {
            let grant = access::Grant { role, name: "x".to_owned(), number: 1, expires_at_s: 0 };
            let token = grant.sign(&authority.fingerprint(), authority.token_key());
            match join_token(&token) {
                Ok(_) => assert_eq!(role, Role::JoinServer),
                Err(error) => assert!(error.to_string().contains("holdfast token create --join server"), "{error}"),
            }
        }
        assert!(join_token("x").is_err());
    }

    #[tokio::test]
    async fn a_server_that_is_to_join_wants_an_empty_directory() {
        let directory = tempfile::tempdir().unwrap();
        for (name, is_in_the_way) in
            [("lost+found", false), ("joining.new", false), ("authority.pem", false), ("something", true)]
        {
            std::fs::write(directory.path().join(name), "").unwrap();
            assert_eq!(check_empty(directory.path()).is_err(), is_in_the_way, "{name}");
        }
        let listen = ([127, 0, 0, 1], 7000).into();
        let config = ServerConfig::new(0, listen, directory.path().to_owned(), BTreeMap::new(), "");
        let config = ServerConfig { join: vec!["127.0.0.1:1".to_owned()], ..config };
        let error = resolve_identity(config).await.unwrap_err();
        assert!(matches!(error, ServerError::NotEmpty { .. }), "{error}");
    }
}
