//! The contract of the API, and the crate that keeps it for Rust programs. The clusters are those of its own fixture.

mod changes;
mod dynamic;
mod errors;
mod lasting;
mod restarts;
mod retries;
mod watches;

use api::v1::stateful_sets_client::StatefulSetsClient;
use client::testing::LocalCluster;
use client::{Channel, Client, reason, v1};
use tonic::{Code, Status};

use crate::harness::{LONG_LEASE, PATIENCE, PRESENT, SHORT_LEASE, SMALL, Turn};
use crate::sets::idle;

/// Runs a test on a cluster with these flags, in which a stalled agent causes no hold.
fn on(flags: &[&str], test: impl AsyncFnOnce(&LocalCluster, Client)) {
    on_exactly(&[flags, &[LONG_LEASE]].concat(), test);
}

/// Runs a test on a cluster with these flags and no others.
fn on_exactly(flags: &[&str], test: impl AsyncFnOnce(&LocalCluster, Client)) {
    let _turn = Turn::take();
    let cluster = LocalCluster::start_with(PRESENT, flags);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("it starts");
    let test = async { tokio::time::timeout(2 * PATIENCE, Box::pin(test(&cluster, cluster.client()))).await };
    runtime.block_on(test).expect("the test ends");
}

/// A connection to the first server, without repetitions.
async fn plain(client: &Client) -> Channel {
    let address = client.addresses().next().expect("there is a server");
    Client::of_servers(Vec::new()).expect("it has no address").connect(address).await.expect("it runs")
}

#[track_caller]
fn refusal<T: std::fmt::Debug>(answer: Result<T, Status>, expected: &str) -> String {
    let status = answer.expect_err("it is refused");
    assert_eq!((status.code(), reason::of(&status)), (reason::code(expected), expected), "{status:?}");
    status.message().to_owned()
}

fn pod_spec(set: &mut v1::StatefulSet) -> &mut v1::PodSpec {
    set.spec.get_or_insert_default().template.get_or_insert_default().spec.get_or_insert_default()
}

fn named(name: &str) -> Option<v1::ObjectMeta> {
    Some(v1::ObjectMeta { name: name.to_owned(), ..Default::default() })
}

fn config_map(name: &str, bytes: usize) -> v1::ConfigMap {
    v1::ConfigMap { metadata: named(name), data: [("key".to_owned(), "x".repeat(bytes))].into(), ..Default::default() }
}
