//! The treatment of fields that Kubernetes has and Holdfast does not. A field without effect on the program is kept, with a warning.
//! A field that changes how the program runs is refused, with the reason.

use super::Object;
use super::node::{Node, Value};
use crate::kept::{LINKS_SERVICES, MOUNTS_TOKEN};
use domain::driver::DriverInfo;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// With the reason why it has no effect.
    Keep(&'static str),
    /// It has its effect, and is stored among the kept fields, as earlier releases did. So the digest of its template is the same.
    Follow,
    /// With the reason why it is not supported.
    Refuse(&'static str),
}

use Treatment::{Follow, Keep, Refuse};

const PROFILES: Treatment = Keep("containers get no security profiles");
const OWN_STORAGE: Treatment = Keep("an empty directory of Holdfast's storage takes the place of this storage");
const OF_CSI: Treatment = Keep("only CSI drivers use it");
const NO_DRIVER: Treatment = Refuse("no node has this storage; use a claim or an emptyDir");

/// Sources that both pods and persistent volumes can have.
const STORAGE: &str = "awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker gcePersistentDisk glusterfs iscsi \
                       nfs photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume";

/// Messages of `objects.proto`, and their fields; both separated by spaces.
const TREATMENTS: &[(&str, &str, Treatment)] = &[
    ("PodSpec", "serviceAccount serviceAccountName automountServiceAccountToken enableServiceLinks", Follow),
    ("VolumeProjection", "serviceAccountToken", Follow),
    ("PodSpec", "imagePullSecrets topologySpreadConstraints", Follow),
    ("PodSpec", "priority priorityClassName preemptionPolicy", Keep("no pod drives another one out")),
    ("PodSpec", "schedulerName", Keep("there is one scheduler")),
    ("PodSpec", "runtimeClassName os overhead hostUsers", Keep("a node runs all pods in the same way")),
    ("PodSpec", "hostname subdomain", Follow),
    ("PodSpec", "dnsPolicy", Keep("every pod resolves the names of the cluster and those of the machine")),
    ("PodSpec", "dnsConfig", Follow),
    ("PodSpec", "hostPID", Keep("a pod sees only its own processes")),
    ("PodSpec", "hostIPC", Refuse("a pod may not reach the processes of the machine")),
    ("PodSpec", "setHostnameAsFQDN hostnameOverride", Refuse("a pod has its own name as host name")),
    ("PodSpec", "schedulingGates", Refuse("a pod is placed as soon as a node fits")),
    ("PodSpec", "workloadRef", Refuse("pods are placed one by one")),
    ("PodSpec", "ephemeralContainers", Refuse("use holdfast exec")),
    ("PodSpec", "resources", Refuse("give each container its resources")),
    ("PodSpec ResourceRequirements", "resourceClaims claims", Refuse("no node has devices")),
    ("Container", "terminationMessagePath terminationMessagePolicy", Follow),
    ("Container", "resizePolicy", Keep("new resources always replace the pod")),
    ("Container", "restartPolicyRules", Refuse("the restartPolicy of the pod applies to all exit codes")),
    (
        "Container PersistentVolumeClaimSpec PersistentVolumeSpec",
        "volumeDevices volumeMode",
        Refuse("every volume is a file system"),
    ),
    (
        "PodSecurityContext SecurityContext",
        "appArmorProfile seLinuxOptions seLinuxChangePolicy seccompProfile windowsOptions",
        PROFILES,
    ),
    ("PodSecurityContext", "supplementalGroupsPolicy", Keep("a container has only the groups that its manifest names")),
    ("SecurityContext", "procMount", Refuse("every container has the same kind of /proc")),
    ("VolumeMount", "recursiveReadOnly", Refuse("readOnly does not apply to the mounts below a volume")),
    ("HttpGetAction TcpSocketAction", "host", Keep("probes and hooks call the address of the pod")),
    ("Lifecycle", "stopSignal", Refuse("a container is stopped with SIGTERM, or with the signal that its image names")),
    (
        "Toleration",
        "tolerationSeconds",
        Keep("no pod is evicted by time; it only delays the pod that a ReplicaSet starts beside a held one"),
    ),
    ("PodAffinityTerm", "matchLabelKeys mismatchLabelKeys", Refuse("write the values into labelSelector")),
    ("Volume", STORAGE, NO_DRIVER),
    ("Volume", "gitRepo image", NO_DRIVER),
    ("Volume", "csi", Refuse("a CSI driver serves no inline volumes; use a claim or an ephemeral volume")),
    ("PersistentVolumeClaimSpec", "dataSource dataSourceRef", Follow),
    (
        "PersistentVolumeClaimSpec PersistentVolumeSpec",
        "volumeAttributesClassName",
        Keep("there are no classes of attributes"),
    ),
    ("PersistentVolumeSpec", STORAGE, OWN_STORAGE),
    ("PersistentVolumeSpec", "hostPath local", OWN_STORAGE),
    ("PersistentVolumeSpec StorageClass", "mountOptions", OF_CSI),
    ("StorageClass", "allowedTopologies", OF_CSI),
    (
        "CsiPersistentVolumeSource",
        "controllerExpandSecretRef controllerPublishSecretRef fsType nodeExpandSecretRef nodePublishSecretRef nodeStageSecretRef \
         volumeAttributes",
        OF_CSI,
    ),
    ("CsiPersistentVolumeSource", "readOnly", Refuse("set readOnly where the volume is mounted")),
    (
        "ServiceSpec",
        "externalIPs healthCheckNodePort loadBalancerClass loadBalancerIP loadBalancerSourceRanges",
        Keep("a service is reached at its own address and at its node ports"),
    ),
    (
        "ServiceSpec",
        "externalTrafficPolicy internalTrafficPolicy trafficDistribution sessionAffinity sessionAffinityConfig",
        Keep("connections go to all ready pods in turn"),
    ),
    ("ServiceSpec", "allocateLoadBalancerNodePorts", Follow),
    ("ServiceSpec", "ipFamilies ipFamilyPolicy", Keep("services have IPv4 addresses")),
    ("ServiceSpec", "externalName", Refuse("names of the cluster lead only to pods")),
    ("ServicePort", "appProtocol", Keep("connections are passed on unchanged")),
];

/// The treatment of a field with this value, if it has one.
pub(super) fn treatment(message: &str, field: &str, value: &Node) -> Option<Treatment> {
    let is = |wanted: &[&str]| matches!(&value.value, Value::Text(text) if wanted.contains(&text.as_str()));
    let has = |part| value.entry(part).is_some_and(|(_, part)| !part.is_empty());
    let (.., treatment) =
        TREATMENTS.iter().find(|(messages, fields, _)| lists(messages, message) && lists(fields, field))?;
    Some(match field {
        MOUNTS_TOKEN if !matches!(value.value, Value::Bool(_)) => Keep("write false, or the pod may get its token"),
        LINKS_SERVICES if !matches!(value.value, Value::Bool(_)) => Keep("it is neither true nor false"),
        "dnsPolicy" if is(&["None"]) => Refuse("every pod asks the DNS server of its node"),
        "dnsConfig" if has("nameservers") || has("searches") => {
            Refuse("every pod asks the DNS server of its node, with the search list of its namespace")
        }
        "dnsConfig" if !has("options") => Keep("only its options count"),
        "imagePullSecrets" | "topologySpreadConstraints" if !matches!(value.value, Value::List(_)) => {
            Keep("it is no list")
        }
        "terminationMessagePath" if !matches!(value.value, Value::Text(_)) => Keep("it is no path"),
        "terminationMessagePolicy" if !is(&["FallbackToLogsOnError"]) => {
            Keep("it is neither File nor FallbackToLogsOnError")
        }
        "host" if !is(&["localhost", "127.0.0.1", "0.0.0.0"]) => Refuse("probes and hooks call only their own pod"),
        _ => *treatment,
    })
}

/// Whether the kept field at this path has its effect, because its object names a CSI driver.
pub(super) fn is_used_by_driver(object: &Object, path: &str) -> bool {
    let driver = match object {
        Object::StorageClass(class) => Some(&class.provisioner),
        Object::PersistentVolume(volume) => volume.spec.as_ref().and_then(|spec| Some(&spec.csi.as_ref()?.driver)),
        _ => None,
    };
    let field = path.rsplit('/').next().unwrap_or_default();
    driver.is_some_and(|driver| DriverInfo::of(&driver.as_str().into()).is_csi)
        && TREATMENTS.iter().any(|(_, fields, treatment)| *treatment == OF_CSI && lists(fields, field))
}

/// The names of the fields that some message keeps.
pub fn kept_field_names() -> impl Iterator<Item = &'static str> {
    let kept = TREATMENTS.iter().filter(|(.., treatment)| matches!(treatment, Keep(_) | Follow));
    kept.flat_map(|(_, fields, _)| fields.split(' '))
}

fn lists(words: &str, word: &str) -> bool {
    words.split(' ').any(|listed| listed == word)
}

#[cfg(test)]
mod tests {
    use super::super::known::has_field_elsewhere;
    use super::*;

    #[test]
    fn every_treated_field_is_one_that_holdfast_lacks() {
        for (messages, fields, _) in TREATMENTS {
            for field in fields.split(' ') {
                assert!(messages.split(' ').any(|message| has_field_elsewhere(message, field)), "{messages}: {field}");
            }
        }
    }
}
