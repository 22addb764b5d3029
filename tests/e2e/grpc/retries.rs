//! A change is executed once, also when a follower or a client retries it after its request id was forgotten.

use std::collections::BTreeSet;

use api::v1::cluster_client::ClusterClient;
use api::v1::commit_request::Mutation;
use tonic::transport::Endpoint;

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

/// The servers as one of them sees them, once it knows a leader. That comes first.
async fn servers(channel: &Channel) -> Vec<v1::Member> {
    loop {
        let request = v1::StatusRequest { stale: true, without_digest: true };
        let status = ClusterClient::new(channel.clone()).status(request).await;
        let mut members = status.expect("it responds").into_inner().members;
        members.sort_by_key(|member| !member.leader);
        if members[0].leader {
            return members;
        }
    }
}

/// Scales the set to 3, and makes more changes than the cluster remembers. Each batch goes to the leader of the moment, because a
/// follower forwards its changes one at a time. Further changes replace those that fail in an election.
async fn overtake(client: &Client, channel: &Channel) {
    StatefulSetsClient::new(channel.clone()).scale(scale(3, "")).await.expect("it is executed");
    let change = |number: usize| {
        let request = v1::ApplyConfigMapRequest { object: Some(config_map("busy", number % 2)), ..Default::default() };
        v1::CommitRequest { mutation: Some(Mutation::ApplyConfigMap(request)) }
    };
    let batch = v1::CommitManyRequest { changes: (0..2_100).map(change).collect() };
    let mut revisions = BTreeSet::new();
    while revisions.len() <= domain::REQUESTS_MAX {
        let leader = client.connect(&servers(channel).await[0].address).await.expect("it runs");
        let responses = ClusterClient::new(leader).commit_many(tokio_stream::once(batch.clone())).await;
        let response = responses.expect("it begins").into_inner().message().await.expect("it goes on");
        let replies = response.expect("there is one").replies;
        revisions.extend(replies.iter().filter(|reply| reply.code == 0).map(|reply| reply.revision));
    }
}

#[test]
fn a_paused_follower_does_not_undo_a_later_change() {
    on(&["--nodes=1"], async |cluster, client| {
        cluster.apply(&unplaceable("db"));
        let [leader, follower, _] = &servers(&plain(&client).await).await[..] else { panic!("there are three") };
        let at_leader = client.connect(&leader.address).await.expect("it runs");
        // The library would give up a connection to a server that is paused for long.
        let endpoint = Endpoint::from_shared(format!("http://{}", follower.address)).expect("it is an address");
        let mut at_follower = StatefulSetsClient::new(endpoint.connect_lazy());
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
        overtake(&client, &at_leader).await;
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
            let (client, other) = (&client, other.clone());
            async move {
                let response = StatefulSetsClient::new(channel).scale(scale(2, "late")).await?;
                if is_first {
                    overtake(client, &other).await;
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
    on(&["--nodes=1"], async |cluster, client| {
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
        overtake(&client, &channel).await;
        for ((replicas, set), revision) in (1..).zip(&mut sets).zip(revisions) {
            let reply = set.scale(scale(10 + replicas, &format!("plain-{replicas}"))).await;
            assert_eq!(reply.expect("it is answered").into_inner().revision, revision);
        }
        assert_eq!(replicas(&channel).await, Some(3));
    });
}
