//! The objects that have a protobuf message of their own. Never checks them.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::kinds::{self, ApiResource, Scope};
use crate::v1::{self, watched_object};

/// The annotation in which `apply` stores the applied object, as kubectl does. A field that is missing in the next
/// apply was removed.
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The namespace of objects that name none.
pub const DEFAULT_NAMESPACE: &str = "default";

/// The namespace that a request means.
#[must_use]
pub const fn namespace_of(namespace: &str) -> &str {
    if namespace.is_empty() { DEFAULT_NAMESPACE } else { namespace }
}

/// The names and the scope of a kind that has a message, as constants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// Such as "apps/v1".
    pub api_version: &'static str,
    /// Such as "StatefulSet".
    pub kind: &'static str,
    /// Whether objects of this kind have a namespace.
    pub is_namespaced: bool,
}

impl Kind {
    const fn of(row: &'static ApiResource) -> Self {
        #[allow(clippy::ptr_arg, reason = "a constant function cannot dereference a Cow")]
        const fn text(text: &'static Cow<'static, str>) -> &'static str {
            match text {
                Cow::Borrowed(text) => text,
                Cow::Owned(text) => text.as_str(),
            }
        }
        let is_namespaced = matches!(row.scope, Scope::Namespaced);
        Self { api_version: text(&row.api_version), kind: text(&row.kind), is_namespaced }
    }
}

/// The message of one kind of object.
pub trait Typed: Clone + Into<Object> + Send + Sync + 'static {
    /// The kind.
    const KIND: Kind;

    /// The message within an object, if that has this kind.
    fn of(object: Object) -> Option<Self>;
}

/// Connects each message with its row in the table of kinds, and with its field in a watch.
macro_rules! messages {
    ($($(#[$doc:meta])* $variant:ident($message:ty) = $row:ident $(in $watched:ident)?,)*) => {
        /// One object, as users write and read it.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Object { $($(#[$doc])* $variant(Box<$message>),)* }

        /// The kinds that a manifest may hold.
        pub const KINDS: &[Kind] = &[$(<$message>::KIND,)*];

        impl Object {
            /// The kind of the object.
            #[must_use]
            pub const fn kind(&self) -> Kind {
                match self { $(Self::$variant(_) => <$message>::KIND,)* }
            }

            /// The row of its kind in the table of kinds.
            #[must_use]
            pub fn resource(&self) -> &'static ApiResource {
                match self { $(Self::$variant(_) => &kinds::$row,)* }
            }

            /// Its name and marks, if they are given.
            #[must_use]
            pub const fn metadata(&self) -> Option<&v1::ObjectMeta> {
                match self { $(Self::$variant(object) => object.metadata.as_ref(),)* }
            }

            /// The size of its message as protobuf.
            #[must_use]
            pub fn encoded_len(&self) -> usize {
                match self { $(Self::$variant(object) => prost::Message::encoded_len(object),)* }
            }

            /// Its message as protobuf.
            pub(crate) fn encoded(&self) -> Vec<u8> {
                match self { $(Self::$variant(object) => prost::Message::encode_to_vec(object),)* }
            }

            /// Decodes another object of the same kind.
            pub(crate) fn decode_another(&self, bytes: &[u8]) -> Result<Self, prost::DecodeError> {
                match self { $(Self::$variant(_) => prost::Message::decode(bytes).map(Self::$variant),)* }
            }
        }

        /// An object as a watch carries it. `None` if its kind cannot be watched.
        #[must_use]
        pub fn into_watched(object: Object) -> Option<watched_object::Object> {
            match object {
                $($(Object::$variant(object) => Some(watched_object::Object::$watched(object)),)?)*
                _ => None,
            }
        }

        /// Reads an object of a kind. `None` if the kind has no message.
        ///
        /// # Errors
        /// If the input is no valid message of the kind.
        pub fn read<'de, D: Deserializer<'de>>(kind: &str, deserializer: D) -> Result<Option<Object>, D::Error> {
            $(if kind == <$message>::KIND.kind {
                return <$message as Deserialize>::deserialize(deserializer).map(|object| Some(object.into()));
            })*
            Ok(None)
        }

        $(impl From<$message> for Object {
            fn from(mut object: $message) -> Self {
                <$message>::KIND.api_version.clone_into(&mut object.api_version);
                <$message>::KIND.kind.clone_into(&mut object.kind);
                Self::$variant(Box::new(object))
            }
        })*

        impl From<watched_object::Object> for Object {
            fn from(object: watched_object::Object) -> Self {
                match object { $($(watched_object::Object::$watched(object) => Self::$variant(object),)?)* }
            }
        }

        $(impl Typed for $message {
            const KIND: Kind = Kind::of(&kinds::$row);

            fn of(object: Object) -> Option<Self> {
                match object {
                    Object::$variant(object) => Some(*object),
                    _ => None,
                }
            }
        })*

        impl Serialize for Object {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self { $(Self::$variant(object) => Serialize::serialize(object, serializer),)* }
            }
        }
    };
}

// Programs match `Object` exhaustively, so this list does not grow.
messages! {
    /// A set of pods.
    StatefulSet(v1::StatefulSet) = STATEFUL_SET in StatefulSet,
    /// A pod.
    Pod(v1::Pod) = POD in Pod,
    /// A claim.
    PersistentVolumeClaim(v1::PersistentVolumeClaim) = CLAIM in Claim,
    /// A volume.
    PersistentVolume(v1::PersistentVolume) = VOLUME in Volume,
    /// A class of volumes.
    StorageClass(v1::StorageClass) = CLASS in StorageClass,
    /// A node.
    Node(v1::Node) = NODE in Node,
    /// A name for pods.
    Service(v1::Service) = SERVICE in Service,
    /// The pods behind a service.
    Endpoints(v1::Endpoints) = ENDPOINTS,
    /// Texts that pods read.
    ConfigMap(v1::ConfigMap) = CONFIG_MAP in ConfigMap,
    /// Bytes that pods read.
    Secret(v1::Secret) = SECRET in Secret,
    /// How many pods may be away.
    PodDisruptionBudget(v1::PodDisruptionBudget) = BUDGET in Budget,
    /// A volume on a node.
    VolumeAttachment(v1::VolumeAttachment) = ATTACHMENT,
    /// A template that a set has had.
    ControllerRevision(v1::ControllerRevision) = REVISION,
    /// An entry of the event log.
    Event(v1::ObjectEvent) = EVENT,
}

impl Object {
    /// The specification of its pods, if it is a set or a pod, and the path of that.
    #[must_use]
    pub fn pod_spec(&self) -> Option<(&v1::PodSpec, &'static str)> {
        match self {
            Self::StatefulSet(set) => {
                Some((set.spec.as_ref()?.template.as_ref()?.spec.as_ref()?, "spec.template.spec"))
            }
            Self::Pod(pod) => Some((pod.spec.as_ref()?, "spec")),
            _ => None,
        }
    }

    /// Its name, or "".
    #[must_use]
    pub fn name(&self) -> &str {
        self.metadata().map_or("", |metadata| &metadata.name)
    }

    /// Its namespace: "default" where none is given, "" for kinds without one.
    #[must_use]
    pub fn namespace(&self) -> &str {
        match self.metadata() {
            _ if !self.kind().is_namespaced => "",
            Some(metadata) if !metadata.namespace.is_empty() => &metadata.namespace,
            _ => DEFAULT_NAMESPACE,
        }
    }
}
