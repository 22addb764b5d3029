//! Converts a container of a pod to the runtime's specification: command, environment, mounts and privileges. Creates
//! the files that the container needs on the host, and starts nothing.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agent_core::{FIRST_PROCESS, Failure, REASON_CONFIG};
use container_runtime::cgroups::{Limits, PIDS_MAX};
use container_runtime::container_dir::{ShimFile, StdioOptions};
use container_runtime::errors::with_causes;
use container_runtime::files;
use container_runtime::privileges::Privileges;
use container_runtime::processes::Identity;
use container_runtime::runtime::RunSpec;
use container_runtime::sandbox::{OWN_PROGRAM, Propagation, RUN_DIR, Sandbox, SandboxKind, SandboxVolume};
use domain::agent::{AssignedPod, ip_of};
use domain::driver::DRIVER_FUSE;
use domain::id::Name;
use domain::images::THIS_HOST;
use domain::spec::{Container, LocalSource, LocalVolume, Mount};
use images::Image;
use pod_network::listeners::Protocol;

use crate::network::ports;
use crate::node_context::NodeContext;
use crate::pods::environment::{self, PodFacts, TooLarge, Variables, mirrored};
use crate::pods::host_path::{self, HostPath, Origin};
use crate::pods::image::{self, Resolved};
use crate::pods::privileges::Powers;
use crate::pods::stored_images::{self, no_image};
use crate::pods::user_dirs::{self, UserDirs};
use crate::pods::{containers, fake_clock, local_volume, nested_mounts, service_links, sysctls};
use crate::volume::{FENCE_FILE, RUN_ROOT};
use crate::{layout, privacy};

/// The beginning of the description of a container that runs a loaded image.
pub const IMAGE_PREFIX: &str = "sha256:";
/// The file of a stand-in, in its first claim.
const STAND_IN_FILE: &str = "stand-in.log";
/// The search path of an image that has none.
const IMAGE_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The process of [`FIRST_PROCESS`], if it runs.
pub(crate) fn first_process(pod_dir: &Path) -> Option<Identity> {
    let dir = layout::attempt_dir(pod_dir, FIRST_PROCESS, *layout::attempts(pod_dir, FIRST_PROCESS).last()?);
    Some(ShimFile::read(&dir).ok()??.container).filter(|process| process.is_alive())
}

/// The program of a container, and its environment.
struct Program {
    resolved: Resolved,
    variables: Variables,
    privileges: Privileges,
    /// Its home directory.
    home: String,
}

/// The security context of a container, completed by the user of its image.
fn privileges(
    context: &NodeContext,
    pod: &AssignedPod,
    container: &Container,
    image: Option<&Image>,
) -> Result<Privileges, Failure> {
    let powers = Powers::of_self(context.sandbox, context.runtime.subordinate_ids(context.sandbox));
    let Some(image) = image else {
        return powers.privileges(&pod.template, container).map_err(|refusal| failure(REASON_CONFIG, refusal));
    };
    let (mut container, of_pod) = (container.clone(), &pod.template.security);
    let wanted = container.security.run_as_user.or(of_pod.run_as_user);
    let is_root_refused = container.security.run_as_non_root.or(of_pod.run_as_non_root) == Some(true);
    if context.settings.refuses_like_kubelet && is_root_refused && wanted.is_none() && image.has_named_user {
        let message = "container has runAsNonRoot and image has non-numeric user, so a kubelet cannot verify that it is not root: set runAsUser";
        return Err(failure(REASON_CONFIG, message.to_owned()));
    }
    // Root, too, has the groups of the image, and not those of the agent.
    let user = wanted.or(image.user.map(|(user, _)| user)).or(Some(0));
    let account = user.and_then(|user| image.account(user));
    let group =
        if wanted.is_some() { account.map(|account| account.group) } else { image.user.map(|(_, group)| group) };
    container.security.run_as_user = user;
    container.security.run_as_group = container.security.run_as_group.or(of_pod.run_as_group).or(group);
    let origin = if wanted.is_some() || image.user.is_none() { "" } else { "the image names a user, as if by " };
    let found = powers.privileges(&pod.template, &container);
    let mut privileges = found.map_err(|refusal| failure(REASON_CONFIG, format!("{origin}{refusal}")))?;
    if let Some(groups) = &mut privileges.groups {
        // As with containerd, the primary group stays among them when a program changes it.
        groups.extend(account.iter().flat_map(|account| &account.groups).chain(&privileges.group));
        groups.sort_unstable();
        groups.dedup();
    }
    Ok(privileges)
}

fn program(
    context: &NodeContext,
    (pod_dir, root): (&Path, &Path),
    (pod, container): (&AssignedPod, &Container),
    image: Option<&Image>,
    env: &[(Name, String)],
) -> Result<Program, Failure> {
    let privileges = privileges(context, pod, container, image);
    let user_id = privileges.as_ref().map_or(None, |privileges| privileges.user);
    let user = match image.map(|image| image.account(user_id.unwrap_or(0))) {
        Some(account) => {
            UserDirs { path: IMAGE_PATH.to_owned(), home: account.map_or("/", |account| &account.home).to_owned() }
        }
        None => UserDirs::of(&context.user_dirs, user_id),
    };
    let of_image: Vec<_> =
        image.iter().flat_map(|image| &image.env).map(|(name, value)| (name.clone(), value.clone())).collect();
    let links = service_links::variables(pod, &context.names.present(), context.api_address);
    let own: Vec<_> =
        links.into_iter().chain(env.iter().map(|(name, value)| (name.to_string(), value.clone()))).collect();
    let facts = facts(context, root, &user, pod, container);
    // Built-in images need the facts.
    let variables = if image.is_some() && context.settings.has_only_declared_variables {
        Variables::only_declared(&facts, &of_image, &own)
    } else {
        Variables::with_facts(&facts, &of_image, &own)
    };
    let variables = variables.map_err(too_large)?;
    let expanded = |texts: &[String]| environment::expand_arguments(texts, &variables.expandable).map_err(too_large);
    let (command, args, is_sandboxed) =
        (expanded(&container.command)?, expanded(&container.args)?, context.sandbox.is_some());
    let image_context = image::ImageContext {
        exe: if is_sandboxed { PathBuf::from(OWN_PROGRAM) } else { context.exe.clone() },
        run_dir: if is_sandboxed { RUN_DIR.into() } else { layout::run_dir(pod_dir, container.name.as_str()) },
        root: root.to_owned(),
        pod_ip: ip_of(pod.address).into(),
        has_own_network: context.network.is_some(),
        mounts: container.mounts.iter().map(|mount| mount.path.to_string()).collect(),
        path: variables.env.get("PATH").cloned().unwrap_or_default(),
        view: is_sandboxed.then(|| Arc::clone(&context.view)),
    };
    let mut resolved = match image {
        _ if container.name.as_str() == FIRST_PROCESS => Resolved::builtin("pause", &image_context),
        Some(image) => Resolved {
            argv: image.argv(&command, &args),
            working_dir: image.working_dir.clone(),
            description: format!("{IMAGE_PREFIX}{}", image.id),
            misfit: stored_images::misfit(context, container.image.as_str(), image),
            ..Resolved::default()
        },
        None => {
            let resolved = context.catalogue.resolve(container.image.as_str(), &command, &args, &image_context);
            resolved.map_err(|error| no_image(context, &error.to_string()))?
        }
    };
    if context.pulls.is_some() && resolved.description.contains(THIS_HOST) {
        let message = format!(
            "image {} is built in, and with --pull no program of the machine may be its command",
            container.image
        );
        return Err(failure(REASON_CONFIG, message));
    }
    if resolved.argv.is_empty() {
        return Err(failure(
            REASON_CONFIG,
            format!("image {} has no command: give the container one", container.image),
        ));
    }
    if resolved.is_stand_in {
        resolved.argv = stand_in(root, pod, container, &image_context);
    }
    // The security context is meant for the programs of the manifest.
    let is_own = resolved.is_stand_in || container.name.as_str() == FIRST_PROCESS;
    Ok(Program {
        resolved,
        variables,
        privileges: if is_own { Privileges::default() } else { privileges? },
        home: user.home,
    })
}

/// The command of a stand-in. In place of an init container, or of a container of a job, it ends at once.
fn stand_in(root: &Path, pod: &AssignedPod, container: &Container, image_context: &image::ImageContext) -> Vec<String> {
    let is_init = pod.template.init_containers.iter().any(|init| init.name == container.name);
    if !container.is_sidecar && (is_init || pod.is_of_job()) {
        return Resolved::builtin("done", image_context).argv;
    }
    let ports: BTreeSet<u16> =
        ports::named(container).filter(|port| port.protocol == Protocol::Tcp).map(|port| port.number).collect();
    let mut argv = Resolved::builtin("stand-in", image_context).argv;
    argv.extend(["--ports".to_owned(), ports.iter().map(|port| format!("{port},")).collect()]);
    let is_claim = |mount: &&Mount| !mount.read_only && pod.volumes.iter().any(|volume| volume.name == mount.volume);
    if let Some(dir) = container.mounts.iter().find(is_claim).and_then(|mount| mirrored(root, &mount.path)) {
        argv.extend(["--file".to_owned(), dir.join(STAND_IN_FILE).display().to_string()]);
    }
    argv
}

fn too_large(error: TooLarge) -> Failure {
    failure(REASON_CONFIG, error.to_string())
}

/// The container with the variables in `subPathExpr` replaced.
fn with_sub_paths<'a>(container: &'a Container, env: &BTreeMap<String, String>) -> Result<Cow<'a, Container>, Failure> {
    let mut expanded = Cow::Borrowed(container);
    for (index, mount) in container.mounts.iter().enumerate().filter(|(_, mount)| mount.has_variables) {
        let mut names = mount.sub_path.split("$(").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        if let Some(name) = names.find(|name| env.get(*name).is_none_or(String::is_empty)) {
            return Err(failure(
                REASON_CONFIG,
                format!("subPathExpr of {}: variable {name} is missing or empty", mount.path),
            ));
        }
        let sub_path = environment::expand_arguments(std::slice::from_ref(&mount.sub_path), env).map_err(too_large)?;
        expanded.to_mut().mounts[index].sub_path = sub_path.concat();
    }
    Ok(expanded)
}

/// The specification of a container, and its command as the image gives it.
pub(crate) fn run_spec(
    context: &NodeContext,
    pod_dir: &Path,
    pod: &AssignedPod,
    container: &Container,
    env: &[(Name, String)],
) -> Result<(RunSpec, Resolved), Failure> {
    // The agent may have been restarted without the option since the pod was placed.
    if !context.allows_privileged && pod.template.needs_privileged_node() {
        return Err(failure(REASON_CONFIG, domain::security::NOT_PRIVILEGED.to_owned()));
    }
    let name = container.name.as_str();
    let root = if context.sandbox.is_some() { PathBuf::from("/") } else { layout::root_dir(pod_dir) };
    let (image, layers) = stored_images::find(context, container)?.map(|found| (found.image, found.layers)).unzip();
    if context.confinement.is_some() && name != FIRST_PROCESS && layers.as_ref().is_none_or(Vec::is_empty) {
        return Err(crate::confinement::without_own_files(container));
    }
    let Program { resolved, variables: Variables { mut env, expandable, withheld }, mut privileges, home } =
        program(context, (pod_dir, &root), (pod, container), image.as_ref(), env)?;
    if is_privileged(context, container) {
        privileges.dropped_capabilities = 0;
        privileges.has_no_new = false;
    }
    privileges.has_default_seccomp = context.settings.filters_system_calls
        && context.sandbox.is_some()
        && name != FIRST_PROCESS
        && !container.security.is_privileged
        && pod.template.seccomp_type(&container.name).as_deref() == Some("RuntimeDefault");
    let container = &*with_sub_paths(container, &expandable)?;
    let io = |error: io::Error| failure("StartFailed", format!("preparing container {name}: {error}"));
    let (cwd, mut sandbox) = match context.sandbox {
        Some(kind) => {
            let wanted = if container.working_dir.is_empty() { &resolved.working_dir } else { &container.working_dir };
            let cwd = Path::new("/").join(wanted);
            let home = Some(PathBuf::from(home)).filter(|home| home != Path::new("/") && image.is_none());
            let writable = [cwd.clone()].into_iter().chain(home).collect();
            let mut sandbox = sandbox(context, kind, pod_dir, pod, container, writable)?;
            sandbox.files.extend(resolved.files.iter().cloned());
            if let Some(image) = &image {
                (sandbox.layers, sandbox.stop_signal) = (layers.unwrap_or_default(), image.stop_signal);
                sandbox.image_volumes = image.volumes.iter().map(PathBuf::from).collect();
                if context.settings.mounts_image_volumes {
                    sandbox.covering_dirs = covering_dirs(&sandbox);
                }
            } else {
                sandbox.files.extend(user_dirs::users_without_passwords());
                sandbox.shown.clone_from(&context.view.added);
                sandbox.hidden = context.view.hidden().map_err(io)?;
            }
            if context.settings.refuses_like_kubelet
                && let Some(message) = nested_mounts::refusal(&pod.template, container, &sandbox)
            {
                return Err(failure("RunContainerError", message));
            }
            (cwd, Some(sandbox))
        }
        None => {
            publish_parts(context, pod_dir, pod, container)?;
            std::fs::create_dir_all(layout::run_dir(pod_dir, name)).map_err(io)?;
            resolved.write_files().map_err(io)?;
            if privileges.user.is_some() {
                let_through(context, pod_dir, pod, container)?;
            }
            (working_dir(&root, &container.working_dir, &resolved.working_dir).map_err(io)?, None)
        }
    };
    fake_clock::add(pod_dir, pod, name, sandbox.as_mut(), &mut env)?;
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
    let (argv, waits_for_grace) = (resolved.argv.clone(), context.settings.waits_for_grace);
    Ok((
        RunSpec { argv, env, withheld_env: withheld, cwd, sandbox, stdio, privileges, limits, waits_for_grace },
        resolved,
    ))
}

/// The volumes of the image that lie strictly within a writable volume of the pod.
fn covering_dirs(sandbox: &Sandbox) -> Vec<PathBuf> {
    let is_within_volume = |dir: &&PathBuf| {
        let above = sandbox.volumes.iter().filter(|volume| dir.starts_with(&volume.target));
        above.max_by_key(|volume| &volume.target).is_some_and(|volume| {
            volume.target != **dir && !volume.is_read_only && !volume.is_of_machine && volume.propagation.is_none()
        })
    };
    sandbox.image_volumes.iter().filter(is_within_volume).cloned().collect()
}

/// Whether a container gets all rights of root on the machine.
fn is_privileged(context: &NodeContext, container: &Container) -> bool {
    context.allows_privileged && container.security.is_privileged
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
    let is_privileged = is_privileged(context, container);
    let mut volumes = Vec::new();
    let mut fuse_sources = BTreeMap::new();
    for mount in &container.mounts {
        if !is_mount_path(&mount.path) {
            return Err(bad_mount_path(mount));
        }
        let MountedVolume { path: volume, sub_path, is_read_only, is_filled, origin } =
            volume(context, pod_dir, pod, mount, is_privileged)?;
        let hides_devices = Path::new(&mount.path) == Path::new("/dev") && origin != Some(Origin::Kernel);
        if hides_devices || Path::new(&mount.path).starts_with("/proc") {
            return Err(failure(
                "BadMountPath",
                format!("mount path {}: no volume may cover /dev or a part of /proc", mount.path),
            ));
        }
        // A single mounted file keeps its content until the container starts again, as in Kubernetes.
        let shown = local_volume::part(&volume, &sub_path, is_filled);
        let part = shown.and_then(|shown| shown.map(|shown| local_volume::within(&volume, &shown)).transpose());
        let (volume, part) = match part.map_err(|error| mount_failed(mount, &error))? {
            Some(part) => (volume, part),
            None if context.settings.mounts_missing_keys && origin.is_none() => {
                (local_volume::place_nothing(pod_dir).map_err(|error| mount_failed(mount, &error))?, PathBuf::new())
            }
            None => continue,
        };
        let is_file = volume.join(&part).metadata().is_ok_and(|found| !found.is_dir());
        let propagation = match origin {
            Some(Origin::Node) if mount.is_bidirectional && !is_file => Some(Propagation::Bidirectional),
            Some(Origin::Node | Origin::Kernel) => context.allows_privileged.then_some(Propagation::FromHost),
            Some(Origin::Machine) | None => None,
        };
        if let Some(claimed) =
            pod.volumes.iter().find(|one| one.name == mount.volume && one.driver.as_str() == DRIVER_FUSE)
        {
            fuse_sources.insert(volume.clone(), claimed.fence.0);
        }
        volumes.push(SandboxVolume {
            source: volume,
            part,
            is_file,
            target: (&mount.path).into(),
            is_read_only,
            is_of_machine: origin == Some(Origin::Machine),
            propagation,
        });
    }
    let names = context.names.make(pod_dir, pod, containers::is_any_running(pod_dir));
    let names = names.map_err(|error| failure("StartFailed", format!("writing the pod's names: {error}")))?;
    let hostname = pod.hostname().to_owned();
    let ended = || failure("StartFailed", "the first process of the pod has ended".to_owned());
    let is_joining = context.settings.has_first_process(&pod.template) && container.name.as_str() != FIRST_PROCESS;
    let first = is_joining.then(|| first_process(pod_dir).ok_or_else(ended)).transpose()?;
    Ok(Sandbox {
        has_own_settings: container.security.is_privileged && !is_privileged,
        is_privileged,
        processes_of: first.filter(|_| pod.template.shares_processes),
        memory_of: first,
        sysctls: sysctls::of_sandbox(pod),
        files: BTreeMap::from([("/etc/hostname".into(), format!("{hostname}\n"))]),
        shared_files: names.into(),
        volumes,
        writable,
        fuse_volumes: fuse_sources.keys().map(|source| disk_fs::Volume::from_content(source)).collect(),
        fences: fuse_sources.iter().map(|(source, fence)| (source.with_file_name(FENCE_FILE), *fence)).collect(),
        catches_syncs: context.volumes.catches_syncs,
        is_root_read_only: container.security.has_read_only_root == Some(true),
        ..Sandbox::new(kind, hostname)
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
    /// The part of it that the mount shows; empty for all of it.
    sub_path: String,
    is_read_only: bool,
    /// Whether the agent writes its files.
    is_filled: bool,
    /// `None` unless it is a host path.
    origin: Option<Origin>,
}

fn volume(
    context: &NodeContext,
    pod_dir: &Path,
    pod: &AssignedPod,
    mount: &Mount,
    is_privileged: bool,
) -> Result<MountedVolume, Failure> {
    let claimed = pod.volumes.iter().find(|volume| volume.name == mount.volume);
    let local = pod.template.local_volumes.iter().find(|volume| volume.name == mount.volume);
    let (path, is_filled) = match (claimed, local) {
        (Some(volume), _) => {
            let dir = context.volumes.published(pod.uid, volume.name.as_str(), volume.handle.as_str());
            let dir = dir.map_err(|error| failure("VolumeFailed", with_causes(&error)))?;
            if !mount.sub_path.is_empty() && volume.has_clients() && !super::claims::is_written(pod, volume) {
                // A missing part is not made for a reader.
                std::fs::symlink_metadata(dir.join(&mount.sub_path)).map_err(|error| mount_failed(mount, &error))?;
            }
            (dir, false)
        }
        (None, Some(LocalVolume { source: LocalSource::HostPath { path, kind }, .. })) => {
            let found = host_path::find(
                &context.data_dir,
                path,
                kind.as_str(),
                is_privileged,
                context.settings.has_root_owned_volumes,
            );
            let HostPath { top, mut part, origin } = found.map_err(|error| mount_failed(mount, &error))?;
            part.extend((!mount.sub_path.is_empty()).then_some(&mount.sub_path));
            return Ok(MountedVolume {
                path: top,
                sub_path: part.display().to_string(),
                is_read_only: origin == Origin::Machine || mount.read_only,
                is_filled: origin != Origin::Node,
                origin: Some(origin),
            });
        }
        (None, Some(volume)) => {
            let is_filled = !matches!(volume.source, LocalSource::EmptyDir { .. });
            (local_volume::dir(pod_dir, volume.name.as_str()), is_filled)
        }
        (None, None) => return Err(failure("VolumeFailed", format!("the pod has no volume {}", mount.volume))),
    };
    Ok(MountedVolume {
        path,
        sub_path: mount.sub_path.clone(),
        is_read_only: is_filled || mount.read_only,
        is_filled,
        origin: None,
    })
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
        let volume = volume(context, pod_dir, pod, mount, false)?;
        let part = local_volume::part(&volume.path, &volume.sub_path, volume.is_filled);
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
        privacy::let_through(&volume(context, pod_dir, pod, mount, false)?.path, &tops).map_err(io)?;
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
    std::fs::create_dir_all(&in_pod)
        .map_err(|error| io::Error::new(error.kind(), format!("making the working directory {path}: {error}")))?;
    Ok(in_pod)
}

fn facts(context: &NodeContext, root: &Path, user: &UserDirs, pod: &AssignedPod, container: &Container) -> PodFacts {
    let mounts =
        container.mounts.iter().filter_map(|mount| Some((mount.volume.to_string(), mirrored(root, &mount.path)?)));
    PodFacts {
        name: pod.pod.name.to_string(),
        hostname: pod.hostname().to_owned(),
        namespace: pod.pod.namespace.to_string(),
        uid: pod.uid_text.clone(),
        ordinal: (!pod.set.as_str().is_empty()).then_some(pod.ordinal.0),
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
