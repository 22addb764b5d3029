//! Remembers which volumes have storage already, so that no node makes it a second time.

use crate::id::{Fence, NodeName, VolumeName};
use crate::level::EventLevel;
use crate::object::Volume;
use crate::state::State;
use std::sync::Arc;

/// Events of a lower level keep no stored fences: the raise derives them.
const SINCE: EventLevel = EventLevel(1);

/// Storage that exists has seen this fence, or a higher one.
const LOWEST: Fence = Fence(1);

impl State {
    pub(super) fn note_attached(&mut self, volume: &VolumeName, node: &NodeName, fence: Fence) {
        let (is_kept, modified) = (SINCE <= self.event_level, self.modified_now());
        self.volume_mut(volume, |v, _| {
            if let Some(attachment) = v.attachments.get_mut(node).filter(|a| a.fence == fence) {
                (attachment.is_attached, attachment.modified) = (true, modified);
                if is_kept {
                    v.stored_fence = v.stored_fence.max(fence);
                }
            }
        });
    }

    /// Gives the volumes from before an upgrade their stored fences.
    pub(super) fn derive_stored_fences(&mut self) {
        if SINCE <= self.event_level {
            return;
        }
        let names: Vec<VolumeName> = self.volumes.keys().cloned().collect();
        for name in names {
            if let Some(volume) = self.volumes.get_mut(&name).map(Arc::make_mut) {
                volume.stored_fence = derived(volume);
            }
        }
    }
}

fn derived(volume: &Volume) -> Fence {
    if volume.attachments.is_empty() {
        // A volume that was ever given to a node counts as made: it is safer to ask a person than to start without data.
        return volume.fence.min(LOWEST);
    }
    let attached = volume.attachments.iter().filter(|(_, attachment)| attachment.is_attached);
    attached.map(|(_, attachment)| attachment.fence).max().unwrap_or_default()
}
