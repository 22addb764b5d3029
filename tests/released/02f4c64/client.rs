//! A program that uses every public item that `holdfast-client` has gained between the commits 74d3860 and 02f4c64. Users have
//! programs like this one, so it must compile and run with every later version. Do not edit it.
//!
//! Messages of `v1` may get new fields, so they are built with `..Default::default()`.

use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use holdfast_client::dynamic::{
    self, ApiResource, Change, ChangeType, Changed, DeleteOptions, Deleted, DynamicObject, ListOptions, Pages, Patch,
    Propagation, Watch, WriteOptions,
};
use holdfast_client::testing::LocalCluster;
use holdfast_client::v1::objects_client::ObjectsClient;
use holdfast_client::{
    Client, ClusterAddress, Error, Object, change, new_request_id, read, reason, report_outages, resuming, v1,
};
use serde_json::{Value, json};
use tonic::{Code, Status};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const PATIENCE: Duration = Duration::from_secs(60);

/// Runs against a cluster of this `holdfast`. It takes the reports of outages of the process.
pub(crate) fn run(holdfast: &str) -> Outcome {
    types_and_constants();
    values()?;
    let cluster =
        LocalCluster::start_with(holdfast, &["--servers=1", "--nodes=1", "--runtime=process", "--network=host"]);
    let kubeconfig: PathBuf = cluster.kubeconfig();
    assert!(std::fs::read_to_string(kubeconfig)?.contains("current-context"));
    tokio::runtime::Runtime::new()?.block_on(async {
        let client: Client = cluster.client();
        // A spawned task shows that the futures are Send.
        let task = tokio::spawn(async move {
            let deployments = kinds(&client).await?;
            Box::pin(writes(&client, &deployments)).await?;
            Box::pin(reads(&client, &deployments)).await?;
            Box::pin(deletions(&client, &deployments)).await?;
            Box::pin(calls(&client)).await?;
            outages().await
        });
        task.await??;
        Box::pin(tokens(&cluster)).await
    })
}

fn types_and_constants() {
    fn is_value<T: Clone + Debug + Send + Sync + Unpin + 'static>() {}
    fn is_sent<T: Debug + Send + Unpin + 'static>() {}
    fn has_default<T: Default>() {}
    fn is_comparable<T: PartialEq>() {}
    fn has_equality<T: Eq>() {}
    fn is_copied<T: Copy>() {}
    is_value::<(ApiResource, DynamicObject, Change, Changed, Deleted, Patch, ListOptions, WriteOptions, DeleteOptions)>(
    );
    is_value::<(ChangeType, Propagation)>();
    is_sent::<(Watch, Pages<'static>)>();
    has_default::<(ListOptions, WriteOptions, DeleteOptions, Propagation)>();
    is_comparable::<(DynamicObject, Change, Changed)>();
    has_equality::<(ApiResource, ChangeType, Patch, Propagation, Deleted)>();
    is_copied::<(ChangeType, Propagation)>();
    match Propagation::default() {
        Propagation::Background => {}
        Propagation::Foreground | Propagation::Orphan => panic!("the default is the background"),
    }
    for (constant, word, code) in [
        (reason::CONTENDED, "Contended", Code::Unavailable),
        (reason::NAMESPACE_ENDING, "NamespaceEnding", Code::FailedPrecondition),
        (reason::UNKNOWN_ENCODING, "UnknownEncoding", Code::Unimplemented),
    ] {
        assert_eq!((constant, reason::code(word)), (word, code));
        assert!(reason::ALL.contains(&(word, code)));
    }
    assert!(Error::Json(String::from("cut off")).to_string().contains("cut off"));
}

/// A deployment without pods.
fn deployment(name: &str) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default", "labels": {"app": name}},
        "spec": {"replicas": 0, "selector": {"matchLabels": {"app": name}}, "template": {
            "metadata": {"labels": {"app": name}},
            "spec": {"containers": [{"name": "main", "image": "busybox", "command": ["sleep", "100000"]}]}}}})
}

fn values() -> Outcome {
    let object = DynamicObject::from(deployment("web"));
    let names: [&str; 4] = [object.api_version(), object.kind(), object.namespace(), object.name()];
    assert_eq!(names, ["apps/v1", "Deployment", "default", "web"]);
    let metadata: &v1::ObjectMeta = object.metadata();
    assert_eq!(metadata.labels["app"], "web");
    assert_eq!(object.revision(), None::<u64>);
    assert_eq!(&serde_json::to_value(&object)?, object.json());
    assert_eq!(object.into_json(), deployment("web"));

    let managed = DynamicObject::from(json!({"metadata": {"name": "web", "managedFields": []}}));
    assert_eq!(managed.without_managed_fields().into_json(), json!({"metadata": {"name": "web"}}));

    let metadata = Some(v1::ObjectMeta { generate_name: String::from("web-"), ..Default::default() });
    let typed = Object::from(v1::ConfigMap { metadata, ..Default::default() });
    assert_eq!(typed.resource().plural, "configmaps");
    assert_eq!(typed.encoded_len(), 23_usize);
    Ok(())
}

async fn kinds(client: &Client) -> Outcome<ApiResource> {
    let found: ApiResource = ApiResource::find(client, "deploy").await?;
    let all: Vec<ApiResource> = ApiResource::all(client).await?;
    assert!(all.contains(&found));
    let names: [&str; 4] = [found.api_version(), found.group(), found.kind(), found.plural()];
    assert_eq!(names, ["apps/v1", "apps", "Deployment", "deployments"]);
    let short_names: &[String] = found.short_names();
    assert_eq!(short_names, ["deploy"]);
    let qualified: String = found.qualified_name();
    assert_eq!(qualified, "deployment.apps");
    assert!(found.is_named("deployments.v1.apps") && found.is_namespaced() && found.supports("patch"));
    assert!(matches!(ApiResource::find(client, "gadgets").await, Err(Error::NotServed(name)) if name == "gadgets"));
    Ok(found)
}

async fn writes(client: &Client, deployments: &ApiResource) -> Outcome {
    let web = DynamicObject::from(deployment("web"));
    let dry = WriteOptions { dry_run: true, expected_revision: Some(0), request_id: Some(new_request_id()?) };
    assert!(dynamic::apply(client, &web, &dry).await?.is_created);
    assert_eq!(dynamic::find(client, deployments, "default", "web").await?, None);

    let options = WriteOptions::default();
    let Changed { object, is_created, is_changed, warnings, .. } = dynamic::apply(client, &web, &options).await?;
    assert!(is_created && is_changed && object.revision().is_some());
    assert_eq!(warnings, Vec::<String>::new());
    let absent = WriteOptions { expected_revision: Some(0), ..WriteOptions::default() };
    assert!(dynamic::apply(client, &web, &absent).await.is_err());

    let limit = |limit: u32| json!({"spec": {"revisionHistoryLimit": limit}});
    let operations = json!([{"op": "replace", "path": "/spec/revisionHistoryLimit", "value": 3}]);
    for (expected, patch) in
        [(1, Patch::Merge(limit(1))), (2, Patch::Strategic(limit(2))), (3, Patch::Json(operations))]
    {
        let patched: Changed = dynamic::patch(client, deployments, "default", "web", &patch, &options).await?;
        assert_eq!(patched.object.json()["spec"]["revisionHistoryLimit"], expected);
    }
    let label = |json: &mut Value| json["metadata"]["labels"]["tier"] = "front".into();
    let updated: Changed = dynamic::update(client, deployments, "default", "web", label).await?;
    assert_eq!(updated.object.metadata().labels["tier"], "front");
    Ok(())
}

async fn reads(client: &Client, deployments: &ApiResource) -> Outcome {
    let web: DynamicObject = dynamic::get(client, deployments, "default", "web").await?;
    assert_eq!(web.cells().count(), 0);
    let (revision, row): (u64, DynamicObject) = dynamic::get_with_cells(client, deployments, "default", "web").await?;
    assert!(row.revision() <= Some(revision));
    let (column, cell): (&v1::TableColumn, &str) = row.cells().next().ok_or("no cells")?;
    assert_eq!((column.name.as_str(), column.wide, cell), ("Name", false, "web"));

    let options = ListOptions {
        namespace: String::from("default"),
        label_selector: String::from("tier=front"),
        field_selector: String::from("metadata.name=web"),
        with_cells: false,
    };
    let (_, listed): (u64, Vec<DynamicObject>) = dynamic::list(client, deployments, &options).await?;
    assert_eq!(listed.len(), 1);
    let mut pages: Pages<'_> = Pages::new(client, deployments, &options);
    let page: Option<(u64, Vec<DynamicObject>)> = pages.next().await?;
    assert_eq!(page.map(|(_, objects)| objects.len()), Some(1));
    assert_eq!(pages.next().await?, None);
    Ok(())
}

async fn deletions(client: &Client, deployments: &ApiResource) -> Outcome {
    for propagation in [Propagation::Background, Propagation::Foreground, Propagation::Orphan] {
        let name = format!("{propagation:?}").to_lowercase();
        let selected = ListOptions { label_selector: format!("app={name}"), ..ListOptions::default() };
        let mut watch: Watch = Watch::start(client, deployments, &selected, None::<u64>).await?;
        dynamic::apply(client, &deployment(&name).into(), &WriteOptions::default()).await?;
        let Change { r#type, object, .. } = tokio::time::timeout(PATIENCE, watch.next()).await??;
        assert_eq!((r#type, object.name()), (ChangeType::Added, name.as_str()));

        let options = DeleteOptions {
            propagation,
            grace_period_seconds: None::<i64>,
            force: false,
            write: WriteOptions::default(),
        };
        let Deleted { is_gone, warnings, .. } =
            dynamic::delete(client, deployments, "default", &name, &options).await?;
        assert!(is_gone || propagation != Propagation::Background);
        assert_eq!(warnings, Vec::<String>::new());
        loop {
            match tokio::time::timeout(PATIENCE, watch.next()).await??.r#type {
                ChangeType::Added => panic!("{name} was added once"),
                ChangeType::Modified => {}
                ChangeType::Deleted => break,
            }
        }
    }
    Ok(())
}

async fn calls(client: &Client) -> Outcome {
    let kinds: v1::ListKindsReply = read!(client, ObjectsClient.list_kinds(v1::ListKindsRequest::default()))?;
    assert!(kinds.items.iter().any(|kind: &v1::ServedKind| kind.kind == "Job"));
    let json = deployment("plain").to_string();
    let request = v1::ApplyObjectRequest { json, request_id: new_request_id()?, ..Default::default() };
    let reply: v1::ChangeObjectReply = change!(client, ObjectsClient.apply(request))?;
    assert!(reply.created);
    Ok(())
}

async fn outages() -> Outcome {
    static IS_REPORTED: AtomicBool = AtomicBool::new(false);
    report_outages(|_warning: &str| IS_REPORTED.store(true, Ordering::Relaxed));
    let attempts = async {
        while !IS_REPORTED.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        7
    };
    assert_eq!(tokio::time::timeout(PATIENCE, resuming(&Status::unavailable("lost"), attempts)).await?, 7);
    Ok(())
}

async fn tokens(cluster: &LocalCluster) -> Outcome {
    let address = ClusterAddress::Directory(cluster.data_dir().to_owned());
    let viewer: Client = Client::with_token(&address, cluster.run(&["token", "create", "viewer"]).trim())?;
    viewer.list::<v1::ConfigMap>("default", "").await?;
    let secrets = viewer.list::<v1::Secret>("default", "").await;
    assert!(matches!(secrets, Err(Error::Status(status)) if status.code() == Code::PermissionDenied));
    assert!(matches!(Client::with_token(&address, "no token"), Err(Error::Token(_))));
    Ok(())
}
