//! The table of kinds: the names, the scope, the verbs and the readers of each kind of object, and where the state keeps its objects.

use domain::config::ConfigKind;
use domain::record::Store;
use domain::{ObjectKind, StoredKind};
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

/// The group and the version in which a kind is served. `None` if it is no built-in kind of Kubernetes.
#[must_use]
pub const fn api_version_of(kind: ObjectKind) -> Option<&'static str> {
    use {ObjectKind as Typed, StoredKind as Stored};
    Some(match kind {
        Typed::Cluster | Typed::Server | Typed::Token | Typed::Stored(Stored::Custom(_)) => return None,
        Typed::ConfigMap
        | Typed::Namespace
        | Typed::Node
        | Typed::PersistentVolume
        | Typed::PersistentVolumeClaim
        | Typed::Pod
        | Typed::Secret
        | Typed::Service
        | Typed::Stored(
            Stored::Endpoints
            | Stored::Event
            | Stored::LimitRange
            | Stored::PodTemplate
            | Stored::ReplicationController
            | Stored::ResourceQuota
            | Stored::ServiceAccount,
        ) => "v1",
        Typed::DaemonSet | Typed::Deployment | Typed::ReplicaSet | Typed::StatefulSet => "apps/v1",
        Typed::CronJob | Typed::Job => "batch/v1",
        Typed::PodDisruptionBudget => "policy/v1",
        Typed::StorageClass | Typed::Stored(Stored::CSIDriver) => "storage.k8s.io/v1",
        Typed::Stored(Stored::ClusterRole | Stored::ClusterRoleBinding | Stored::Role | Stored::RoleBinding) => {
            "rbac.authorization.k8s.io/v1"
        }
        Typed::Stored(Stored::HorizontalPodAutoscaler) => "autoscaling/v2",
        Typed::Stored(Stored::Ingress | Stored::IngressClass | Stored::NetworkPolicy) => "networking.k8s.io/v1",
        Typed::Stored(Stored::CustomResourceDefinition) => "apiextensions.k8s.io/v1",
        Typed::Stored(Stored::EndpointSlice) => "discovery.k8s.io/v1",
        Typed::Stored(Stored::Lease) => "coordination.k8s.io/v1",
        Typed::Stored(Stored::PriorityClass) => "scheduling.k8s.io/v1",
        Typed::Stored(Stored::RuntimeClass) => "node.k8s.io/v1",
        Typed::Stored(
            Stored::MutatingWebhookConfiguration
            | Stored::ValidatingAdmissionPolicy
            | Stored::ValidatingAdmissionPolicyBinding
            | Stored::ValidatingWebhookConfiguration,
        ) => "admissionregistration.k8s.io/v1",
    })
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
        let names: Vec<_> = Kinds::built_in().iter().flat_map(ApiResource::names).collect();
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
