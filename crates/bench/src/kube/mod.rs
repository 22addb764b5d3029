//! The requests of benchmarks to a Kubernetes API. Their client shares the processor with the servers, so it decodes only the fields that it needs.

mod connection;
pub(crate) mod objects;
mod watch;

pub(crate) use connection::{Connection, Endpoint};
pub(crate) use watch::Watch;

use anyhow::Result;
use tokio::task::JoinSet;

/// Waits for all tasks. The first error cancels the others.
pub(crate) async fn join_all<T: 'static>(mut tasks: JoinSet<Result<T>>) -> Result<Vec<T>> {
    let mut results = Vec::with_capacity(tasks.len());
    while let Some(result) = tasks.join_next().await {
        results.push(result??);
    }
    Ok(results)
}
