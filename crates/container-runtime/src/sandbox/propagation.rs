//! Volumes that have the mounts below them in common with the host.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::Path;

use rustix::mount::{MoveMountFlags, OpenTreeFlags};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde::{Deserialize, Serialize};

use super::SandboxVolume;
use super::beneath::{open_beneath, open_dir};

/// The name of a directory that is [shared](crate::mounts::share) with sandboxes. No root shows the mounts below such a directory,
/// not even those of another agent: an overlay would keep them in use after they are unmounted.
pub const SHARED_DIR_NAME: &str = "host-paths";
pub(super) const OWN_NAMESPACE: &str = "/proc/self/ns/mnt";

/// The direction in which the mounts below a volume are passed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Propagation {
    /// The sandbox has the mounts of the host. If the source is a shared mount, it gets later ones, too.
    FromHost,
    /// The host also gets those of the sandbox, and they outlive it. The source must be a directory in a shared mount.
    Bidirectional,
}

/// Mounts a volume as a peer of its mount in the namespace `host`. It is copied there, because all mounts here are only downstream.
pub(super) fn mount_peer(host: &File, volume: &SandboxVolume, target: &OwnedFd) -> io::Result<()> {
    let own = File::open(OWN_NAMESPACE)?;
    let enter = |namespace: &File| move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Mount));
    enter(host)?;
    let source = open_beneath(&open_dir(&volume.source)?, &volume.part)?;
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_RECURSIVE
        | OpenTreeFlags::AT_EMPTY_PATH;
    let copy = rustix::mount::open_tree(source, "", flags)?;
    enter(&own)?;
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    Ok(rustix::mount::move_mount(copy, "", target, "", flags)?)
}

/// Whether a bidirectional volume among `mounted` shows this volume at `path` already.
///
/// # Errors
/// If it shows something else there. A mount at that place would appear on the host, once more for each start of the container.
pub(super) fn is_shown(mounted: &[SandboxVolume], volume: &SandboxVolume, path: &Path) -> io::Result<bool> {
    for outer in mounted.iter().filter(|outer| outer.propagation == Some(Propagation::Bidirectional)) {
        let Ok(rest) = path.strip_prefix(&outer.target) else { continue };
        if volume.source == outer.source && volume.part == outer.part.join(rest) {
            return Ok(true);
        }
        let message = format!("no other volume may lie below the Bidirectional mount {}", outer.target.display());
        return Err(io::Error::other(message));
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_own_parts_may_lie_below_a_bidirectional_volume() {
        let volume = |source: &str, part: &str| SandboxVolume {
            source: source.into(),
            part: part.into(),
            ..SandboxVolume::default()
        };
        let propagation = Some(Propagation::Bidirectional);
        let mounted = [SandboxVolume { target: "/k".into(), propagation, ..volume("/tree", "kubelet") }];
        for (source, part, path, expected) in [
            ("/tree", "kubelet/pods", "/k/pods", Some(true)),
            ("/tree", "kubelet/pods", "/kk", Some(false)),
            ("/tree", "other", "/k/pods", None),
            ("/secret", "kubelet/pods", "/k/pods", None),
        ] {
            assert_eq!(
                is_shown(&mounted, &volume(source, part), Path::new(path)).ok(),
                expected,
                "{source} {part} {path}"
            );
        }
    }
}
