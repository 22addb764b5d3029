//! Bookmarks, the events of a set's status, and objects in watches.

use api::v1::history_client::HistoryClient;
use client::Watch;

use super::*;

fn of(kinds: &[&str], name: &str, since: u64, with_objects: bool) -> v1::WatchRequest {
    let kinds = kinds.iter().map(ToString::to_string).collect();
    v1::WatchRequest { kinds, name: name.to_owned(), since_revision: Some(since), with_objects, ..Default::default() }
}

/// The events up to a bookmark at or after a revision.
async fn events_up_to(mut watch: Watch, revision: u64) -> Vec<(u64, String)> {
    let mut events = Vec::new();
    loop {
        let reply = watch.next().await.expect("it goes on").expect("it has no end");
        events.extend(reply.events.into_iter().map(|event| (event.revision, event.r#type)));
        if reply.bookmark && revision <= reply.revision {
            return events;
        }
    }
}

#[test]
fn a_watch_of_a_set_hears_of_its_pods_and_has_each_revision_once() {
    on(&SMALL, async |cluster, client| {
        let start = async |kinds, name| Watch::start(&client, of(kinds, name, 0, false)).await.expect("it begins");
        let (live, with_pods) = (start(&["StatefulSet"], "web").await, start(&["StatefulSet", "Pod"], "").await);
        cluster.apply(&idle("web", 2, ""));
        let done = client.set("", "web").wait_for_rollout(PATIENCE).await.expect("it starts").revision;
        let later = start(&["StatefulSet"], "").await;
        let (live, with_pods, later) =
            tokio::join!(events_up_to(live, done), events_up_to(with_pods, done), events_up_to(later, done));
        assert_eq!(live, later);
        let last_of_a_pod = with_pods.last().expect("there are events");
        assert_eq!(
            (last_of_a_pod.1.as_str(), live.last()),
            ("PodBecameAvailable", Some(&(last_of_a_pod.0, "SetStatusChanged".into())))
        );
        for events in [&live, &with_pods] {
            assert!(events.is_sorted_by(|one, next| one.0 < next.0), "{events:?}");
        }
        assert!(!cluster.run(&["events", "--for", "sts/web"]).contains("SetStatusChanged"));
    });
}

#[test]
fn a_selector_leaves_out_the_events_of_other_objects() {
    on(&SMALL, async |cluster, client| {
        for name in ["chosen", "other", "gone"] {
            client.apply(config_map(name, 1)).await.expect("it is allowed");
        }
        cluster.run(&["label", "configmap", "chosen", "app=web"]);
        client.delete::<v1::ConfigMap>("", "gone").await.expect("it is there");
        let selecting = |selector: &str, with_objects| v1::WatchRequest {
            until_now: true,
            label_selector: selector.to_owned(),
            ..of(&["ConfigMap"], "", 0, with_objects)
        };
        let mut history = HistoryClient::new(plain(&client).await);
        let mut replies = history.watch(selecting("app=web", false)).await.expect("it begins").into_inner();
        let mut names = Vec::new();
        while let Some(reply) = replies.message().await.expect("it goes on") {
            names.extend(reply.events.into_iter().map(|event| event.name));
        }
        assert_eq!(names, ["chosen", "gone", "chosen", "gone"]);
        let (many, long) = ("a,".repeat(600), format!("a in ({}b)", "b,".repeat(600)));
        for (selector, with_objects) in [("a b", false), (&many, false), (&long, false), ("app=web", true)] {
            let message = refusal(history.watch(selecting(selector, with_objects)).await, reason::INVALID);
            assert!(message.starts_with("labelSelector: "), "{message}");
        }
    });
}

#[test]
fn large_objects_come_in_replies_that_every_client_takes() {
    on(&SMALL, async |cluster, client| {
        for number in 0..6 {
            client.apply(config_map(&format!("map-{number}"), 900_000)).await.expect("it is allowed");
        }
        client.delete::<v1::ConfigMap>("", "map-0").await.expect("it is there");
        let mut history = HistoryClient::new(plain(&client).await);
        let request = v1::WatchRequest { until_now: true, ..of(&["ConfigMap"], "", 0, true) };
        let (mut replies, mut seen) = (history.watch(request).await.expect("it begins").into_inner(), Vec::new());
        while let Some(reply) = replies.message().await.expect("it is below 4 MiB") {
            assert_eq!(reply.has_more, reply.revision == 0, "the revision moves with the last object");
            seen.extend(reply.objects.iter().map(|object| (object.gone, object.object.is_some())));
        }
        assert_eq!(seen, [&[(true, false)][..], &[(false, true); 5]].concat());
        assert_eq!(client.list::<v1::ConfigMap>("", "").await.expect("it comes in pages").len(), 5);

        refusal(history.watch(of(&[], "", 0, true)).await, reason::INVALID);
        refusal(history.watch(of(&["Token"], "", 0, true)).await, reason::INVALID);
        let token = format!("Bearer {}", cluster.run(&["token", "create", "viewer", "--role", "view"]).trim());
        let mut as_viewer = async |with_objects| {
            let mut request = tonic::Request::new(of(&["Pod", "Secret"], "", 0, with_objects));
            request.metadata_mut().insert("authorization", token.parse().expect("it is text"));
            history.watch(request).await
        };
        as_viewer(false).await.expect("events have no values");
        refusal(as_viewer(true).await, reason::ROLE);
    });
}
