//! The two exits of a held pod that rest on a person's word. The third one, the restart of its node, is a `fault` command.

use api::v1;
use api::v1::pods_client::PodsClient;
use client::objects::{self, DeleteOptions};
use client::{Client, Resource, change, new_request_id};
use console::error::CliError;
use serde::Deserialize;

/// The request of a button.
#[derive(Debug, Deserialize)]
#[serde(tag = "exit", rename_all = "camelCase", deny_unknown_fields)]
pub(super) enum Exit {
    /// The uid keeps a late click from deleting the successor of the pod.
    ForceDelete {
        namespace: String,
        name: String,
        uid: String,
    },
    RemoveNode {
        name: String,
    },
}

impl Exit {
    /// Sends the request to the servers, and returns a sentence about the result.
    pub(super) async fn take(self, client: &Client) -> Result<String, CliError> {
        match self {
            Self::ForceDelete { namespace, name, uid } => {
                let request = v1::DeletePodRequest {
                    namespace,
                    name: name.clone(),
                    uid,
                    grace_period_seconds: Some(0),
                    force: true,
                    request_id: new_request_id()?,
                    expected_revision: None,
                };
                let is_gone = change!(client, PodsClient.delete(request))?.gone;
                Ok(format!("pod {name} {}", if is_gone { "is force-deleted" } else { "is being deleted" }))
            }
            Self::RemoveNode { name } => {
                objects::delete(client, Resource::Node, "", &name, &DeleteOptions::default()).await?;
                Ok(format!("node {name} is removed"))
            }
        }
    }
}
