//! Watches of the command line: they show the changes of their objects, and outlive the server that they read from.

use crate::harness::{Cluster, Event, Follower, SERVERS, SMALL};
use crate::sets::{idle, unplaceable, writers};

#[test]
fn a_watch_goes_on_at_another_server_and_misses_nothing() {
    let cluster = Cluster::up();
    cluster.apply(&cluster.file("set.yaml", &unplaceable("set")));
    let watch = Follower::start(&cluster, &["events", "-w", "-o", "json", "--for", "sts/set"]);
    let mut seen = Vec::new();
    // One of them is the server that the watch reads from.
    for (server, replicas) in SERVERS.into_iter().zip(["2", "3", "4"]) {
        cluster.ok(&["fault", "kill", server]);
        cluster.ok(&["scale", "sts", "set", "--replicas", replicas]);
        loop {
            let event = Event::read(&watch.next_line("{"));
            seen.push(event.revision);
            if event.event == "SetScaled" && event.details["replicas"] == replicas {
                break;
            }
        }
        cluster.ok(&["fault", "restart", server]);
    }
    let last = seen.last().copied();
    let events = cluster.events().into_iter().filter(|event| event.name == "set" && Some(event.revision) <= last);
    assert_eq!(seen, events.map(|event| event.revision).collect::<Vec<_>>(), "each event comes once, in order");
}

#[test]
fn notes_are_printed_only_when_their_type_is_asked_for() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("set.yaml", &idle("set", 1, "")));
    cluster.wait_ready(&["set-0"]);
    for command in [&["events", "-A"][..], &["get", "events", "-A"], &["describe", "sts", "set"]] {
        let text = cluster.ok(command);
        assert!(text.contains("SetCreated"), "{text}");
        assert!(!text.contains("StatusNoted") && !text.contains("NamespaceCreated"), "{text}");
    }
    let all = cluster.ok(&["events", "-A", "--type", "*", "-o", "json"]);
    assert!(all.contains("StatusNoted") && all.contains("NamespaceCreated"), "{all}");
    for (line, revision) in all.lines().zip(1_u64..) {
        assert_eq!(Event::read(line).revision, revision, "{line}");
    }
}

#[test]
fn get_prints_an_object_again_when_it_or_its_pods_change() {
    let cluster = Cluster::up();
    cluster.apply(&cluster.file("set.yaml", &idle("set", 0, "")));
    let columns = "custom-columns=NAME:.metadata.name,READY:.status.readyReplicas";
    let watches =
        ["sts/set", "sts", "sts,pods"].map(|target| Follower::start(&cluster, &["get", target, "-w", "-o", columns]));
    let pods = Follower::start(&cluster, &["get", "sts,pods", "-w", "-o", "name"]);
    watches.iter().chain([&pods]).for_each(|watch| drop(watch.next_line("")));
    cluster.ok(&["scale", "sts", "set", "--replicas", "1"]);
    pods.expect("pod/set-0");
    for watch in &watches {
        // No event of the set itself follows the one that makes its pod ready.
        while watch.next_line("set ").split_whitespace().nth(1) != Some("1") {}
    }
}

#[test]
fn get_follows_objects_that_have_no_events_of_their_own() {
    let cluster = Cluster::up_with(&SMALL);
    let service =
        "apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {selector: {app: web}, ports: [{port: 80}]}";
    cluster.apply(&cluster.file("service.yaml", service));
    let follow = |target, form| Follower::start(&cluster, &["get", target, "-w", "-o", form]);
    let pods = r#"jsonpath={.kind} {.subsets[*].addresses[*].targetRef.name}{"\n"}"#;
    let endpoints = ["endpoints", "endpoints/web"].map(|target| follow(target, pods));
    // The line of the service shows that the list is over.
    let [revisions, attachments] =
        ["controllerrevisions,services", "volumeattachments,services"].map(|target| follow(target, "name"));
    let events = follow("events", r#"jsonpath={.reason}{"\n"}"#);
    endpoints.iter().chain([&revisions, &attachments, &events]).for_each(|watch| drop(watch.next_line("")));
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    for watch in &endpoints {
        while !watch.next_line("Endpoints").contains("web-0") {}
    }
    revisions.next_line("controllerrevision");
    attachments.next_line("volumeattachment");
    events.expect("PodBecameAvailable");
}
