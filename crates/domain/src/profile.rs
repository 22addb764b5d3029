//! Profiles: how closely a cluster follows the delays and refusals of Kubernetes. docs/reference/profiles.md describes them for users.
//!
//! Only the shells know the name of a profile. They give the cores its [`Rules`] and its [`NodeSettings`]. The values of
//! [`Profile::Kubernetes`] are checked against recordings of real kubelets, in `tests/conformance/nodes`.
//!
//! With the profile `kubernetes`, these rare differences from a kubelet remain, and no conformance case covers them:
//!
//! * The restart of an agent does not apply `fsGroup` again. That of a kubelet may.
//! * A `VOLUME` of an image covers no part of a read-only volume, or of one with mount propagation.
//! * On CephFS and on the volumes of CSI drivers, `fsGroup` changes files without the event `ModeChanged`.
//! * A pod whose first container cannot start has no name, even with `publishNotReadyAddresses`.
//! * A process that a hook has left running ends when the agent restarts. With `shareProcessNamespace`, or without a
//!   sandbox, it ends with the hook.

use crate::spec::Template;

/// The feature of a node with [`Profile::Kubernetes`]. Its details name the parts that the node cannot follow.
pub const FEATURE: &str = "feature/profile-kubernetes";

/// A named set of rules and settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Profile {
    /// Takes shortcuts, so that experiments do not wait.
    #[default]
    Quick,
    /// Pods notice what they would notice in Kubernetes.
    Kubernetes,
}

/// The part of a profile that the control plane follows. It is in the state, so that the log explains each decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// How much longer than its lease a silent node counts as reachable, unless a user takes an exit.
    pub silence_patience_ms: u64,
    /// How long a replica set waits before it replaces a held pod that has no toleration of its own.
    pub default_toleration_ms: u64,
    /// A rollout waits for a pod that is not ready, even if the template has been corrected since.
    pub waits_for_stuck_pods: bool,
    /// The claim templates of a set cannot grow.
    pub has_fixed_claim_templates: bool,
    /// The successor of a pod that a reboot has ended takes [its place](crate::places).
    pub keeps_places: bool,
    /// Names and services lead to a pod only after a container of it has started: a kubelet reports no address before that.
    pub hides_unstarted_pods: bool,
    /// New pods and claims must pass [admission](crate::admission).
    pub admits_pods: bool,
}

/// The part of a profile that nodes follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// A PID 1 without a handler for its stop signal gets the whole grace period, and is not killed at once.
    pub waits_for_grace: bool,
    /// The wait before the second restart of a container; the first restart is immediate.
    pub back_off_first_ms: u64,
    /// The time until a node acts on the end of a container.
    pub exit_delay_ms: u64,
    /// Probes run only once per period, apart from readiness probes in the first seconds.
    pub probes_by_period: bool,
    /// A container starts only after the `postStart` hooks of those before it.
    pub waits_for_post_start: bool,
    /// `/dev/shm` belongs to the pod even if that has only one container, so it outlasts restarts.
    pub keeps_shared_memory: bool,
    /// A container of a loaded image gets no variables about its pod, and `$(NAME)` knows only those of the manifest.
    pub has_only_declared_variables: bool,
    /// A `subPath` that a ConfigMap or Secret lacks is an empty directory, and the container does not wait for it.
    pub mounts_missing_keys: bool,
    /// A `VOLUME` of an image covers that part of a volume of the pod, as with containerd.
    pub mounts_image_volumes: bool,
    /// `fsGroup` changes all files at each mount, unless the pod has the policy `OnRootMismatch`.
    pub applies_group_always: bool,
    /// Only root may write to a new volume or host path.
    pub has_root_owned_volumes: bool,
    /// The `emptyDir` volumes outlast a reboot, for the successors of their pods.
    pub keeps_empty_dirs: bool,
    /// The time until a running pod sees a change of a mounted ConfigMap or Secret.
    pub file_delay_ms: u64,
    /// The time until the address and the names of a service follow a change of its pods.
    pub service_delay_ms: u64,
    /// How long a resolver may cache a name of the cluster, or its absence. `None` leaves that to the DNS server.
    pub name_ttl_seconds: Option<u32>,
    /// Pods get the names of the cluster only from DNS, and a pod that is cut off gets none.
    pub resolves_only_by_dns: bool,
    /// The address of a pod is unreachable as soon as the pod is gone, and does not refuse connections for a moment.
    pub unplugs_ended_pods: bool,
    /// Packets for a node without power get no answer.
    pub is_silent_without_power: bool,
    /// A container that a kubelet or containerd would refuse does not start.
    pub refuses_like_kubelet: bool,
    /// `seccompProfile: RuntimeDefault` refuses system calls.
    pub filters_system_calls: bool,
    /// A probe with `host: localhost` fails, because a kubelet calls its own node.
    pub probes_from_node: bool,
}

impl Profile {
    /// All profiles.
    pub const ALL: [Self; 2] = [Self::Quick, Self::Kubernetes];

    /// Its name in flags and files.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Quick => "quick",
            Self::Kubernetes => "kubernetes",
        }
    }

    /// The profile with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|profile| profile.name() == name)
    }

    /// Its part for the control plane.
    #[must_use]
    pub fn rules(self) -> Rules {
        match self {
            Self::Quick => Rules::default(),
            Self::Kubernetes => Rules {
                // Kubernetes waits 50 s after the last renewal of a lease, which is up to 10 s old, and checks every 5 s.
                silence_patience_ms: 45_000,
                default_toleration_ms: 300_000,
                waits_for_stuck_pods: true,
                has_fixed_claim_templates: true,
                keeps_places: true,
                hides_unstarted_pods: true,
                admits_pods: true,
            },
        }
    }

    /// Its part for nodes.
    #[must_use]
    pub const fn node_settings(self) -> NodeSettings {
        match self {
            Self::Quick => NodeSettings {
                waits_for_grace: false,
                back_off_first_ms: 1_000,
                exit_delay_ms: 0,
                probes_by_period: false,
                waits_for_post_start: false,
                keeps_shared_memory: false,
                has_only_declared_variables: false,
                mounts_missing_keys: false,
                mounts_image_volumes: false,
                applies_group_always: false,
                has_root_owned_volumes: false,
                keeps_empty_dirs: false,
                file_delay_ms: 0,
                service_delay_ms: 0,
                name_ttl_seconds: None,
                resolves_only_by_dns: false,
                unplugs_ended_pods: false,
                is_silent_without_power: false,
                refuses_like_kubelet: false,
                filters_system_calls: false,
                probes_from_node: false,
            },
            Self::Kubernetes => NodeSettings {
                waits_for_grace: true,
                back_off_first_ms: 10_000,
                // The period in which a kubelet lists its containers.
                exit_delay_ms: 1_000,
                probes_by_period: true,
                waits_for_post_start: true,
                keeps_shared_memory: true,
                has_only_declared_variables: true,
                mounts_missing_keys: true,
                mounts_image_volumes: true,
                applies_group_always: true,
                has_root_owned_volumes: true,
                keeps_empty_dirs: true,
                // The period in which a kubelet syncs each pod.
                file_delay_ms: 60_000,
                // Changes wait once or twice as long. kube-proxy writes its rules at most once a second.
                service_delay_ms: 500,
                name_ttl_seconds: Some(30),
                resolves_only_by_dns: true,
                unplugs_ended_pods: true,
                is_silent_without_power: true,
                refuses_like_kubelet: true,
                filters_system_calls: true,
                probes_from_node: true,
            },
        }
    }
}

impl Rules {
    /// The name of their profile, for users. Another version of the program may have written other values.
    #[must_use]
    pub fn profile_name(&self) -> &'static str {
        if *self == Self::default() { Profile::Quick.name() } else { Profile::Kubernetes.name() }
    }
}

impl NodeSettings {
    /// Whether a pod gets a process of its own, which holds the namespaces of its containers.
    #[must_use]
    pub fn has_first_process(&self, template: &Template) -> bool {
        self.keeps_shared_memory || template.shares_namespaces()
    }
}

impl Default for NodeSettings {
    fn default() -> Self {
        Profile::default().node_settings()
    }
}
