//! A change is executed once, also when a follower or a client retries it after its request id was forgotten.

use api::v1::cluster_client::ClusterClient;
use api::v1::commit_request::Mutation;

use super::*;
use crate::sets::unplaceable;

fn scale(replicas: i32, request_id: &str) -> v1::ScaleStatefulSetRequest {
    v1::ScaleStatefulSetRequest {
        name: "db".to_owned(),
        replicas: Some(replicas),
        request_id: request_id.to_owned(),
        ..Default::default()
    }
}

async fn replicas(channel: &Channel) -> Option<i32> {
    let request = v1::GetRequest { name: "db".to_owned(), ..Default::default() };
    StatefulSetsClient::new(channel.clone()).get(request).await.expect("it exists").into_inner().object?.spec?.replicas
}

/// Scales the set to 3, and makes more changes than the cluster remembers.
async fn overtake(channel: &Channel) {
    StatefulSetsClient::new(channel.clone()).scale(scale(3, "")).await.expect("it is executed");
    let change = |number: usize| {
        let request = v1::ApplyConfigMapRequest { object: Some(config_map("busy", number % 2)), ..Default::default() };
        v1::CommitRequest { mutation: Some(Mutation::ApplyConfigMap(request)) }
    };
    let batches = vec![v1::CommitManyRequest { changes: (0..1_000).map(change).collect() }; 17];
    let replies = ClusterClient::new(channel.clone()).commit_many(tokio_stream::iter(batches)).await;
    let mut replies = replies.expect("it begins").into_inner();
    while let Some(batch) = replies.message().await.expect("it goes on") {
        assert!(batch.replies.iter().all(|reply| reply.code == 0), "{:?}", batch.replies.last());
    }
}

#[test]
fn a_paused_follower_does_not_undo_a_later_change() {
    on(&["--agents=1"], async |cluster, client| {
        cluster.apply(&unplaceable("db"));
        let status = ClusterClient::new(plain(&client).await).status(v1::StatusRequest::default()).await;
        let members = status.expect("it responds").into_inner().members;
        let [leader, follower] =
            [true, false].map(|leads| members.iter().find(|member| member.leader == leads).expect("there is one"));
        let at_leader = client.connect(&leader.address).await.expect("it runs");
        let mut at_follower = StatefulSetsClient::new(client.connect(&follower.address).await.expect("it runs"));
        at_follower.scale(scale(2, "")).await.expect("the follower has a connection to the leader");

        // The response of the leader is lost.
        cluster.run(&["fault", "partition", &follower.name, "--from", &leader.name, "--one-way", "in"]);
        let mut request = tonic::Request::new(scale(1, ""));
        request.set_timeout(PATIENCE);
        let first = tokio::spawn(async move { at_follower.scale(request).await });
        while replicas(&at_leader).await != Some(1) {
            assert!(!first.is_finished(), "the follower has not forwarded the change");
        }
        let paused = cluster.freeze(&follower.name);
        // A partition only holds the response back.
        cluster.run(&["fault", "reset", &follower.name]);
        cluster.run(&["fault", "heal", &follower.name]);
        overtake(&at_leader).await;
        drop(paused);

        // Only a retry ends with this reason.
        refusal(first.await.expect("it ends"), reason::OUTCOME_FORGOTTEN);
        assert_eq!(replicas(&at_leader).await, Some(3));
    });
}

#[test]
fn a_client_that_retries_late_learns_that_the_outcome_is_unknown() {
    on(&SMALL, async |cluster, client| {
        cluster.apply(&unplaceable("db"));
        let other = plain(&client).await;
        let mut attempts = 0;
        let attempt = |channel| {
            attempts += 1;
            let is_first = attempts == 1;
            let other = other.clone();
            async move {
                let response = StatefulSetsClient::new(channel).scale(scale(2, "late")).await?;
                if is_first {
                    overtake(&other).await;
                    return Err(Status::unavailable("the response is lost"));
                }
                Ok(response)
            }
        };
        let error = client.with_timeout(PATIENCE).change("late", attempt).await.expect_err("the id is forgotten");
        assert!(matches!(error, client::Error::OutcomeUnknown { .. }), "{error:?}");
        assert_eq!(error.reason(), reason::REQUEST_EXPIRED);
        assert_eq!(replicas(&other).await, Some(3));
        client.set("", "db").scale(4).await.expect("a new change is executed");
    });
}

#[test]
fn the_retry_of_a_plain_client_is_executed_once_however_many_changes_follow() {
    on(&["--agents=1"], async |cluster, client| {
        cluster.apply(&unplaceable("db"));
        // One of two servers forwards the call.
        let mut sets = Vec::new();
        for address in client.addresses().take(2) {
            sets.push(StatefulSetsClient::new(client.connect(address).await.expect("it runs")));
        }
        let mut revisions = Vec::new();
        for (replicas, set) in (1..).zip(&mut sets) {
            let reply = set.scale(scale(10 + replicas, &format!("plain-{replicas}"))).await;
            revisions.push(reply.expect("it is executed").into_inner().revision);
        }
        let channel = plain(&client).await;
        overtake(&channel).await;
        for ((replicas, set), revision) in (1..).zip(&mut sets).zip(revisions) {
            let reply = set.scale(scale(10 + replicas, &format!("plain-{replicas}"))).await;
            assert_eq!(reply.expect("it is answered").into_inner().revision, revision);
        }
        assert_eq!(replicas(&channel).await, Some(3));
    });
}
