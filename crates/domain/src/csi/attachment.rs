//! The VolumeAttachments that ask the attacher of a driver to give a volume to a node. Planners create and delete them; the attacher
//! writes their status, and keeps them with a finalizer until it has detached the volume.
//!
//! No name is used twice, so the late write of a deposed attacher finds no object.

use crate::config::Blob;
use crate::event::Event;
use crate::facts::Facts;
use crate::id::{Key, Name, NodeName, VolumeName};
use crate::kept::text_map;
use crate::object::{Stored, Volume};
use crate::object_kind::StoredKind;
use crate::spec::Labels;
use crate::state::State;
use serde_json::{Value, json};

/// The content of a stored VolumeAttachment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsiAttachment {
    /// The key of its object.
    pub key: Key,
    /// The volume.
    pub volume: VolumeName,
    /// The node.
    pub node: NodeName,
    /// Whether the attacher is to detach the volume.
    pub is_deleting: bool,
    /// Whether the attacher has reported success.
    pub is_attached: bool,
    /// The values that the driver needs on the node.
    pub context: Labels,
    /// The last error of the attacher, or empty.
    pub error: Name,
}

impl CsiAttachment {
    /// Reads a stored object.
    #[must_use]
    pub fn of(key: &Key, stored: &Stored) -> Self {
        let body = stored.body.json();
        let status = stored.status.json();
        let is_deleting = stored.meta.is_deleting();
        let error = &status[if is_deleting { "detachError" } else { "attachError" }];
        Self {
            key: key.clone(),
            volume: text(&body["spec"]["source"]["persistentVolumeName"]).into(),
            node: text(&body["spec"]["nodeName"]).into(),
            is_deleting,
            is_attached: status["attached"] == true,
            context: text_map(&status["attachmentMetadata"]),
            error: text(&error["message"]).into(),
        }
    }

    /// The event that creates one.
    pub(crate) fn creation(state: &State, name: &VolumeName, volume: &Volume, node: &NodeName) -> Event {
        let spec = json!({"attacher": volume.spec.driver.as_str(), "nodeName": node.as_str(),
            "source": {"persistentVolumeName": name.as_str()}});
        Event::StoredApplied {
            kind: StoredKind::VolumeAttachment,
            object: Key::cluster_wide(format!("{}{}", name_prefix(volume), state.revision)),
            labels: Labels::new(),
            annotations: Labels::new(),
            body: Blob::of_json(&json!({"spec": spec})),
            status: Blob::of_json(&json!({"attached": false})),
            facts: Facts::default(),
        }
    }

    /// Whether its node has lost the right to use the volume through it.
    pub(crate) fn is_leaving(&self, volume: &Volume) -> bool {
        self.is_deleting || !volume.attachments.contains_key(&self.node)
    }

    /// Whether it must be gone before the volume is attached to a node.
    pub(crate) fn blocks(&self, volume: &Volume, node: &NodeName) -> bool {
        self.is_leaving(volume) && (self.node == *node || !volume.spec.access.read_write_many)
    }

    /// A sentence about the work that the attacher has yet to do.
    pub(crate) fn awaited_work(&self, volume: &Volume) -> String {
        let Self { key, volume: name, node, error, .. } = self;
        let work = if self.is_leaving(volume) {
            format!("detached volume {name} from node {node}")
        } else {
            format!("attached volume {name} to node {node}")
        };
        let colon = if error.as_str().is_empty() { "" } else { ": " };
        let driver = &volume.spec.driver;
        format!("the attacher of driver {driver} has not {work} yet (volumeattachment {}){colon}{error}", key.name)
    }
}

impl State {
    /// The stored attachments of a volume.
    pub fn csi_attachments<'a>(&'a self, volume: &Volume) -> impl Iterator<Item = CsiAttachment> + use<'a> {
        let prefix = name_prefix(volume);
        self.stored
            .range((StoredKind::VolumeAttachment, Key::cluster_wide(prefix.as_str()))..)
            .take_while(move |((kind, key), _)| {
                *kind == StoredKind::VolumeAttachment && key.name.as_str().starts_with(&prefix)
            })
            .map(|((_, key), stored)| CsiAttachment::of(key, stored))
    }

    /// The stored attachment with this key.
    #[must_use]
    pub fn csi_attachment(&self, key: &Key) -> Option<CsiAttachment> {
        self.stored.get(&(StoredKind::VolumeAttachment, key.clone())).map(|stored| CsiAttachment::of(key, stored))
    }
}

/// The attachments of a volume are found by the beginning of their names.
fn name_prefix(volume: &Volume) -> String {
    format!("csi-{}-", volume.meta.uid)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
