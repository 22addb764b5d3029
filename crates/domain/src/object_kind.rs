//! The kinds of objects, by the names that users, events and requests have for them.

use std::fmt;

macro_rules! object_kinds {
    ($($(#[$doc:meta])* $kind:ident,)*) => {
        /// The kind of an object that events are about. A match on it lists every kind, so that a new one does not compile
        /// until each place has decided about it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ObjectKind {
            $($(#[$doc])* $kind,)*
        }

        impl ObjectKind {
            /// All kinds, in the order of their names.
            pub const ALL: &'static [Self] = &[$(Self::$kind),*];

            /// The kind's name, such as `StatefulSet`.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$kind => stringify!($kind),)*
                }
            }
        }
    };
}

object_kinds! {
    /// The cluster itself.
    Cluster,
    /// A config map.
    ConfigMap,
    /// A namespace.
    Namespace,
    /// A machine that runs an agent.
    Node,
    /// A volume.
    PersistentVolume,
    /// A claim.
    PersistentVolumeClaim,
    /// A pod.
    Pod,
    /// A disruption budget.
    PodDisruptionBudget,
    /// A secret.
    Secret,
    /// A member of the control plane.
    Server,
    /// A service.
    Service,
    /// A set.
    StatefulSet,
    /// A storage class.
    StorageClass,
    /// A token of a caller.
    Token,
}

impl ObjectKind {
    /// The kind with exactly this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.as_str() == name)
    }
}

impl fmt::Display for ObjectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_found_by_their_exact_name() {
        for kind in ObjectKind::ALL {
            assert_eq!(ObjectKind::from_name(kind.as_str()), Some(*kind));
        }
        for name in ["", "pod", "Pods", "StatefulSet "] {
            assert_eq!(ObjectKind::from_name(name), None, "{name:?}");
        }
    }

    #[test]
    fn kinds_are_listed_by_name() {
        // Error messages list them in this order.
        assert!(ObjectKind::ALL.is_sorted_by_key(|kind| kind.as_str()));
    }
}
