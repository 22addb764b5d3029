//! Keeps a token that counts in the kubeconfig of a local cluster. The launcher writes the file.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::v1;
use api::v1::tokens_client::TokensClient;
use client::{Client, ClusterAddress, change, read, request_id_or_new};
use console::error::{CliError, Failure};
use console::print;
use local_cluster::kubeconfig::{self, CONTEXT, Credentials};
use local_cluster::{ClusterFile, Control, Layout, Request};
use tonic::Code;

use super::user_files::UserFiles;
use super::{authorities, authority_data, merged_name};
use crate::local::cluster_flag;

/// The name of the token in `token list`.
const TOKEN_NAME: &str = "local-kubeconfig";
/// How long a command with another purpose waits for the kubeconfig.
const SIDE_TASK_TIMEOUT: Duration = Duration::from_secs(10);

/// The treatment of a token that the user has revoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfRevoked {
    /// Make a new one, and say so.
    Replace,
    /// Fail.
    Refuse,
}

/// A local cluster with a stable port.
#[derive(Debug)]
pub(crate) struct LocalCluster {
    pub(crate) layout: Layout,
    pub(crate) file: ClusterFile,
    /// The stable port.
    pub(crate) address: SocketAddr,
    /// The command that writes its kubeconfig.
    command: String,
}

impl LocalCluster {
    pub(crate) fn open(data_dir: &Path) -> Result<Self, CliError> {
        let missing = || CliError::from(client::Error::NoCluster(data_dir.to_owned()));
        let layout = Layout::open(data_dir).map_err(|_| missing())?;
        let file = ClusterFile::read(&layout)?.ok_or_else(missing)?;
        let Some(address) = file.kubernetes else {
            let flag = cluster_flag(data_dir, "--data-dir");
            return Err(CliError::refused(
                "an older version has started this cluster, without a port for Kubernetes clients",
            )
            .hint(format!("holdfast down{flag}; holdfast up{flag}")));
        };
        let command = format!("holdfast{} kubeconfig", cluster_flag(data_dir, "--cluster"));
        Ok(Self { layout, file, address, command })
    }

    /// Brings the kubeconfig up to date, and returns its credentials. Its token is kept if it still counts.
    pub(crate) async fn refresh(&self, if_revoked: IfRevoked) -> Result<Credentials, CliError> {
        let address = ClusterAddress::Directory(self.layout.root().to_owned());
        let client = Client::new(&address);
        let list = read!(client, TokensClient.list(v1::ListTokensRequest::default()))?;
        // No token is made unless the launcher can save it.
        let mut launcher = Control::connect(self.layout.root()).await?;
        let saved = kubeconfig::read(&self.layout)?.and_then(|config| config.credentials(CONTEXT));
        let listed = list.items.iter().find(|token| token.name == TOKEN_NAME);
        let token = match (saved, listed) {
            (Some(saved), Some(listed)) if counts(&address, &saved.token, listed).await? => saved.token,
            _ => self.replace_token(&client, listed, if_revoked).await?,
        };
        let credentials = Credentials { authority_data: authority_data(&authorities(&client).await?), token };
        launcher.ask(&Request::WriteKubeconfig { credentials: credentials.clone() }).await?;
        Ok(credentials)
    }

    async fn replace_token(
        &self,
        client: &Client,
        listed: Option<&v1::Token>,
        if_revoked: IfRevoked,
    ) -> Result<String, CliError> {
        // A token that has ended with its authority has no time of revocation.
        let is_revoked = listed.is_some_and(|token| token.revoked_at_ms != 0);
        if is_revoked && if_revoked == IfRevoked::Refuse {
            let hint = format!("{} makes a new one", self.command);
            return Err(CliError::refused(format!("token/{TOKEN_NAME} was revoked")).hint(hint));
        }
        let is_lost = listed.is_some_and(is_valid);
        if is_lost {
            let request = v1::RevokeTokenRequest { name: TOKEN_NAME.to_owned(), request_id: request_id_or_new(None)? };
            change!(client, TokensClient.revoke(request))?;
        }
        let request = v1::CreateTokenRequest {
            name: TOKEN_NAME.to_owned(),
            role: access::Role::Admin.word().to_owned(),
            expires_in_seconds: 0,
            request_id: request_id_or_new(None)?,
        };
        let token = change!(client, TokensClient.create(request))?.token;
        if is_revoked {
            print::note(format!("token/{TOKEN_NAME} was revoked; the kubeconfig gets a new one"));
        } else if is_lost {
            print::note(format!("the kubeconfig did not have token/{TOKEN_NAME}; that one is revoked and replaced"));
        }
        Ok(token)
    }

    /// Warns if the user has merged a context of this cluster that has another port or other credentials.
    fn warn_if_merged_is_stale(&self, credentials: &Credentials) -> Result<(), CliError> {
        let name = merged_name(&self.file.cluster_id);
        for (path, merged) in UserFiles::with_home().mentioning(&name)? {
            let mut wanted = merged.clone();
            wanted.set_context(&name, &name, &self.address.to_string(), credentials);
            if merged.contexts().any(|context| context == name) && wanted != merged {
                print::note(format!("warning: the context {name} in {} is out of date", path.display()));
                print::command(format!("hint: {} --merge", self.command));
            }
        }
        Ok(())
    }
}

fn is_valid(token: &v1::Token) -> bool {
    token.status == "Valid"
}

/// Whether a saved token is the listed one, and counts. Only a call with it can tell: after a restore, the list may show an
/// earlier token of the same name.
async fn counts(address: &ClusterAddress, saved: &str, listed: &v1::Token) -> Result<bool, CliError> {
    let has_authority = |token: access::Token| token.fingerprint.to_string() == listed.authority;
    if !is_valid(listed) || !saved.parse().is_ok_and(has_authority) {
        return Ok(false);
    }
    let holder = Client::with_token(address, saved)?;
    match read!(holder, TokensClient.list(v1::ListTokensRequest { stale: true })) {
        Ok(_) => Ok(true),
        Err(client::Error::Status(status))
            if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) =>
        {
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

/// Brings the kubeconfig up to date for a command with another purpose, which succeeds without it: a failure is only a warning.
/// Returns the path of the file if it is usable.
pub(crate) async fn refresh_or_warn(data_dir: &Path, if_revoked: IfRevoked) -> Option<PathBuf> {
    let refresh = async {
        let cluster = LocalCluster::open(data_dir)?;
        let credentials = cluster.refresh(if_revoked).await?;
        if let Err(error) = cluster.warn_if_merged_is_stale(&credentials) {
            print::note(format!("warning: {error}"));
        }
        Ok(cluster.layout.kubeconfig())
    };
    let error: CliError = match tokio::time::timeout(SIDE_TASK_TIMEOUT, Box::pin(refresh)).await {
        Ok(Ok(path)) => return Some(path),
        Ok(Err(error)) => error,
        Err(_) => CliError::unreachable("the servers did not answer in time"),
    };
    print::note(format!("warning: the kubeconfig is not written: {error}"));
    // The hint for an unknown outcome would be to repeat the other command.
    let hint = error.hint.filter(|_| error.failure == Failure::Refused);
    let retry = || format!("holdfast{} kubeconfig", cluster_flag(data_dir, "--cluster"));
    print::command(format!("hint: {}", hint.unwrap_or_else(retry)));
    None
}
