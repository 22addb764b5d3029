//! Objects of any kind: get, list, apply and delete them through the services of their kinds.

use futures_util::future::BoxFuture;
use messages::object::Object;
use messages::v1;
use messages::v1::cluster_client::ClusterClient;
use messages::v1::configs_client::ConfigsClient;
use messages::v1::disruptions_client::DisruptionsClient;
use messages::v1::nodes_client::NodesClient;
use messages::v1::pods_client::PodsClient;
use messages::v1::services_client::ServicesClient;
use messages::v1::stateful_sets_client::StatefulSetsClient;
use messages::v1::storage_client::StorageClient;
use tonic::Status;

use crate::connection::{Client, REPLY_BYTES_MAX, request_id_or_new};
use crate::dynamic::Deleted;
use crate::error::Error;
use crate::oversized::oversized_field;
use crate::resource::Resource;
use crate::watch::{past_events, whole_history};
use crate::{change, read};

/// How many objects are asked for at once. Servers send fewer if these are large.
pub(crate) const PAGE: u32 = 1_000;

const OWNERS_PATH: &str = "metadata.owner_references";

/// Every object of a kind, and the revision of the first page: a watch from there misses no change. Every namespace if `namespace`
/// is empty.
///
/// # Errors
/// As [`Client::read`].
pub async fn list(
    client: &Client,
    resource: Resource,
    namespace: &str,
    selector: &str,
) -> Result<(u64, Vec<Object>), Error> {
    let mut pages = Pages::new(client, resource, namespace, selector);
    let (revision, mut objects) = pages.next().await?.unwrap_or_default();
    while let Some((_, more)) = pages.next().await? {
        objects.extend(more);
    }
    Ok((revision, objects))
}

/// A list that is read page by page, so that its objects need not all be in memory.
#[derive(Debug)]
pub struct Pages<'a> {
    client: &'a Client,
    resource: Resource,
    namespace: &'a str,
    selector: &'a str,
    /// `None` after the last page.
    continue_token: Option<String>,
}

impl<'a> Pages<'a> {
    /// The pages of the objects that [`list`] returns.
    #[must_use]
    pub const fn new(client: &'a Client, resource: Resource, namespace: &'a str, selector: &'a str) -> Self {
        Self { client, resource, namespace, selector, continue_token: Some(String::new()) }
    }

    /// The revision and the objects of the next page. There is at least one page.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn next(&mut self) -> Result<Option<(u64, Vec<Object>)>, Error> {
        let Some(token) = self.continue_token.clone() else { return Ok(None) };
        let (revision, objects, token) = page(self.client, self.resource, self.namespace, self.selector, token).await?;
        self.continue_token = Some(token).filter(|token| !token.is_empty());
        Ok(Some((revision, objects)))
    }
}

/// One page of a list: its revision, its objects, and the token of the next page, which is empty after the last one.
///
/// # Errors
/// As [`Client::read`].
pub async fn page(
    client: &Client,
    resource: Resource,
    namespace: &str,
    selector: &str,
    continue_token: String,
) -> Result<(u64, Vec<Object>, String), Error> {
    page_boxed(client, resource, namespace, selector, continue_token).await
}

/// The result of [`page`].
type Page = (u64, Vec<Object>, String);

fn page_boxed<'a>(
    client: &'a Client,
    resource: Resource,
    namespace: &'a str,
    selector: &'a str,
    continue_token: String,
) -> BoxFuture<'a, Result<Page, Error>> {
    Box::pin(async move {
        let label_selector = selector.to_owned();
        let request = v1::ListRequest {
            namespace: namespace.to_owned(),
            label_selector,
            stale: false,
            limit: PAGE,
            continue_token,
            at: client.at_field(),
        };
        macro_rules! all {
            ($client:ident.$method:ident) => {{
                let reply = read!(client, $client.$method(request))?;
                (
                    client.check_moment(reply.revision)?,
                    reply.items.into_iter().map(Object::from).collect(),
                    reply.continue_token,
                )
            }};
        }
        Ok(match resource {
            Resource::StatefulSet => all!(StatefulSetsClient.list),
            Resource::Pod => all!(PodsClient.list),
            Resource::Claim => all!(StorageClient.list_claims),
            Resource::Volume => all!(StorageClient.list_volumes),
            Resource::Class => all!(StorageClient.list_classes),
            Resource::Node => all!(NodesClient.list),
            Resource::Service => all!(ServicesClient.list),
            Resource::Endpoints => all!(ServicesClient.list_endpoints),
            Resource::Budget => all!(DisruptionsClient.list),
            Resource::ConfigMap => all!(ConfigsClient.list_config_maps),
            Resource::Secret => all!(ConfigsClient.list_secrets),
            Resource::Revision => all!(StatefulSetsClient.list_revisions),
            Resource::Attachment => all!(StorageClient.list_attachments),
            Resource::Event => {
                let filter = v1::WatchRequest { namespace: namespace.to_owned(), ..whole_history() };
                let events = past_events(client, filter).await?;
                (
                    events.last().map_or(0, |event| event.revision),
                    events.into_iter().filter(|event| !event.is_routine()).map(event_object).collect(),
                    String::new(),
                )
            }
        })
    })
}

/// One object, and the revision of the answer.
///
/// # Errors
/// [`Error::NotFound`] if there is no object of this name, and otherwise as [`Client::read`].
pub async fn get(client: &Client, resource: Resource, namespace: &str, name: &str) -> Result<(u64, Object), Error> {
    get_boxed(client, resource, namespace, name).await
}

fn get_boxed<'a>(
    client: &'a Client,
    resource: Resource,
    namespace: &'a str,
    name: &'a str,
) -> BoxFuture<'a, Result<(u64, Object), Error>> {
    Box::pin(async move {
        let request = v1::GetRequest {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            stale: false,
            at: client.at_field(),
        };
        macro_rules! one {
            ($client:ident.$method:ident) => {{
                let reply = read!(client, $client.$method(request)).map_err(|error| about(error, resource, name))?;
                (client.check_moment(reply.revision)?, Object::from(reply.object.ok_or(Error::NoObject)?))
            }};
        }
        Ok(match resource {
            Resource::StatefulSet => one!(StatefulSetsClient.get),
            Resource::Pod => one!(PodsClient.get),
            Resource::Claim => one!(StorageClient.get_claim),
            Resource::Volume => one!(StorageClient.get_volume),
            Resource::Class => one!(StorageClient.get_class),
            Resource::Node => one!(NodesClient.get),
            Resource::Service => one!(ServicesClient.get),
            Resource::Endpoints => one!(ServicesClient.get_endpoints),
            Resource::Budget => one!(DisruptionsClient.get),
            Resource::ConfigMap => one!(ConfigsClient.get_config_map),
            Resource::Secret => one!(ConfigsClient.get_secret),
            Resource::Revision => one!(StatefulSetsClient.get_revision),
            Resource::Attachment => one!(StorageClient.get_attachment),
            Resource::Event => return Err(Error::EventName),
        })
    })
}

/// One object, or nothing if there is none of this name.
///
/// # Errors
/// As [`Client::read`].
pub async fn find(client: &Client, resource: Resource, namespace: &str, name: &str) -> Result<Option<Object>, Error> {
    match get(client, resource, namespace, name).await {
        Ok((_, object)) => Ok(Some(object)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// How an object is applied.
#[derive(Clone, Debug, Default)]
pub struct ApplyOptions {
    /// Checked only.
    pub dry_run: bool,
    /// Refused if the object was changed after this revision.
    pub expected_revision: Option<u64>,
    /// The id of the request; a new one if there is none.
    pub request_id: Option<String>,
    /// The paths of the fields that are changed; all others stay. Empty means the whole object.
    pub update_mask: Vec<String>,
}

impl ApplyOptions {
    /// For an object that was read as `before`: only the fields that differ are changed, so those that this program does not know
    /// stay. It is refused if somebody else has changed the object meanwhile.
    #[must_use]
    pub fn changing(self, before: &Object, after: &Object) -> Self {
        let mut update_mask = messages::mask::paths_between(before, after);
        // Owners of different kinds may have the same name, so their list is named as a whole.
        for path in update_mask.iter_mut().filter(|path| path.starts_with(OWNERS_PATH)) {
            path.truncate(OWNERS_PATH.len());
        }
        update_mask.dedup();
        if update_mask.is_empty() {
            update_mask.push("metadata.name".to_owned());
        }
        let expected_revision = before.metadata().and_then(|metadata| metadata.resource_version.parse().ok());
        Self { expected_revision, update_mask, ..self }
    }
}

/// Creates or changes an object. Returns the new object, and warnings. If the change removes the last finalizer, the object may be
/// gone already. Then the given one is returned.
///
/// # Errors
/// As [`Client::change`]; [`Error::is_conflict`] if the object was changed after `expected_revision`.
pub async fn apply(client: &Client, object: Object, options: &ApplyOptions) -> Result<(Object, Vec<String>), Error> {
    apply_boxed(client, object, options).await
}

fn apply_boxed<'a>(
    client: &'a Client,
    object: Object,
    options: &'a ApplyOptions,
) -> BoxFuture<'a, Result<(Object, Vec<String>), Error>> {
    Box::pin(async move {
        if let Some(field) = oversized_field(&object) {
            return Err(Status::invalid_argument(field.to_string()).into());
        }
        let request_id = request_id_or_new(options.request_id.as_ref())?;
        let ApplyOptions { dry_run, expected_revision, .. } = *options;
        let update_mask =
            (!options.update_mask.is_empty()).then(|| v1::FieldMask { paths: options.update_mask.clone() });
        let warnings;
        macro_rules! put {
            ($client:ident.$method:ident($request:ident, $object:expr)) => {{
                let object = Some((*$object).clone());
                let request = v1::$request { object, request_id, expected_revision, dry_run, update_mask };
                let reply = change!(client, $client.$method(request))?;
                warnings = reply.warnings;
                Object::from(reply.object.unwrap_or(*$object))
            }};
        }
        let applied = match object {
            Object::StatefulSet(set) => put!(StatefulSetsClient.apply(ApplyStatefulSetRequest, set)),
            Object::Service(service) => put!(ServicesClient.apply(ApplyServiceRequest, service)),
            Object::PersistentVolumeClaim(claim) => {
                let names = claim.metadata.as_ref().map_or_else(Vec::new, |metadata| metadata.finalizers.clone());
                let are_meant =
                    update_mask.is_none() || options.update_mask.iter().any(|path| path == "metadata.finalizers");
                let (finalizers, object) = (are_meant.then_some(v1::Finalizers { names }), Some((*claim).clone()));
                let request =
                    v1::ApplyClaimRequest { object, request_id, expected_revision, dry_run, finalizers, update_mask };
                let reply = change!(client, StorageClient.apply_claim(request))?;
                warnings = reply.warnings;
                Object::from(reply.object.unwrap_or(*claim))
            }
            Object::Pod(pod) => put!(PodsClient.apply(ApplyPodRequest, pod)),
            Object::PersistentVolume(volume) => put!(StorageClient.apply_volume(ApplyVolumeRequest, volume)),
            Object::StorageClass(class) => put!(StorageClient.apply_class(ApplyClassRequest, class)),
            Object::PodDisruptionBudget(budget) => put!(DisruptionsClient.apply(ApplyBudgetRequest, budget)),
            Object::ConfigMap(config) => put!(ConfigsClient.apply_config_map(ApplyConfigMapRequest, config)),
            Object::Secret(secret) => put!(ConfigsClient.apply_secret(ApplySecretRequest, secret)),
            other => return Err(Error::NotApplicable(other.kind().kind)),
        };
        Ok((applied, warnings))
    })
}

/// How an object is deleted.
#[derive(Clone, Debug, Default)]
pub struct DeleteOptions {
    /// How long a pod may take to stop.
    pub grace_period_seconds: Option<i64>,
    /// Whether the caller asserts that the pod's processes are dead.
    pub force: bool,
    /// Whether a set's pods stay.
    pub orphan: bool,
    /// The id of the request; a new one if there is none.
    pub request_id: Option<String>,
}

/// Deletes an object; returns whether it is gone already.
///
/// # Errors
/// [`Error::NotFound`] if there is no object of this name, and otherwise as [`Client::change`].
pub async fn delete(
    client: &Client,
    resource: Resource,
    namespace: &str,
    name: &str,
    options: &DeleteOptions,
) -> Result<bool, Error> {
    Ok(delete_boxed(client, resource, namespace, name, options).await?.is_gone)
}

/// Deletes an object like [`delete`], and also returns the warnings of the server.
///
/// # Errors
/// As [`delete`].
pub async fn delete_with_warnings(
    client: &Client,
    resource: Resource,
    namespace: &str,
    name: &str,
    options: &DeleteOptions,
) -> Result<Deleted, Error> {
    delete_boxed(client, resource, namespace, name, options).await
}

fn delete_boxed<'a>(
    client: &'a Client,
    resource: Resource,
    namespace: &'a str,
    name: &'a str,
    options: &'a DeleteOptions,
) -> BoxFuture<'a, Result<Deleted, Error>> {
    Box::pin(async move {
        let request_id = request_id_or_new(options.request_id.as_ref())?;
        let (namespace, name) = (namespace.to_owned(), name.to_owned());
        let named = name.clone();
        let plain = v1::DeleteRequest {
            namespace: namespace.clone(),
            name: name.clone(),
            request_id: request_id.clone(),
            expected_revision: None,
        };
        let reply = match resource {
            Resource::StatefulSet => {
                let orphan = options.orphan;
                let request =
                    v1::DeleteStatefulSetRequest { namespace, name, orphan, request_id, expected_revision: None };
                change!(client, StatefulSetsClient.delete(request))
            }
            Resource::Pod => {
                let request = v1::DeletePodRequest {
                    namespace,
                    name,
                    grace_period_seconds: options.grace_period_seconds,
                    force: options.force,
                    request_id,
                    ..v1::DeletePodRequest::default()
                };
                change!(client, PodsClient.delete(request))
            }
            Resource::Node => {
                let request = v1::NodeRequest { name, request_id, expected_revision: None };
                let removed = change!(client, NodesClient.remove(request));
                removed.map(|reply| v1::DeleteReply { revision: reply.revision, gone: true, warnings: reply.warnings })
            }
            Resource::Claim => change!(client, StorageClient.delete_claim(plain)),
            Resource::Volume => change!(client, StorageClient.delete_volume(plain)),
            Resource::Class => change!(client, StorageClient.delete_class(plain)),
            Resource::Service => change!(client, ServicesClient.delete(plain)),
            Resource::Budget => change!(client, DisruptionsClient.delete(plain)),
            Resource::ConfigMap => change!(client, ConfigsClient.delete_config_map(plain)),
            Resource::Secret => change!(client, ConfigsClient.delete_secret(plain)),
            Resource::Attachment | Resource::Endpoints | Resource::Event | Resource::Revision => {
                return Err(Error::NotDeletable(resource));
            }
        };
        let reply = reply.map_err(|error| about(error, resource, &named))?;
        Ok(Deleted { is_gone: reply.gone, warnings: reply.warnings })
    })
}

/// The state of the cluster but for its digest, within a time.
///
/// # Errors
/// As [`Client::read_within`].
pub async fn status(client: &Client, stale: bool, within_ms: u64) -> Result<v1::StatusReply, Error> {
    ask_for_status(client, v1::StatusRequest { stale, without_digest: true }, within_ms).await
}

/// The state of the cluster with its digest, within a time.
///
/// # Errors
/// As [`Client::read_within`].
pub async fn digested_status(client: &Client, stale: bool, within_ms: u64) -> Result<v1::StatusReply, Error> {
    ask_for_status(client, v1::StatusRequest { stale, without_digest: false }, within_ms).await
}

fn ask_for_status(
    client: &Client,
    request: v1::StatusRequest,
    within_ms: u64,
) -> BoxFuture<'_, Result<v1::StatusReply, Error>> {
    Box::pin(async move {
        let ask = |channel| async move {
            ClusterClient::new(channel).max_decoding_message_size(REPLY_BYTES_MAX).status(request).await
        };
        client.read_within(within_ms, ask).await
    })
}

/// How full the volume of a claim is, within a time.
///
/// # Errors
/// As [`Client::read_within`].
pub async fn claim_usage(
    client: &Client,
    namespace: &str,
    name: &str,
    within_ms: u64,
) -> Result<v1::ClaimUsageReply, Error> {
    let request =
        v1::GetRequest { namespace: namespace.to_owned(), name: name.to_owned(), ..v1::GetRequest::default() };
    let ask = |channel| {
        let request = request.clone();
        async move { StorageClient::new(channel).get_claim_usage(request).await }
    };
    client.read_within(within_ms, ask).await
}

/// An event in the form of an object, as [`list`] returns it.
#[must_use]
pub fn event_object(event: v1::Event) -> Object {
    let at = messages::time::format_ms(event.at_ms);
    let metadata = v1::ObjectMeta {
        name: format!("{}.{}", event.name, event.revision),
        namespace: event.namespace.clone(),
        resource_version: event.revision.to_string(),
        creation_timestamp: at.clone(),
        ..v1::ObjectMeta::default()
    };
    let involved = v1::ObjectReference {
        kind: event.kind,
        namespace: event.namespace,
        name: event.name,
        uid: event.uid,
        ..v1::ObjectReference::default()
    };
    Object::from(v1::ObjectEvent {
        metadata: Some(metadata),
        involved_object: Some(involved),
        reason: event.r#type,
        message: event.message,
        r#type: "Normal".to_owned(),
        first_timestamp: at.clone(),
        last_timestamp: at,
        count: 1,
        reporting_component: event.actor,
        ..v1::ObjectEvent::default()
    })
}

/// Names the object that is not there as the caller did, instead of as the server does.
fn about(error: Error, resource: Resource, name: &str) -> Error {
    if error.is_not_found() { Error::NotFound { resource, name: name.to_owned() } } else { error }
}
