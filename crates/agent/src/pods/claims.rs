//! Prepares the content of a claim for a pod: the mode of a new volume, and `fsGroup`.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use domain::agent::{AssignedPod, AssignedVolume};
use domain::id::Name;
use domain::notice::PodNotice;
use domain::spec::Container;

use crate::node_context::NodeContext;
use crate::volume::{self, ChangedMode, GroupPolicy, LOST_AND_FOUND};

/// The mode of the root of a new file system.
const ROOT_OWNED_MODE: u32 = 0o755;

/// The changes that a volume gets when it is mounted for a pod.
#[derive(Clone, Copy, Debug)]
pub(super) struct Preparation {
    is_root_owned: bool,
    has_lost_and_found: bool,
    group: Option<(u32, GroupPolicy)>,
}

impl Preparation {
    /// `is_first` is false if containers of the pod may be using the volume.
    pub(super) fn of(context: &NodeContext, pod: &AssignedPod, volume: &AssignedVolume, is_first: bool) -> Self {
        let is_new = is_first && volume.stored_fence.0 == 0;
        let policy = if is_first { group_policy(context, pod, volume) } else { GroupPolicy::OnRootMismatch };
        Self {
            is_root_owned: is_new && context.settings.has_root_owned_volumes,
            has_lost_and_found: is_new && context.adds_lost_and_found,
            group: group_of_volumes(context, pod).map(|group| (group, policy)),
        }
    }

    /// Returns a private file that the group has got.
    pub(super) fn apply(self, content: &Path) -> io::Result<Option<ChangedMode>> {
        // Another pod of this node may have used the volume already.
        if (self.is_root_owned || self.has_lost_and_found) && is_unused(content)? {
            if self.is_root_owned && fs::metadata(content)?.mode() & 0o7_777 == volume::NEW_VOLUME_MODE {
                fs::set_permissions(content, Permissions::from_mode(ROOT_OWNED_MODE))?;
            }
            if self.has_lost_and_found {
                fs::DirBuilder::new().recursive(true).mode(0o700).create(content.join(LOST_AND_FOUND))?;
            }
            File::open(content)?.sync_all()?;
        }
        self.group.map_or(Ok(None), |(group, policy)| volume::give_to_group(content, group, policy))
    }
}

fn is_unused(content: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(content)? {
        if entry?.file_name() != LOST_AND_FOUND {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The group that owns the content of the pod's volumes. Without root privileges or subordinate ids the agent cannot change
/// owners, and the containers report that.
pub(super) fn group_of_volumes(context: &NodeContext, pod: &AssignedPod) -> Option<u32> {
    let group = pod.template.security.fs_group?;
    match context.runtime.subordinate_ids(context.sandbox) {
        Some(ids) => ids.group_outside(group),
        None => rustix::process::geteuid().is_root().then_some(group),
    }
}

/// The policy for the first mount of a volume in a pod.
pub(super) fn group_policy(context: &NodeContext, pod: &AssignedPod, volume: &AssignedVolume) -> GroupPolicy {
    if context.settings.applies_group_always && !pod.checks_only_root && is_written(pod, volume) {
        GroupPolicy::Always
    } else {
        GroupPolicy::OnRootMismatch
    }
}

/// Whether a container of the pod may write to a volume. The `fsGroup` of a reader would take the files from their writers.
pub(super) fn is_written(pod: &AssignedPod, volume: &AssignedVolume) -> bool {
    let mut mounts = pod.template.every_container().flat_map(|container| &container.mounts);
    mounts.any(|mount| mount.volume == volume.name && !mount.read_only)
}

/// The notice of a change, with the path that the file has in a container.
pub(super) fn notice(pod: &AssignedPod, volume: &Name, changed: &ChangedMode) -> PodNotice {
    let template = &pod.template;
    let mounts = template.containers.iter().chain(&template.init_containers).flat_map(|container| &container.mounts);
    let seen = mounts.filter(|mount| mount.volume == *volume).find_map(|mount| {
        let below = changed.path.strip_prefix(&mount.sub_path).ok()?;
        Some(Path::new(mount.path.as_str()).components().chain(below.components()).collect())
    });
    let path = seen.unwrap_or_else(|| Path::new(volume.as_str()).join(&changed.path));
    PodNotice::ModeChanged { path: path.display().to_string().into(), before: changed.before, after: changed.after }
}

/// Why a container with this user may fail on a new volume.
pub(super) fn misfit(context: &NodeContext, pod: &AssignedPod, container: &Container, user: u32) -> Option<String> {
    if !context.settings.has_root_owned_volumes || user == 0 {
        return None;
    }
    let is_closed = |volume: &AssignedVolume| {
        let content = context.volumes.published(pod.uid, volume.name.as_str(), volume.handle.as_str()).ok()?;
        let root = fs::metadata(&content).ok()?;
        let is_untouched =
            root.mode() & 0o7_777 == ROOT_OWNED_MODE && root.uid() == rustix::process::geteuid().as_raw();
        Some(is_untouched && is_unused(&content).ok()?)
    };
    let mount = container.mounts.iter().filter(|mount| !mount.read_only).find(|mount| {
        let mut own = pod.volumes.iter().filter(|volume| volume.name == mount.volume && !volume.has_clients());
        own.any(|volume| is_closed(volume) == Some(true))
    })?;
    Some(format!("the new volume at {} belongs to root, so user {user} cannot write to it without fsGroup", mount.path))
}
