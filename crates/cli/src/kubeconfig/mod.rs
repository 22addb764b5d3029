//! Kubeconfigs: the token in that of a local cluster, and the contexts in those of the user.

pub(crate) mod local;
pub(crate) mod user_files;

use api::v1;
use api::v1::tokens_client::TokensClient;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::{Client, read};
use console::error::CliError;
use local_cluster::kubeconfig::CONTEXT;

/// How many digits of a random cluster id are in the name of its context.
const ID_DIGITS_SHOWN: usize = 8;
/// How many digits a random cluster id has.
const ID_DIGITS: usize = 32;

/// The name of a cluster's context in the kubeconfig of the user. An id that a person has chosen is not shortened, because two
/// of those may begin alike.
pub(crate) fn merged_name(cluster_id: &str) -> String {
    let is_random = cluster_id.len() == ID_DIGITS && cluster_id.bytes().all(|byte| byte.is_ascii_hexdigit());
    format!("{CONTEXT}-{}", if is_random { &cluster_id[..ID_DIGITS_SHOWN] } else { cluster_id })
}

/// The authorities whose tokens count, the newest first.
pub(crate) async fn authorities(client: &Client) -> Result<Vec<v1::Authority>, CliError> {
    match read!(client, TokensClient.get_authority(v1::GetAuthorityRequest {})) {
        Ok(reply) => Ok(reply.object.into_iter().chain(reply.former).collect()),
        Err(client::Error::Status(status)) if api::reason::of(&status) == api::reason::NO_AUTHORITY => {
            let text = "this cluster has no CA yet, and Kubernetes clients need its certificate and a token";
            Err(CliError::refused(text).hint("the servers create the CA once they have a leader: holdfast member list"))
        }
        Err(error) => Err(error.into()),
    }
}

/// The value of `certificate-authority-data`.
pub(crate) fn authority_data(authorities: &[v1::Authority]) -> String {
    STANDARD.encode(authorities.iter().map(|authority| authority.certificate.as_str()).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_random_ids_are_shortened() {
        assert_eq!(merged_name("0123456789abcdef0123456789abcdef"), "holdfast-01234567");
        assert_eq!(merged_name("production-east"), "holdfast-production-east");
    }
}
