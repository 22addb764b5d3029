//! Requests to the Kubernetes API, with objects as JSON.

use std::time::Duration;

use console::error::CliError;
use futures_util::Stream;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, GetParams, ListParams, Patch, PatchParams, PostParams, Preconditions, WatchParams};
use kube::config::KubeConfigOptions;
use kube::core::{Request, WatchEvent};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use timeline::ObjectKind;

/// The time for a request, with its retries after the status 429.
const ANSWER_WITHIN: Duration = Duration::from_secs(40);
/// The server ends each watch after this time.
pub(crate) const WATCH_SECONDS: u32 = 60;
const FIELD_MANAGER: &str = "holdfast";

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{message}")]
    Status { code: u16, message: String },
    #[error("the API server does not answer")]
    Timeout,
    #[error("the request to the API server has failed")]
    Client(#[source] kube::Error),
}

impl Error {
    pub(crate) const fn has_code(&self, wanted: u16) -> bool {
        matches!(self, Self::Status { code, .. } if *code == wanted)
    }
}

impl From<kube::Error> for Error {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => Self::Status { code: status.code, message: status.message },
            other => Self::Client(other),
        }
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        Self::refused(format!("{:#}", anyhow::Error::from(error)))
    }
}

/// Awaits a call of the client for a limited time.
pub(crate) async fn in_time<T>(call: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
    Ok(tokio::time::timeout(ANSWER_WITHIN, Box::pin(call)).await.map_err(|_| Error::Timeout)??)
}

/// The objects of one resource in one namespace. The namespace is empty for all namespaces, and for a cluster-scoped resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Collection {
    pub(crate) api_version: String,
    pub(crate) kind: String,
    pub(crate) plural: String,
    pub(crate) namespace: String,
}

impl Collection {
    pub(crate) fn of(kind: ObjectKind, namespace: &str) -> Self {
        let row = timeline::watch::resource_of(kind).expect("invariant: the kind is built in");
        let [api_version, kind, plural] = [&row.api_version, &row.kind, &row.plural].map(ToString::to_string);
        Self { api_version, kind, plural, namespace: namespace.to_owned() }
    }

    pub(crate) fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }

    /// The name of its CustomResourceDefinition, unless it is built in.
    pub(crate) fn definition(&self) -> Option<String> {
        let group = self.group();
        (group.contains('.') && !group.ends_with(".k8s.io")).then(|| format!("{}.{group}", self.plural))
    }

    fn request(&self) -> Request {
        let root = if self.group().is_empty() { "api" } else { "apis" };
        let scope = if self.namespace.is_empty() { String::new() } else { format!("namespaces/{}/", self.namespace) };
        Request::new(format!("/{root}/{}/{scope}{}", self.api_version, self.plural))
    }
}

/// A text field of an object's metadata, or an empty text.
pub(crate) fn meta<'a>(object: &'a Value, field: &str) -> &'a str {
    object["metadata"][field].as_str().unwrap_or_default()
}

#[derive(Clone)]
pub(crate) struct Api(pub(crate) kube::Client);

impl std::fmt::Debug for Api {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Api")
    }
}

type Built = Result<hyper::Request<Vec<u8>>, kube::core::request::Error>;

impl Api {
    /// Connects to the cluster of a context in the user's kubeconfig.
    pub(crate) async fn connect(context: &str) -> anyhow::Result<Self> {
        let options = KubeConfigOptions { context: Some(context.to_owned()), ..KubeConfigOptions::default() };
        let config = kube::Config::from_kubeconfig(&options).await.map_err(|error| anyhow::anyhow!("{error}"))?;
        let api = Self(config.try_into().map_err(|error: kube::Error| anyhow::anyhow!("{error}"))?);
        in_time(api.0.list_core_api_versions()).await?;
        Ok(api)
    }

    async fn send(&self, request: Built) -> Result<Value, Error> {
        in_time(self.0.request(request.map_err(kube::Error::BuildRequest)?)).await
    }

    pub(crate) fn pods(&self, namespace: &str) -> kube::Api<Pod> {
        kube::Api::namespaced(self.0.clone(), namespace)
    }

    pub(crate) async fn get(&self, of: &Collection, name: &str) -> Result<Option<Value>, Error> {
        match self.send(of.request().get(name, &GetParams::default())).await {
            Err(error) if error.has_code(404) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns the objects that match a label selector, and the resource version of the list.
    pub(crate) async fn list_at(&self, of: &Collection, labels: &str) -> Result<(Vec<Value>, String), Error> {
        let mut list = self.send(of.request().list(&ListParams::default().labels(labels))).await?;
        let mut items = list["items"].as_array_mut().map(std::mem::take).unwrap_or_default();
        for item in &mut items {
            (item["apiVersion"], item["kind"]) = (of.api_version.as_str().into(), of.kind.as_str().into());
        }
        Ok((items, meta(&list, "resourceVersion").to_owned()))
    }

    pub(crate) async fn list(&self, of: &Collection, labels: &str) -> Result<Vec<Value>, Error> {
        Ok(self.list_at(of, labels).await?.0)
    }

    pub(crate) async fn watch(
        &self,
        of: &Collection,
        labels: &str,
        version: &str,
    ) -> Result<impl Stream<Item = kube::Result<WatchEvent<Value>>> + use<>, Error> {
        let request = of.request().watch(&WatchParams::default().labels(labels).timeout(WATCH_SECONDS), version);
        in_time(self.0.request_events(request.map_err(kube::Error::BuildRequest)?)).await
    }

    pub(crate) async fn create(&self, of: &Collection, object: &Value, dry_run: bool) -> Result<Value, Error> {
        let params = PostParams { dry_run, field_manager: Some(FIELD_MANAGER.to_owned()) };
        self.send(of.request().create(&params, object.to_string().into_bytes())).await
    }

    pub(crate) async fn apply(&self, of: &Collection, object: &Value) -> Result<Value, Error> {
        let params = PatchParams::apply(FIELD_MANAGER).force();
        self.send(of.request().patch(meta(object, "name"), &params, &Patch::Apply(object))).await
    }

    pub(crate) async fn merge(&self, of: &Collection, name: &str, patch: &Value) -> Result<Value, Error> {
        self.send(of.request().patch(name, &PatchParams::default(), &Patch::Merge(patch))).await
    }

    /// The desired replicas of an object, from its subresource `scale`.
    pub(crate) async fn replicas(&self, of: &Collection, name: &str) -> Result<Option<u64>, Error> {
        Ok(self.send(of.request().get_subresource("scale", name)).await?["spec"]["replicas"].as_u64())
    }

    pub(crate) async fn scale(&self, of: &Collection, name: &str, replicas: i32) -> Result<Value, Error> {
        let patch = Patch::Merge(&json!({"spec": {"replicas": replicas}}));
        self.send(of.request().patch_subresource("scale", name, &PatchParams::default(), &patch)).await
    }

    /// Deletes this object, but not a later one with its name. It is no error if the object is gone.
    pub(crate) async fn delete(&self, of: &Collection, object: &Value, grace_s: Option<u32>) -> Result<(), Error> {
        let preconditions = Some(Preconditions { uid: Some(meta(object, "uid").to_owned()), resource_version: None });
        let params = DeleteParams { grace_period_seconds: grace_s, preconditions, ..DeleteParams::background() };
        match self.send(of.request().delete(meta(object, "name"), &params)).await {
            Err(error) if error.has_code(404) || error.has_code(409) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    pub(crate) async fn evict(&self, pod: &Value) -> Result<Value, Error> {
        let (name, pods) = (meta(pod, "name"), Collection::of(ObjectKind::Pod, meta(pod, "namespace")));
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name},
            "deleteOptions": {"preconditions": {"uid": meta(pod, "uid")}}});
        let body = eviction.to_string().into_bytes();
        self.send(pods.request().create_subresource("eviction", name, &PostParams::default(), body)).await
    }

    /// Whether the user has the right to a verb on a collection, or on a subresource of it.
    pub(crate) async fn may(&self, verb: &str, of: &Collection, subresource: &str) -> Result<bool, Error> {
        let attributes = json!({"verb": verb, "group": of.group(), "resource": of.plural, "subresource": subresource, "namespace": of.namespace});
        let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "spec": {"resourceAttributes": attributes}});
        let reviews = Request::new("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews");
        let answer = self.send(reviews.create(&PostParams::default(), review.to_string().into_bytes())).await?;
        Ok(answer["status"]["allowed"] == true)
    }

    /// Whether a service account, given as `NAMESPACE/NAME`, may create objects in a collection. The role `admin` may ask that.
    pub(crate) async fn may_create(&self, account: &str, of: &Collection) -> Result<bool, Error> {
        let attributes =
            json!({"verb": "create", "group": of.group(), "resource": of.plural, "namespace": of.namespace});
        let user = format!("system:serviceaccount:{}", account.replacen('/', ":", 1));
        let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "LocalSubjectAccessReview",
            "metadata": {"namespace": of.namespace}, "spec": {"user": user, "resourceAttributes": attributes}});
        let reviews = Request::new(format!(
            "/apis/authorization.k8s.io/v1/namespaces/{}/localsubjectaccessreviews",
            of.namespace
        ));
        let answer = self.send(reviews.create(&PostParams::default(), review.to_string().into_bytes())).await?;
        Ok(answer["status"]["allowed"] == true)
    }

    /// Finds the collection for a kind in a namespace, and whether it has the subresource `scale`.
    pub(crate) async fn discover(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
    ) -> Result<(Collection, bool), Error> {
        let message = format!("the cluster does not serve the kind {kind} in {api_version}");
        let served = match api_version.contains('/') {
            true => in_time(self.0.list_api_group_resources(api_version)).await,
            false => in_time(self.0.list_core_api_resources(api_version)).await,
        };
        let served = match served {
            Err(error) if error.has_code(404) => Vec::new(),
            served => served?.resources,
        };
        let found = served.iter().find(|one| one.kind == kind && !one.name.contains('/'));
        let found = found.ok_or(Error::Status { code: 404, message })?;
        let namespace = if found.namespaced { namespace } else { "" };
        let [api_version, kind, plural, namespace] = [api_version, kind, &found.name, namespace].map(str::to_owned);
        let can_scale = served.iter().any(|one| one.name == format!("{plural}/scale"));
        Ok((Collection { api_version, kind, plural, namespace }, can_scale))
    }
}
