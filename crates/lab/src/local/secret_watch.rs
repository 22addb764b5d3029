//! Learns the values of Secrets while a run goes on, because a step may print one that a chart or an operator has just made.

use std::path::Path;
use std::time::Duration;

use api::v1;
use client::{Client, ClusterAddress};
use console::print;
use report::output;
use report::secrets::{credentials_among, values_in_manifest};
use tokio::task::JoinSet;

const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Watches the cluster in `dir` until the result is dropped.
pub(super) fn start(dir: &Path) -> JoinSet<()> {
    let address = ClusterAddress::Directory(dir.to_owned());
    let watching = async move {
        loop {
            // The cluster may not exist yet, or have a fault. The run itself reports a cluster that does not respond.
            let _ = watch(&Client::new(&address)).await;
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    };
    let mut task = JoinSet::new();
    task.spawn(async { print::recording(Box::pin(watching), 0, false).await.0 });
    task
}

async fn watch(client: &Client) -> Result<(), client::Error> {
    let mut cache = client.cache::<v1::Secret>("").await?;
    cache.iter().for_each(learn);
    loop {
        let changed = cache.changed().await?;
        changed.iter().filter_map(|(namespace, name)| cache.get(namespace, name)).for_each(learn);
    }
}

fn learn(secret: &v1::Secret) {
    output::learn(credentials_among(values_in_manifest(&serde_json::json!({"kind": "Secret", "data": secret.data}))));
}
