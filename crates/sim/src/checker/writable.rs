//! Whether the mounts of a pod let it write to its claims.

use domain::id::Key;
use domain::object::Pod;

/// Whether a pod uses a claim, unless it has mounts of it, and all of them are read-only.
pub(super) fn has_writable_mount(pod: &Pod, claim: &Key) -> bool {
    pod.claims.iter().filter(|used| used.claim == *claim).any(|used| {
        let all = pod.template.every_container().flat_map(|container| &container.mounts);
        let mounts: Vec<_> = all.filter(|mount| mount.volume == used.volume).collect();
        mounts.is_empty() || mounts.iter().any(|mount| !mount.read_only)
    })
}

/// Whether a pod is being deleted, still has its node, and has a writable mount of a claim.
pub(super) fn is_ending_writer(pod: &Pod) -> bool {
    pod.deletion.is_some()
        && pod.binding.is_some()
        && pod.claims.iter().any(|used| has_writable_mount(pod, &used.claim))
}
