//! Which lists of Kubernetes' kinds are merged, and by what. All others are replaced.

use schema::{Message, PatchStrategy};
use serde_json::Value;

/// The place of a map in an object.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place<'a> {
    /// The field that has the map. Empty at the top.
    pub(super) field: &'a str,
    /// The type of the map, if the table of types is used and has it.
    pub(super) message: Option<&'static Message>,
}

impl Place<'_> {
    /// The top of an object.
    pub(super) fn top(object: &Value) -> Self {
        let kind = object["apiVersion"].as_str().zip(object["kind"].as_str());
        Self { field: "", message: kind.and_then(|(api_version, kind)| Message::find(api_version, kind)) }
    }

    /// The place of the map in a field, or of the elements of the list there.
    pub(super) fn enter(self, field: &str) -> Place<'_> {
        Place { field, message: self.message.and_then(|message| message.child(field)) }
    }

    /// The key of the list in a field. For a field that the table lacks, the names decide.
    pub(super) fn key(self, list: &str) -> Option<Key> {
        match self.message.and_then(|message| message.patch_strategy(list)) {
            Some(PatchStrategy::Replace) => None,
            Some(PatchStrategy::Set) => Some(Key::Whole),
            Some(PatchStrategy::MergeBy(field)) => Some(Key::Field(field)),
            None => Key::of(self.field, list),
        }
    }

    /// The key of a list for `apply`, which also tells ports apart by their protocols.
    pub(super) fn key_for_apply(self, list: &str) -> Option<Key> {
        let key = self.key(list)?;
        Some(Key::of(self.field, list).filter(|by_name| by_name.field() == key.field()).unwrap_or(key))
    }
}

/// What tells the elements of a merged list apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    /// The list is a set of words: each program adds and removes its own.
    Whole,
    Field(&'static str),
    /// Kubernetes looks at the first field alone, Kustomize at both.
    Pair(&'static str, &'static str),
}

impl Key {
    /// The key of the list in the field `list`. `around` is the field that has this one, or is empty at the top.
    pub(super) fn of(around: &str, list: &str) -> Option<Self> {
        Some(match (around, list) {
            (_, "finalizers") => Self::Whole,
            (_, "containers" | "initContainers" | "ephemeralContainers" | "env" | "volumes")
            | ("spec", "imagePullSecrets" | "schedulingGates" | "resourceClaims")
            | ("", "secrets" | "webhooks") => Self::Field("name"),
            (_, "volumeMounts") => Self::Field("mountPath"),
            (_, "volumeDevices") => Self::Field("devicePath"),
            (_, "hostAliases" | "podIPs" | "hostIPs") => Self::Field("ip"),
            (_, "conditions") | ("status", "addresses") => Self::Field("type"),
            (_, "ownerReferences") => Self::Field("uid"),
            ("containers" | "initContainers" | "ephemeralContainers", "ports") => {
                Self::Pair("containerPort", "protocol")
            }
            ("spec", "ports") => Self::Pair("port", "protocol"),
            (_, "topologySpreadConstraints") => Self::Pair("topologyKey", "whenUnsatisfiable"),
            _ => return None,
        })
    }

    /// The field that every element must have.
    pub(super) const fn field(self) -> Option<&'static str> {
        match self {
            Self::Whole => None,
            Self::Field(field) | Self::Pair(field, _) => Some(field),
        }
    }

    pub(super) fn is_in(self, element: &Value) -> bool {
        self.field().is_none_or(|field| element.get(field).is_some())
    }

    /// The name of an element for Kubernetes.
    pub(super) fn name(self, element: &Value) -> String {
        self.field().map_or(element, |field| &element[field]).to_string()
    }

    /// The same, with the protocol of a port: one number may be there for TCP and for UDP.
    pub(super) fn whole_name(self, element: &Value) -> String {
        match self {
            Self::Pair(_, second @ "protocol") => {
                format!("{}/{}", self.name(element), element[second].as_str().unwrap_or("TCP"))
            }
            Self::Whole | Self::Field(_) | Self::Pair(..) => self.name(element),
        }
    }
}
