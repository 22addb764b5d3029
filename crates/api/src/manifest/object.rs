//! The objects that have a protobuf message of their own, and how they are written. Never checks them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::kinds::{self, ApiResource, Scope};
use crate::v1::{self, watched_object};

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

            /// The object as a watch carries it. `None` if its kind cannot be watched.
            pub(crate) fn into_watched(self) -> Option<watched_object::Object> {
                match self {
                    $($(Self::$variant(object) => Some(watched_object::Object::$watched(object)),)?)*
                    _ => None,
                }
            }

            /// Reads an object of the kind.
            pub(super) fn read<'de, D: Deserializer<'de>>(kind: &str, deserializer: D) -> Result<Option<Self>, D::Error> {
                $(if kind == <$message>::KIND.kind {
                    return <$message as Deserialize>::deserialize(deserializer).map(|object| Some(object.into()));
                })*
                Ok(None)
            }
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
    /// The spec of a pod, or of the pods that it makes.
    pub(super) fn pod_spec_mut(&mut self) -> Option<&mut v1::PodSpec> {
        match self {
            Self::StatefulSet(set) => set.spec.as_mut()?.template.as_mut()?.spec.as_mut(),
            Self::ControllerRevision(revision) => {
                revision.data.as_mut()?.spec.as_mut()?.template.as_mut()?.spec.as_mut()
            }
            Self::Pod(pod) => pod.spec.as_mut(),
            _ => None,
        }
    }

    /// Whether any of its messages has kept fields.
    pub(super) fn has_kept_fields(&self) -> bool {
        let of_template =
            |template: &v1::PodTemplateSpec| template.spec.iter().any(|spec| !spec.kept_fields.is_empty());
        let of_claim = |claim: &v1::PersistentVolumeClaim| claim.spec.iter().any(|spec| !spec.kept_fields.is_empty());
        match self {
            Self::StatefulSet(set) => set
                .spec
                .iter()
                .any(|spec| spec.template.iter().any(of_template) || spec.volume_claim_templates.iter().any(of_claim)),
            Self::ControllerRevision(revision) => {
                revision.data.iter().flat_map(|data| &data.spec).flat_map(|spec| &spec.template).any(of_template)
            }
            Self::Pod(pod) => pod.spec.iter().any(|spec| !spec.kept_fields.is_empty()),
            Self::PersistentVolumeClaim(claim) => of_claim(claim),
            Self::PersistentVolume(volume) => volume.spec.iter().any(|spec| !spec.kept_fields.is_empty()),
            Self::Service(service) => service.spec.iter().any(|spec| !spec.kept_fields.is_empty()),
            Self::StorageClass(class) => !class.kept_fields.is_empty(),
            Self::Node(_)
            | Self::Endpoints(_)
            | Self::ConfigMap(_)
            | Self::Secret(_)
            | Self::PodDisruptionBudget(_)
            | Self::VolumeAttachment(_)
            | Self::Event(_) => false,
        }
    }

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
struct List<'a, T> {
    api_version: &'static str,
    kind: &'static str,
    items: &'a [T],
}

impl<'a, T> List<'a, T> {
    const fn new(items: &'a [T]) -> Self {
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
pub fn list_to_yaml<T: Serialize>(items: &[T]) -> Result<String, serde_json::Error> {
    to_yaml(&List::new(items))
}

/// Writes several objects as one `List` in JSON.
///
/// # Errors
/// As [`to_json`].
pub fn list_to_json<T: Serialize>(items: &[T]) -> Result<String, serde_json::Error> {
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
    pub fn page<T: Serialize>(&mut self, items: &[T]) -> Result<String, serde_json::Error> {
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
            (false, _) => self.whole::<Object>(&[]),
            (true, true) => Ok(String::new()),
            (true, false) => Ok(Self::JSON_END.to_owned()),
        }
    }

    fn whole<T: Serialize>(&self, items: &[T]) -> Result<String, serde_json::Error> {
        if self.is_yaml { list_to_yaml(items) } else { list_to_json(items) }
    }
}
