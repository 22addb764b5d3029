//! The table of kinds: the names, the scope, the verbs and the readers of each kind of object, and where the state keeps its objects.

use domain_types::object_kind::{ConfigKind, ObjectKind, StoredKind, WorkloadKind};
use domain_types::store::Store;
use std::borrow::Cow;
use std::fmt;
use std::sync::LazyLock;

/// An operation on the objects of a kind. Rights are given by verb and kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Read one object.
    Get,
    /// Read all objects that a selector matches.
    List,
    /// Follow the changes of objects.
    Watch,
    /// Create or replace an object.
    Apply,
    /// Change a part of an object that exists, for example by scaling or cordoning it.
    Patch,
    /// Delete an object.
    Delete,
}

impl Verb {
    /// All verbs.
    pub const ALL: &'static [Self] = &[Self::Get, Self::List, Self::Watch, Self::Apply, Self::Patch, Self::Delete];

    /// Whether the verb changes nothing.
    #[must_use]
    pub const fn is_read_only(self) -> bool {
        match self {
            Self::Get | Self::List | Self::Watch => true,
            Self::Apply | Self::Patch | Self::Delete => false,
        }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Get => "get",
            Self::List => "list",
            Self::Watch => "watch",
            Self::Apply => "apply",
            Self::Patch => "patch",
            Self::Delete => "delete",
        })
    }
}

/// Whether the objects of a kind belong to a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Each object is in a namespace.
    Namespaced,
    /// Names are unique in the cluster.
    Cluster,
}

/// The callers who may read the objects of a kind. Only administrators may change them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readers {
    /// The roles `view` and `admin`.
    Viewers,
    /// The role `admin`.
    Admins,
}

/// One row of the table. Its texts may be owned, so that a row can be made at run time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiResource {
    /// The group and the version, such as "apps/v1". The core group has only a version.
    pub api_version: Cow<'static, str>,
    /// Such as "StatefulSet".
    pub kind: Cow<'static, str>,
    /// Such as "statefulsets".
    pub plural: Cow<'static, str>,
    /// Such as "sts".
    pub short_names: Cow<'static, [Cow<'static, str>]>,
    /// Whether its objects have a namespace.
    pub scope: Scope,
    /// The operations that the kind supports.
    pub verbs: &'static [Verb],
    /// The callers who may read its objects.
    pub readers: Readers,
    /// Where the state keeps its objects.
    pub store: Store,
}

impl ApiResource {
    /// Such as "apps"; empty for the core group.
    #[must_use]
    pub fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }

    /// Such as "statefulset".
    #[must_use]
    pub fn singular(&self) -> String {
        self.kind.to_lowercase()
    }

    /// A name followed by the group, if there is one: "statefulset.apps".
    #[must_use]
    pub fn qualify(&self, name: &str) -> String {
        if self.group().is_empty() { name.to_owned() } else { format!("{name}.{}", self.group()) }
    }

    /// All names that users may type for the kind: the singular, the plural, the short names, and the first two with the group.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let mut whole = vec![self.singular(), self.plural.to_string()];
        whole.dedup();
        let short = self.short_names.iter().map(ToString::to_string);
        let qualified = whole.iter().filter(|_| !self.group().is_empty()).map(|name| self.qualify(name));
        whole.iter().cloned().chain(short).chain(qualified).collect()
    }

    /// Whether the kind supports a verb.
    #[must_use]
    pub fn supports(&self, verb: Verb) -> bool {
        self.verbs.contains(&verb)
    }

    /// The kind as events name it. `None` if its objects are derived from those of other kinds.
    #[must_use]
    pub fn event_subject(&self) -> Option<ObjectKind> {
        self.store.kind()
    }
}

/// The kinds without a message of gRPC, which are read and written as JSON: their stores, versions, plurals and short names.
const UNTYPED: &[(Store, &str, &str, &[&str])] = {
    use Store::{Namespaces, Stored, Workloads};
    use StoredKind as Kind;
    &[
        (Namespaces, "v1", "namespaces", &["ns"]),
        (Workloads(WorkloadKind::CronJob), "batch/v1", "cronjobs", &["cj"]),
        (Workloads(WorkloadKind::DaemonSet), "apps/v1", "daemonsets", &["ds"]),
        (Workloads(WorkloadKind::Job), "batch/v1", "jobs", &[]),
        (Workloads(WorkloadKind::Deployment), "apps/v1", "deployments", &["deploy"]),
        (Workloads(WorkloadKind::ReplicaSet), "apps/v1", "replicasets", &["rs"]),
        (Stored(Kind::CSIDriver), "storage.k8s.io/v1", "csidrivers", &[]),
        (Stored(Kind::CSINode), "storage.k8s.io/v1", "csinodes", &[]),
        (Stored(Kind::ClusterRole), "rbac.authorization.k8s.io/v1", "clusterroles", &[]),
        (Stored(Kind::ClusterRoleBinding), "rbac.authorization.k8s.io/v1", "clusterrolebindings", &[]),
        (
            Stored(Kind::CustomResourceDefinition),
            "apiextensions.k8s.io/v1",
            "customresourcedefinitions",
            &["crd", "crds"],
        ),
        (Stored(Kind::HorizontalPodAutoscaler), "autoscaling/v2", "horizontalpodautoscalers", &["hpa"]),
        (Stored(Kind::Ingress), "networking.k8s.io/v1", "ingresses", &["ing"]),
        (Stored(Kind::IngressClass), "networking.k8s.io/v1", "ingressclasses", &[]),
        (Stored(Kind::Lease), "coordination.k8s.io/v1", "leases", &[]),
        (Stored(Kind::LimitRange), "v1", "limitranges", &["limits"]),
        (
            Stored(Kind::MutatingWebhookConfiguration),
            "admissionregistration.k8s.io/v1",
            "mutatingwebhookconfigurations",
            &[],
        ),
        (Stored(Kind::NetworkPolicy), "networking.k8s.io/v1", "networkpolicies", &["netpol"]),
        (Stored(Kind::PodTemplate), "v1", "podtemplates", &[]),
        (Stored(Kind::PriorityClass), "scheduling.k8s.io/v1", "priorityclasses", &["pc"]),
        (Stored(Kind::ReplicationController), "v1", "replicationcontrollers", &["rc"]),
        (Stored(Kind::ResourceQuota), "v1", "resourcequotas", &["quota"]),
        (Stored(Kind::Role), "rbac.authorization.k8s.io/v1", "roles", &[]),
        (Stored(Kind::RoleBinding), "rbac.authorization.k8s.io/v1", "rolebindings", &[]),
        (Stored(Kind::RuntimeClass), "node.k8s.io/v1", "runtimeclasses", &[]),
        (Stored(Kind::ServiceAccount), "v1", "serviceaccounts", &["sa"]),
        (
            Stored(Kind::ValidatingAdmissionPolicy),
            "admissionregistration.k8s.io/v1",
            "validatingadmissionpolicies",
            &[],
        ),
        (
            Stored(Kind::ValidatingAdmissionPolicyBinding),
            "admissionregistration.k8s.io/v1",
            "validatingadmissionpolicybindings",
            &[],
        ),
        (
            Stored(Kind::ValidatingWebhookConfiguration),
            "admissionregistration.k8s.io/v1",
            "validatingwebhookconfigurations",
            &[],
        ),
    ]
};

static UNTYPED_ROWS: LazyLock<Vec<ApiResource>> = LazyLock::new(|| {
    let row = |&(store, api_version, plural, short_names): &(Store, &'static str, &'static str, &[&'static str])| {
        let kind = store.kind().expect("invariant: these stores have objects of their own");
        ApiResource {
            api_version: api_version.into(),
            kind: kind.as_str().into(),
            plural: plural.into(),
            short_names: short_names.iter().copied().map(Cow::Borrowed).collect(),
            scope: if kind.is_namespaced() { Scope::Namespaced } else { Scope::Cluster },
            verbs: Verb::ALL,
            readers: Readers::Viewers,
            store,
        }
    };
    UNTYPED.iter().map(row).collect()
});

/// The rows of the kinds that can be written, and have no message of gRPC.
pub fn untyped() -> impl Iterator<Item = &'static ApiResource> {
    UNTYPED_ROWS.iter()
}

/// The second form of [`ENDPOINTS`], which only the Kubernetes API has.
pub static ENDPOINT_SLICE: ApiResource = ApiResource {
    api_version: Cow::Borrowed("discovery.k8s.io/v1"),
    kind: Cow::Borrowed("EndpointSlice"),
    plural: Cow::Borrowed("endpointslices"),
    short_names: Cow::Borrowed(&[]),
    scope: Scope::Namespaced,
    verbs: DERIVED,
    readers: Readers::Viewers,
    store: Store::Endpoints,
};

/// The group and the version in which a kind is served. `None` if it is no built-in kind of Kubernetes.
#[must_use]
pub fn api_version_of(kind: ObjectKind) -> Option<&'static str> {
    if matches!(kind, ObjectKind::Stored(StoredKind::Custom(_))) {
        return None;
    }
    let mut rows = Kinds::built_in().iter().chain(untyped()).chain([&ENDPOINT_SLICE]);
    rows.find(|row| row.kind == kind.as_str()).map(|row| &*row.api_version)
}

/// Objects that the server derives from other objects.
const DERIVED: &[Verb] = &[Verb::Get, Verb::List];
/// Objects that agents create.
const REGISTERED: &[Verb] = &[Verb::Get, Verb::List, Verb::Watch, Verb::Patch, Verb::Delete];

macro_rules! built_in {
    ($($(#[$doc:meta])* $name:ident = $api_version:literal $kind:literal $plural:literal [$($short:literal),*],
        $scope:ident, $verbs:expr, $readers:ident, $store:expr;)*) => {
        $($(#[$doc])*
        pub static $name: ApiResource = ApiResource {
            api_version: Cow::Borrowed($api_version),
            kind: Cow::Borrowed($kind),
            plural: Cow::Borrowed($plural),
            short_names: Cow::Borrowed(&[$(Cow::Borrowed($short)),*]),
            scope: Scope::$scope,
            verbs: $verbs,
            readers: Readers::$readers,
            store: $store,
        };)*

        static BUILT_IN: LazyLock<Kinds> = LazyLock::new(|| Kinds { rows: vec![$($name.clone()),*] });
    };
}

built_in! {
    /// Sets of numbered pods.
    STATEFUL_SET = "apps/v1" "StatefulSet" "statefulsets" ["sts"],
        Namespaced, Verb::ALL, Viewers, Store::Sets;
    /// Pods.
    POD = "v1" "Pod" "pods" ["po"],
        Namespaced, Verb::ALL, Viewers, Store::Pods;
    /// Claims of volumes.
    CLAIM = "v1" "PersistentVolumeClaim" "persistentvolumeclaims" ["pvc"],
        Namespaced, Verb::ALL, Viewers, Store::Claims;
    /// Volumes.
    VOLUME = "v1" "PersistentVolume" "persistentvolumes" ["pv"],
        Cluster, Verb::ALL, Viewers, Store::Volumes;
    /// Classes of volumes.
    CLASS = "storage.k8s.io/v1" "StorageClass" "storageclasses" ["sc"],
        Cluster, Verb::ALL, Viewers, Store::Classes;
    /// Nodes.
    NODE = "v1" "Node" "nodes" ["no"],
        Cluster, REGISTERED, Viewers, Store::Nodes;
    /// Names and addresses for pods.
    SERVICE = "v1" "Service" "services" ["svc"],
        Namespaced, Verb::ALL, Viewers, Store::Services;
    /// The pods behind services.
    ENDPOINTS = "v1" "Endpoints" "endpoints" ["ep"],
        Namespaced, DERIVED, Viewers, Store::Endpoints;
    /// Texts that pods read.
    CONFIG_MAP = "v1" "ConfigMap" "configmaps" ["cm"],
        Namespaced, Verb::ALL, Viewers, Store::Configs(ConfigKind::ConfigMap);
    /// Bytes that pods read.
    SECRET = "v1" "Secret" "secrets" [],
        Namespaced, Verb::ALL, Admins, Store::Configs(ConfigKind::Secret);
    /// Limits on how many pods may be evicted.
    BUDGET = "policy/v1" "PodDisruptionBudget" "poddisruptionbudgets" ["pdb"],
        Namespaced, Verb::ALL, Viewers, Store::Budgets;
    /// Volumes on nodes.
    ATTACHMENT = "storage.k8s.io/v1" "VolumeAttachment" "volumeattachments" [],
        Cluster, DERIVED, Viewers, Store::Attachments;
    /// Templates that sets have had.
    REVISION = "apps/v1" "ControllerRevision" "controllerrevisions" [],
        Namespaced, DERIVED, Viewers, Store::Revisions;
    /// Entries of the event log.
    EVENT = "v1" "Event" "events" ["ev"],
        Namespaced, &[Verb::Watch], Viewers, Store::Log;
}

/// A table of kinds. Code looks kinds up in a value of this type, so that a table can have more rows than the built-in ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kinds {
    rows: Vec<ApiResource>,
}

impl Kinds {
    /// The kinds that every cluster has.
    #[must_use]
    pub fn built_in() -> &'static Self {
        &BUILT_IN
    }

    /// All rows.
    pub fn iter(&self) -> impl Iterator<Item = &ApiResource> {
        self.rows.iter()
    }

    /// The row of a kind, such as "StatefulSet".
    #[must_use]
    pub fn get(&self, kind: &str) -> Option<&ApiResource> {
        self.rows.iter().find(|row| row.kind == kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn no_two_kinds_share_a_name() {
        let names: Vec<_> = Kinds::built_in().iter().chain(untyped()).flat_map(ApiResource::names).collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len(), "{names:?}");
    }

    #[test]
    fn names_are_those_of_kubectl() {
        assert_eq!(
            STATEFUL_SET.names(),
            ["statefulset", "statefulsets", "sts", "statefulset.apps", "statefulsets.apps"]
        );
        assert_eq!(POD.names(), ["pod", "pods", "po"]);
        assert_eq!(ENDPOINTS.names(), ["endpoints", "ep"]);
    }

    #[test]
    fn a_kind_that_can_be_changed_has_events_and_can_be_watched() {
        for row in Kinds::built_in().iter() {
            let can_change = row.verbs.iter().any(|verb| !verb.is_read_only());
            assert_eq!(row.event_subject().is_some(), can_change, "{}", row.kind);
            assert!(!can_change || row.supports(Verb::Watch), "{}", row.kind);
        }
    }
}
