//! The mounts within other mounts that a container runtime cannot make. It needs a mount point, and cannot create one in a
//! read-only volume. A kubelet creates directories for that, but only in the volumes that it fills, such as a ConfigMap.

use std::path::{Path, PathBuf};

use container_runtime::sandbox::{Sandbox, SandboxVolume};
use domain::spec::{Container, LocalSource, Template};

/// In most images, this is a link to `/run`.
const RUN_LINK: &str = "var/run";

/// A sentence about the first mount of a container that fails in Kubernetes.
pub(super) fn refusal(template: &Template, container: &Container, sandbox: &Sandbox) -> Option<String> {
    let root = [PathBuf::from("/")];
    let layers = if sandbox.layers.is_empty() { &root[..] } else { &sandbox.layers };
    let has_run_link = layers.iter().any(|layer| layer.join(RUN_LINK).is_symlink());
    let real = |volume: &SandboxVolume| match volume.target.strip_prefix(Path::new("/").join(RUN_LINK)) {
        Ok(rest) if has_run_link => Path::new("/run").join(rest),
        _ => volume.target.clone(),
    };
    let is_filled = |volume: &SandboxVolume| {
        let mount =
            container.mounts.iter().find(|mount| Path::new(&mount.path) == volume.target && mount.sub_path.is_empty());
        let local = template.local_volumes.iter().find(|local| mount.is_some_and(|mount| mount.volume == local.name));
        local.is_some_and(|local| !matches!(local.source, LocalSource::EmptyDir { .. } | LocalSource::HostPath { .. }))
    };
    sandbox.volumes.iter().find_map(|inner| {
        let path = real(inner);
        let above = sandbox.volumes.iter().filter(|outer| path != real(outer) && path.starts_with(real(outer)));
        let outer = above.max_by_key(|outer| real(outer))?;
        let reason = if is_filled(outer) && inner.target.starts_with(&outer.target) {
            inner.is_file.then_some("not a directory")?
        } else {
            let point = outer.source.join(&outer.part).join(path.strip_prefix(real(outer)).ok()?);
            (outer.is_read_only && !point.exists()).then_some("read-only file system")?
        };
        Some(format!(
            "mounting {} within the mount {}: {reason}; a container runtime refuses that, too",
            inner.target.display(),
            outer.target.display()
        ))
    })
}
