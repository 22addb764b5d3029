//! The objects that a manifest may hold, their kinds, and how they are written. Never checks them.

use std::collections::BTreeMap;

use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::v1;

/// One kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// Such as "apps/v1".
    pub api_version: &'static str,
    /// Such as "StatefulSet".
    pub kind: &'static str,
    /// Whether objects of this kind have a namespace.
    pub is_namespaced: bool,
}

/// The message of one kind of object.
pub trait Typed: Clone + Into<Object> + Send + Sync + 'static {
    /// The kind.
    const KIND: Kind;

    /// The message within an object, if that has this kind.
    fn of(object: Object) -> Option<Self>;
}

macro_rules! objects {
    ($($(#[$doc:meta])* $variant:ident($message:ty) = $api_version:literal $kind:literal $is_namespaced:literal,)*) => {
        /// One object, as users write and read it.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Object { $($(#[$doc])* $variant(Box<$message>),)* }

        /// Every kind there is.
        pub const KINDS: &[Kind] =
            &[$(Kind { api_version: $api_version, kind: $kind, is_namespaced: $is_namespaced },)*];

        impl Object {
            /// The kind of the object.
            #[must_use]
            pub const fn kind(&self) -> Kind {
                match self {
                    $(Self::$variant(_) => {
                        Kind { api_version: $api_version, kind: $kind, is_namespaced: $is_namespaced }
                    })*
                }
            }

            /// Its name and marks, if they are given.
            #[must_use]
            pub const fn metadata(&self) -> Option<&v1::ObjectMeta> {
                match self { $(Self::$variant(object) => object.metadata.as_ref(),)* }
            }

            /// Its message as protobuf.
            pub(crate) fn encoded(&self) -> Vec<u8> {
                match self { $(Self::$variant(object) => prost::Message::encode_to_vec(object),)* }
            }

            /// Decodes another object of the same kind.
            pub(crate) fn decode_another(&self, bytes: &[u8]) -> Result<Self, prost::DecodeError> {
                match self { $(Self::$variant(_) => prost::Message::decode(bytes).map(Self::$variant),)* }
            }

            /// Reads an object of the kind.
            pub(super) fn read<'de, D: Deserializer<'de>>(kind: &str, deserializer: D) -> Result<Option<Self>, D::Error> {
                match kind {
                    $($kind => <$message as Deserialize>::deserialize(deserializer).map(|object| Some(object.into())),)*
                    _ => Ok(None),
                }
            }
        }

        $(impl From<$message> for Object {
            fn from(mut object: $message) -> Self {
                object.api_version = $api_version.to_owned();
                object.kind = $kind.to_owned();
                Self::$variant(Box::new(object))
            }
        })*

        $(impl Typed for $message {
            const KIND: Kind = Kind { api_version: $api_version, kind: $kind, is_namespaced: $is_namespaced };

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

objects! {
    /// A set of pods.
    StatefulSet(v1::StatefulSet) = "apps/v1" "StatefulSet" true,
    /// A pod.
    Pod(v1::Pod) = "v1" "Pod" true,
    /// A claim.
    PersistentVolumeClaim(v1::PersistentVolumeClaim) = "v1" "PersistentVolumeClaim" true,
    /// A volume.
    PersistentVolume(v1::PersistentVolume) = "v1" "PersistentVolume" false,
    /// A class of volumes.
    StorageClass(v1::StorageClass) = "storage.k8s.io/v1" "StorageClass" false,
    /// A node.
    Node(v1::Node) = "v1" "Node" false,
    /// A name for pods.
    Service(v1::Service) = "v1" "Service" true,
    /// The pods behind a service.
    Endpoints(v1::Endpoints) = "v1" "Endpoints" true,
    /// Texts that pods read.
    ConfigMap(v1::ConfigMap) = "v1" "ConfigMap" true,
    /// Bytes that pods read.
    Secret(v1::Secret) = "v1" "Secret" true,
    /// How many pods may be away.
    PodDisruptionBudget(v1::PodDisruptionBudget) = "policy/v1" "PodDisruptionBudget" true,
    /// A volume on a node.
    VolumeAttachment(v1::VolumeAttachment) = "storage.k8s.io/v1" "VolumeAttachment" false,
    /// A template that a set has had.
    ControllerRevision(v1::ControllerRevision) = "apps/v1" "ControllerRevision" true,
    /// An entry of the event log.
    Event(v1::ObjectEvent) = "v1" "Event" true,
}

impl Object {
    /// The `kept_fields` that hold a field with this path from the top of the object, and the rest of the path.
    pub(super) fn kept_fields<'p>(&mut self, path: &'p str) -> Option<(&mut BTreeMap<String, String>, &'p str)> {
        let in_spec = path.strip_prefix("spec/");
        Some(match self {
            Self::StatefulSet(set) => {
                let (spec, path) = (set.spec.as_mut()?, in_spec?);
                if let Some(rest) = path.strip_prefix("template/spec/") {
                    return Some((&mut spec.template.as_mut()?.spec.as_mut()?.kept_fields, rest));
                }
                let (index, rest) = path.strip_prefix("volumeClaimTemplates/")?.split_once("/spec/")?;
                (
                    &mut spec.volume_claim_templates.get_mut(index.parse::<usize>().ok()?)?.spec.as_mut()?.kept_fields,
                    rest,
                )
            }
            Self::ControllerRevision(revision) => {
                let template = revision.data.as_mut()?.spec.as_mut()?.template.as_mut()?;
                (&mut template.spec.as_mut()?.kept_fields, path.strip_prefix("data/spec/template/spec/")?)
            }
            Self::Pod(pod) => (&mut pod.spec.as_mut()?.kept_fields, in_spec?),
            Self::PersistentVolumeClaim(claim) => (&mut claim.spec.as_mut()?.kept_fields, in_spec?),
            Self::PersistentVolume(volume) => (&mut volume.spec.as_mut()?.kept_fields, in_spec?),
            Self::Service(service) => (&mut service.spec.as_mut()?.kept_fields, in_spec?),
            Self::StorageClass(class) => (&mut class.kept_fields, path),
            Self::Node(_)
            | Self::Endpoints(_)
            | Self::ConfigMap(_)
            | Self::Secret(_)
            | Self::PodDisruptionBudget(_)
            | Self::VolumeAttachment(_)
            | Self::Event(_) => return None,
        })
    }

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
            _ => "default",
        }
    }
}

/// The form in which a list of objects is printed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct List<'a> {
    api_version: &'static str,
    kind: &'static str,
    items: &'a [Object],
}

impl<'a> List<'a> {
    const fn new(items: &'a [Object]) -> Self {
        Self { api_version: "v1", kind: "List", items }
    }
}

/// Writes an object (or any answer) as YAML.
///
/// # Errors
/// If a value has no form in YAML; objects always have one.
pub fn to_yaml(value: &impl Serialize) -> Result<String, serde_json::Error> {
    serde_saphyr::to_string(value).map_err(serde_json::Error::custom)
}

/// Writes an object (or any answer) as JSON, indented as kubectl does.
///
/// # Errors
/// If a value has no form in JSON; objects always have one.
pub fn to_json(value: &impl Serialize) -> Result<String, serde_json::Error> {
    let mut bytes = Vec::new();
    let formatter = serde_json::ser::PrettyFormatter::with_indent(b"    ");
    value.serialize(&mut serde_json::Serializer::with_formatter(&mut bytes, formatter))?;
    bytes.push(b'\n');
    String::from_utf8(bytes).map_err(serde_json::Error::custom)
}

/// Writes several objects as one `List` in YAML.
///
/// # Errors
/// As [`to_yaml`].
pub fn list_to_yaml(items: &[Object]) -> Result<String, serde_json::Error> {
    to_yaml(&List::new(items))
}

/// Writes several objects as one `List` in JSON.
///
/// # Errors
/// As [`to_json`].
pub fn list_to_json(items: &[Object]) -> Result<String, serde_json::Error> {
    to_json(&List::new(items))
}

/// Writes a `List` page by page, with the same text as [`list_to_json`] or [`list_to_yaml`] give for all objects at once.
#[derive(Debug)]
pub struct ListWriter {
    is_yaml: bool,
    has_begun: bool,
}

impl ListWriter {
    const JSON_END: &str = "\n    ]\n}\n";

    /// A writer of YAML, or else of JSON.
    #[must_use]
    pub const fn new(is_yaml: bool) -> Self {
        Self { is_yaml, has_begun: false }
    }

    /// The text for the next objects.
    ///
    /// # Errors
    /// As [`to_json`].
    pub fn page(&mut self, items: &[Object]) -> Result<String, serde_json::Error> {
        if items.is_empty() {
            return Ok(String::new());
        }
        let whole = self.whole(items)?;
        let (before_items, separator, end) =
            if self.is_yaml { ("items:\n", "", "") } else { ("[", ",", Self::JSON_END) };
        let text = whole.strip_suffix(end).unwrap_or(&whole);
        Ok(match text.split_once(before_items).filter(|_| std::mem::replace(&mut self.has_begun, true)) {
            Some((_, items)) => format!("{separator}{items}"),
            None => text.to_owned(),
        })
    }

    /// The text after the last object.
    ///
    /// # Errors
    /// As [`to_json`].
    pub fn end(self) -> Result<String, serde_json::Error> {
        match (self.has_begun, self.is_yaml) {
            (false, _) => self.whole(&[]),
            (true, true) => Ok(String::new()),
            (true, false) => Ok(Self::JSON_END.to_owned()),
        }
    }

    fn whole(&self, items: &[Object]) -> Result<String, serde_json::Error> {
        if self.is_yaml { list_to_yaml(items) } else { list_to_json(items) }
    }
}
