//! The documents by which clients learn what the server has: its version, its groups and resources, and OpenAPI.

use crate::json::{put, to_text};
use crate::resource::Resource;
use crate::{MINOR_VERSION, git_version};
use domain::StoredKind;
use domain::record::Store;
use schema::ObjectType;
use schema::custom::compare_versions;
use schema::openapi::{add_schema, downgrade, reference};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The version of this program.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The only review that has a namespace.
pub const LOCAL_REVIEW: &str = "LocalSubjectAccessReview";

/// The kinds that are posted and answered, and never stored: their group and version, their kind and their plural.
pub const REVIEWS: [(&str, &str, &str); 6] = [
    ("authentication.k8s.io/v1", "TokenReview", "tokenreviews"),
    ("authorization.k8s.io/v1", LOCAL_REVIEW, "localsubjectaccessreviews"),
    ("authorization.k8s.io/v1", "SubjectAccessReview", "subjectaccessreviews"),
    ("authentication.k8s.io/v1", "SelfSubjectReview", "selfsubjectreviews"),
    ("authorization.k8s.io/v1", "SelfSubjectAccessReview", "selfsubjectaccessreviews"),
    ("authorization.k8s.io/v1", "SelfSubjectRulesReview", "selfsubjectrulesreviews"),
];

/// The kinds of Kubernetes that are not served, like the reviews, with whether they have namespaces. Discovery lists them, so that
/// clients send their requests and show the refusal. Otherwise kubectl advises to turn its validation off.
pub const UNSERVED: [(&str, &str, &str, bool); 1] = [("apiregistration.k8s.io/v1", "APIService", "apiservices", false)];

/// A document of OpenAPI v2 without types, in protobuf: its field 1, `swagger`, is "2.0". kubectl checks a `List`, and an object whose
/// kind is misspelled, against this version, and sends nothing if the document is missing. Without types, it leaves the check to the server.
pub const OPENAPI_V2: &str = "\x0a\x032.0";

/// The document at a path, without its first slash, for a cluster with these resources. With `is_aggregated`, `api` and `apis` have
/// all their resources.
#[must_use]
pub fn document(resources: &[Arc<Resource>], path: &[&str], is_aggregated: bool) -> Option<Value> {
    let groups = Group::all(resources);
    let (core, named) = groups.split_first().expect("invariant: the core group is the first");
    let mut versions = groups.iter().flat_map(|group| &group.versions);
    let mut at = |path: &[&str]| versions.find(|(own, _)| path_of(own).split('/').eq(path.iter().copied()));
    Some(match path {
        ["version"] => version(),
        ["api"] if is_aggregated => aggregated(std::slice::from_ref(core)),
        ["apis"] if is_aggregated => aggregated(named),
        ["api"] => json!({"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}),
        ["apis"] => {
            json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": named.iter().map(Group::to_json).collect::<Value>()})
        }
        ["apis", name] => named.iter().find(|group| group.name == *name)?.to_json(),
        ["openapi", "v3"] => {
            let link = |(api_version, entries): &GroupVersion<'_>| {
                let path = path_of(api_version);
                (
                    path.clone(),
                    json!({"serverRelativeURL": format!("/openapi/v3/{path}?hash={}", openapi_hash(entries))}),
                )
            };
            json!({"paths": groups.iter().flat_map(|group| &group.versions).map(link).collect::<Value>()})
        }
        ["openapi", "v3", rest @ ..] => openapi(at(rest)?),
        _ => resource_list(at(path)?),
    })
}

/// Whether a custom resource definition can change or create the document at a path.
#[must_use]
pub fn may_list_custom_kinds(path: &[String]) -> bool {
    let path: Vec<&str> = path.iter().map(String::as_str).collect();
    matches!(path.as_slice(), ["apis", ..] | ["openapi", "v2" | "v3"] | ["openapi", "v3", "apis", ..])
}

/// Clients keep a document of OpenAPI for ever under this text, so it changes with the kinds, their verbs and their definitions.
fn openapi_hash(entries: &[Entry<'_>]) -> String {
    let verbs: usize = entries.iter().map(|entry| entry.verbs.len()).sum();
    let definitions = || entries.iter().filter_map(|entry| Some(&entry.resource?.custom()?.meta));
    let times: u64 = definitions().map(|meta| meta.created_at_ms).sum();
    format!("{VERSION}-{verbs}-{times}-{}", definitions().map(|meta| meta.generation.0).sum::<u64>())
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

/// The group and the version.
fn split(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

fn path_of(api_version: &str) -> String {
    format!("{}/{api_version}", if api_version.contains('/') { "apis" } else { "api" })
}

/// The `apiVersion` of some resources, and those.
type GroupVersion<'a> = (&'a str, Vec<Entry<'a>>);

struct Group<'a> {
    name: &'a str,
    /// The preferred one is the first.
    versions: Vec<GroupVersion<'a>>,
}

impl<'a> Group<'a> {
    /// The built-in groups come first, because clients give a name that several have to the first.
    fn all(resources: &'a [Arc<Resource>]) -> Vec<Self> {
        let mut by_name: BTreeMap<&str, BTreeMap<&str, Vec<Entry<'a>>>> = BTreeMap::new();
        for entry in Entry::all(resources) {
            by_name.entry(split(entry.api_version).0).or_default().entry(entry.api_version).or_default().push(entry);
        }
        let mut groups: Vec<Self> = by_name
            .into_iter()
            .map(|(name, versions)| Self { name, versions: versions.into_iter().collect() })
            .collect();
        for group in &mut groups {
            group.versions.sort_by(|(one, _), (other, _)| compare_versions(split(one).1, split(other).1));
        }
        groups.sort_by_key(|group| group.versions[0].1[0].resource.is_some_and(Resource::is_custom));
        groups
    }

    fn to_json(&self) -> Value {
        let version =
            |(api_version, _): &GroupVersion<'_>| json!({"groupVersion": api_version, "version": split(api_version).1});
        let versions: Vec<Value> = self.versions.iter().map(version).collect();
        json!({"kind": "APIGroup", "apiVersion": "v1", "name": self.name, "versions": versions, "preferredVersion": versions[0]})
    }
}

/// A resource or a subresource in discovery.
struct Entry<'a> {
    name: &'a str,
    api_version: &'a str,
    kind: &'a str,
    verbs: &'static [&'static str],
    is_namespaced: bool,
    /// `None` for a review, and for a kind that is not served.
    resource: Option<&'a Resource>,
}

impl<'a> Entry<'a> {
    fn all(resources: &'a [Arc<Resource>]) -> impl Iterator<Item = Self> {
        let stored = resources.iter().map(|resource| Self {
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
            is_namespaced: kind == LOCAL_REVIEW,
            resource: None,
        });
        let unserved = UNSERVED.map(|(api_version, kind, name, is_namespaced)| Self {
            name,
            api_version,
            kind,
            verbs: &["create", "get", "list", "patch", "watch"],
            is_namespaced,
            resource: None,
        });
        stored.chain(reviews).chain(unserved)
    }

    fn subresources(&self) -> impl Iterator<Item = Self> {
        self.resource.map_or(&[][..], Resource::subresources).iter().map(|&name| {
            let (api_version, kind, verbs): (_, _, &[&str]) = match name {
                "scale" => ("autoscaling/v1", "Scale", &["get", "patch", "update"]),
                "status" if self.verbs.contains(&"update") => {
                    (self.api_version, self.kind, &["get", "patch", "update"])
                }
                "eviction" => ("policy/v1", "Eviction", &["create"]),
                "token" => ("authentication.k8s.io/v1", "TokenRequest", &["create"]),
                "attach" => ("v1", "PodAttachOptions", &["create", "get"]),
                "exec" => ("v1", "PodExecOptions", &["create", "get"]),
                "portforward" => ("v1", "PodPortForwardOptions", &["create", "get"]),
                "proxy" => {
                    let kind = if self.kind == "Pod" { "PodProxyOptions" } else { "ServiceProxyOptions" };
                    ("v1", kind, &["create", "delete", "get", "patch", "update"])
                }
                _ => (self.api_version, self.kind, &["get"]),
            };
            Self { name, api_version, kind, verbs, ..*self }
        })
    }

    fn singular(&self) -> String {
        let custom = self.resource.and_then(Resource::custom);
        custom.map_or_else(|| self.kind.to_lowercase(), |custom| custom.definition.names.singular.clone())
    }

    /// Adds the short names, and the categories, such as that of `kubectl get all`.
    fn with_aliases(&self, mut entry: Value) -> Value {
        let Some(resource @ Resource { row, .. }) = self.resource else { return entry };
        put(&mut entry, "shortNames", json!(row.short_names));
        let categories = match row.store {
            Store::Pods
            | Store::Services
            | Store::Sets
            | Store::Workloads(_)
            | Store::Stored(StoredKind::HorizontalPodAutoscaler | StoredKind::ReplicationController) => json!(["all"]),
            _ => json!(resource.custom().map(|custom| &custom.definition.names.categories)),
        };
        put(&mut entry, "categories", categories);
        entry
    }

    fn group_version_kind(&self) -> Value {
        let (group, version) = split(self.api_version);
        json!({"group": group, "version": version, "kind": self.kind})
    }
}

fn resource_list((api_version, entries): &GroupVersion<'_>) -> Value {
    let plain = |entry: &Entry<'_>, name: String, singular: String| {
        json!({"name": name, "singularName": singular, "namespaced": entry.is_namespaced, "kind": entry.kind,
            "verbs": entry.verbs})
    };
    let mut resources = Vec::new();
    for entry in entries {
        resources.push(entry.with_aliases(plain(entry, entry.name.to_owned(), entry.singular())));
        for below in entry.subresources() {
            let mut listed = plain(&below, format!("{}/{}", entry.name, below.name), String::new());
            if below.api_version != *api_version {
                (listed["group"], listed["version"]) =
                    (split(below.api_version).0.into(), split(below.api_version).1.into());
            }
            resources.push(listed);
        }
    }
    json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": api_version, "resources": resources})
}

fn aggregated(groups: &[Group<'_>]) -> Value {
    let below = |entry: Entry<'_>| json!({"subresource": entry.name, "responseKind": entry.group_version_kind(), "verbs": entry.verbs});
    let resource = |entry: &Entry<'_>| {
        entry.with_aliases(json!({"resource": entry.name, "singularResource": entry.singular(),
            "responseKind": entry.group_version_kind(), "scope": if entry.is_namespaced { "Namespaced" } else { "Cluster" },
            "verbs": entry.verbs, "subresources": entry.subresources().map(below).collect::<Value>()}))
    };
    let version = |(api_version, entries): &GroupVersion<'_>| json!({"version": split(api_version).1, "freshness": "Current", "resources": entries.iter().map(resource).collect::<Value>()});
    let group = |group: &Group<'_>| json!({"metadata": {"name": group.name}, "versions": group.versions.iter().map(version).collect::<Value>()});
    json!({"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {},
        "items": groups.iter().map(group).collect::<Value>()})
}

fn openapi((api_version, entries): &GroupVersion<'_>) -> Value {
    let (mut paths, mut schemas) = (Map::new(), Map::new());
    for entry in entries {
        let kind = entry.group_version_kind();
        let mut found = json!({"200": {"description": "OK"}});
        if let Some(resource) = entry.resource {
            let name = add_kind(&mut schemas, resource);
            found["200"]["content"] = json!({"application/json": {"schema": reference(&name)}});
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

/// Adds the schema of a resource, and those of the types that it uses. Returns its name.
fn add_kind(schemas: &mut Map<String, Value>, resource: &Resource) -> String {
    let name = match resource.object_type() {
        ObjectType::BuiltIn(message) => add_schema(schemas, message).to_owned(),
        ObjectType::Custom(version) => version.add_openapi_schema(schemas),
    };
    let (group, version) = split(&resource.row.api_version);
    schemas[&name]["x-kubernetes-group-version-kind"] =
        json!([{"group": group, "version": version, "kind": resource.row.kind}]);
    name
}

/// The JSON of OpenAPI v2, in pieces. It has the types of all groups, so each custom one is made only when it is asked for.
pub fn openapi_v2(resources: Vec<Arc<Resource>>) -> impl Iterator<Item = String> + Send {
    let (custom, built_in): (Vec<_>, Vec<_>) = resources.into_iter().partition(|resource| resource.is_custom());
    let batches = std::iter::once(built_in).chain(custom.into_iter().map(|resource| vec![resource]));
    let schemas = batches.flat_map(|batch| {
        let mut schemas = Map::new();
        for resource in batch {
            add_kind(&mut schemas, &resource);
        }
        schemas
    });
    let mut seen = BTreeSet::new();
    let definitions =
        schemas.filter(move |(name, _)| seen.insert(name.clone())).enumerate().map(|(index, (name, mut schema))| {
            downgrade(&mut schema);
            format!("{}{}:{}", if index == 0 { "" } else { "," }, json!(name), to_text(&schema))
        });
    let info = json!({"title": "Kubernetes", "version": git_version(VERSION)});
    let head = format!(r#"{{"swagger":"2.0","info":{info},"paths":{{}},"definitions":{{"#);
    std::iter::once(head).chain(definitions).chain(["}}".to_owned()])
}
