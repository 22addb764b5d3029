//! Very many valid requests of one client take no more memory than a few.

use super::Servers;
use crate::harness::LONG_LEASE;
use api::v1::configs_client::ConfigsClient;
use api::{reason, v1};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::transport::Channel;

const CONTENT_BYTES: usize = 1_000_000;
/// The quota is reached by the ninth config map.
const QUOTA: &str = "--server-argument=--quota-bytes=8500000";

async fn connect(address: String) -> ConfigsClient<Channel> {
    let endpoint = Channel::from_shared(format!("http://{address}")).expect("an address");
    ConfigsClient::new(endpoint.connect().await.expect("the server listens"))
}

async fn apply(mut client: ConfigsClient<Channel>, number: usize) -> Result<(), Status> {
    let metadata = Some(v1::ObjectMeta { name: format!("map-{number}"), ..Default::default() });
    let map =
        v1::ConfigMap { metadata, data: [("a".to_owned(), "x".repeat(CONTENT_BYTES))].into(), ..Default::default() };
    client.apply_config_map(v1::ApplyConfigMapRequest { object: Some(map), ..Default::default() }).await.map(drop)
}

#[test]
fn a_thousand_large_writes_at_once_end_at_the_quota_and_a_deletion_makes_room() {
    let servers = Servers::start_with(&[QUOTA, LONG_LEASE]);
    servers.flood(async |cluster| {
        let (_, followers) = cluster.leader();
        let client = connect(cluster.address(followers[0])).await;
        let calls: JoinSet<_> = (0..1_000).map(|number| apply(client.clone(), number)).collect();
        // On a busy machine, a call may also run out of time or lose its connection, and still be executed.
        assert!(calls.join_all().await.iter().filter(|result| result.is_ok()).count() <= 9);

        let (leader, _) = cluster.leader();
        let mut client = connect(cluster.address(leader)).await;
        let mut number = 1_000;
        let refusal = loop {
            match apply(client.clone(), number).await {
                Ok(()) => number += 1,
                Err(status) if reason::of(&status) == reason::OVERLOADED => {}
                Err(status) => break status,
            }
        };
        assert!(refusal.message().contains("their quota is 8500000"), "{refusal:?}");
        let names = cluster.ok(&["get", "configmaps", "-o", "name"]);
        let stored: Vec<_> = names
            .lines()
            .filter_map(|line| line.split('/').next_back())
            .filter(|name| name.starts_with("map-"))
            .collect();
        assert_eq!(stored.len(), 9, "{names}");

        let deletion = v1::DeleteRequest { name: stored[0].to_owned(), ..Default::default() };
        client.delete_config_map(deletion).await.expect("a deletion needs no room");
        cluster.wait("there is room again", || cluster.run(&["create", "configmap", "small"]).code == Some(0));
    });
    servers.finish();
}
