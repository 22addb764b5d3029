//! The token of the node. A new agent exchanges a join token for it, and keeps it in a file. When another authority signs the
//! tokens of the cluster, the agent gets a new one over its connection.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use access::dial::DialError;
use access::{Channel, Dialer, Role, Token, private_file};
use api::internal::agents_client::AgentsClient;
use api::internal::joining_client::JoiningClient;
use api::internal::{JoinNodeRequest, RenewTokenRequest};
use tonic::{Code, Status};

use crate::config::{AgentConfig, AgentError};
use crate::machine;
use crate::session::endpoint;
use crate::session::membership::Saved;

/// The file with the token of the node, in the data directory.
const TOKEN: &str = "token";
/// The file with the id under which this agent uses join tokens. If an answer is lost, the same id makes the same token work again.
const REQUEST: &str = "joining";
/// How long one server may take to answer.
const ATTEMPT: Duration = Duration::from_secs(10);
/// The pause after no server has answered.
const PAUSE: Duration = Duration::from_secs(1);

/// Whether the data directory of an agent has the token of its node.
#[must_use]
pub fn has_token(config: &AgentConfig) -> bool {
    config.data_dir.join(TOKEN).exists()
}

/// Puts the token of the node into its file, if the agent was given one. A join token is exchanged for it first, which waits for a
/// server that answers.
///
/// # Errors
/// If the given token is of no use, and there is no other one.
pub async fn join(mut config: AgentConfig) -> Result<AgentConfig, AgentError> {
    let path = config.token_file.get_or_insert_with(|| config.data_dir.join(TOKEN)).clone();
    let mut saved = load(&path)?;
    let other = saved.take_if(|token| token.grant.name != config.node);
    // A person may have put the join token itself there.
    let saved = saved.filter(|token| token.grant.role == Role::Node);
    let Some(given) = config.given_token.take() else {
        if let Some(other) = other {
            let (path, owner) = (path.display(), &other.grant.name);
            tracing::warn!(%path, owner, "the agent has the token of another node, and goes on without one");
            config.token_file = None;
        }
        return Ok(config);
    };
    Saved::load(&mut config)?;
    match take(&config, &given, saved.as_ref()).await {
        Ok(Some(token)) => {
            save(&path, &token)?;
            tracing::info!(path = %path.display(), "this agent has the token of its node");
        }
        Ok(None) => {}
        // A former start may have used the same token.
        Err(reason) if saved.is_some() => tracing::warn!(reason, "the agent goes on with the token that it has"),
        Err(reason) => return Err(AgentError::Token { reason, node: config.node }),
    }
    Ok(config)
}

/// The token of the node that follows from a given one. `None` if the saved one is as new.
async fn take(config: &AgentConfig, given: &str, saved: Option<&Token>) -> Result<Option<String>, String> {
    let token: Token = given.trim().parse().map_err(|error: access::token::NoToken| error.to_string())?;
    let grant = &token.grant;
    if ![Role::Node, Role::JoinNode].contains(&grant.role) {
        return Err(format!("the token has the role {}, and an agent needs one of its node", grant.role.word()));
    }
    if grant.name != config.node {
        return Err(format!("the token is for node {}, and this is the agent of node {}", grant.name, config.node));
    }
    // The token of a node has the number of the join token that it was exchanged for.
    let is_as_new = |saved: &Token| saved.fingerprint == token.fingerprint && grant.number <= saved.grant.number;
    match grant.role {
        _ if saved.is_some_and(is_as_new) => Ok(None),
        Role::JoinNode => exchange(config, given, saved.is_some()).await.map(Some),
        _ => Ok(Some(given.trim().to_owned())),
    }
}

/// Exchanges a join token. Asks one server after another, and again until one answers, unless the agent has another token.
async fn exchange(config: &AgentConfig, given: &str, has_other: bool) -> Result<String, String> {
    let failed = |error: &dyn std::fmt::Display| format!("using the join token: {error}");
    fs::create_dir_all(&config.data_dir).map_err(|error| failed(&error))?;
    let draw = || machine::random_id().map_err(std::io::Error::other);
    let request_id = private_file::load_or_create(&config.data_dir.join(REQUEST), draw);
    let request_id = request_id.map_err(|error| failed(&error))?;
    let dialer = Dialer::new(Some(given)).map_err(|error| failed(&error))?;
    let mut is_logged = false;
    loop {
        let mut last = "no server is known".to_owned();
        for address in config.server_addresses().all().values() {
            match ask(&dialer, address, &request_id).await {
                Ok(token) => return Ok(token),
                Err(status) => match final_reason(&status) {
                    Some(reason) => return Err(reason),
                    None => last = format!("{address}: {}", with_causes(&status)),
                },
            }
        }
        if has_other {
            return Err(last);
        }
        if !is_logged {
            is_logged = true;
            tracing::warn!(reason = last, "no server has taken the join token yet");
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn ask(dialer: &Dialer, address: &str, request_id: &str) -> Result<String, Status> {
    let endpoint = endpoint(address).map_err(|error| Status::unavailable(error.to_string()))?;
    let channel = dialer.to(endpoint.timeout(ATTEMPT)).connect_lazy();
    let request = JoinNodeRequest { request_id: request_id.to_owned() };
    Ok(JoiningClient::new(channel).join_node(request).await?.into_inner().token)
}

/// The reason of a refusal, if another attempt would end in the same way.
fn final_reason(status: &Status) -> Option<String> {
    if let Some(error) = DialError::behind(status) {
        return error.is_lasting().then(|| error.to_string());
    }
    let is_final = matches!(
        status.code(),
        Code::Unauthenticated | Code::PermissionDenied | Code::InvalidArgument | Code::NotFound | Code::Unimplemented
    );
    is_final.then(|| status.message().to_owned())
}

fn with_causes(status: &Status) -> String {
    container_runtime::errors::with_causes(status)
}

/// Keeps the token of a node up to date.
#[derive(Clone, Debug)]
pub(crate) struct Renewal {
    node: String,
    /// The file with the token. `None` for a node that keeps none.
    path: Option<PathBuf>,
}

impl Renewal {
    pub(crate) fn of(config: &AgentConfig) -> Self {
        Self { node: config.node.clone(), path: config.token_file.clone() }
    }

    /// Returns when the node has a newer token: the agent then connects again, to show it. The servers answer when another
    /// authority signs tokens than the one that has signed the present one.
    pub(crate) async fn run(self, channel: Channel) {
        let Some(path) = &self.path else { return std::future::pending().await };
        match renew(path, &self.node, channel).await {
            Ok(()) => tracing::info!(path = %path.display(), "the node has a new token"),
            Err(error) => {
                tracing::debug!(error, "the token of the node is not renewed over this connection");
                std::future::pending().await
            }
        }
    }
}

async fn renew(path: &Path, node: &str, channel: Channel) -> Result<(), String> {
    let saved = load(path).map_err(|error| error.to_string())?;
    let fingerprint = saved.map(|token| token.fingerprint.to_string()).unwrap_or_default();
    let request = RenewTokenRequest { node: node.to_owned(), fingerprint };
    let reply = AgentsClient::new(channel).renew_token(request).await.map_err(|status| status.to_string())?;
    save(path, &reply.into_inner().token).map_err(|error| error.to_string())
}

fn load(path: &Path) -> Result<Option<Token>, AgentError> {
    let read = private_file::load(path).map_err(|source| AgentError::Directory { path: path.to_owned(), source })?;
    // A damaged file counts as none.
    Ok(read.and_then(|text| text.trim().parse().ok()))
}

fn save(path: &Path, token: &str) -> Result<(), AgentError> {
    let save = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        private_file::save(path, token)
    };
    save().map_err(|source| AgentError::Directory { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use access::{Authority, Grant};

    use super::*;

    #[tokio::test]
    async fn an_agent_keeps_the_newest_token_of_its_own_node() {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::generate().unwrap();
        let token = |role, name: &str, number| {
            let grant = Grant { role, name: name.to_owned(), number, expires_at_s: 0 };
            grant.sign(&authority.fingerprint(), authority.token_key())
        };
        let given = |token: &str| {
            let config = AgentConfig::new("n7", directory.path().to_owned(), BTreeMap::new(), PathBuf::new());
            AgentConfig { given_token: Some(token.to_owned()), ..config }
        };
        let useless = [
            token(Role::Node, "n8", 9),
            token(Role::JoinNode, "n8", 9),
            token(Role::Admin, "n7", 9),
            "hf1.damaged".into(),
        ];
        for useless in &useless {
            let error = join(given(useless)).await.unwrap_err().to_string();
            assert!(
                error.contains("holdfast token create --join node n7") && !error.contains(useless.as_str()),
                "{error}"
            );
        }
        let (old, new) = (token(Role::Node, "n7", 4), token(Role::Node, "n7", 5));
        let kept = || private_file::load(&directory.path().join(TOKEN)).unwrap();
        for (next, expected) in [(&old, &old), (&new, &new), (&old, &new), (&useless[0], &new)] {
            join(given(next)).await.unwrap();
            assert_eq!(kept().as_ref(), Some(expected));
        }
        // It was exchanged for the token that is kept, and no server is asked again.
        join(given(&token(Role::JoinNode, "n7", 5))).await.unwrap();
        assert_eq!(kept().as_ref(), Some(&new));
        // With another name, it can still join an open cluster, and the token is there when it has the former name again.
        let renamed = AgentConfig { node: "n9".to_owned(), given_token: None, ..given("") };
        assert_eq!(join(renamed).await.unwrap().token_file, None);
        assert_eq!(kept(), Some(new));
        // A join token in the file is no token of the node: the agent waits for a server that exchanges it.
        let joining = token(Role::JoinNode, "n7", 6);
        private_file::save(&directory.path().join(TOKEN), &joining).unwrap();
        let exchanged = tokio::time::timeout(Duration::from_millis(50), join(given(&joining)));
        assert!(exchanged.await.is_err(), "no server is there");
    }
}
