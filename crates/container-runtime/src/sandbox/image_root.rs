//! The root of a sandbox that has an image: one overlay of its layers, with the container's own files written into it.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use rustix::mount::MountFlags;

use super::build::{escape, make_dirs, mount_overlay};
use super::root::{Host, Plan, Step, resolve, resolve_file};
use super::{RootKind, Sandbox, SandboxVolume, below};

/// Mounts the root, with the container's changes in `changes`. Returns the plan for the mounts below it. No other process sees the
/// root yet, so paths whose links are resolved stay inside of it.
pub(super) fn assemble(sandbox: &Sandbox, changes: &Path, root: &Path) -> io::Result<Plan> {
    if sandbox.kind.root == RootKind::Bind {
        return Err(io::Error::other("images need overlays, which this machine does not allow"));
    }
    mount(sandbox, changes, root)?;
    let (image, nothing) = (Host { root: root.to_owned(), mounts: Vec::new() }, BTreeMap::new());
    for name in ["dev", "proc", "sys"] {
        remove_unless_dir(&root.join(name))?;
        make_dirs(&root.join(name), 0o755)?;
    }
    make_dirs(&below(root, &resolve(&image, &nothing, Path::new("/tmp"))), 0o1777)?;
    for path in &sandbox.writable {
        make_dirs(&below(root, &resolve(&image, &nothing, path)), 0o755)?;
    }
    let write = |path: &Path, content: &str| {
        let path = resolve_file(&image, &nothing, path);
        let at = below(root, &path);
        make_dirs(at.parent().unwrap_or(root), 0o755)?;
        remove_unless_dir(&at)?;
        fs::write(at, content).map(|()| path)
    };
    let mut volumes = sandbox.volumes.clone();
    for volume in &mut volumes {
        volume.target =
            if volume.is_file { write(&volume.target, "")? } else { resolve(&image, &nothing, &volume.target) };
    }
    for (number, path) in sandbox.covering_dirs.iter().enumerate() {
        // The volume above it is mounted first, so its files need a second place outside of the root.
        let (source, target) = (changes.join(format!("covering-{number}")), resolve(&image, &nothing, path));
        make_dirs(&below(root, &target), 0o755)?;
        make_dirs(&source, 0o755)?;
        rustix::mount::mount_bind(below(root, &target), &source)?;
        volumes.push(SandboxVolume { source, target, ..SandboxVolume::default() });
    }
    volumes.sort_by(|a, b| a.target.cmp(&b.target));
    sandbox.files.iter().try_for_each(|(path, content)| write(path, content).map(drop))?;
    let shared = sandbox.shared_files.iter().map(|(path, source)| Ok((write(path, "")?, source.clone())));
    let shared_files = shared.collect::<io::Result<_>>()?;
    for path in &sandbox.image_volumes {
        let path = resolve(&image, &nothing, path);
        let at = below(root, &path);
        make_dirs(&at, 0o755)?;
        // A mount of its own does not become read-only with the root. Volumes of the pod cover it.
        if sandbox.is_root_read_only && path != Path::new("/") {
            rustix::mount::mount_bind(&at, &at)?;
        }
    }
    let steps = vec![Step::Overlay { path: "/".into(), is_over_host: false }];
    Ok(Plan { steps, own: BTreeMap::new(), hidden: Vec::new(), volumes, shared_files })
}

fn mount(sandbox: &Sandbox, changes: &Path, root: &Path) -> io::Result<()> {
    // All options must fit into 4 KiB, so the layers are named relative to their directory.
    std::env::set_current_dir(sandbox.layers.first().and_then(|layer| layer.parent()).unwrap_or(root))?;
    let names: Vec<&[u8]> =
        sandbox.layers.iter().rev().filter_map(|layer| Some(layer.file_name()?.as_bytes())).collect();
    let mut options = [&b"volatile,lowerdir="[..], &names.join(&b':')].concat();
    for name in ["upper", "work"] {
        make_dirs(&changes.join(name), 0o755)?;
        options.extend_from_slice(format!(",{name}dir=").as_bytes());
        escape(&changes.join(name), &mut options);
    }
    if sandbox.kind.has_user_namespace {
        options.extend_from_slice(b",userxattr");
    }
    mount_overlay(root, MountFlags::NODEV, &CString::new(options)?)
}

/// Removes a file or a link, so that nothing is written through it.
fn remove_unless_dir(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_dir()) { fs::remove_file(path) } else { Ok(()) }
}
