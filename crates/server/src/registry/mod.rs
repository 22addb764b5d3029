//! Get, list, apply, delete, watch and authorize, for every kind in the table of kinds.
//!
//! The registry takes objects and commands, and returns records of the state. It uses no gRPC library: an adapter such as
//! [`crate::grpc`] decodes the requests and encodes the responses.
//!
//! Tokens, servers and backups are not in the table of kinds. Their services use `Registry::submit`, and are authorized
//! only by the path of the call, as are commands in a pod.

#![warn(clippy::match_bool, clippy::needless_for_each)]

mod admission;
mod apply;
mod authorize;
mod change;
mod custom;
mod defaulting;
mod delete;
#[cfg(test)]
pub(crate) mod fixture;
mod list;
mod notices;
mod past;
mod patch;
mod records;
mod relatives;
mod template_warnings;
#[cfg(test)]
mod tests;
mod turns;
mod versions;
mod watch;
mod watchers;
mod webhook;
mod withdrawn;
mod write;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod written_back;

use crate::agents::tunnels::Tunnels;
use crate::engine::forward::Forward;
use crate::engine::long_work::make_room;
use crate::engine::renderer::Renderer;
use access::Caller;
use api::ApiError;
use api::kinds::{ApiResource, Kinds, Verb};
use authorize::authorize;
use domain::State;
use domain::id::Key;
use domain::record::Record;
use resources::Definitions;
use resources::webhooks::Webhooks;
use server_store::past::Past;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use turns::Turns;
use watchers::Watchers;

pub(crate) use admission::Rights;
pub(crate) use apply::ApplyOptions;
pub(crate) use authorize::check_role;
pub(crate) use change::{Change, Committed, Outcome, WriteOptions};
pub(crate) use delete::DeleteOptions;
pub(crate) use list::{ListOptions, Page, parse_selector};
pub(crate) use past::{PastReader, When};
pub use template_warnings::LocalImages;
pub(crate) use versions::{At, Follower, Snapshot, Update};
pub(crate) use watch::WatchOptions;
pub(crate) use watchers::Filter as WatchFilter;
pub(crate) use withdrawn::check_not_withdrawn;
pub(crate) use write::{Via, WriteError, Written};

/// How many large responses of gRPC are built at a time.
const RESPONSES_MAX: usize = 4;
/// How many values the JSON of all writes under way may have, in each API. The copies of so many take about 400 MB.
pub(crate) const JSON_VALUES_MAX: usize = 4 * schema::size::VALUES_MAX;

/// The caller of a request, and the time at which it stops waiting.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) caller: Caller,
    pub(crate) deadline: Instant,
}

/// The objects of the cluster, as one server reads and changes them: a shared handle.
#[derive(Clone, Debug)]
pub(crate) struct Registry {
    kinds: Arc<Kinds>,
    definitions: Arc<Definitions>,
    webhooks: Arc<Webhooks>,
    forward: Forward,
    watchers: Watchers,
    past: PastReader,
    turns: Turns,
    notices: notices::Cache,
    /// The way to the webhooks that are pods.
    tunnels: Tunnels,
    renderer: Renderer,
    /// For the responses of gRPC, each of which is built whole.
    responses: Renderer,
    /// The values that the JSON of writes over gRPC may still have.
    json_room: Arc<Semaphore>,
    local_images: Option<Arc<dyn LocalImages>>,
}

/// An object, and the state that it was found in.
#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) state: Arc<State>,
    pub(crate) record: Record,
}

impl Registry {
    pub(crate) fn new(
        forward: Forward,
        tunnels: Tunnels,
        past: Past,
        local_images: Option<Arc<dyn LocalImages>>,
    ) -> Self {
        let past = PastReader::new(forward.core().clone(), past);
        let watchers = Watchers::new(forward.core().clone());
        Self {
            kinds: Arc::new(Kinds::built_in().clone()),
            definitions: Arc::default(),
            webhooks: Arc::default(),
            forward,
            watchers,
            past,
            turns: Turns::default(),
            notices: notices::Cache::default(),
            tunnels,
            renderer: Renderer::new(),
            responses: Renderer::with_turns(RESPONSES_MAX),
            json_room: Arc::new(Semaphore::new(JSON_VALUES_MAX)),
            local_images,
        }
    }

    /// The warnings about the pod template of an applied object that depend on the nodes.
    pub(crate) fn template_warnings(&self, outcome: &Outcome) -> Vec<String> {
        let of = |record| template_warnings::of(&record, &outcome.committed.state, self.local_images.as_deref());
        outcome.record().map(of).unwrap_or_default()
    }

    /// The admission webhooks of the cluster.
    pub(crate) fn webhooks(&self) -> &Webhooks {
        &self.webhooks
    }

    pub(crate) const fn renderer(&self) -> &Renderer {
        &self.renderer
    }

    /// Waits for a turn, and builds a response that may be large, while other threads serve the calls of this one.
    pub(crate) async fn build_response<T>(&self, build: impl FnOnce() -> T) -> T {
        let _turn = self.responses.turn().await;
        make_room(build)
    }

    /// Waits until so many values of JSON may be parsed. They count until the result is dropped.
    pub(crate) async fn room_for_json(&self, values: usize) -> OwnedSemaphorePermit {
        let values = u32::try_from(values.min(schema::size::VALUES_MAX)).unwrap_or(u32::MAX);
        let room = Arc::clone(&self.json_room).acquire_many_owned(values).await;
        room.expect("invariant: the semaphore is never closed")
    }

    /// The kinds that this server has.
    pub(crate) fn kinds(&self) -> &Kinds {
        &self.kinds
    }

    /// The way to the leader and to the core.
    pub(crate) const fn forward(&self) -> &Forward {
        &self.forward
    }

    /// Passes new events to the watches as long as the server runs.
    pub(crate) async fn run(self) {
        self.watchers.run().await;
    }

    /// One object.
    pub(crate) async fn get(
        &self,
        context: &Context,
        kind: &ApiResource,
        key: &Key,
        when: When,
    ) -> Result<Found, ApiError> {
        let state = self.read(context, kind, when).await?;
        let record = find(&state, kind, key)?;
        Ok(Found { state, record })
    }

    /// The state, for a caller that may get objects of this kind.
    pub(crate) async fn read(&self, context: &Context, kind: &ApiResource, when: When) -> Result<Arc<State>, ApiError> {
        authorize(&context.caller, Verb::Get, kind)?;
        self.state(when, context.deadline).await
    }
}

/// Refuses an empty name.
pub(crate) fn name_of(name: &str) -> Result<&str, ApiError> {
    if name.is_empty() { Err(ApiError::invalid("name", "must be given")) } else { Ok(name) }
}

/// The key that a request names. An empty namespace is the default one; kinds without namespaces ignore it.
pub(crate) fn key_of(namespace: &str, name: &str) -> Result<Key, ApiError> {
    Ok(Key::new(api::convert::namespace_of(namespace), name_of(name)?))
}

fn find(state: &State, kind: &ApiResource, key: &Key) -> Result<Record, ApiError> {
    records::find(kind.store, state, key).ok_or_else(|| ApiError::not_found(&kind.singular(), key.name.as_str()))
}
