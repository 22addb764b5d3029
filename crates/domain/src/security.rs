//! Security contexts: the user and the groups of a pod's processes, and the privileges that they drop. This is plain
//! data, which the crate `api` has checked.

use crate::id::Name;

/// The feature of a node whose privileged containers have all rights of root on the machine.
pub const PRIVILEGED_FEATURE: &str = "feature/privileged";
/// The reason why a node without that feature does not run a pod that needs it.
pub const NOT_PRIVILEGED: &str = "node runs without --allow-privileged, which Bidirectional mounts and devices need";

/// Whether the path of a `hostPath` volume is the directory `top` of the root, or lies below it.
#[must_use]
pub fn is_host_path_in(path: &str, top: &str) -> bool {
    path.split('/').find(|part| !["", "."].contains(part)) == Some(top)
}

/// Every capability of Linux as manifests name it, in the order of their numbers.
pub const CAPABILITIES: [&str; 41] = [
    "CHOWN",
    "DAC_OVERRIDE",
    "DAC_READ_SEARCH",
    "FOWNER",
    "FSETID",
    "KILL",
    "SETGID",
    "SETUID",
    "SETPCAP",
    "LINUX_IMMUTABLE",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_ADMIN",
    "NET_RAW",
    "IPC_LOCK",
    "IPC_OWNER",
    "SYS_MODULE",
    "SYS_RAWIO",
    "SYS_CHROOT",
    "SYS_PTRACE",
    "SYS_PACCT",
    "SYS_ADMIN",
    "SYS_BOOT",
    "SYS_NICE",
    "SYS_RESOURCE",
    "SYS_TIME",
    "SYS_TTY_CONFIG",
    "MKNOD",
    "LEASE",
    "AUDIT_WRITE",
    "AUDIT_CONTROL",
    "SETFCAP",
    "MAC_OVERRIDE",
    "MAC_ADMIN",
    "SYSLOG",
    "WAKE_ALARM",
    "BLOCK_SUSPEND",
    "AUDIT_READ",
    "PERFMON",
    "BPF",
    "CHECKPOINT_RESTORE",
];
/// The capabilities of root in a sandbox.
pub const CONTAINER_CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "NET_BIND_SERVICE",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];
/// The word for all capabilities.
pub const ALL_CAPABILITIES: &str = "ALL";

/// The settings for all containers of a pod. A container may have its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodSecurity {
    /// The user; the agent's own, or root in a sandbox, if absent.
    pub run_as_user: Option<u32>,
    /// The group.
    pub run_as_group: Option<u32>,
    /// Whether running as root is refused.
    pub run_as_non_root: Option<bool>,
    /// Further groups of every process.
    pub supplemental_groups: Vec<u32>,
    /// The group that owns the pod's volumes, and is one of every process.
    pub fs_group: Option<u32>,
    /// Settings of the kernel for the namespaces of the pod.
    pub sysctls: Vec<Sysctl>,
}

/// The sysctls that every kubelet allows, because they concern only the namespaces of a pod.
pub const SAFE_SYSCTLS: [&str; 12] = [
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_wmem",
];

/// A setting of the kernel.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sysctl {
    /// One of [`SAFE_SYSCTLS`], with dots or with slashes.
    pub name: Name,
    /// Its value.
    pub value: Name,
}

impl Sysctl {
    /// Its path below `/proc/sys`; `None` if it is not safe.
    #[must_use]
    pub fn path(&self) -> Option<String> {
        let path = self.name.as_str().replace('.', "/");
        SAFE_SYSCTLS.contains(&path.replace('/', ".").as_str()).then_some(path)
    }

    /// Whether it concerns the network of the pod, and not its shared memory.
    #[must_use]
    pub fn is_of_network(&self) -> bool {
        self.name.as_str().starts_with("net")
    }
}

/// The settings of one container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerSecurity {
    /// The user, instead of the pod's.
    pub run_as_user: Option<u32>,
    /// The group, instead of the pod's.
    pub run_as_group: Option<u32>,
    /// Whether the container must not run as root. If absent, the setting of the pod applies.
    pub run_as_non_root: Option<bool>,
    /// Whether only volumes can be written.
    pub has_read_only_root: Option<bool>,
    /// Whether a program may gain more privileges than the process that starts it. If absent, it may.
    pub allows_escalation: Option<bool>,
    /// Capabilities that even root does not have: some of [`CAPABILITIES`], or [`ALL_CAPABILITIES`].
    pub dropped_capabilities: Vec<Name>,
    /// Capabilities that are not dropped after all. Only those of [`CONTAINER_CAPABILITIES`] can be had.
    pub added_capabilities: Vec<Name>,
    /// Whether it has all rights on a node with [`PRIVILEGED_FEATURE`]. Elsewhere it only gets a copy of `/proc/sys` that takes writes.
    pub is_privileged: bool,
}
