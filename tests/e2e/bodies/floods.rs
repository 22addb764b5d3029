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

async fn apply(mut client: ConfigsClient<Channel>, number: usize) -> Result<usize, Status> {
    let metadata = Some(v1::ObjectMeta { name: format!("map-{number}"), ..Default::default() });
    let map =
        v1::ConfigMap { metadata, data: [("a".to_owned(), "x".repeat(CONTENT_BYTES))].into(), ..Default::default() };
    client.apply_config_map(v1::ApplyConfigMapRequest { object: Some(map), ..Default::default() }).await.map(|_| number)
}

#[test]
fn a_thousand_large_writes_at_once_end_at_the_quota_and_a_deletion_makes_room() {
    let servers = Servers::start_with(&[QUOTA, LONG_LEASE]);
    servers.flood(async |cluster| {
        let (_, followers) = cluster.leader();
        let address = format!("http://{}", cluster.address(followers[0]));
        let endpoint = Channel::from_shared(address).expect("an address");
        let mut client = ConfigsClient::new(endpoint.connect().await.expect("the server listens"));
        let calls: JoinSet<_> = (0..1_000).map(|number| apply(client.clone(), number)).collect();
        let mut stored = Vec::new();
        for result in calls.join_all().await {
            match result {
                Ok(number) => stored.push(number),
                Err(status) => {
                    assert!([reason::OVERLOADED, reason::QUOTA_EXCEEDED].contains(&reason::of(&status)), "{status:?}")
                }
            }
        }
        assert_eq!(stored.len(), 9);

        let refusal = apply(client.clone(), 1_000).await.expect_err("the quota is reached");
        assert!(refusal.message().contains("their quota is 8500000"), "{refusal:?}");
        let deletion = v1::DeleteRequest { name: format!("map-{}", stored[0]), ..Default::default() };
        client.delete_config_map(deletion).await.expect("a deletion needs no room");
        apply(client, 1_000).await.expect("there is room again");
    });
    servers.finish();
}
