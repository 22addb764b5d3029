//! The past and the changes of a cluster, as its servers tell them.

use crate::harness::{Cluster, LONG_LEASE, SMALL_WITHOUT_HOLDS, without_cluster};
use client::{Changes, Client, ClusterAddress, reason, v1};
use serde_json::Value;
use std::process::Command;
use time_limit::CommandInTime as _;

const WEB: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../cluster-config/examples/web.yaml");
const OFTEN: [&str; 2] = ["--server-argument=--snapshot-entries=10", "--server-argument=--segment-bytes-max=4096"];
const OTHERS: &str = r#"
{apiVersion: v1, kind: ConfigMap, metadata: {name: conf}, data: {mode: slow}}
---
{apiVersion: v1, kind: Service, metadata: {name: front}, spec: {selector: {app: front}, ports: [{port: 80}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: front}
spec:
  selector: {matchLabels: {app: front}}
  template: {metadata: {labels: {app: front}}, spec: {containers: [{name: m, image: busybox, command: [sleep, "999"]}]}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: once}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: m, image: busybox, command: ["true"]}]}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: bare}, spec: {nodeName: n2, containers: [{name: m, image: busybox, command: [sleep, "999"]}]}}
"#;

fn ok(cluster: &Cluster, line: &str) -> String {
    cluster.ok(&line.split(' ').collect::<Vec<_>>())
}

/// The output of a command that knows only the address of a server.
fn ask(cluster: &Cluster, server: &str, line: &str) -> Result<String, String> {
    let address = cluster.address(server);
    let said = without_cluster(&["--cluster", &address].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
    if said.code == Some(0) { Ok(said.stdout) } else { Err(said.stderr) }
}

#[test]
fn every_server_shows_the_past_after_snapshots_and_a_restart() {
    let cluster = Cluster::up_with(&["--nodes=1", LONG_LEASE, OFTEN[0], OFTEN[1]]);
    cluster.ok(&["apply", "--wait", "-f", WEB]);
    ok(&cluster, "create secret generic db --from-literal=word=QZXQZX");
    let (at, pods) = (cluster.revision(), ok(&cluster, "get sts,pods,pvc,controllerrevisions -o json"));
    let time = ok(&cluster, "get secret db -o jsonpath={.metadata.creationTimestamp}");
    ok(&cluster, "delete sts/web secret/db");
    for number in 0..30 {
        ok(&cluster, &format!("create configmap later-{number}"));
    }
    ok(&cluster, "down");
    // It opens the data of every server.
    assert!(cluster.refused(&["recover"]).contains("needs no recovery"));
    cluster.up_again();
    for (server, moment) in [("s1", at.to_string()), ("s2", time), ("s3", at.to_string())] {
        let past = |line: &str| ask(&cluster, server, &format!("{line} --at {moment}")).unwrap();
        assert_eq!(past("get sts,pods,pvc,controllerrevisions -o json"), pods, "{server}");
        assert!(past("why web-0").contains("web-0") && past("describe sts web").contains("SetCreated"));
        let secret = past("get secret db -o yaml");
        assert!(secret.contains("word:") && !secret.contains("UVpY"), "{secret}");
    }
    assert!(ask(&cluster, "s1", "events --between -1h..").unwrap().contains("ClusterFormed"));
    for (moment, refusal) in
        [("99999", "revision"), ("2999-01-01T00:00:00Z", "future"), ("-1h", "the cluster began at")]
    {
        let said = ask(&cluster, "s1", &format!("get pods --at {moment}")).unwrap_err();
        assert!(said.contains(refusal), "{moment}: {said}");
    }
}

#[test]
fn the_gap_of_a_server_that_was_away_is_filled_by_the_others() {
    let cluster =
        Cluster::up_with(&["--nodes=1", LONG_LEASE, OFTEN[0], OFTEN[1], "--server-argument=--keep-entries=1"]);
    ok(&cluster, "create configmap conf --from-literal=mode=slow");
    ok(&cluster, "fault kill s1");
    ok(&cluster, r#"--request-id away patch configmap conf -p {"data":{"mode":"fast"}}"#);
    let at = cluster.revision();
    for number in 0..30 {
        ok(&cluster, &format!("create configmap later-{number}"));
    }
    ok(&cluster, "fault restart s1");
    cluster.wait_same_digest();
    let get = format!("get configmap conf -o jsonpath={{.data.mode}} --at {at}");
    assert!(ask(&cluster, "s1", &get).unwrap_err().contains("the past is known from revision"));
    let all = ["s1", "s2", "s3"].map(|server| cluster.address(server)).join(",");
    for (line, expected) in [(get.as_str(), "fast"), ("events --request away", "data.mode: slow → fast")] {
        let said = without_cluster(&["--cluster", &all].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
        assert!(said.stdout.contains(expected), "{line}: {said:#?}");
    }
    assert_eq!(ask(&cluster, "s2", "get deployments -o name --at 1"), Ok(String::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_that_the_cluster_has_lost_is_refused() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let (data, copy) = (cluster.path("s1"), cluster.working_dir().join("copy"));
    ok(&cluster, "down");
    assert!(Command::new("cp").arg("-a").arg(&data).arg(&copy).status_in_time().unwrap().success());
    cluster.up_again();
    cluster.ok(&["apply", "--wait", "-f", WEB]);
    let lost = cluster.revision();
    ok(&cluster, "down");
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    cluster.up_again();
    cluster.wait("a roll call", || ok(&cluster, "events").contains("RollCallBegan"));

    let client = Client::new(&ClusterAddress::parse(Some(&cluster.data_dir())));
    assert_eq!(client.at(lost).await.unwrap_err().reason(), reason::COMPACTED);
    let read_after = async |since| {
        let request = v1::WatchChangesRequest { since_revision: Some(since), until_now: true, ..Default::default() };
        let mut watch = Changes::start(&client, request).await?;
        while watch.next().await?.is_some() {}
        Ok::<_, client::Error>(())
    };
    assert_eq!(read_after(lost).await.unwrap_err().reason(), reason::COMPACTED);
    read_after(0).await.expect("a new client has seen nothing that is lost");
}

#[test]
fn events_name_the_changed_fields_and_follow_a_request() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    cluster.ok(&["apply", "--wait", "-f", WEB]);
    for (id, change) in [("image", "set image sts/web nginx=nginx:1.26"), ("grow", "scale sts web --replicas=4")] {
        ok(&cluster, &format!("--request-id {id} {change}"));
        ok(&cluster, &format!("create configmap beside-{id}"));
        ok(&cluster, "rollout status sts/web");
    }
    assert!(ok(&cluster, "events").contains("set web was changed: image: nginx:1.27 → 1.26\n"));
    let whole = ok(&cluster, "events --type SetUpdated --diff");
    assert!(whole.contains("\n    spec.template.spec.containers[nginx].image: nginx:1.27 → nginx:1.26\n"), "{whole}");
    let of_request = |id: &str| -> Vec<(String, String)> {
        let text = ok(&cluster, &format!("events --request {id} -o json"));
        let events = text.lines().map(|line| serde_json::from_str::<v1::Event>(line).unwrap());
        events.map(|event| (event.r#type, event.name)).collect()
    };
    let (image, grow) = (of_request("image"), of_request("grow"));
    let count = |events: &[(String, String)], wanted: &str| events.iter().filter(|(sort, _)| sort == wanted).count();
    for (sort, expected) in [
        ("SetUpdated", (1, 0)),
        ("SetScaled", (0, 1)),
        ("PodCreated", (3, 1)),
        ("ClaimCreated", (0, 1)),
        ("VolumeAttached", (3, 1)),
        ("ConfigApplied", (0, 0)),
    ] {
        assert_eq!((count(&image, sort), count(&grow, sort)), expected, "{sort}: {image:?} {grow:?}");
    }
    assert!(cluster.refused(&["events", "--request", "other"]).contains("no kept event has the request id"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_a_secret_has_only_its_keys_and_only_for_an_admin() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let before = cluster.revision();
    ok(&cluster, "create secret generic db --from-literal=word=QZXQZX --from-literal=user=anna");
    ok(&cluster, r#"patch secret db -p {"stringData":{"word":"QZXQZXQZX"}}"#);
    let (address, revision) = (ClusterAddress::parse(Some(&cluster.data_dir())), cluster.revision());
    let viewer = Client::with_token(&address, ok(&cluster, "token create anna --role view").trim()).unwrap();
    let request = v1::WatchChangesRequest { since_revision: Some(before), until_now: true, ..Default::default() };
    let read = async |client: &Client| {
        let (mut watch, mut changes) = (Changes::start(client, request.clone()).await.unwrap(), Vec::new());
        while let Some(batch) = watch.next().await.unwrap() {
            changes.extend(batch.changes);
        }
        (changes, client.diff(&[revision]).await.unwrap().remove(0))
    };
    let (changes, difference) = read(&Client::new(&address)).await;
    let keys: Vec<_> = changes.iter().map(|change| change.secret_keys.join(",")).collect();
    assert_eq!(
        (keys, difference.secret_keys.join(",")),
        (vec!["user,word".to_owned(), "word".to_owned()], "word".to_owned())
    );
    let all = format!("{changes:?} {difference:?} {}", ok(&cluster, "events --diff"));
    assert!(!all.contains("QZX") && !all.contains("UVpY"), "{all}");

    let (changes, difference) = read(&viewer).await;
    assert_eq!(
        (changes, difference.after, difference.unavailable),
        (Vec::new(), String::new(), reason::ROLE.to_owned())
    );
    let of_secrets = v1::WatchChangesRequest { kinds: vec!["Secret".to_owned()], ..request.clone() };
    assert_eq!(Changes::start(&viewer, of_secrets).await.unwrap_err().reason(), reason::ROLE);
    let past = viewer.at(revision).await.unwrap();
    assert_eq!(past.get::<v1::Secret>("default", "db").await.unwrap_err().reason(), reason::ROLE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_needs_several_replies_arrives_whole() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let (before, padding) = (cluster.revision(), "x".repeat(100_000));
    let set = format!(
        "{{apiVersion: apps/v1, kind: StatefulSet, metadata: {{name: wide}}, spec: {{replicas: 50, podManagementPolicy: Parallel,
          selector: {{matchLabels: {{app: wide}}}}, template: {{metadata: {{labels: {{app: wide}}, annotations: {{a: {padding}}}}},
          spec: {{nodeSelector: {{no: where}}, containers: [{{name: m, image: busybox}}]}}}}}}}}"
    );
    cluster.apply(&cluster.file("wide.yaml", &set.replace("no:", "'no':")));
    let client = Client::new(&ClusterAddress::parse(Some(&cluster.data_dir())));
    let request =
        v1::WatchChangesRequest { since_revision: Some(before), kinds: vec!["Pod".to_owned()], ..Default::default() };
    let mut watch = Changes::start(&client, request).await.unwrap();
    assert_eq!(watch.next().await.unwrap().unwrap().revision, before);
    // A busy server sends further bookmarks.
    let batch = loop {
        let batch = watch.next().await.unwrap().unwrap();
        if !batch.changes.is_empty() {
            break batch;
        }
    };
    let listed = client.at(batch.revision).await.unwrap().list::<v1::Pod>("default", "").await.unwrap();
    assert_eq!((batch.changes.len(), listed.len()), (50, 50));
}

#[test]
fn a_past_state_is_applied_to_a_new_cluster_with_empty_volumes() {
    let former = Cluster::up_with(&["--servers=1", "--nodes=2", LONG_LEASE]);
    former.ok(&["apply", "--wait", "-f", WEB, "-f", &former.file("others.yaml", OTHERS).display().to_string()]);
    ok(&former, "create secret generic db --from-literal=word=sesame");
    ok(&former, "exec web-0 -- touch /usr/share/nginx/html/former");
    let at = former.revision();
    ok(&former, "delete sts/web cm/conf");
    let [state, with_volumes, secret] =
        ["all,pvc,cm", "all,pvc,pv,cm", "secrets"].map(|kinds| ok(&former, &format!("get {kinds} --at {at} -o yaml")));
    let refusal = former.refused(&["apply", "-f", &former.file("secret.yaml", &secret).display().to_string()]);
    assert!(refusal.contains("is hidden"), "{refusal}");
    drop(former);

    let new = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let apply = format!("apply --wait -f {}", new.file("state.yaml", &state).display());
    ok(&new, &apply);
    new.wait_ready(&["web-0", "web-1", "web-2", "bare"]);
    assert_eq!(new.field("configmap", "conf", "/data/mode"), Some(Value::from("slow")));
    assert_eq!((new.list("pods").len(), new.list("replicasets").len(), new.list("pvc").len()), (6, 1, 3));
    assert!(!ok(&new, "exec web-0 -- ls /usr/share/nginx/html").contains("former"));
    let again = ok(&new, &apply);
    assert!(again.lines().all(|line| !line.ends_with("created") && !line.ends_with("configured")), "{again}");
    drop(new);

    let new = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    ok(&new, &format!("apply --wait -f {}", new.file("state.yaml", &with_volumes).display()));
    assert_eq!(new.list("pv").len(), 3);
}
