//! Codes and reasons at the edges of the API.

use std::time::Duration;

use api::v1::cluster_client::ClusterClient;
use api::v1::history_client::HistoryClient;
use api::v1::pods_client::PodsClient;
use tokio_stream::StreamExt as _;
use tonic::codegen::http;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use super::*;

#[test]
fn requests_that_would_mislead_are_refused() {
    on(&SMALL, async |cluster, client| {
        cluster.apply(&idle("web", 1, ""));
        let ahead = client.set("", "web").wait_for_rollout(PATIENCE).await.expect("it starts").revision + 1_000;
        let channel = plain(&client).await;
        let mut sets = StatefulSetsClient::new(channel.clone());

        let object =
            Some(v1::StatefulSet { kind: "Deployment".into(), ..client.get("", "web").await.expect("it is there") });
        let text =
            refusal(sets.apply(v1::ApplyStatefulSetRequest { object, ..Default::default() }).await, reason::INVALID);
        assert_eq!(text, "kind: must be StatefulSet or empty, and is \"Deployment\"");
        let restart = v1::RolloutRequest { name: "web".into(), expected_revision: Some(ahead), ..Default::default() };
        refusal(sets.restart(restart).await, reason::REVISION_AHEAD);
        let watch = v1::WatchRequest { since_revision: Some(ahead), ..Default::default() };
        refusal(HistoryClient::new(channel.clone()).watch(watch).await, reason::REVISION_AHEAD);

        let listed = sets.list(v1::ListRequest::default()).await.expect("it answers");
        let own = listed.metadata().get(api::cluster::ID_METADATA).expect("it names its cluster").clone();
        let mut for_cluster = async |id| {
            let mut request = tonic::Request::new(v1::GetRequest { name: "none".into(), ..Default::default() });
            request.metadata_mut().insert(api::cluster::ID_METADATA, id);
            sets.get(request)
                .await
                .inspect_err(|status| assert_eq!(status.metadata().get(api::cluster::ID_METADATA), Some(&own)))
        };
        refusal(for_cluster(own.clone()).await, reason::NOT_FOUND);
        refusal(for_cluster("another".parse().expect("it is text")).await, reason::OTHER_CLUSTER);

        for (stdin, bytes, expected) in [(false, 5, reason::INVALID), (true, 5 << 20, reason::REQUEST_TOO_LARGE)] {
            let start = v1::ExecStart {
                name: "web-0".into(),
                command: vec!["sleep".into(), "99".into()],
                stdin,
                ..Default::default()
            };
            let contents = [v1::exec_request::Content::Start(start), v1::exec_request::Content::Stdin(vec![0; bytes])];
            let requests = tokio_stream::iter(contents.map(|content| v1::ExecRequest { content: Some(content) }));
            let mut replies =
                PodsClient::new(plain(&client).await).exec(requests).await.expect("it begins").into_inner();
            refusal(replies.message().await, expected);
        }
        let changes = [1, 5 << 20].map(|bytes| {
            let apply = v1::ApplyConfigMapRequest { object: Some(config_map("map", bytes)), ..Default::default() };
            v1::CommitRequest { mutation: Some(v1::commit_request::Mutation::ApplyConfigMap(apply)) }
        });
        let mut replies = ClusterClient::new(channel.clone())
            .commit(tokio_stream::iter(changes))
            .await
            .expect("it begins")
            .into_inner();
        assert_eq!(replies.next().await.expect("it is answered").expect("it is small").code, Code::Ok as i32);
        refusal(replies.message().await, reason::REQUEST_TOO_LARGE);

        let health = HealthClient::new(channel).check(HealthCheckRequest { service: "holdfast.v1.Pods".into() }).await;
        assert_eq!(health.expect("it knows its services").get_ref().status, 1);
    });
}

#[test]
fn a_call_whose_time_is_over_says_so() {
    on(&SMALL, async |cluster, client| {
        // Without the timer of a client's library, which would be the first.
        let address = client.addresses().next().expect("there is a server");
        let (mut calls, connection) =
            h2::client::handshake(tokio::net::TcpStream::connect(address).await.expect("it runs"))
                .await
                .expect("it speaks HTTP/2");
        tokio::spawn(connection);
        let request = http::Request::post(format!("http://{address}/holdfast.v1.Pods/List"))
            .header("content-type", "application/grpc");
        // The request never arrives whole, so nothing but the deadline can end the call.
        let (answer, _body) = calls
            .send_request(request.header("grpc-timeout", "100m").body(()).expect("it is one"), false)
            .expect("it is sent");
        let answer =
            tokio::time::timeout(Duration::from_secs(30), answer).await.expect("it ends").expect("it is answered");
        refusal(Status::from_header_map(answer.headers()).map_or(Ok(()), Err), reason::DEADLINE_EXCEEDED);
        assert!(cluster.run(&["get", "nodes"]).contains("n1"));
    });
}
