//! The first token of a node: a new agent exchanges a join token for it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use access::dial::DialError;
use access::{Dialer, Role, Token, private_file};
use api::internal::JoinNodeRequest;
use api::internal::joining_client::JoiningClient;
use container_runtime::errors::with_causes;
use futures_util::future::BoxFuture;
use tonic::{Code, Status};

use crate::config::{AgentConfig, AgentError};
use crate::machine;
use crate::session::membership::Saved;
use crate::session::retry::Retry;
use crate::session::{endpoint, token_file};

/// The file with the token of the node, in the data directory.
const TOKEN: &str = "token";
/// The file with the id under which this agent uses join tokens. If an answer is lost, the same id makes the same token work again.
const REQUEST: &str = "joining";
/// How long one server may take to answer.
const ATTEMPT: Duration = Duration::from_secs(10);

/// Whether the data directory of an agent has the token of its node.
#[must_use]
pub fn has_token(config: &AgentConfig) -> bool {
    config.data_dir.join(TOKEN).exists()
}

/// Puts the token of the node into its file, if the agent was given one. A join token is exchanged for it first, which waits for a
/// server that answers. An agent that has a token already does not wait, because its pods need it: the join token stays in the
/// configuration, for [`join_later`].
///
/// # Errors
/// If the given token is of no use, and there is no other one.
pub fn join(mut config: AgentConfig) -> BoxFuture<'static, Result<AgentConfig, AgentError>> {
    Box::pin(async move {
        let path = config.token_file.get_or_insert_with(|| config.data_dir.join(TOKEN)).clone();
        let saved = token_file::load(&path).map_err(|source| AgentError::Directory { path: path.clone(), source })?;
        // A damaged file counts as none.
        let mut saved = saved.and_then(|text| text.parse::<Token>().ok());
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
        let outcome = match role_of(&config, &given, saved.as_ref()) {
            Ok(None) => Ok(()),
            Ok(Some(Role::JoinNode)) if saved.is_some() => {
                return Ok(AgentConfig { given_token: Some(given), ..config });
            }
            Ok(Some(Role::JoinNode)) => exchange(&config, &given, &path).await,
            Ok(Some(_)) => save(&path, given.trim()),
            Err(reason) => Err(reason),
        };
        match outcome {
            Ok(()) => {}
            Err(reason) if saved.is_some() => tracing::warn!(reason, "the agent goes on with the token that it has"),
            Err(reason) => return Err(AgentError::Token { reason, node: config.node }),
        }
        Ok(config)
    })
}

/// Exchanges the join token that [`join`] has left, while the agent runs.
pub(crate) async fn join_later(config: AgentConfig) {
    let (Some(given), Some(path)) = (&config.given_token, &config.token_file) else { return };
    // A former start may have used the same token.
    if let Err(reason) = exchange(&config, given, path).await {
        tracing::warn!(reason, "the agent goes on with the token that it has");
    }
}

/// The role of a given token, which is that of this node or adds it. `None` if the saved token is as new.
fn role_of(config: &AgentConfig, given: &str, saved: Option<&Token>) -> Result<Option<Role>, String> {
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
    Ok((!saved.is_some_and(is_as_new)).then_some(grant.role))
}

/// Exchanges a join token for that of the node, and saves it. Tries until that is done, or the cluster refuses the token.
async fn exchange(config: &AgentConfig, given: &str, path: &Path) -> Result<(), String> {
    let dialer = Dialer::new(Some(given)).map_err(|error| error.to_string())?;
    let mut retry = Retry::default();
    loop {
        match ask_all(config, &dialer).await.and_then(|token| save(path, &token).map_err(Failure::Passing)) {
            Ok(()) => return Ok(()),
            Err(Failure::Refused(reason)) => return Err(reason),
            Err(Failure::Passing(reason)) => retry.after("no server has taken the join token yet", &reason).await,
        }
    }
}

/// Why a join token was not exchanged.
enum Failure {
    /// Another attempt would end in the same way.
    Refused(String),
    Passing(String),
}

/// Asks one server after another. A refusal counts only if no other server takes the token: the first may be behind.
async fn ask_all(config: &AgentConfig, dialer: &Dialer) -> Result<String, Failure> {
    let draw = || machine::random_id().map_err(std::io::Error::other);
    let request_id = fs::create_dir_all(&config.data_dir)
        .and_then(|()| private_file::load_or_create(&config.data_dir.join(REQUEST), draw))
        .map_err(|error| Failure::Passing(format!("writing to {}: {error}", config.data_dir.display())))?;
    let (mut refusal, mut last) = (None, "no server is known".to_owned());
    for address in config.server_addresses().all().values() {
        match ask(dialer, address, &request_id).await {
            Ok(token) => return Ok(token),
            Err(status) => {
                refusal = refusal.or_else(|| final_reason(&status));
                last = format!("{address}: {}", with_causes(&status));
            }
        }
    }
    Err(refusal.map_or(Failure::Passing(last), Failure::Refused))
}

fn save(path: &Path, token: &str) -> Result<(), String> {
    token_file::save(path, token, &[]).map_err(|error| format!("writing {}: {error}", path.display()))?;
    tracing::info!(path = %path.display(), "this agent has the token of its node");
    Ok(())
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::PathBuf;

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
