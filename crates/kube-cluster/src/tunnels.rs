//! Carries the connections of a ready-made client from this machine into the network of a pod.
//!
//! A client in a pod of the database uses port forwarding, which arrives on that pod's loopback. The application connects with
//! `nc` in its own pod, so that it goes through Services and network policies.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use anyhow::Context as _;
use api::manifest::Object;
use db_clients::Tunnels;
use kube::api::AttachParams;
use runner::now_ms;
use scenario::model_load::CLIENTS_LABEL;
use timeline::{Key, ObjectKind, Snapshot, StoredKind};
use tokio::io::{AsyncReadExt as _, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::application::CONTAINER;
use crate::lock;
use crate::observer::Observer;
use crate::requests::in_time;

/// If a tunnel takes this long to open, a client's limit of 2 s for connecting may expire although the database is up.
const SLOW_MS: u64 = 1_500;
/// Prints `y` as soon as it runs, or `n` if it cannot work. Then it connects.
const RELAY: &str = r#"type nc >/dev/null && printf y || printf n; exec nc "$@""#;

#[derive(Debug)]
pub(crate) struct PodTunnels {
    observer: Arc<Observer>,
    pod: Key,
    /// The address on loopback for each server, and the tasks that accept there.
    listeners: Mutex<(BTreeMap<SocketAddr, SocketAddr>, JoinSet<()>)>,
}

impl PodTunnels {
    pub(crate) fn new(observer: Arc<Observer>, pod: Key) -> Self {
        Self { observer, pod, listeners: Mutex::default() }
    }
}

impl Tunnels for PodTunnels {
    fn resolve(&self, host: &str) -> Vec<IpAddr> {
        resolve(&lock(&self.observer.seen).log.snapshot(), self.pod.namespace.as_str(), host)
    }

    fn entrance(&self, server: SocketAddr) -> io::Result<SocketAddr> {
        let (addresses, tasks) = &mut *lock(&self.listeners);
        if let Some(known) = addresses.get(&server) {
            return Ok(*known);
        }
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let (address, listener) = (listener.local_addr()?, TcpListener::from_std(listener)?);
        let (observer, pod) = (Arc::clone(&self.observer), self.pod.clone());
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                // The client sees any failure as a closed connection.
                while connections.try_join_next().is_some() {}
                connections.spawn(carry(Arc::clone(&observer), pod.clone(), server, stream));
            }
        });
        Ok(*addresses.entry(server).or_insert(address))
    }
}

async fn carry(observer: Arc<Observer>, own: Key, server: SocketAddr, mut client: TcpStream) -> anyhow::Result<()> {
    client.set_nodelay(true)?;
    let objects = lock(&observer.seen).log.snapshot();
    let opening = Opening { observer: &observer, began_ms: now_ms() };
    let (mut from_client, mut to_client) = client.split();
    if objects.pod(&own).is_some_and(|pod| pod.metadata.labels.contains_key(CLIENTS_LABEL)) {
        let words = ["sh", "-c", RELAY, "sh", "-w", "10", &server.ip().to_string(), &server.port().to_string()];
        let (pods, params) = (
            observer.api.pods(own.namespace.as_str()),
            AttachParams::default().container(CONTAINER).stdin(true).stderr(false),
        );
        // No fault hits this pod, so the way to it is broken, and not the database.
        let mut process = in_time(pods.exec(own.name.as_str(), words, &params))
            .await
            .inspect_err(|_| observer.note_disconnection(opening.began_ms))?;
        let (mut stdin, mut stdout) = process.stdin().zip(process.stdout()).context("no streams")?;
        if stdout.read_u8().await? != b'y' {
            let reason = "the application's pod has no nc: name an image with BusyBox in --helper-image";
            lock(&observer.seen).failure.get_or_insert(reason.to_owned());
            return Ok(());
        }
        drop(opening);
        tokio::select! { sent = copy(&mut from_client, &mut stdin) => sent?, got = copy(&mut stdout, &mut to_client) => got? };
        return Ok(());
    }
    // Redis Cluster and Sentinel send a client to other pods.
    let other = || Some(objects.pods().into_iter().find(|pod| pod.status.pod_ip.parse() == Ok(server.ip()))?.key);
    let pod = if server.ip().is_loopback() { own } else { other().context("no pod has this address")? };
    let mut forwarder = Forwarder(
        in_time(observer.api.pods(pod.namespace.as_str()).portforward(pod.name.as_str(), &[server.port()])).await?,
    );
    drop(opening);
    let (mut from_pod, mut to_pod) = tokio::io::split(forwarder.0.take_stream(server.port()).context("no stream")?);
    tokio::select! { sent = copy(&mut from_client, &mut to_pod) => sent?, got = copy(&mut from_pod, &mut to_client) => got? };
    Ok(())
}

/// The time until a tunnel is open or given up. If it is long, it counts as a lost connection, and not as an outage of the database.
struct Opening<'a> {
    observer: &'a Observer,
    began_ms: u64,
}

impl Drop for Opening<'_> {
    fn drop(&mut self) {
        if now_ms().saturating_sub(self.began_ms) >= SLOW_MS {
            self.observer.note_disconnection(self.began_ms);
        }
    }
}

/// Closes its connection when it is dropped.
struct Forwarder(kube::api::Portforwarder);

impl Drop for Forwarder {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Answers for `[POD.]SERVICE[.NAMESPACE[.svc[.DOMAIN]]]` as the cluster's DNS does.
fn resolve(objects: &Snapshot, own_namespace: &str, host: &str) -> Vec<IpAddr> {
    let labels: Vec<&str> = host.split('.').take_while(|label| *label != "svc").collect();
    let readings = match labels[..] {
        [service] => vec![(None, service, own_namespace)],
        [first, second] => vec![(Some(first), second, own_namespace), (None, first, second)],
        [pod, service, namespace] => vec![(Some(pod), service, namespace)],
        _ => Vec::new(),
    };
    let addresses = |(pod, service, namespace): (Option<&str>, &str, &str)| {
        let key = Key::new(namespace, service);
        if let Some(address) = objects.json(ObjectKind::Service, &key)?["spec"]["clusterIP"]
            .as_str()?
            .parse()
            .ok()
            .filter(|_| pod.is_none())
        {
            return Some(vec![address]);
        }
        let Object::Endpoints(endpoints) = objects.typed(ObjectKind::Stored(StoredKind::Endpoints), &key)? else {
            return None;
        };
        let ready = endpoints.subsets.iter().flat_map(|subset| &subset.addresses);
        Some(
            ready
                .filter(|one| pod.is_none_or(|pod| one.hostname == pod))
                .filter_map(|one| one.ip.parse().ok())
                .collect(),
        )
    };
    readings.into_iter().find_map(addresses).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use timeline::watch::WatchLog;

    use super::*;

    #[test]
    fn names_resolve_to_cluster_ips_and_ready_endpoints() {
        let mut log = WatchLog::default();
        let address = |number| json!({"ip": format!("10.0.0.{number}"), "hostname": format!("db-{number}")});
        let subsets = json!([{"addresses": [address(1), address(2)], "notReadyAddresses": [address(3)]}]);
        for (kind, name, mut object) in [
            (ObjectKind::Service, "rw", json!({"spec": {"clusterIP": "10.1.0.9"}})),
            (ObjectKind::Service, "db", json!({"spec": {"clusterIP": "None"}})),
            (ObjectKind::Stored(StoredKind::Endpoints), "db", json!({"subsets": subsets})),
        ] {
            object["metadata"] = json!({"namespace": "shop", "name": name, "uid": format!("{kind}{name}")});
            log.add(1, kind, object, false).unwrap();
        }
        for (host, expected) in [
            ("rw", "10.1.0.9"),
            ("rw.shop.svc.cluster.local", "10.1.0.9"),
            ("db.shop", "10.0.0.1 10.0.0.2"),
            ("db-2.db", "10.0.0.2"),
            ("db-1.db.shop.svc", "10.0.0.1"),
            ("db-3.db", ""),
            ("example.com", ""),
        ] {
            let found: Vec<String> = resolve(&log.snapshot(), "shop", host).iter().map(ToString::to_string).collect();
            assert_eq!(found.join(" "), expected, "{host}");
        }
    }
}
