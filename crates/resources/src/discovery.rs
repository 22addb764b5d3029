//! The documents by which clients learn what the server has: its version, its groups and resources, and OpenAPI.

use crate::resource::Resource;
use crate::{MINOR_VERSION, git_version};
use domain::StoredKind;
use domain::record::Store;
use schema::openapi::{add_schema, reference};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// The version of this program.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The kinds that are posted and answered, and never stored: their group and version, their kind and their plural.
pub const REVIEWS: [(&str, &str, &str); 3] = [
    ("authentication.k8s.io/v1", "SelfSubjectReview", "selfsubjectreviews"),
    ("authorization.k8s.io/v1", "SelfSubjectAccessReview", "selfsubjectaccessreviews"),
    ("authorization.k8s.io/v1", "SelfSubjectRulesReview", "selfsubjectrulesreviews"),
];

/// The kinds of Kubernetes that are not served, like the reviews, with whether they have namespaces. Discovery lists them, so that
/// clients send their requests and show the refusal. Otherwise kubectl advises to turn its validation off.
pub const UNSERVED: [(&str, &str, &str, bool); 4] = [
    ("admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration", "mutatingwebhookconfigurations", false),
    ("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "validatingwebhookconfigurations", false),
    ("apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions", false),
    ("apiregistration.k8s.io/v1", "APIService", "apiservices", false),
];

/// Clients keep a document of OpenAPI for ever under this text, so it changes with the kinds and their verbs.
static OPENAPI_HASH: LazyLock<String> = LazyLock::new(|| {
    let verbs: usize = api_versions().into_iter().flat_map(Entry::all).map(|entry| entry.verbs.len()).sum();
    format!("{VERSION}-{verbs}")
});

/// A document of OpenAPI v2 without types, in protobuf: its field 1, `swagger`, is "2.0". kubectl checks a `List`, and an object whose
/// kind is misspelled, against this version, and sends nothing if the document is missing. Without types, it leaves the check to the server.
pub const OPENAPI_V2: &str = "\x0a\x032.0";

/// The document at a path, without its first slash. With `is_aggregated`, `api` and `apis` have all their resources.
#[must_use]
pub fn document(path: &[&str], is_aggregated: bool) -> Option<Value> {
    let groups = || api_versions().into_iter().filter(|api_version| api_version.contains('/'));
    Some(match path {
        ["version"] => version(),
        ["api"] if is_aggregated => aggregated(["v1"].into_iter()),
        ["apis"] if is_aggregated => aggregated(groups()),
        ["api"] => json!({"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}),
        ["apis"] => {
            json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups().map(group).collect::<Value>()})
        }
        ["apis", name] => group(groups().find(|api_version| split(api_version).0 == *name)?),
        ["openapi", "v3"] => {
            let entry = |path: String| {
                (path.clone(), json!({"serverRelativeURL": format!("/openapi/v3/{path}?hash={}", *OPENAPI_HASH)}))
            };
            json!({"paths": api_versions().into_iter().map(path_of).map(entry).collect::<Value>()})
        }
        ["openapi", "v3", rest @ ..] => openapi(api_version_at(rest)?),
        _ => resource_list(api_version_at(path)?),
    })
}

fn version() -> Value {
    let machine = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    json!({"major": "1", "minor": MINOR_VERSION.to_string(), "gitVersion": git_version(VERSION), "gitCommit": "", "gitTreeState": "",
        "buildDate": "", "goVersion": "", "compiler": "rustc", "platform": format!("linux/{machine}")})
}

fn api_versions() -> BTreeSet<&'static str> {
    Resource::all()
        .iter()
        .map(|one| &*one.row.api_version)
        .chain(REVIEWS.map(|(api_version, ..)| api_version))
        .chain(UNSERVED.map(|(api_version, ..)| api_version))
        .collect()
}

/// The group and the version.
fn split(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

fn path_of(api_version: &str) -> String {
    format!("{}/{api_version}", if api_version.contains('/') { "apis" } else { "api" })
}

fn api_version_at(path: &[&str]) -> Option<&'static str> {
    api_versions().into_iter().find(|api_version| path_of(api_version).split('/').eq(path.iter().copied()))
}

fn group(api_version: &str) -> Value {
    let (name, version) = split(api_version);
    let only = json!({"groupVersion": api_version, "version": version});
    json!({"kind": "APIGroup", "apiVersion": "v1", "name": name, "versions": [only], "preferredVersion": only})
}

/// A resource or a subresource in discovery.
struct Entry {
    name: &'static str,
    api_version: &'static str,
    kind: &'static str,
    verbs: &'static [&'static str],
    is_namespaced: bool,
    /// `None` for a review, and for a kind that is not served.
    resource: Option<&'static Resource>,
}

impl Entry {
    fn all(api_version: &'static str) -> impl Iterator<Item = Self> {
        let stored = Resource::all().iter().map(|resource| Self {
            name: &resource.row.plural,
            api_version: &resource.row.api_version,
            kind: &resource.row.kind,
            verbs: resource.verbs(),
            is_namespaced: resource.is_namespaced(),
            resource: Some(resource),
        });
        let reviews = REVIEWS.map(|(api_version, kind, name)| Self {
            name,
            api_version,
            kind,
            verbs: &["create"],
            is_namespaced: false,
            resource: None,
        });
        let unserved = UNSERVED.map(|(api_version, kind, name, is_namespaced)| Self {
            name,
            api_version,
            kind,
            verbs: &["create", "get", "patch"],
            is_namespaced,
            resource: None,
        });
        stored.chain(reviews).chain(unserved).filter(move |entry| entry.api_version == api_version)
    }

    fn subresources(&self) -> impl Iterator<Item = Self> {
        self.resource.map_or(&[][..], Resource::subresources).iter().map(|&name| {
            let (api_version, kind, verbs): (_, _, &[&str]) = match name {
                "scale" => ("autoscaling/v1", "Scale", &["get", "patch", "update"]),
                "status" if self.verbs.contains(&"update") => {
                    (self.api_version, self.kind, &["get", "patch", "update"])
                }
                "eviction" => ("policy/v1", "Eviction", &["create"]),
                "attach" => ("v1", "PodAttachOptions", &["create", "get"]),
                "exec" => ("v1", "PodExecOptions", &["create", "get"]),
                "portforward" => ("v1", "PodPortForwardOptions", &["create", "get"]),
                _ => (self.api_version, self.kind, &["get"]),
            };
            Self { name, api_version, kind, verbs, ..*self }
        })
    }

    /// Adds the short names, and the category of `kubectl get all`.
    fn with_aliases(&self, mut entry: Value) -> Value {
        let Some(Resource { row, .. }) = self.resource else { return entry };
        if !row.short_names.is_empty() {
            entry["shortNames"] = json!(row.short_names);
        }
        if matches!(
            row.store,
            Store::Pods
                | Store::Services
                | Store::Sets
                | Store::Workloads(_)
                | Store::Stored(StoredKind::HorizontalPodAutoscaler | StoredKind::ReplicationController)
        ) {
            entry["categories"] = json!(["all"]);
        }
        entry
    }

    fn group_version_kind(&self) -> Value {
        let (group, version) = split(self.api_version);
        json!({"group": group, "version": version, "kind": self.kind})
    }
}

fn resource_list(api_version: &'static str) -> Value {
    let plain = |entry: &Entry, name: String, singular: String| {
        json!({"name": name, "singularName": singular, "namespaced": entry.is_namespaced, "kind": entry.kind,
            "verbs": entry.verbs})
    };
    let mut resources = Vec::new();
    for entry in Entry::all(api_version) {
        resources.push(entry.with_aliases(plain(&entry, entry.name.to_owned(), entry.kind.to_lowercase())));
        for below in entry.subresources() {
            let mut listed = plain(&below, format!("{}/{}", entry.name, below.name), String::new());
            if below.api_version != api_version {
                (listed["group"], listed["version"]) =
                    (split(below.api_version).0.into(), split(below.api_version).1.into());
            }
            resources.push(listed);
        }
    }
    json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": api_version, "resources": resources})
}

fn aggregated(api_versions: impl Iterator<Item = &'static str>) -> Value {
    let below = |entry: Entry| json!({"subresource": entry.name, "responseKind": entry.group_version_kind(), "verbs": entry.verbs});
    let resource = |entry: Entry| {
        entry.with_aliases(json!({"resource": entry.name, "singularResource": entry.kind.to_lowercase(),
            "responseKind": entry.group_version_kind(), "scope": if entry.is_namespaced { "Namespaced" } else { "Cluster" },
            "verbs": entry.verbs, "subresources": entry.subresources().map(below).collect::<Value>()}))
    };
    let group = |api_version| {
        let ((name, version), resources) =
            (split(api_version), Entry::all(api_version).map(resource).collect::<Value>());
        json!({"metadata": {"name": name}, "versions": [{"version": version, "freshness": "Current", "resources": resources}]})
    };
    json!({"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {},
        "items": api_versions.map(group).collect::<Value>()})
}

fn openapi(api_version: &'static str) -> Value {
    let (mut paths, mut schemas) = (Map::new(), Map::new());
    for entry in Entry::all(api_version) {
        let kind = entry.group_version_kind();
        let mut found = json!({"200": {"description": "OK"}});
        if let Some(resource) = entry.resource {
            let name = add_schema(&mut schemas, resource.message);
            schemas[name]["x-kubernetes-group-version-kind"] = json!([kind]);
            found["200"]["content"] = json!({"application/json": {"schema": reference(name)}});
        }
        // kubectl looks for this parameter before each write. Without request bodies here, it merges by its own keys.
        let patch = json!({"x-kubernetes-action": "patch", "x-kubernetes-group-version-kind": kind, "responses": found,
            "parameters": [{"name": "fieldValidation", "in": "query", "schema": {"type": "string"}}]});
        let get = json!({"x-kubernetes-action": "get", "x-kubernetes-group-version-kind": kind, "responses": found});
        let scope = if entry.is_namespaced { "/namespaces/{namespace}" } else { "" };
        paths.insert(
            format!("/{}{scope}/{}/{{name}}", path_of(api_version), entry.name),
            json!({"get": get, "patch": patch}),
        );
    }
    json!({"openapi": "3.0.0", "info": {"title": "Kubernetes", "version": git_version(VERSION)}, "paths": paths,
        "components": {"schemas": schemas}})
}
