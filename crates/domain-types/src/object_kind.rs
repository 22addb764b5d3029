//! The kinds of objects, by the names that users, events and requests have for them.

use crate::custom_kind::CustomKind;
use std::fmt;

macro_rules! object_kinds {
    (
        typed { $($(#[$doc:meta])* $kind:ident $word:literal $is_namespaced:literal,)* }
        stored { $($stored:ident $stored_word:literal $is_stored_namespaced:literal,)* }
    ) => {
        /// The kind of an object that events are about. A match on it lists every kind, so that a new one does not compile
        /// until each place has decided about it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ObjectKind {
            $($(#[$doc])* $kind,)*
            /// A kind of which planners read only the metadata.
            Stored(StoredKind),
        }

        /// A kind whose objects are kept as JSON.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum StoredKind {
            $(#[doc = concat!("`", stringify!($stored), "` of Kubernetes.")] $stored,)*
            /// One that a definition adds.
            Custom(CustomKind),
        }

        impl ObjectKind {
            /// All built-in kinds: the typed ones, then the stored ones, each in the order of their names.
            pub const ALL: &'static [Self] = &[$(Self::$kind,)* $(Self::Stored(StoredKind::$stored),)*];

            /// The kind's name, such as `StatefulSet`. It is stored.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$kind => stringify!($kind),)*
                    $(Self::Stored(StoredKind::$stored) => stringify!($stored),)*
                    Self::Stored(StoredKind::Custom(kind)) => kind.as_str(),
                }
            }

            /// The name as people type it, such as `statefulset`.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self {
                    $(Self::$kind => $word,)*
                    $(Self::Stored(StoredKind::$stored) => $stored_word,)*
                    Self::Stored(StoredKind::Custom(kind)) => kind.word(),
                }
            }

            /// Whether its objects are in namespaces.
            #[must_use]
            pub const fn is_namespaced(self) -> bool {
                match self {
                    $(Self::$kind => $is_namespaced,)*
                    $(Self::Stored(StoredKind::$stored) => $is_stored_namespaced,)*
                    Self::Stored(StoredKind::Custom(kind)) => kind.is_namespaced(),
                }
            }
        }
    };
}

object_kinds! {
    typed {
        /// The cluster itself.
        Cluster "cluster" false,
        /// A config map.
        ConfigMap "configmap" true,
        /// A schedule of jobs.
        CronJob "cronjob" true,
        /// One pod on each node.
        DaemonSet "daemonset" true,
        /// A series of replica sets, one for each template.
        Deployment "deployment" true,
        /// Pods that run to their end.
        Job "job" true,
        /// A namespace.
        Namespace "namespace" false,
        /// A machine that runs an agent.
        Node "node" false,
        /// A volume.
        PersistentVolume "persistentvolume" false,
        /// A claim.
        PersistentVolumeClaim "persistentvolumeclaim" true,
        /// A pod.
        Pod "pod" true,
        /// A disruption budget.
        PodDisruptionBudget "poddisruptionbudget" true,
        /// A number of pods without identities.
        ReplicaSet "replicaset" true,
        /// A secret.
        Secret "secret" true,
        /// A member of the control plane.
        Server "server" false,
        /// A service.
        Service "service" true,
        /// A set.
        StatefulSet "statefulset" true,
        /// A storage class.
        StorageClass "storageclass" false,
        /// A token of a caller.
        Token "token" false,
    }
    stored {
        CSIDriver "csidriver" false,
        CSINode "csinode" false,
        ClusterRole "clusterrole" false,
        ClusterRoleBinding "clusterrolebinding" false,
        ControllerRevision "controllerrevision" true,
        CustomResourceDefinition "customresourcedefinition" false,
        EndpointSlice "endpointslice" true,
        Endpoints "endpoints" true,
        Event "event" true,
        HorizontalPodAutoscaler "horizontalpodautoscaler" true,
        Ingress "ingress" true,
        IngressClass "ingressclass" false,
        Lease "lease" true,
        LimitRange "limitrange" true,
        MutatingWebhookConfiguration "mutatingwebhookconfiguration" false,
        NetworkPolicy "networkpolicy" true,
        PodTemplate "podtemplate" true,
        PriorityClass "priorityclass" false,
        ReplicationController "replicationcontroller" true,
        ResourceQuota "resourcequota" true,
        Role "role" true,
        RoleBinding "rolebinding" true,
        RuntimeClass "runtimeclass" false,
        ServiceAccount "serviceaccount" true,
        ValidatingAdmissionPolicy "validatingadmissionpolicy" false,
        ValidatingAdmissionPolicyBinding "validatingadmissionpolicybinding" false,
        ValidatingWebhookConfiguration "validatingwebhookconfiguration" false,
        VolumeAttachment "volumeattachment" false,
    }
}

impl ObjectKind {
    /// The built-in kind with exactly this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.as_str() == name)
    }
}

impl From<CustomKind> for ObjectKind {
    fn from(kind: CustomKind) -> Self {
        Self::Stored(StoredKind::Custom(kind))
    }
}

impl fmt::Display for ObjectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The kinds that hold configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConfigKind {
    /// Its content is public.
    #[default]
    ConfigMap,
    /// Kept out of descriptions and events.
    Secret,
}

impl ConfigKind {
    /// The kind of such objects.
    #[must_use]
    pub const fn kind(self) -> ObjectKind {
        match self {
            Self::ConfigMap => ObjectKind::ConfigMap,
            Self::Secret => ObjectKind::Secret,
        }
    }

    /// As people type it.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::ConfigMap => "configmap",
            Self::Secret => "secret",
        }
    }
}

/// The kinds that make pods without identities.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WorkloadKind {
    /// It makes replica sets.
    #[default]
    Deployment,
    /// It makes pods.
    ReplicaSet,
    /// It makes a pod for each node.
    DaemonSet,
    /// It makes pods until enough have succeeded.
    Job,
    /// It makes jobs.
    CronJob,
}

impl WorkloadKind {
    /// All of them, in the order of their declaration.
    pub const ALL: [Self; 5] = [Self::Deployment, Self::ReplicaSet, Self::DaemonSet, Self::Job, Self::CronJob];

    /// The kind of workload that a kind of object is, if any.
    #[must_use]
    pub fn of(kind: ObjectKind) -> Option<Self> {
        Self::ALL.into_iter().find(|own| own.kind() == kind)
    }

    /// The kind of such objects.
    #[must_use]
    pub const fn kind(self) -> ObjectKind {
        match self {
            Self::Deployment => ObjectKind::Deployment,
            Self::ReplicaSet => ObjectKind::ReplicaSet,
            Self::DaemonSet => ObjectKind::DaemonSet,
            Self::Job => ObjectKind::Job,
            Self::CronJob => ObjectKind::CronJob,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_found_by_their_exact_name() {
        for kind in ObjectKind::ALL {
            assert_eq!(ObjectKind::from_name(kind.as_str()), Some(*kind));
            assert_eq!(kind.word(), kind.as_str().to_lowercase());
        }
        for name in ["", "pod", "Pods", "StatefulSet "] {
            assert_eq!(ObjectKind::from_name(name), None, "{name:?}");
        }
    }

    #[test]
    fn kinds_are_listed_by_name() {
        // Error messages list them in this order.
        assert!(ObjectKind::ALL.is_sorted_by_key(|kind| (matches!(kind, ObjectKind::Stored(_)), kind.as_str())));
    }
}
