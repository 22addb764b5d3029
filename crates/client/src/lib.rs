//! A client of a Holdfast cluster: finds its servers, calls whichever answers, and repeats a call that got no answer. It prints
//! nothing, and its errors have no instructions for users.
//!
#![doc = include_str!("../../../docs/guide/rust.md")]

mod address;
mod cache;
mod changes;
mod connection;
pub mod dynamic;
mod error;
mod health_tracker;
pub mod objects;
mod outage;
mod oversized;
mod own_connection;
mod past;
mod recent_revision;
mod resource;
mod resuming;
mod set;
pub mod testing;
mod token;
mod typed;
mod watch;

pub use access::Channel;
pub use address::{CLUSTER_VARIABLE, ClusterAddress, DATA_DIR};
pub use cache::Cache;
pub use changes::Changes;
pub use connection::{ANSWER_MS_MAX, Client, REPLY_BYTES_MAX, new_request_id, request_id_or_new};
pub use error::Error;
pub use messages::object::{Object, Typed};
pub use messages::{reason, v1};
pub use outage::{report_outages, resuming};
pub use own_connection::OwnConnection;
pub use past::Moment;
pub use resource::Resource;
pub use set::Set;
pub use token::{TOKEN_FILE_VARIABLE, TOKEN_VARIABLE, token, token_of_owner, use_token_file};
pub use watch::{Watch, past_events, whole_history};

/// Calls a method that only reads, and returns its reply: `read!(client, PodsClient.get(request))`.
#[macro_export]
macro_rules! read {
    ($client:expr, $service:ident.$method:ident($request:expr)) => {{
        let request = $request;
        $client
            .read(|channel| {
                let request = request.clone();
                async move {
                    $service::new(channel).max_decoding_message_size($crate::REPLY_BYTES_MAX).$method(request).await
                }
            })
            .await
    }};
}

/// Calls a method that changes something, and returns its reply; the request has a `request_id`, so that it is carried out
/// once however often it is sent: `change!(client, StatefulSetsClient.scale(request))`.
#[macro_export]
macro_rules! change {
    ($client:expr, $service:ident.$method:ident($request:expr)) => {{
        let request = $request;
        $client
            .change(&request.request_id, |channel| {
                let request = request.clone();
                async move { $service::new(channel).$method(request).await }
            })
            .await
    }};
}
