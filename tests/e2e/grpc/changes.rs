//! Masks, narrow calls, and request ids.

use client::Resource;
use client::objects::{self, ApplyOptions};

use super::*;

fn masked(object: v1::StatefulSet, path: &str, id: &str) -> v1::ApplyStatefulSetRequest {
    let update_mask = Some(v1::FieldMask { paths: vec![path.to_owned()] });
    v1::ApplyStatefulSetRequest { object: Some(object), update_mask, request_id: id.to_owned(), ..Default::default() }
}

fn with_image(name: &str, image: &str) -> v1::StatefulSet {
    let mut set = v1::StatefulSet { metadata: named(name), ..Default::default() };
    pod_spec(&mut set).containers =
        vec![v1::Container { name: "idle".into(), image: image.into(), ..Default::default() }];
    set
}

const IMAGE: &str = "spec.template.spec.containers.idle.image";

#[test]
fn masks_and_narrow_calls_change_nothing_else() {
    on(&SMALL, async |cluster, client| {
        cluster.apply(&idle("web", 0, "securityContext: {runAsUser: 1000}\n      dnsPolicy: ClusterFirst"));
        let (web, mut sets) = (client.set("", "web"), StatefulSetsClient::new(plain(&client).await));
        let mut expected = web.pause().await.expect("it is there").object.expect("it is there");
        let mut check = |reply: v1::StatefulSetReply, image: &str| {
            pod_spec(&mut expected).containers[0].image = image.to_owned();
            assert_eq!(reply.object.expect("it is there").spec, expected.spec);
        };
        check(
            sets.apply(masked(with_image("web", "busybox:2"), IMAGE, "")).await.expect("it fits").into_inner(),
            "busybox:2",
        );
        for (container, image) in [("idle", "busybox:3"), ("", "busybox:4"), ("*", "busybox:5")] {
            check(web.set_image(container, image).await.expect("it fits"), image);
        }
        let wrong = web.set_image("main", "busybox").await.expect_err("there is no such container");
        assert_eq!(wrong.to_string(), "images: must name containers of the set (idle), and names \"main\"");
        refusal(sets.apply(masked(with_image("other", "busybox"), IMAGE, "")).await, reason::NOT_FOUND);
        refusal(sets.apply(masked(with_image("web", "busybox"), "spec.selector", "")).await, reason::INVALID);
        let text = refusal(sets.apply(masked(with_image("web", "busybox"), "spec.image", "")).await, reason::INVALID);
        assert_eq!(text, "updateMask: \"spec.image\": StatefulSetSpec has no field \"image\"");
    });
}

#[test]
fn a_mask_works_for_every_kind_that_can_be_applied() {
    on(&SMALL, async |cluster, client| {
        cluster.apply(&format!(
            "{}---
{{apiVersion: v1, kind: ConfigMap, metadata: {{name: it}}, data: {{a: b}}}}
---
{{apiVersion: v1, kind: Secret, metadata: {{name: it}}, stringData: {{a: b}}}}
---
{{apiVersion: v1, kind: Service, metadata: {{name: it}}, spec: {{selector: {{a: b}}, ports: [{{port: 80}}]}}}}
---
{{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {{name: it}}, spec: {{minAvailable: 1, selector: {{matchLabels: {{a: b}}}}}}}}
---
{{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {{name: it}}, provisioner: dir.holdfast.dev}}
---
{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: it}}, spec: {{capacity: {{storage: 1Mi}}, accessModes: [ReadWriteOnce], hostPath: {{path: /none}}}}}}
---
{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: it, finalizers: [a.example/b]}}, spec: {{storageClassName: it, accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Mi}}}}}}}}
---
{{apiVersion: v1, kind: Pod, metadata: {{name: it}}, spec: {{containers: [{{name: a, image: busybox, command: [sleep, '999']}}]}}}}",
            idle("it", 0, "")
        ));
        cluster.run(&["wait", "--for=condition=Ready", "pod/it"]);
        let labelled =
            v1::ObjectMeta { name: "it".into(), labels: [("new".into(), "1".into())].into(), ..Default::default() };
        macro_rules! only_labels {
            ($($kind:ident),*) => { [$(client::Object::from(v1::$kind { metadata: Some(labelled.clone()), ..Default::default() })),*] };
        }
        for given in only_labels!(
            StatefulSet,
            ConfigMap,
            Secret,
            Service,
            PodDisruptionBudget,
            StorageClass,
            PersistentVolume,
            PersistentVolumeClaim,
            Pod
        ) {
            let resource = Resource::of_kind(given.kind().kind).expect("it is one");
            let (_, before) = objects::get(&client, resource, "", "it").await.expect("it is there");
            let options = ApplyOptions { update_mask: vec!["metadata.labels.new".into()], ..Default::default() };
            let (after, _) =
                objects::apply(&client, given, &options).await.unwrap_or_else(|error| panic!("{resource:?}: {error}"));
            let mut changed = api::mask::paths_between(&before, &after);
            changed.retain(|path| !path.ends_with("resource_version") && !path.ends_with("generation"));
            assert_eq!(changed, ["metadata.labels.`new`"], "{resource:?}");
        }
    });
}

/// Repeats a call for as long as an election keeps its server from deciding it.
async fn decided<T>(mut call: impl AsyncFnMut() -> Result<T, Status>) -> Result<T, Status> {
    loop {
        match call().await {
            Err(status) if status.code() == Code::Unavailable => {}
            answer => return answer,
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
}

#[test]
fn an_id_repeats_its_own_change_and_no_other() {
    on(&[], async |cluster, client| {
        cluster.apply(&idle("web", 0, ""));
        let mut revisions = Vec::new();
        for address in client.addresses() {
            let mut sets = StatefulSetsClient::new(client.connect(address).await.expect("it runs"));
            let again = decided(async || sets.apply(masked(with_image("web", "busybox:2"), IMAGE, "job")).await)
                .await
                .expect("it is a repetition");
            revisions.push(again.get_ref().revision);
            client.set("", "web").set_image("", "busybox:3").await.expect("it is there");
            refusal(
                decided(async || sets.apply(masked(with_image("web", "busybox:4"), IMAGE, "job")).await).await,
                reason::REQUEST_ID_REUSED,
            );
            let scale = v1::ScaleStatefulSetRequest {
                name: "web".into(),
                replicas: Some(3),
                request_id: "job".into(),
                ..Default::default()
            };
            let text = refusal(decided(async || sets.scale(scale.clone()).await).await, reason::REQUEST_ID_REUSED);
            assert!(text.contains("to scale statefulset web to 3; the earlier change: set web was changed"), "{text}");
        }
        assert_eq!(revisions, [revisions[0]; 3]);
        let mut web: v1::StatefulSet = client.get("", "web").await.expect("it is there");
        assert_eq!(pod_spec(&mut web).containers[0].image, "busybox:3");
    });
}

#[test]
fn a_rollout_to_a_missing_image_is_stuck_until_it_is_undone() {
    on(&SMALL, async |cluster, client| {
        cluster.apply(&idle("web", 2, ""));
        let web = client.set("default", "web");
        assert_eq!(web.wait_for_rollout(PATIENCE).await.expect("it starts").state, "Done");
        let broken = |set: &mut v1::StatefulSet| {
            pod_spec(set).containers[0] =
                v1::Container { name: "idle".into(), image: "nosuchimage".into(), ..Default::default() }
        };
        client.update("default", "web", broken).await.expect("it is there");
        let Err(client::Error::Stuck(why)) = web.wait_for_rollout(PATIENCE).await else { panic!("it cannot start") };
        assert!(why.reason == "NotReady" && why.sentence.contains("ImageNotFound"), "{why:?}");
        let status = client.get::<v1::Pod>("", "web-1").await.expect("it is there").status.unwrap_or_default();
        let waiting = status.container_statuses[0].state.clone().and_then(|state| state.waiting).expect("it waits");
        assert!(waiting.message.contains("nosuchimage"), "{waiting:?}");
        web.undo().await.expect("it has a former template");
        web.wait_for_rollout(PATIENCE).await.expect("it is as before");
    });
}

#[test]
fn the_command_line_repeats_a_change_by_its_id_and_refuses_another() {
    let cluster = crate::harness::Cluster::up_with(&SMALL);
    let file = cluster.file("web.yaml", &idle("web", 0, ""));
    for _ in 0..2 {
        cluster.ok(&["apply", "-f", file.to_str().expect("it is text"), "--request-id", "job"]);
    }
    let said = cluster.refused(&["set", "image", "sts/web", "idle=busybox:2", "--request-id", "job"]);
    assert!(said.contains("request id job belongs to") && said.contains("without --request-id"), "{said}");
}

#[test]
fn more_calls_at_once_than_a_server_works_on_are_all_carried_out() {
    on(&SMALL, async |_, client| {
        let configs = v1::configs_client::ConfigsClient::new(plain(&client).await);
        let mut calls = tokio::task::JoinSet::new();
        for number in 0..1_500 {
            let (mut configs, object) = (configs.clone(), Some(config_map(&format!("c{number}"), 1)));
            let request = v1::ApplyConfigMapRequest { object, ..Default::default() };
            calls.spawn(async move {
                configs.apply_config_map(request).await.expect("it is carried out").into_inner().revision
            });
        }
        let revisions: std::collections::BTreeSet<u64> = calls.join_all().await.into_iter().collect();
        assert_eq!(revisions.len(), 1_500);
    });
}
