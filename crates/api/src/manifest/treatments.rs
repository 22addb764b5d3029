//! The closed list of the kinds and the fields that Holdfast accepts: each one acts, or has no effect. A field of Kubernetes that
//! changes how a program runs, and that Holdfast lacks, is refused.

use super::Object;
use super::known::has_field_elsewhere;
use super::node::{Node, Value};
use crate::kept::{LINKS_SERVICES, MOUNTS_TOKEN};
use domain::driver::DriverInfo;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// It has its effect, and so has all below it.
    Acts,
    /// Its fields have rows of their own.
    Within,
    /// With the reason why it has no effect.
    Keep(&'static str),
    /// It has no effect either, and in Kubernetes it can stop a pod or its traffic.
    MayStop(&'static str),
    /// It has its effect, and is stored among the kept fields, as earlier releases did. So the digest of its template is the same.
    Follow,
    /// With the reason why it is not supported.
    Refuse(&'static str),
}

use Treatment::{Acts, Follow, Keep, MayStop, Refuse, Within};

/// Stands for all fields of a kind.
pub(super) const WHOLE: &str = "*";

const ONE_RUNTIME: &str = "a node runs all pods in the same way";
const PROFILES: Treatment = Keep("containers get no profiles of AppArmor, SELinux or Windows");
const OWN_STORAGE: Treatment = Keep("an empty directory of Holdfast's storage takes the place of this storage");
const OF_CSI: Treatment = Keep("only CSI drivers use it");
const NO_DRIVER: Treatment = Refuse("no node has this storage; use a claim or an emptyDir");

/// Sources that both pods and persistent volumes can have.
const STORAGE: &str = "awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker gcePersistentDisk glusterfs iscsi \
                       nfs photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume";

/// Types and their fields; both separated by spaces. A type that `objects.proto` has is named as there.
const TREATMENTS: &[(&str, &str, Treatment)] = &[
    (
        "CSINode ClusterRole ClusterRoleBinding ConfigMap ControllerRevision CustomResourceDefinition EndpointSlice Endpoints Event Lease \
         LimitRange MutatingWebhookConfiguration Namespace NetworkPolicy Node PodDisruptionBudget ResourceQuota Role RoleBinding Secret \
         ServiceAccount ValidatingWebhookConfiguration VolumeAttachment",
        WHOLE,
        Acts,
    ),
    ("HorizontalPodAutoscaler", WHOLE, Keep("nothing is scaled by its load")),
    ("Ingress IngressClass", WHOLE, Keep("no controller routes requests by it")),
    ("PodTemplate", WHOLE, Keep("no pod is made of it")),
    ("ReplicationController", WHOLE, MayStop("no pod is made of it")),
    ("PriorityClass", WHOLE, Keep("no pod drives another one out")),
    ("RuntimeClass", WHOLE, Keep("a node runs all pods in the same way")),
    ("ValidatingAdmissionPolicy", WHOLE, Keep("its rules are not evaluated")),
    ("ValidatingAdmissionPolicyBinding", WHOLE, MayStop("its rules are not evaluated")),
    (
        "CSIDriver CronJob DaemonSet Deployment Job JobTemplateSpec PersistentVolume PersistentVolumeClaim PersistentVolumeClaimTemplate Pod \
         PodTemplateSpec ReplicaSet Service StatefulSet",
        "spec",
        Within,
    ),
    ("DaemonSetSpec DeploymentSpec JobSpec ReplicaSetSpec StatefulSetSpec", "template", Within),
    ("DaemonSetSpec DeploymentSpec ReplicaSetSpec StatefulSetSpec", "minReadySeconds selector", Acts),
    ("DaemonSetSpec", "revisionHistoryLimit updateStrategy", Acts),
    ("DeploymentSpec", "paused progressDeadlineSeconds replicas revisionHistoryLimit strategy", Acts),
    ("ReplicaSetSpec", "replicas", Acts),
    (
        "StatefulSetSpec",
        "ordinals persistentVolumeClaimRetentionPolicy podManagementPolicy replicas revisionHistoryLimit serviceName updateStrategy",
        Acts,
    ),
    ("StatefulSetSpec", "volumeClaimTemplates", Within),
    ("CronJobSpec", "jobTemplate", Within),
    (
        "CronJobSpec",
        "concurrencyPolicy failedJobsHistoryLimit schedule startingDeadlineSeconds successfulJobsHistoryLimit suspend timeZone",
        Acts,
    ),
    (
        "JobSpec",
        "activeDeadlineSeconds backoffLimit completionMode completions managedBy manualSelector parallelism podReplacementPolicy \
         selector suspend ttlSecondsAfterFinished",
        Acts,
    ),
    (
        "JobSpec",
        "backoffLimitPerIndex maxFailedIndexes podFailurePolicy successPolicy",
        Refuse("it is not implemented"),
    ),
    ("PodSpec", "containers initContainers securityContext tolerations volumes", Within),
    (
        "PodSpec",
        "activeDeadlineSeconds affinity hostAliases hostNetwork nodeName nodeSelector readinessGates restartPolicy \
         shareProcessNamespace terminationGracePeriodSeconds",
        Acts,
    ),
    ("Container", "lifecycle livenessProbe readinessProbe securityContext startupProbe", Within),
    (
        "Container",
        "args command env envFrom image imagePullPolicy name ports resources restartPolicy stdin stdinOnce tty volumeMounts workingDir",
        Acts,
    ),
    ("Lifecycle", "postStart preStop", Within),
    ("LifecycleHandler Probe", "httpGet", Within),
    ("LifecycleHandler", "exec sleep", Acts),
    ("Probe", "tcpSocket", Within),
    (
        "Probe",
        "exec failureThreshold grpc initialDelaySeconds periodSeconds successThreshold terminationGracePeriodSeconds timeoutSeconds",
        Acts,
    ),
    ("HttpGetAction", "httpHeaders path port scheme", Acts),
    ("TcpSocketAction", "port", Acts),
    ("PodSecurityContext SecurityContext", "runAsGroup runAsNonRoot runAsUser", Acts),
    ("PodSecurityContext", "fsGroup fsGroupChangePolicy supplementalGroups sysctls", Acts),
    ("SecurityContext", "allowPrivilegeEscalation capabilities privileged readOnlyRootFilesystem", Acts),
    ("Toleration", "effect key operator value", Acts),
    ("Volume", "configMap downwardAPI emptyDir hostPath name persistentVolumeClaim projected secret", Acts),
    ("Volume", "ephemeral", Within),
    ("EphemeralVolumeSource", "volumeClaimTemplate", Within),
    ("PersistentVolumeClaimSpec", "accessModes resources selector storageClassName volumeName", Acts),
    (
        "PersistentVolumeSpec",
        "accessModes capacity claimRef nodeAffinity persistentVolumeReclaimPolicy storageClassName",
        Acts,
    ),
    ("PersistentVolumeSpec", "csi", Within),
    ("CsiPersistentVolumeSource", "driver volumeHandle", Acts),
    ("StorageClass", "allowVolumeExpansion parameters provisioner reclaimPolicy volumeBindingMode", Acts),
    ("CSIDriverSpec", "attachRequired fsGroupPolicy podInfoOnMount volumeLifecycleModes", Acts),
    (
        "CSIDriverSpec",
        "nodeAllocatableUpdatePeriodSeconds requiresRepublish seLinuxMount serviceAccountTokenInSecrets storageCapacity tokenRequests",
        Keep("it is not implemented"),
    ),
    ("ServiceSpec", "clusterIP clusterIPs publishNotReadyAddresses selector type", Acts),
    ("ServiceSpec", "ports", Within),
    ("ServicePort", "name nodePort port protocol targetPort", Acts),
    ("PodSpec", "serviceAccount serviceAccountName automountServiceAccountToken enableServiceLinks", Follow),
    ("VolumeProjection", "serviceAccountToken", Follow),
    ("PodSpec", "imagePullSecrets topologySpreadConstraints", Follow),
    ("PodSpec", "priority priorityClassName preemptionPolicy", Keep("no pod drives another one out")),
    ("PodSpec", "schedulerName", MayStop("there is one scheduler")),
    ("PodSpec", "os overhead", Keep(ONE_RUNTIME)),
    ("PodSpec", "runtimeClassName hostUsers", MayStop(ONE_RUNTIME)),
    ("PodSpec", "hostname subdomain", Follow),
    ("PodSpec", "dnsPolicy", MayStop("every pod resolves the names of the cluster and those of the machine")),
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
        "appArmorProfile seLinuxOptions seLinuxChangePolicy windowsOptions",
        PROFILES,
    ),
    ("PodSecurityContext SecurityContext", "seccompProfile", Follow),
    ("PodSecurityContext", "supplementalGroupsPolicy", Keep("a container has only the groups that its manifest names")),
    ("SecurityContext", "procMount", Refuse("every container has the same kind of /proc")),
    ("VolumeMount", "recursiveReadOnly", Refuse("readOnly does not apply to the mounts below a volume")),
    (
        "HttpGetAction TcpSocketAction",
        "host",
        MayStop("a kubelet calls its own node there, so such a probe fails with the profile kubernetes"),
    ),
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
    ("ServiceSpec", "externalTrafficPolicy trafficDistribution", Keep("connections go to all ready pods in turn")),
    ("ServiceSpec", "internalTrafficPolicy", MayStop("connections go to the pods of all nodes")),
    ("ServiceSpec", "sessionAffinity", Follow),
    ("ServiceSpec", "sessionAffinityConfig", Keep("a client stays with its pod without a time limit")),
    ("ServiceSpec", "allocateLoadBalancerNodePorts", Follow),
    ("ServiceSpec", "ipFamilies ipFamilyPolicy", Keep("services have IPv4 addresses")),
    ("ServiceSpec", "externalName", Refuse("names of the cluster lead only to pods")),
    ("ServicePort", "appProtocol", Keep("connections are passed on unchanged")),
];

/// The treatment of a field with this value, if it has one.
pub(super) fn treatment(message: &str, field: &str, value: &Node) -> Option<Treatment> {
    let is = |wanted: &[&str]| matches!(&value.value, Value::Text(text) if wanted.contains(&text.as_str()));
    let has = |part| value.entry(part).is_some_and(|(_, part)| !part.is_empty());
    let is_in = |part, wanted: &str| {
        value.entry(part).is_some_and(|(_, part)| matches!(&part.value, Value::Text(text) if text == wanted))
    };
    let treatment = row(message, field)?;
    Some(match field {
        MOUNTS_TOKEN if !matches!(value.value, Value::Bool(_)) => Keep("write false, or the pod may get its token"),
        LINKS_SERVICES if !matches!(value.value, Value::Bool(_)) => Keep("it is neither true nor false"),
        "dnsPolicy" if is(&["None"]) => Refuse("every pod asks the DNS server of its node"),
        "dnsPolicy" if is(&["ClusterFirstWithHostNet"]) => Follow,
        "hostUsers" if matches!(value.value, Value::Bool(true)) => Follow,
        "os" if is_in("name", "windows") => MayStop(ONE_RUNTIME),
        "appArmorProfile" | "seccompProfile" if is_in("type", "Localhost") => {
            MayStop("no node has profiles of its own")
        }
        "ipFamilies" | "ipFamilyPolicy" if is(&["RequireDualStack"]) || starts_with_ipv6(value) => {
            MayStop("services have IPv4 addresses")
        }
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
        _ => treatment,
    })
}

fn starts_with_ipv6(families: &Node) -> bool {
    let Value::List(items) = &families.value else { return false };
    items.first().is_some_and(|first| matches!(&first.value, Value::Text(text) if text == "IPv6"))
}

/// The treatment of a field, apart from its value.
pub(super) fn row(message: &str, field: &str) -> Option<Treatment> {
    let found = TREATMENTS.iter().find(|(messages, fields, _)| lists(messages, message) && lists(fields, field));
    found.map(|(.., treatment)| *treatment)
}

/// The name that the table has for a type of Kubernetes.
pub(super) fn proto_name(name: &str) -> &str {
    match name {
        "CSIPersistentVolumeSource" => "CsiPersistentVolumeSource",
        "HTTPGetAction" => "HttpGetAction",
        "TCPSocketAction" => "TcpSocketAction",
        _ => name,
    }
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
    let kept = TREATMENTS.iter().filter(|(.., treatment)| matches!(treatment, Keep(_) | MayStop(_) | Follow));
    kept.flat_map(|(messages, fields, _)| {
        fields.split(' ').filter(|field| messages.split(' ').any(|message| has_field_elsewhere(message, field)))
    })
}

fn lists(words: &str, word: &str) -> bool {
    words.split(' ').any(|listed| listed == word)
}

#[cfg(test)]
mod tests {
    use super::super::effects::COMMON;
    use super::*;
    use domain::ObjectKind;
    use schema::Message;

    /// Adds the fields of a type, and of those within it, that have no row. The reader refuses those that a message lacks.
    fn add_unlisted(message: &'static Message, unlisted: &mut Vec<String>) {
        let name = proto_name(message.short_name());
        for field in message.field_names().filter(|field| !COMMON.contains(field)) {
            match row(name, field) {
                Some(Within) => add_unlisted(message.child(field).expect("it has fields"), unlisted),
                None if !has_field_elsewhere(name, field) => unlisted.push(format!("{name}.{field}")),
                Some(_) | None => {}
            }
        }
    }

    #[test]
    fn every_accepted_kind_and_field_has_a_row() {
        let mut unlisted = Vec::new();
        for kind in ObjectKind::ALL.iter().filter(|kind| row(kind.as_str(), WHOLE).is_none()) {
            let is_internal = matches!(kind, ObjectKind::Cluster | ObjectKind::Server | ObjectKind::Token);
            if !is_internal {
                let api_version = crate::kinds::api_version_of(*kind).expect("it is served");
                add_unlisted(Message::find(api_version, kind.as_str()).expect("Kubernetes has it"), &mut unlisted);
            }
        }
        assert_eq!(unlisted, [""; 0]);
    }

    #[test]
    fn every_followed_field_is_one_that_a_message_lacks() {
        for (messages, fields, _) in TREATMENTS.iter().filter(|(.., treatment)| *treatment == Follow) {
            for field in fields.split(' ') {
                assert!(messages.split(' ').any(|message| has_field_elsewhere(message, field)), "{messages}: {field}");
            }
        }
    }
}
