//! Clients that create or patch objects. Each sends its next request when the last one is answered.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::Result;
use hyper::Method;
use tokio::task::JoinSet;

use super::namespace;
use super::side::Side;
use crate::kube::objects::{self, Kind};
use crate::kube::{Connection, join_all};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    /// Creates objects with the numbers from 0.
    Create,
    /// Each client changes the object with its own number.
    Patch,
}

/// Returns the writes per second, and leaves no object.
pub(super) async fn measure(side: &Side, verb: Verb, kind: Kind, clients: u32, count: u32) -> Result<f64> {
    let connections = side.endpoint.connect_many(clients).await?;
    if verb == Verb::Patch {
        send(side, &connections, Verb::Create, kind, clients).await?;
    }
    let took = send(side, &connections, verb, kind, count).await?;
    namespace::clear(side, kind).await?;
    Ok(f64::from(count) / took.as_secs_f64())
}

/// Writes until the server is ready for a kind. Kubernetes delays each create by 2 s in the first 5 s of a definition.
pub(super) async fn warm_up(side: &Side, kind: Kind) -> Result<()> {
    for _ in 0..3 {
        if measure(side, Verb::Create, kind, 1, 1).await? > 1.0 {
            break;
        }
    }
    measure(side, Verb::Patch, kind, 1, 10).await.map(drop)
}

/// Creates the objects that another case needs.
pub(super) async fn fill(side: &Side, kind: Kind, count: u32) -> Result<()> {
    let connections = side.endpoint.connect_many(count.min(32)).await?;
    send(side, &connections, Verb::Create, kind, count).await.map(drop)
}

async fn send(side: &Side, connections: &[Connection], verb: Verb, kind: Kind, count: u32) -> Result<Duration> {
    let next = Arc::new(AtomicU32::new(0));
    let began_at = Instant::now();
    let mut tasks = JoinSet::new();
    for (client, connection) in (0..).zip(connections.iter().cloned()) {
        let next = Arc::clone(&next);
        let namespace = side.namespace.clone();
        let collection = kind.collection(&namespace);
        let own = format!("{collection}/{}", objects::name(client));
        tasks.spawn(async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= count {
                    return Ok(());
                }
                match verb {
                    Verb::Create => connection.call(Method::POST, &collection, kind.manifest(&namespace, number)),
                    Verb::Patch => connection.call(Method::PATCH, &own, kind.patch(number + 1)),
                }
                .await?;
            }
        });
    }
    join_all(tasks).await?;
    Ok(began_at.elapsed())
}
