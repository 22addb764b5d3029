//! Converts a container of a pod to the runtime's specification: command, environment, mounts and privileges. Creates
//! the files that the container needs on the host, and starts nothing.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use agent_core::{Failure, REASON_CONFIG};
use container_runtime::cgroups::{Limits, PIDS_MAX};
use container_runtime::container_dir::StdioOptions;
use container_runtime::errors::with_causes;
use container_runtime::files;
use container_runtime::runtime::RunSpec;
use container_runtime::sandbox::{OWN_PROGRAM, RUN_DIR, Sandbox, SandboxKind, SandboxVolume};
use domain::agent::{AssignedPod, ip_of};
use domain::id::Name;
use domain::spec::{Container, LocalSource, Mount};

use crate::environment::{self, PodFacts, TooLarge, mirrored};
use crate::image;
use crate::layout;
use crate::local_volume;
use crate::node_context::NodeContext;
use crate::privacy;
use crate::privileges::Powers;
use crate::user_dirs::UserDirs;
use crate::volume::RUN_ROOT;

/// The specification of a container, and a short description of the command for users.
pub(crate) fn run_spec(
    context: &NodeContext,
    pod_dir: &Path,
    pod: &AssignedPod,
    container: &Container,
    env: &[(Name, String)],
) -> Result<(RunSpec, String), Failure> {
    let name = container.name.as_str();
    let is_sandboxed = context.sandbox.is_some();
    let root = if is_sandboxed { PathBuf::from("/") } else { layout::root_dir(pod_dir) };
    let privileges = Powers::of_self(context.sandbox, context.runtime.subordinate_ids(context.sandbox))
        .privileges(&pod.template, container)
        .map_err(|refusal| failure(REASON_CONFIG, refusal))?;
    let user = UserDirs::of(&context.user_dirs, privileges.user);
    let own: Vec<_> = env.iter().map(|(name, value)| (name.to_string(), value.clone())).collect();
    let too_large = |error: TooLarge| failure(REASON_CONFIG, error.to_string());
    let env = environment::environment(&facts(context, &root, &user, pod, container), &own).map_err(too_large)?;
    let expanded = |texts: &[String]| environment::expand_arguments(texts, &env).map_err(too_large);
    let image_context = image::ImageContext {
        exe: if is_sandboxed { PathBuf::from(OWN_PROGRAM) } else { context.exe.clone() },
        run_dir: if is_sandboxed { RUN_DIR.into() } else { layout::run_dir(pod_dir, name) },
        root: root.clone(),
        pod_ip: ip_of(pod.address).into(),
        has_own_network: context.network.is_some(),
        mounts: container.mounts.iter().map(|mount| mount.path.to_string()).collect(),
        path: env.get("PATH").cloned().unwrap_or_default(),
    };
    let resolved = context
        .catalogue
        .resolve(container.image.as_str(), &expanded(&container.command)?, &expanded(&container.args)?, &image_context)
        .map_err(|error| failure("ImageNotFound", error.to_string()))?;
    let io = |error: io::Error| failure("StartFailed", format!("preparing container {name}: {error}"));
    let (cwd, sandbox) = match context.sandbox {
        Some(kind) => {
            let wanted = if container.working_dir.is_empty() { &resolved.working_dir } else { &container.working_dir };
            let cwd = Path::new("/").join(wanted);
            let home = Some(PathBuf::from(user.home)).filter(|home| home != Path::new("/"));
            let writable = [cwd.clone()].into_iter().chain(home).collect();
            let mut sandbox = sandbox(context, kind, pod_dir, pod, container, writable)?;
            sandbox.files.extend(resolved.files.iter().cloned());
            (cwd, Some(sandbox))
        }
        None => {
            publish_parts(context, pod_dir, pod, container)?;
            std::fs::create_dir_all(&image_context.run_dir).map_err(io)?;
            resolved.write_files().map_err(io)?;
            if privileges.user.is_some() {
                let_through(context, pod_dir, pod, container)?;
            }
            (working_dir(&root, &container.working_dir, &resolved.working_dir).map_err(io)?, None)
        }
    };
    let stdio = StdioOptions {
        is_open: container.has_stdin,
        is_once: container.is_stdin_once,
        has_terminal: container.has_terminal,
    };
    let limits = Limits {
        memory_bytes: container.limits.memory_bytes,
        cpu_milli: container.limits.cpu_milli,
        pids_max: PIDS_MAX,
    };
    Ok((RunSpec { argv: resolved.argv, env, cwd, sandbox, stdio, privileges, limits }, resolved.description))
}

pub(crate) fn failure(reason: &str, message: String) -> Failure {
    Failure { reason: Name::new(reason), message }
}

fn sandbox(
    context: &NodeContext,
    kind: SandboxKind,
    pod_dir: &Path,
    pod: &AssignedPod,
    container: &Container,
    writable: Vec<PathBuf>,
) -> Result<Sandbox, Failure> {
    let mut volumes = Vec::new();
    for mount in &container.mounts {
        if !is_mount_path(&mount.path) {
            return Err(bad_mount_path(mount));
        }
        let MountedVolume { path: volume, is_read_only, is_filled } = volume(context, pod_dir, pod, mount)?;
        // A single mounted file keeps its content until the container starts again, as in Kubernetes.
        let shown = local_volume::part(&volume, &mount.sub_path, is_filled);
        let part = shown.and_then(|shown| shown.map(|shown| local_volume::within(&volume, &shown)).transpose());
        let Some(part) = part.map_err(|error| mount_failed(mount, &error))? else { continue };
        let is_file = volume.join(&part).is_file();
        volumes.push(SandboxVolume { source: volume, part, is_file, target: (&mount.path).into(), is_read_only });
    }
    let names = context.names.make(pod_dir, pod);
    let names = names.map_err(|error| failure("StartFailed", format!("writing the pod's names: {error}")))?;
    let hostname = pod.pod.name.to_string();
    Ok(Sandbox {
        kind,
        files: BTreeMap::from([("/etc/hostname".into(), format!("{hostname}\n"))]),
        hostname,
        shared_files: names.into(),
        volumes,
        writable,
        // These directories contain data of other pods.
        hidden: context.hidden.clone(),
        is_root_read_only: container.security.has_read_only_root == Some(true),
    })
}

/// Whether a volume can be mounted at this path: it must be absolute, and must not lead out of the root directory.
fn is_mount_path(path: &str) -> bool {
    Path::new(path).is_absolute() && mirrored(Path::new("/"), path).is_some()
}

fn bad_mount_path(mount: &Mount) -> Failure {
    failure("BadMountPath", format!("mount path {} leads out of the pod", mount.path))
}

fn mount_failed(mount: &Mount, error: &io::Error) -> Failure {
    failure("VolumeFailed", format!("mounting {}: {error}", mount.volume))
}

/// A volume that a container mounts.
struct MountedVolume {
    /// Its path on the host.
    path: PathBuf,
    is_read_only: bool,
    /// Whether the agent writes its files.
    is_filled: bool,
}

fn volume(context: &NodeContext, pod_dir: &Path, pod: &AssignedPod, mount: &Mount) -> Result<MountedVolume, Failure> {
    let claimed = pod.volumes.iter().find(|volume| volume.name == mount.volume);
    let local = pod.template.local_volumes.iter().find(|volume| volume.name == mount.volume);
    let (path, is_filled) = match (claimed, local) {
        (Some(volume), _) => {
            let dir = context.volumes.published(pod.uid, volume.name.as_str(), volume.handle.as_str());
            (dir.map_err(|error| failure("VolumeFailed", with_causes(&error)))?, false)
        }
        (None, Some(volume)) => {
            let is_filled = !matches!(volume.source, LocalSource::EmptyDir { .. });
            (local_volume::dir(pod_dir, volume.name.as_str()), is_filled)
        }
        (None, None) => return Err(failure("VolumeFailed", format!("the pod has no volume {}", mount.volume))),
    };
    Ok(MountedVolume { path, is_read_only: is_filled || mount.read_only, is_filled })
}

/// Creates the mount paths that attaching did not create: those of volumes that end with the pod, and those of parts of
/// volumes.
fn publish_parts(
    context: &NodeContext,
    pod_dir: &Path,
    pod: &AssignedPod,
    container: &Container,
) -> Result<(), Failure> {
    let is_claimed = |name: &Name| pod.volumes.iter().any(|volume| volume.name == *name);
    for mount in container.mounts.iter().filter(|mount| !mount.sub_path.is_empty() || !is_claimed(&mount.volume)) {
        let target = mirrored(&layout::root_dir(pod_dir), &mount.path).ok_or_else(|| bad_mount_path(mount))?;
        let volume = volume(context, pod_dir, pod, mount)?;
        let part = local_volume::part(&volume.path, &mount.sub_path, volume.is_filled);
        let published = part.and_then(|part| part.map_or(Ok(()), |part| files::link(&part, &target)));
        published.map_err(|error| mount_failed(mount, &error))?;
    }
    Ok(())
}

/// Lets the user of a container through to its files and volumes.
fn let_through(context: &NodeContext, pod_dir: &Path, pod: &AssignedPod, container: &Container) -> Result<(), Failure> {
    let tops = [context.data_dir.as_path(), context.volumes.storage_root(), Path::new(RUN_ROOT)];
    let io = |error: io::Error| failure("StartFailed", format!("letting the user of the container in: {error}"));
    privacy::let_through(pod_dir, &tops).map_err(io)?;
    for mount in &container.mounts {
        privacy::let_through(&volume(context, pod_dir, pod, mount)?.path, &tops).map_err(io)?;
    }
    Ok(())
}

/// The working directory of a container without a sandbox. It is the image's directory in the pod, unless the container
/// names one. A named directory that exists only on the host is used there; otherwise it is created in the pod.
fn working_dir(root: &Path, wanted: &str, of_image: &str) -> io::Result<PathBuf> {
    let path = if wanted.is_empty() { of_image } else { wanted };
    let in_pod = mirrored(root, path).unwrap_or_else(|| root.to_owned());
    if !wanted.is_empty() && !in_pod.is_dir() && Path::new(wanted).is_dir() {
        return Ok(PathBuf::from(wanted));
    }
    std::fs::create_dir_all(&in_pod)?;
    Ok(in_pod)
}

fn facts(context: &NodeContext, root: &Path, user: &UserDirs, pod: &AssignedPod, container: &Container) -> PodFacts {
    let mounts =
        container.mounts.iter().filter_map(|mount| Some((mount.volume.to_string(), mirrored(root, &mount.path)?)));
    PodFacts {
        name: pod.pod.name.to_string(),
        namespace: pod.pod.namespace.to_string(),
        uid: pod.uid_text.clone(),
        ordinal: Some(pod.ordinal.0),
        ip: ip_of(pod.address).into(),
        node: context.node.clone(),
        dns: context.dns,
        root: root.to_owned(),
        node_dir: context.data_dir.clone(),
        mounts: mounts.collect(),
        path: user.path.clone(),
        home: user.home.clone(),
    }
}
