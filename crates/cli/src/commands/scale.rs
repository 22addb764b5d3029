//! `scale`: changes how many pods sets, deployments, replica sets and custom objects have.

use api::v1;
use api::v1::stateful_sets_client::StatefulSetsClient;
use clap::Args;
use client::dynamic::{self, ApiResource, Patch};
use client::{Client, Resource, change, request_id_or_new};
use console::error::CliError;
use console::print;
use serde_json::{Value, json};

use crate::kinds::Kind;
use crate::request_id::check_single_change;
use crate::stored_object::StoredObject;
use crate::targets::{self, Selection};

/// The kinds that have replicas.
const SCALABLE: [&str; 4] = ["StatefulSet", "Deployment", "ReplicaSet", "ReplicationController"];

#[derive(Debug, Args)]
pub struct Scale {
    /// The sets: sts NAME… or sts/NAME…; or the same with deploy, rs, or a custom kind that has the subresource scale.
    #[arg(required = true)]
    pub targets: Vec<String>,
    /// New number of pods of each set.
    #[arg(long, value_name = "COUNT")]
    pub replicas: i32,
    #[command(flatten)]
    selection: Selection,
    /// Scale only if the set has this number of replicas now.
    #[arg(long, value_name = "COUNT")]
    current_replicas: Option<i32>,
    /// When scaling down, stop surplus pods that are not ready at once; otherwise the set waits for them.
    #[arg(long)]
    pub force_unready: bool,
}

/// Changes how many pods sets have.
pub(crate) async fn run(
    client: &Client,
    args: &Scale,
    namespace: &str,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    let objects = targets::find_objects_to_change(client, &args.targets, &args.selection, namespace).await?;
    check_single_change(request_id, objects.len())?;
    let mut pointers = Vec::new();
    for (kind, _) in &objects {
        let pointer = match kind {
            Kind::Dynamic(resource) if resource.group().contains('.') => replicas_pointer(client, resource).await?,
            _ => SCALABLE.contains(&kind.name()).then(|| "/spec/replicas".to_owned()),
        };
        pointers.push(pointer.ok_or_else(|| {
            CliError::refused(format!("expected a statefulset, not a {}", kind.word()))
                .hint("deployments, replicasets and custom kinds with the subresource scale can be scaled, too")
        })?);
        if args.replicas < 0 && matches!(kind, Kind::Dynamic(resource) if resource.group().contains('.')) {
            return Err(CliError::usage("--replicas: expected 0 or more"));
        }
        if args.force_unready && *kind != Kind::Typed(Resource::StatefulSet) {
            return Err(CliError::usage(format!("--force-unready is for statefulsets, not for a {}", kind.word())));
        }
    }
    for ((kind, name), pointer) in objects.iter().zip(&pointers) {
        let stored = StoredObject { client, kind, namespace, name, request_id };
        let scaled = match kind {
            Kind::Typed(_) => scale_set(&stored, args).await,
            Kind::Dynamic(resource) => scale_other(&stored, resource, pointer, args).await,
        };
        match scaled {
            // It was deleted after it was listed.
            Err(error) if error.is_not_found() && args.selection.is_given() => {}
            result => {
                result?;
                print::line(format!("{} scaled", stored.output_name()));
            }
        }
    }
    Ok(())
}

/// The JSON pointer to the wanted replicas in the objects of a custom kind, if that has the subresource `scale`.
pub async fn replicas_pointer(client: &Client, resource: &ApiResource) -> Result<Option<String>, CliError> {
    let definitions = ApiResource::find(client, "customresourcedefinitions").await?;
    let name = format!("{}.{}", resource.plural(), resource.group());
    let definition = dynamic::find(client, &definitions, "", &name).await?;
    let pointer = |definition: &Value| {
        let mut versions = definition["spec"]["versions"].as_array()?.iter();
        let version = versions.find(|version| version["name"].as_str() == resource.api_version().rsplit('/').next())?;
        Some(version["subresources"]["scale"]["specReplicasPath"].as_str()?.replace('.', "/"))
    };
    Ok(definition.and_then(|definition| pointer(definition.json())))
}

async fn scale_set(set: &StoredObject<'_>, args: &Scale) -> Result<(), CliError> {
    let request = v1::ScaleStatefulSetRequest {
        namespace: set.namespace.to_owned(),
        name: set.name.to_owned(),
        replicas: Some(args.replicas),
        current_replicas: args.current_replicas,
        request_id: request_id_or_new(set.request_id)?,
        expected_revision: None,
        force_unready: args.force_unready,
    };
    print::warnings(&change!(set.client, StatefulSetsClient.scale(request))?.warnings);
    Ok(())
}

async fn scale_other(
    stored: &StoredObject<'_>,
    resource: &ApiResource,
    pointer: &str,
    args: &Scale,
) -> Result<(), CliError> {
    let Some(expected) = args.current_replicas else {
        let fields = pointer.rsplit('/').filter(|field| !field.is_empty());
        let patch = fields.fold(json!(args.replicas), |inner, field| json!({field: inner}));
        return stored.patch(resource, &Patch::Merge(patch), None).await.map(drop);
    };
    // A repeated request finds its own number, so the server must compare.
    if stored.request_id.is_some() {
        let operation = |name, value| json!({"op": name, "path": pointer, "value": value});
        let patch = Patch::Json(json!([operation("test", expected), operation("replace", args.replicas)]));
        return stored.patch(resource, &patch, None).await.map(drop);
    }
    let change = |object: &mut Value| {
        let mut missing = Value::Null;
        let replicas = object.pointer_mut(pointer).unwrap_or(&mut missing);
        if *replicas != expected {
            return Err(CliError::refused(format!("{} has {replicas} replicas, not {expected}", stored.output_name())));
        }
        *replicas = args.replicas.into();
        Ok(())
    };
    stored.modify(change).await.map(drop)
}
