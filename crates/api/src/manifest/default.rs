//! Fields of Kubernetes that Holdfast does not have, with the values that describe its behaviour anyway. Clusters add
//! such fields to the objects that they return, so exported manifests are full of them. They are dropped without a
//! warning, as are empty values and the fields of a status.

use super::known::has_field_elsewhere;
use super::node::{Node, Value};

/// The accepted values of a field.
#[derive(Clone, Copy, Debug)]
enum Harmless {
    Text(&'static str),
    Flag(bool),
    Number(i128),
    Texts(&'static [&'static str]),
    /// Only a cluster writes it, and it asks for nothing.
    Anything,
}

use Harmless::{Anything, Flag, Number, Text, Texts};

/// Per message of `objects.proto`. This list is not derived from the defaults of Kubernetes: a dropped field is no part of the
/// digest of its template, so a new default there would replace the pods of every set that names it.
const HARMLESS: &[(&str, &[(&str, Harmless)])] = &[
    ("ObjectMeta", &[("managedFields", Anything), ("selfLink", Anything)]),
    (
        "PodSpec",
        &[
            ("dnsPolicy", Text("ClusterFirst")),
            ("hostIPC", Flag(false)),
            ("hostPID", Flag(false)),
            ("preemptionPolicy", Text("PreemptLowerPriority")),
            ("priority", Number(0)),
            ("schedulerName", Text("default-scheduler")),
            ("serviceAccount", Text("default")),
            ("serviceAccountName", Text("default")),
            ("setHostnameAsFQDN", Flag(false)),
        ],
    ),
    (
        "Container",
        &[("terminationMessagePath", Text("/dev/termination-log")), ("terminationMessagePolicy", Text("File"))],
    ),
    ("SecurityContext", &[("procMount", Text("Default"))]),
    ("VolumeMount", &[("recursiveReadOnly", Text("Disabled"))]),
    ("PersistentVolumeClaimSpec", &[("volumeMode", Text("Filesystem"))]),
    ("PersistentVolumeSpec", &[("volumeMode", Text("Filesystem"))]),
    (
        "ServiceSpec",
        &[
            ("clusterIPs", Anything),
            ("externalTrafficPolicy", Text("Cluster")),
            ("internalTrafficPolicy", Text("Cluster")),
            ("ipFamilies", Texts(&["IPv4"])),
            ("ipFamilyPolicy", Text("SingleStack")),
            ("sessionAffinity", Text("None")),
        ],
    ),
];

/// Whether an unsupported field has a value that describes the behaviour of Holdfast anyway.
pub(super) fn is_harmless(message: &str, field: &str, value: &Node) -> bool {
    let fields = HARMLESS.iter().find(|(known, _)| *known == message).map_or(&[][..], |(_, fields)| fields);
    let is_status = message.ends_with("Status")
        || ["Condition", "ContainerStateTerminated", "LoadBalancerIngress"].contains(&message);
    // An empty source of a volume still says which kind of volume it is.
    let is_empty = value.is_null() || (value.is_empty() && message != "Volume");
    let is_absent = (is_empty || is_status) && has_field_elsewhere(message, field);
    is_absent || fields.iter().any(|(known, harmless)| *known == field && harmless.is(value))
}

impl Harmless {
    fn is(self, node: &Node) -> bool {
        match (self, &node.value) {
            (Anything, _) => true,
            (Text(wanted), Value::Text(text)) => text == wanted,
            (Flag(wanted), Value::Bool(flag)) => *flag == wanted,
            (Number(wanted), Value::Integer(number)) => *number == wanted,
            (Texts(wanted), Value::List(items)) => {
                let is_same = |(item, wanted): (&Node, &&'static str)| Text(wanted).is(item);
                items.len() == wanted.len() && items.iter().zip(wanted).all(is_same)
            }
            (Text(_) | Flag(_) | Number(_) | Texts(_), _) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_other_value_is_harmless() {
        for (message, fields) in HARMLESS {
            for (field, harmless) in *fields {
                assert!(has_field_elsewhere(message, field), "{message}.{field}");
                let other = Node::parse("something: else").unwrap();
                assert_eq!(is_harmless(message, field, &other), matches!(harmless, Anything), "{message}.{field}");
            }
        }
    }
}
