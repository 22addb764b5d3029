//! The service `Objects`, and the module of the client for it.

use api::v1::objects_client::ObjectsClient;
use client::dynamic::{
    self, ApiResource, ChangeType, DeleteOptions, DynamicObject, ListOptions, Patch, Watch, WriteOptions,
};
use serde_json::json;

use super::*;

fn lease(name: &str) -> DynamicObject {
    let metadata = json!({"name": name, "namespace": "blue", "labels": {"app": "web"}});
    json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": {"leaseTransitions": 0}}).into()
}

fn with_id(id: &str) -> WriteOptions {
    WriteOptions { request_id: Some(id.to_owned()), ..WriteOptions::default() }
}

#[test]
fn changes_have_dry_runs_expected_revisions_and_request_ids() {
    on(&SMALL, async |_, client| {
        let (leases, plain) = (ApiResource::find(&client, "leases").await.unwrap(), WriteOptions::default());
        let dry = WriteOptions { dry_run: true, ..WriteOptions::default() };
        assert!(dynamic::apply(&client, &lease("a"), &dry).await.unwrap().is_created);
        assert_eq!(dynamic::find(&client, &leases, "blue", "a").await.unwrap(), None);
        let new = WriteOptions { expected_revision: Some(0), ..with_id("create") };
        let created = dynamic::apply(&client, &lease("a"), &new).await.unwrap();
        assert!(created.is_created && created.is_changed);
        assert_eq!(dynamic::apply(&client, &lease("a"), &new).await.unwrap().object, created.object);
        let again = dynamic::apply(&client, &lease("a"), &plain).await.unwrap();
        assert_eq!((again.is_changed, again.object.revision()), (false, created.object.revision()));
        let other = WriteOptions { request_id: None, ..new };
        assert!(dynamic::apply(&client, &lease("a"), &other).await.unwrap_err().is_conflict());

        let add = Patch::Json(json!([{"op": "add", "path": "/metadata/finalizers", "value": ["example.com/a"]}]));
        let append = Patch::Json(json!([{"op": "add", "path": "/metadata/finalizers/-", "value": "example.com/b"}]));
        let patch = async |patch, options| dynamic::patch(&client, &leases, "blue", "a", patch, &options).await;
        assert!(
            patch(&add, dry.clone()).await.unwrap().is_changed && patch(&add, plain.clone()).await.unwrap().is_changed
        );
        for _ in 0..2 {
            assert_eq!(patch(&append, with_id("append")).await.unwrap().object.metadata().finalizers.len(), 2);
        }
        let outdated = WriteOptions { expected_revision: created.object.revision(), ..WriteOptions::default() };
        assert!(patch(&add, outdated.clone()).await.unwrap_err().is_conflict());

        let delete = async |write| {
            dynamic::delete(&client, &leases, "blue", "a", &DeleteOptions { write, ..Default::default() }).await
        };
        assert!(delete(outdated).await.unwrap_err().is_conflict());
        assert!(!delete(plain.clone()).await.unwrap().is_gone);
        let free = Patch::Merge(json!({"metadata": {"finalizers": null}}));
        assert_eq!(patch(&free, plain.clone()).await.unwrap().object.name(), "a");
        assert!(delete(plain.clone()).await.unwrap_err().is_not_found());

        dynamic::apply(&client, &lease("a"), &plain).await.unwrap();
        for options in [dry, with_id("delete"), with_id("delete")] {
            assert!(delete(options).await.unwrap().is_gone);
        }
    });
}

#[test]
fn contended_updates_are_not_lost_and_a_watch_outlives_its_server() {
    on(&["--nodes=1"], async |cluster, client| {
        let leases = ApiResource::find(&client, "Lease").await.unwrap();
        let selected = ListOptions { label_selector: "app=web".to_owned(), ..ListOptions::default() };
        let mut watch = Watch::start(&client, &leases, &selected, None).await.unwrap();
        dynamic::apply(&client, &lease("a"), &WriteOptions::default()).await.unwrap();
        assert_eq!(watch.next().await.unwrap().r#type, ChangeType::Added);
        let count = |lease: &serde_json::Value| lease["spec"]["leaseTransitions"].as_u64().unwrap();
        let add = || {
            dynamic::update(&client, &leases, "blue", "a", |lease| {
                lease["spec"]["leaseTransitions"] = (count(lease) + 1).into()
            })
        };
        for (round, server) in (0..).zip(["s1", "s2", "s3"]) {
            cluster.run(&["fault", "restart", server]);
            tokio::try_join!(add(), add()).unwrap();
            for expected in [2 * round + 1, 2 * round + 2] {
                let change = watch.next().await.unwrap();
                assert_eq!((change.r#type, count(change.object.json())), (ChangeType::Modified, expected));
            }
        }
        let unlabel = Patch::Strategic(json!({"metadata": {"labels": null}}));
        dynamic::patch(&client, &leases, "blue", "a", &unlabel, &WriteOptions::default()).await.unwrap();
        assert_eq!(watch.next().await.unwrap().r#type, ChangeType::Deleted);
    });
}

#[test]
fn large_objects_come_in_pages_and_in_several_replies_of_a_watch() {
    on(&SMALL, async |_, client| {
        let maps = ApiResource::find(&client, "cm").await.unwrap();
        let options = ListOptions {
            field_selector: "metadata.name!=kube-root-ca.crt".into(),
            with_cells: true,
            ..Default::default()
        };
        let (before, _) = dynamic::list(&client, &maps, &options).await.unwrap();
        let names = ["a", "b", "c", "d", "e", "f"];
        for name in names {
            client.apply(config_map(name, 900_000)).await.unwrap();
        }
        let first = dynamic::Pages::new(&client, &maps, &options).next().await.unwrap().unwrap().1;
        assert_eq!(first.len(), 3);
        let cells: Vec<_> = first[0].cells().map(|(column, cell)| (column.name.as_str(), cell)).collect();
        assert_eq!(cells[..2], [("Name", "a"), ("Data", "1")]);
        let (_, all) = dynamic::list(&client, &maps, &options).await.unwrap();
        assert_eq!(all.iter().map(DynamicObject::name).collect::<Vec<_>>(), names);

        // This client takes messages of 4 MiB.
        let (api_version, kind, field_selector) = ("v1".to_owned(), "ConfigMap".to_owned(), options.field_selector);
        let request = v1::WatchObjectsRequest {
            api_version,
            kind,
            field_selector,
            since_revision: Some(before),
            ..Default::default()
        };
        let mut replies = ObjectsClient::new(plain(&client).await).watch(request).await.unwrap().into_inner();
        let mut count = 0;
        while count < names.len() {
            count += replies.message().await.unwrap().unwrap().changes.len();
        }
        assert!(replies.message().await.unwrap().unwrap().changes.is_empty(), "a bookmark follows");
    });
}

#[test]
fn bad_requests_are_refused_with_their_field_and_viewers_read_no_secrets() {
    on(&SMALL, async |cluster, client| {
        let mut objects = ObjectsClient::new(plain(&client).await);
        let misspelt = lease("a").json().to_string().replace("leaseTransitions", "transitions");
        let unserved =
            r#"{"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttributesClass", "metadata": {"name": "a"}}"#;
        let nameless = r#"{"apiVersion": "v1", "kind": "ServiceAccount"}"#;
        for (json, part) in [
            ("{", "json: "),
            ("[]", "json: "),
            (unserved, "kind: "),
            (nameless, "metadata.name"),
            (&misspelt, "transitions"),
        ] {
            let request = v1::ApplyObjectRequest { json: json.to_owned(), ..Default::default() };
            let text = refusal(objects.apply(request).await, reason::INVALID);
            assert!(text.contains(part), "{json}: {text}");
        }
        let (api_version, kind, name) = ("v1".to_owned(), "Node".to_owned(), "n1".to_owned());
        let patch = v1::PatchObjectRequest { api_version, kind, name, r#type: "yaml".into(), ..Default::default() };
        assert!(refusal(objects.patch(patch).await, reason::INVALID).starts_with("type: "));
        let (api_version, kind) = ("v1".to_owned(), "Pod".to_owned());
        let watch = v1::WatchObjectsRequest { api_version, kind, since_revision: Some(1 << 40), ..Default::default() };
        refusal(objects.watch(watch).await, reason::REVISION_AHEAD);

        let token = cluster.run(&["token", "create", "viewer", "--role=view"]);
        let address = client::ClusterAddress::Directory(cluster.data_dir().to_owned());
        let viewer = Client::with_token(&address, token.trim()).unwrap();
        let all = ListOptions::default();
        for (kind, may_read) in [("deployments", true), ("secrets", false)] {
            let resource = ApiResource::find(&viewer, kind).await.unwrap();
            let errors = [
                dynamic::list(&viewer, &resource, &all).await.err(),
                dynamic::find(&viewer, &resource, "", "a").await.err(),
                Watch::start(&viewer, &resource, &all, None).await.err(),
            ];
            let reasons = errors.each_ref().map(|error| error.as_ref().map(client::Error::reason));
            assert_eq!(reasons, [(!may_read).then_some(reason::ROLE); 3], "{kind}");
        }
        assert_eq!(
            dynamic::apply(&viewer, &lease("a"), &WriteOptions::default()).await.unwrap_err().reason(),
            reason::ROLE
        );
    });
}
