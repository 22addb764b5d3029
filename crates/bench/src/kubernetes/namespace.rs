//! Creates and removes the namespace of a measurement, also in a Kubernetes without a controller manager.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use console::print;
use hyper::{Method, StatusCode};
use serde_json::json;
use tokio::task::JoinSet;

use super::side::Side;
use crate::kube::objects::{self, Kind, Object};
use crate::kube::{Connection, join_all};

const NAMESPACES: &str = "/api/v1/namespaces";
/// The namespace controller of Kubernetes begins 5 s after a deletion, and then writes conditions.
const CONTROLLER_WITHIN: Duration = Duration::from_secs(10);
const GONE_WITHIN: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(100);
const DELETING_CLIENTS: usize = 32;

pub(super) async fn create(side: &Side) -> Result<()> {
    let connection = side.endpoint.connect().await?;
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": side.namespace}});
    connection.call(Method::POST, NAMESPACES, namespace.to_string()).await?;
    // Pods are refused without this account. A controller may have created it already.
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}});
    let accounts = format!("{NAMESPACES}/{}/serviceaccounts", side.namespace);
    connection.call_allowing(Method::POST, &accounts, account.to_string(), &[StatusCode::CONFLICT]).await.map(drop)
}

/// Deletes the measurement's objects of one kind. Kubernetes would delete a collection one by one, and time out.
pub(super) async fn clear(side: &Side, kind: Kind) -> Result<()> {
    let connection = side.endpoint.connect().await?;
    let collection = kind.collection(&side.namespace);
    let list = Object::decode(&connection.get(&format!("{collection}?labelSelector=app%3Dbench")).await?)?;
    let mut tasks = JoinSet::new();
    for share in list.items.chunks(list.items.len().div_ceil(DELETING_CLIENTS).max(1)) {
        let paths: Vec<_> = share.iter().map(|object| format!("{collection}/{}", object.metadata.name)).collect();
        let connection = connection.clone();
        tasks.spawn(async move {
            for path in paths {
                connection.delete(&path).await?;
            }
            Ok(())
        });
    }
    join_all(tasks).await.map(drop)
}

/// Deletes the namespace and the definition, if they exist, and waits until they are gone.
pub(super) async fn remove(side: &Side) -> Result<()> {
    let connection = side.endpoint.connect().await?;
    let path = format!("{NAMESPACES}/{}", side.namespace);
    if connection.find(&path).await?.is_none() {
        return Ok(());
    }
    print::note(format!("deleting the namespace {} at {}", side.namespace, side.endpoint.url));
    // This comes first, so that cancelled requests cannot create further objects.
    connection.delete(&path).await?;
    let deleted_at = Instant::now();
    let definition = objects::definition(&side.namespace);
    connection.delete(&definition).await?;
    wait_until_gone(&connection, &definition).await?;
    while let Some(mut namespace) = connection.find(&path).await? {
        if namespace["status"]["conditions"].is_array() {
            break;
        }
        if deleted_at.elapsed() > CONTROLLER_WITHIN {
            clear(side, Kind::Pod).await?;
            clear(side, Kind::ConfigMap).await?;
            connection.delete(&format!("{path}/serviceaccounts/default")).await?;
            namespace["spec"] = json!({"finalizers": []});
            // Each of these means that the cluster removes the namespace itself after all.
            let allowed = [StatusCode::NOT_FOUND, StatusCode::CONFLICT, StatusCode::UNPROCESSABLE_ENTITY];
            connection.call_allowing(Method::PUT, &format!("{path}/finalize"), namespace.to_string(), &allowed).await?;
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    wait_until_gone(&connection, &path).await
}

async fn wait_until_gone(connection: &Connection, path: &str) -> Result<()> {
    let began_at = Instant::now();
    while connection.find(path).await?.is_some() {
        ensure!(began_at.elapsed() < GONE_WITHIN, "{path} still exists after {GONE_WITHIN:?}");
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}
