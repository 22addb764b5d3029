//! The names of kinds and fields that Kubernetes has and the messages of Holdfast do not.

use super::object::KINDS;
use crate::text::quoted;

/// Kinds of Kubernetes that have no message. A cluster serves some of them as JSON.
const KINDS_ELSEWHERE: &[&str] = &[
    "CronJob",
    "CustomResourceDefinition",
    "DaemonSet",
    "Deployment",
    "Endpoints",
    "EndpointSlice",
    "HorizontalPodAutoscaler",
    "Ingress",
    "IngressClass",
    "Job",
    "Lease",
    "LimitRange",
    "MutatingWebhookConfiguration",
    "Namespace",
    "NetworkPolicy",
    "PodSecurityPolicy",
    "PodTemplate",
    "PriorityClass",
    "ReplicaSet",
    "ReplicationController",
    "ResourceQuota",
    "Role",
    "RoleBinding",
    "ClusterRole",
    "ClusterRoleBinding",
    "RuntimeClass",
    "ServiceAccount",
    "CSIDriver",
    "CSINode",
    "CSIStorageCapacity",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "ValidatingWebhookConfiguration",
    "VolumeAttributesClass",
];

/// Fields of Kubernetes that Holdfast lacks, per message of `objects.proto`.
pub(super) const FIELDS_ELSEWHERE: &[(&str, &[&str])] = &[
    ("ObjectMeta", &["managedFields", "selfLink"]),
    ("StatefulSetSelector", &["matchExpressions"]),
    (
        "PodSpec",
        &[
            "activeDeadlineSeconds",
            "automountServiceAccountToken",
            "dnsConfig",
            "dnsPolicy",
            "enableServiceLinks",
            "ephemeralContainers",
            "hostIPC",
            "hostPID",
            "hostUsers",
            "hostname",
            "hostnameOverride",
            "imagePullSecrets",
            "os",
            "overhead",
            "preemptionPolicy",
            "priority",
            "priorityClassName",
            "readinessGates",
            "resourceClaims",
            "resources",
            "runtimeClassName",
            "schedulerName",
            "schedulingGates",
            "serviceAccount",
            "serviceAccountName",
            "setHostnameAsFQDN",
            "subdomain",
            "topologySpreadConstraints",
        ],
    ),
    (
        "Container",
        &["resizePolicy", "restartPolicyRules", "terminationMessagePath", "terminationMessagePolicy", "volumeDevices"],
    ),
    (
        "PodSecurityContext",
        &[
            "appArmorProfile",
            "fsGroupChangePolicy",
            "seLinuxChangePolicy",
            "seLinuxOptions",
            "seccompProfile",
            "supplementalGroupsPolicy",
            "sysctls",
            "windowsOptions",
        ],
    ),
    ("SecurityContext", &["appArmorProfile", "procMount", "seLinuxOptions", "seccompProfile", "windowsOptions"]),
    ("EnvVarSource", &["fileKeyRef"]),
    ("ResourceRequirements", &["claims"]),
    ("VolumeMount", &["mountPropagation", "recursiveReadOnly"]),
    ("Lifecycle", &["stopSignal"]),
    ("LifecycleHandler", &["tcpSocket"]),
    ("HttpGetAction", &["host"]),
    ("TcpSocketAction", &["host"]),
    ("Toleration", &["tolerationSeconds"]),
    ("VolumeProjection", &["clusterTrustBundle", "podCertificate", "serviceAccountToken"]),
    ("PodAffinityTerm", &["matchLabelKeys", "mismatchLabelKeys"]),
    (
        "Volume",
        &[
            "awsElasticBlockStore",
            "azureDisk",
            "azureFile",
            "cephfs",
            "cinder",
            "csi",
            "ephemeral",
            "fc",
            "flexVolume",
            "flocker",
            "gcePersistentDisk",
            "gitRepo",
            "glusterfs",
            "image",
            "iscsi",
            "nfs",
            "photonPersistentDisk",
            "portworxVolume",
            "quobyte",
            "rbd",
            "scaleIO",
            "storageos",
            "vsphereVolume",
        ],
    ),
    (
        "PodStatus",
        &[
            "ephemeralContainerStatuses",
            "extendedResourceClaimStatus",
            "hostIPs",
            "nominatedNodeName",
            "observedGeneration",
            "podIPs",
            "qosClass",
            "resize",
            "resourceClaimStatuses",
        ],
    ),
    (
        "ContainerStatus",
        &["allocatedResources", "allocatedResourcesStatus", "resources", "stopSignal", "user", "volumeMounts"],
    ),
    ("ContainerStateTerminated", &["containerID"]),
    ("PersistentVolumeClaimSpec", &["dataSource", "dataSourceRef", "volumeAttributesClassName", "volumeMode"]),
    (
        "PersistentVolumeClaimStatus",
        &["allocatedResourceStatuses", "allocatedResources", "currentVolumeAttributesClassName", "modifyVolumeStatus"],
    ),
    (
        "PersistentVolumeSpec",
        &[
            "awsElasticBlockStore",
            "azureDisk",
            "azureFile",
            "cephfs",
            "cinder",
            "fc",
            "flexVolume",
            "flocker",
            "gcePersistentDisk",
            "glusterfs",
            "hostPath",
            "iscsi",
            "local",
            "mountOptions",
            "nfs",
            "photonPersistentDisk",
            "portworxVolume",
            "quobyte",
            "rbd",
            "scaleIO",
            "storageos",
            "volumeAttributesClassName",
            "volumeMode",
            "vsphereVolume",
        ],
    ),
    (
        "CsiPersistentVolumeSource",
        &[
            "controllerExpandSecretRef",
            "controllerPublishSecretRef",
            "fsType",
            "nodeExpandSecretRef",
            "nodePublishSecretRef",
            "nodeStageSecretRef",
            "readOnly",
            "volumeAttributes",
        ],
    ),
    ("PersistentVolumeStatus", &["lastPhaseTransitionTime"]),
    ("StorageClass", &["allowedTopologies", "mountOptions"]),
    ("NodeSpec", &["configSource", "externalID", "podCIDRs", "providerID"]),
    (
        "NodeStatus",
        &[
            "config",
            "daemonEndpoints",
            "declaredFeatures",
            "features",
            "images",
            "phase",
            "runtimeHandlers",
            "volumesAttached",
            "volumesInUse",
        ],
    ),
    ("NodeSystemInfo", &["kubeProxyVersion", "kubeletVersion", "swap", "systemUUID"]),
    ("ServiceStatus", &["conditions"]),
    ("PodDisruptionBudgetStatus", &["conditions", "disruptedPods"]),
    ("LoadBalancerIngress", &["hostname", "ipMode", "ports"]),
    ("Condition", &["lastProbeTime", "observedGeneration"]),
    (
        "ServiceSpec",
        &[
            "allocateLoadBalancerNodePorts",
            "clusterIPs",
            "externalIPs",
            "externalName",
            "externalTrafficPolicy",
            "healthCheckNodePort",
            "internalTrafficPolicy",
            "ipFamilies",
            "ipFamilyPolicy",
            "loadBalancerClass",
            "loadBalancerIP",
            "loadBalancerSourceRanges",
            "sessionAffinity",
            "sessionAffinityConfig",
            "trafficDistribution",
        ],
    ),
    ("ServicePort", &["appProtocol"]),
    ("VolumeAttachmentSource", &["inlineVolumeSpec"]),
    ("VolumeAttachmentStatus", &["attachmentMetadata"]),
    ("VolumeError", &["errorCode"]),
    ("ObjectEvent", &["action", "eventTime", "related", "reportingInstance", "series", "source"]),
];

/// Whether Kubernetes has a field that the message lacks.
pub(super) fn has_field_elsewhere(message: &str, field: &str) -> bool {
    let fields = FIELDS_ELSEWHERE.iter().find(|(known, _)| *known == message);
    fields.is_some_and(|(_, fields)| fields.contains(&field))
}

/// Whether a kind of Kubernetes has no message, by its name or as people type it: Deployment, deployments.apps, deploy.
#[must_use]
pub fn is_kind_elsewhere(kind: &str) -> bool {
    const SHORT: [&str; 15] =
        ["cj", "crd", "deploy", "ds", "hpa", "ing", "limits", "netpol", "ns", "pc", "quota", "rc", "rs", "sa", "vac"];
    let typed = kind.split('.').next().unwrap_or_default().to_lowercase();
    let is_plural = |known: &str| {
        let stems =
            [typed.strip_suffix("ies").map(|stem| format!("{stem}y")), typed.strip_suffix("es").map(str::to_owned)];
        typed.strip_suffix('s') == Some(known) || stems.into_iter().flatten().any(|stem| stem == known)
    };
    let mut known = KINDS_ELSEWHERE.iter().map(|known| known.to_lowercase());
    SHORT.contains(&typed.as_str()) || known.any(|known| typed == known || is_plural(&known))
}

/// Why the pods of a manifest run as well without an object of this kind, if they do.
pub(super) fn why_needless(kind: &str) -> Option<&'static str> {
    match kind {
        "Namespace" => Some("a namespace exists as soon as an object names it"),
        "ServiceAccount" | "Role" | "RoleBinding" | "ClusterRole" | "ClusterRoleBinding" => {
            Some("the cluster does not serve this kind in this version, and pods start without it")
        }
        _ => None,
    }
}

/// Whether an object is of a kind without a message, and not of a misspelt one with a message.
pub(super) fn is_foreign(api_version: &str, kind: &str) -> bool {
    let group = |api_version| str::split_once(api_version, '/').map_or("", |(group, _)| group);
    let is_own = |known: &super::Kind| known.kind == kind;
    let is_own_group = KINDS.iter().any(|known| group(known.api_version) == group(api_version));
    (group(api_version).contains('.') && !is_own_group)
        || (KINDS_ELSEWHERE.contains(&kind) && !KINDS.iter().any(is_own))
}

/// Whether a version of an API is a former one of the kind, which no cluster takes any more.
pub(super) fn is_former_version(api_version: &str, kind: super::Kind) -> bool {
    kind.api_version.contains('/') && matches!(api_version.strip_prefix(kind.api_version), Some("beta1" | "beta2"))
}

/// The kinds with a message, and the others of Kubernetes.
pub(super) fn all_kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|known| known.kind).chain(KINDS_ELSEWHERE.iter().copied())
}

/// The error message for a kind that neither Holdfast nor Kubernetes has.
pub(super) fn explain_kind(kind: &str) -> String {
    let shown = quoted(kind);
    match closest(kind, all_kinds()) {
        Some(meant) => format!("kind {shown}: did you mean {meant:?}?"),
        None => {
            let all: Vec<_> = KINDS.iter().map(|known| known.kind).collect();
            format!(
                "kind {shown} is unknown: the kinds are {}, and those that `holdfast get --help` adds",
                all.join(", ")
            )
        }
    }
}

/// No field or kind is longer, even misspelt.
const NAME_LEN_MAX: usize = 100;

/// The one of `candidates` that was probably meant.
pub(super) fn closest<'a>(given: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    if NAME_LEN_MAX < given.len() {
        return None;
    }
    let folded = given.to_lowercase().replace(['_', '-'], "");
    let len = folded.chars().count();
    candidates
        .map(|candidate| (strsim::osa_distance(&folded, &candidate.to_lowercase()), candidate))
        .filter(|(distance, candidate)| distance * 3 <= candidate.len().max(len))
        .min()
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspellings_find_their_word() {
        let fields = ["name", "image", "replicas", "volumeClaimTemplates", "serviceName", "env"];
        let table = [
            ("naem", Some("name")),
            ("Name", Some("name")),
            ("replica", Some("replicas")),
            ("volume_claim_templates", Some("volumeClaimTemplates")),
            ("volumeClaimTemplate", Some("volumeClaimTemplates")),
            ("colour", None),
            ("x", None),
        ];
        for (given, meant) in table {
            assert_eq!(closest(given, fields.into_iter()), meant, "{given}");
        }
    }

    #[test]
    fn kinds_are_explained() {
        let table = [
            ("statefulset", "kind \"statefulset\": did you mean \"StatefulSet\"?"),
            ("Deploymnt", "kind \"Deploymnt\": did you mean \"Deployment\"?"),
            ("StatfulSet", "kind \"StatfulSet\": did you mean \"StatefulSet\"?"),
        ];
        for (kind, message) in table {
            assert_eq!(explain_kind(kind), message);
        }
        for typed in ["Deployment", "deployments", "deploy", "NetworkPolicies", "ingresses", "jobs.batch", "ns"] {
            assert!(is_kind_elsewhere(typed), "{typed}");
        }
        assert!(!is_kind_elsewhere("pods") && !is_kind_elsewhere("statefulsets"));
        assert!(explain_kind("Banana").contains("is unknown: the kinds are StatefulSet, "));
    }
}
