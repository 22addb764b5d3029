//! The plan of a sandbox's root directory: the directories of the host in it, and those of the container's own.
//! `build.rs` executes the plan.
//!
//! The root is empty, and each directory that it shows of the host gets an overlay. A user namespace may not lay one over a
//! directory with mounts below it, so there such a directory is taken apart. Where overlays are refused altogether, the
//! host's directories are bound read-only, and those with something of the container's own in them are taken apart.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};

use super::{RUN_DIR, RootKind, SHARED_DIR_NAME, Sandbox, SandboxVolume, machine};
use crate::mounts::MountPoint;

/// More mounts than this are a mistake, not a sandbox.
const STEPS_MAX: usize = 4_096;
/// Symbolic links beyond this lead nowhere, as in the kernel.
const LINKS_MAX: usize = 40;
/// A directory with mounts below it is taken apart down to here, and bound read-only as it is below.
const SPLIT_DEPTH_MAX: usize = 2;
/// The directories that every sandbox has as its own, at first empty.
const OWN_DIRS: [(&str, u32); 10] = [
    ("/", 0o755),
    ("/tmp", 0o1777),
    ("/var/tmp", 0o1777),
    ("/run", 0o755),
    ("/dev", 0o755),
    ("/proc", 0o755),
    ("/sys", 0o755),
    ("/mnt", 0o755),
    ("/media", 0o755),
    ("/home", 0o755),
];
/// Directories that programs expect to be able to write into.
const STATE_DIRS: [&str; 7] =
    ["/etc", "/var/cache", "/var/lib", "/var/lib/nginx", "/var/log", "/var/log/nginx", "/var/spool"];
/// Mounted there is nothing that a container could want.
const PSEUDO_FILE_SYSTEMS: [&str; 16] = [
    "autofs",
    "binfmt_misc",
    "bpf",
    "cgroup",
    "cgroup2",
    "configfs",
    "debugfs",
    "devpts",
    "devtmpfs",
    "fusectl",
    "hugetlbfs",
    "mqueue",
    "proc",
    "securityfs",
    "sysfs",
    "tracefs",
];

/// Something of the container's own in its root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Own {
    /// A writable directory that also shows the files of the host.
    Merged {
        mode: u32,
    },
    /// A directory in which nothing of the host is seen.
    Private {
        mode: u32,
    },
    File {
        content: String,
    },
    /// Nothing, in place of a file or a directory of the host.
    Absent,
    /// A directory of the host, in one that shows nothing else of it.
    Shown {
        mode: u32,
    },
    /// A link of the host, in such a directory.
    ShownLink,
}

/// One step of putting the root together. Paths are those in the sandbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// An overlay, over the host's directory of the same path or over nothing.
    Overlay {
        path: PathBuf,
        is_over_host: bool,
    },
    /// The host's file or directory of the same path, with all that is mounted below, read-only.
    Bind {
        path: PathBuf,
        is_dir: bool,
    },
    /// A directory that is mounted over an existing one.
    Dir {
        path: PathBuf,
        mode: u32,
    },
    Link {
        path: PathBuf,
        target: PathBuf,
    },
}

/// A sandbox's root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// Parents first; every directory above something of the container's own is one itself.
    pub(super) own: BTreeMap<PathBuf, Own>,
    /// The paths at which nothing of the host may be seen, free of symbolic links.
    pub(super) hidden: Vec<PathBuf>,
    /// With their targets free of symbolic links, in the order to mount them in.
    pub(super) volumes: Vec<SandboxVolume>,
    /// Files of the host that appear in the sandbox, by their paths there, free of symbolic links.
    pub(super) shared_files: BTreeMap<PathBuf, PathBuf>,
}

/// The host, as far as a plan needs it.
#[derive(Clone, Debug)]
pub(super) struct Host {
    /// `/`, but in tests.
    pub(super) root: PathBuf,
    pub(super) mounts: Vec<MountPoint>,
}

impl Host {
    fn at(&self, path: &Path) -> PathBuf {
        super::below(&self.root, path)
    }

    fn mode(&self, path: &Path) -> Option<u32> {
        let metadata = fs::metadata(self.at(path)).ok().filter(fs::Metadata::is_dir)?;
        Some(metadata.permissions().mode() & 0o7777)
    }

    fn can_list(&self, path: &Path) -> bool {
        use rustix::fs::Access;
        rustix::fs::access(self.at(path), Access::READ_OK.union(Access::EXEC_OK)).is_ok()
    }

    fn has_mounts_below(&self, path: &Path) -> bool {
        self.mounts.iter().any(|mount| mount.path != path && mount.path.starts_with(path))
    }
}

/// Plans the root of a sandbox.
pub(super) fn plan(host: &Host, sandbox: &Sandbox) -> io::Result<Plan> {
    let OwnPaths { own, shown, hidden, volumes, shared_files } = own_paths(host, sandbox)?;
    let mut planner = Planner { host, own: &own, steps: Vec::new() };
    let has_overlays = sandbox.kind.root != RootKind::Bind;
    if has_overlays {
        planner.push(Step::Overlay { path: "/".into(), is_over_host: false })?;
    }
    for path in shown {
        planner.add_parents(&path)?;
        match fs::read_link(host.at(&path)) {
            Ok(target) => planner.push(Step::Link { path, target })?,
            Err(_) if has_overlays && !sandbox.kind.has_user_namespace => planner.whole(&path)?,
            Err(_) => planner.place(path, 1, has_overlays)?,
        }
    }
    let steps = planner.steps;
    Ok(Plan { steps, own, hidden, volumes, shared_files })
}

struct OwnPaths {
    own: BTreeMap<PathBuf, Own>,
    /// Parents first.
    shown: Vec<PathBuf>,
    hidden: Vec<PathBuf>,
    volumes: Vec<SandboxVolume>,
    shared_files: BTreeMap<PathBuf, PathBuf>,
}

fn own_paths(host: &Host, sandbox: &Sandbox) -> io::Result<OwnPaths> {
    let mut own: BTreeMap<PathBuf, Own> = BTreeMap::new();
    for (path, mode) in OWN_DIRS {
        own.insert(path.into(), Own::Private { mode });
    }
    add_parents(host, &mut own, Path::new("/var/tmp"));
    let mut shown = Vec::new();
    let mut hidden = Vec::new();
    for (path, visibility) in visibilities(host, sandbox)? {
        match visibility {
            Visibility::Shown if is_private(&own, &path) => {
                add_parents(host, &mut own, &path);
                let mode = host.mode(&path).filter(|_| !host.at(&path).is_symlink());
                own.insert(path.clone(), mode.map_or(Own::ShownLink, |mode| Own::Shown { mode }));
                shown.push(path);
            }
            Visibility::Hidden if !is_private(&own, &path) => {
                add_parents(host, &mut own, &path);
                // A parent that cannot be listed has become private.
                if !is_private(&own, &path) {
                    own.insert(path.clone(), Own::Absent);
                    hidden.push(path);
                }
            }
            Visibility::Shown | Visibility::Hidden => {}
        }
    }
    let state_dirs = STATE_DIRS.iter().map(Path::new).filter(|path| host.mode(path).is_some());
    let wanted = sandbox.writable.iter().map(PathBuf::as_path).chain(state_dirs).chain([Path::new(RUN_DIR)]);
    for path in wanted {
        let path = resolve(host, &own, path);
        let kind = own_dir(host, &own, &path);
        add(host, &mut own, &path, kind);
    }
    let mut volumes = sandbox.volumes.clone();
    for volume in &mut volumes {
        let kind = if volume.is_file {
            volume.target = resolve_file(host, &own, &volume.target);
            Own::File { content: String::new() }
        } else {
            volume.target = resolve(host, &own, &volume.target);
            own_dir(host, &own, &volume.target)
        };
        add(host, &mut own, &volume.target, kind);
    }
    volumes.sort_by(|a, b| a.target.cmp(&b.target));
    for (path, content) in &sandbox.files {
        let path = resolve_file(host, &own, path);
        add(host, &mut own, &path, Own::File { content: content.clone() });
    }
    let mut shared_files = BTreeMap::new();
    for (path, source) in &sandbox.shared_files {
        let path = resolve_file(host, &own, path);
        add(host, &mut own, &path, Own::File { content: String::new() });
        shared_files.insert(path, source.clone());
    }
    Ok(OwnPaths { own, shown, hidden, volumes, shared_files })
}

#[derive(Clone, Copy)]
enum Visibility {
    Shown,
    Hidden,
}

/// The paths of the host that are shown or hidden, parents first, and with no link above them.
fn visibilities(host: &Host, sandbox: &Sandbox) -> io::Result<BTreeMap<PathBuf, Visibility>> {
    let nothing = BTreeMap::new();
    let show = |all: &mut BTreeMap<PathBuf, Visibility>, dir: &Path| {
        let Followed { path, links } = follow(host, &nothing, dir);
        if host.mode(&path).is_some() && path != Path::new("/") {
            all.extend(links.into_iter().chain([path]).map(|path| (path, Visibility::Shown)));
        }
    };
    let hide = |all: &mut BTreeMap<PathBuf, Visibility>, path: &Path| {
        let path = resolve(host, &nothing, path);
        // A missing path is hidden at its first missing part, so that no directories appear on the way to it.
        let is_missing = |path: &&Path| fs::symlink_metadata(host.at(path)).is_err();
        let path = path.ancestors().take_while(is_missing).last().unwrap_or(&path);
        // Nothing can appear below a file, such as `/dev/null/config`.
        if path.parent().is_some_and(|parent| host.mode(parent).is_some()) {
            all.insert(path.to_owned(), Visibility::Hidden);
        }
    };
    let mut all = BTreeMap::new();
    for link in machine::LINKS.map(Path::new).into_iter().filter(|link| host.at(link).is_symlink()) {
        all.insert(link.to_owned(), Visibility::Shown);
    }
    // Of two entries for one path, the later one counts.
    machine::SHOWN.iter().for_each(|dir| show(&mut all, Path::new(dir)));
    machine::private_paths(&host.root)?.iter().for_each(|path| hide(&mut all, path));
    sandbox.shown.iter().for_each(|dir| show(&mut all, dir));
    sandbox.hidden.iter().for_each(|path| hide(&mut all, path));
    Ok(all)
}

/// A link of the host in the file's place is replaced, not followed.
pub(super) fn resolve_file(host: &Host, own: &BTreeMap<PathBuf, Own>, path: &Path) -> PathBuf {
    let parent = resolve(host, own, path.parent().unwrap_or(Path::new("/")));
    path.file_name().map_or_else(|| parent.clone(), |name| parent.join(name))
}

/// Whether nothing of the host is seen at a path. The nearest directory above it decides.
fn is_private(own: &BTreeMap<PathBuf, Own>, path: &Path) -> bool {
    let decision = path.ancestors().find_map(|above| match own.get(above)? {
        Own::Private { .. } | Own::Absent => Some(true),
        Own::Shown { .. } | Own::ShownLink => Some(false),
        Own::Merged { .. } | Own::File { .. } => None,
    });
    decision.unwrap_or(false)
}

/// A directory of the container's own, with the files that it may see of the host's.
fn own_dir(host: &Host, own: &BTreeMap<PathBuf, Own>, path: &Path) -> Own {
    match host.mode(path).filter(|_| !is_private(own, path)) {
        Some(mode) if host.can_list(path) => Own::Merged { mode },
        Some(mode) => Own::Private { mode },
        None => Own::Merged { mode: 0o755 },
    }
}

/// Adds a file or directory of the container's own, and its parent directories. Existing entries stay.
fn add(host: &Host, own: &mut BTreeMap<PathBuf, Own>, path: &Path, kind: Own) {
    add_parents(host, own, path);
    if path != Path::new("/") {
        insert(own, path, kind);
    }
}

fn add_parents(host: &Host, own: &mut BTreeMap<PathBuf, Own>, path: &Path) {
    for above in path.ancestors().skip(1).filter(|above| *above != Path::new("/")) {
        let kind = own_dir(host, own, above);
        insert(own, above, kind);
    }
}

/// An existing entry stays, unless it is absent. The one that takes its place shows nothing of the host either.
fn insert(own: &mut BTreeMap<PathBuf, Own>, path: &Path, kind: Own) {
    let kind = match (own.get(path), kind) {
        (Some(Own::Absent), Own::Merged { mode }) => Own::Private { mode },
        (None | Some(Own::Absent), kind) => kind,
        (Some(_), _) => return,
    };
    own.insert(path.to_owned(), kind);
}

/// Where a path leads once the host's symbolic links are followed as far as the sandbox will have them.
pub(super) fn resolve(host: &Host, own: &BTreeMap<PathBuf, Own>, path: &Path) -> PathBuf {
    follow(host, own, path).path
}

/// The end of a path, and the links on the way to it.
struct Followed {
    path: PathBuf,
    links: Vec<PathBuf>,
}

fn follow(host: &Host, own: &BTreeMap<PathBuf, Own>, path: &Path) -> Followed {
    let parts = |path: &Path| path.components().map(|part| part.as_os_str().to_owned()).collect::<VecDeque<OsString>>();
    let mut todo = parts(path);
    let mut resolved = PathBuf::from("/");
    let mut links = Vec::new();
    while let Some(part) = todo.pop_front() {
        match Path::new(&part).components().next() {
            Some(Component::Normal(name)) => resolved.push(name),
            Some(Component::RootDir) => {
                resolved = PathBuf::from("/");
                continue;
            }
            Some(Component::ParentDir) => {
                resolved.pop();
                continue;
            }
            Some(Component::CurDir | Component::Prefix(_)) | None => continue,
        }
        if is_private(own, &resolved) {
            continue;
        }
        if let Ok(target) = fs::read_link(host.at(&resolved)) {
            links.push(resolved.clone());
            resolved.pop();
            // The link is dropped, and not kept: the kernel would follow it out of the root.
            if links.len() > LINKS_MAX {
                continue;
            }
            for part in parts(&target).into_iter().rev() {
                todo.push_front(part);
            }
        }
    }
    Followed { path: resolved, links }
}

struct Planner<'a> {
    host: &'a Host,
    own: &'a BTreeMap<PathBuf, Own>,
    steps: Vec<Step>,
}

impl Planner<'_> {
    fn push(&mut self, step: Step) -> io::Result<()> {
        if STEPS_MAX <= self.steps.len() {
            return Err(io::Error::other(format!("the root would take more than {STEPS_MAX} mounts")));
        }
        self.steps.push(step);
        Ok(())
    }

    /// The directories above a path. Without overlays, they are made only here.
    fn add_parents(&mut self, path: &Path) -> io::Result<()> {
        for (above, own) in self.own.iter().filter(|(above, _)| path.starts_with(above) && above.parent().is_some()) {
            if let Own::Merged { mode } | Own::Private { mode } = *own {
                self.push(Step::Dir { path: above.clone(), mode })?;
            }
        }
        Ok(())
    }

    /// One overlay over a whole directory. It does not show the mounts below it, so each of them gets an overlay of its own.
    fn whole(&mut self, dir: &Path) -> io::Result<()> {
        self.push(Step::Overlay { path: dir.to_owned(), is_over_host: true })?;
        let host = self.host;
        for mount in host.mounts.iter().filter(|mount| mount.path != dir && mount.path.starts_with(dir)) {
            let is_wanted = !PSEUDO_FILE_SYSTEMS.contains(&mount.file_system.as_str());
            let is_shared = mount.path.iter().any(|part| part == SHARED_DIR_NAME);
            if !is_wanted || is_shared || is_private(self.own, &mount.path) {
                continue;
            }
            match fs::metadata(host.at(&mount.path)) {
                Ok(metadata) if metadata.is_dir() => {
                    self.push(Step::Overlay { path: mount.path.clone(), is_over_host: true })?;
                }
                Ok(_) if self.own.contains_key(&mount.path) => {}
                Ok(_) => self.push(Step::Bind { path: mount.path.clone(), is_dir: false })?,
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// The entries of a directory one by one, each as it can be had.
    fn split(&mut self, dir: &Path, depth: usize, has_overlays: bool) -> io::Result<()> {
        let mut entries: Vec<fs::DirEntry> = match fs::read_dir(self.host.at(dir)) {
            Ok(entries) => entries.flatten().collect(),
            // Not to be seen by the agent's user, so not by the container.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
            Err(error) => return Err(error),
        };
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            let path = dir.join(entry.file_name());
            let Ok(kind) = entry.file_type() else { continue };
            if matches!(self.own.get(&path), Some(Own::Private { .. } | Own::File { .. } | Own::Absent)) {
                continue;
            }
            if kind.is_dir() {
                self.place(path, depth + 1, has_overlays)?;
            } else if kind.is_file() {
                self.push(Step::Bind { path, is_dir: false })?;
            } else if kind.is_symlink() && !self.own.contains_key(&path) {
                let target = fs::read_link(entry.path())?;
                self.push(Step::Link { path, target })?;
            }
        }
        Ok(())
    }

    fn place(&mut self, path: PathBuf, depth: usize, has_overlays: bool) -> io::Result<()> {
        let has_own =
            self.own.iter().any(|(own_path, own)| own_path.starts_with(&path) && !matches!(own, Own::Shown { .. }));
        let has_mounts = self.host.has_mounts_below(&path);
        if has_overlays && !has_mounts {
            return self.push(Step::Overlay { path, is_over_host: true });
        }
        if !has_own && (!has_overlays || SPLIT_DEPTH_MAX < depth) {
            return self.push(Step::Bind { path, is_dir: true });
        }
        let mode = self.host.mode(&path).unwrap_or(0o755);
        self.push(Step::Dir { path: path.clone(), mode })?;
        self.split(&path, depth, has_overlays)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::super::SandboxKind;
    use super::*;

    fn host(dir: &Path, mounts: &[&str]) -> Host {
        for below in ["usr/bin", "usr/share/doc", "etc", "home/me/work", "tmp/secret", "var/tmp", "opt/n1"] {
            for path in Path::new(below).ancestors().map(|path| dir.join(path)) {
                fs::create_dir_all(&path).unwrap();
                fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
            }
        }
        for (path, mode) in [("etc/hosts", 0o644), ("etc/passwd", 0o644), ("etc/shadow", 0o640)] {
            fs::write(dir.join(path), "").unwrap();
            fs::set_permissions(dir.join(path), fs::Permissions::from_mode(mode)).unwrap();
        }
        symlink("usr/bin", dir.join("bin")).unwrap();
        symlink("/run", dir.join("var/run")).unwrap();
        let mount = |path: &&str| MountPoint { path: path.into(), file_system: "ext4".to_owned() };
        Host { root: dir.to_owned(), mounts: mounts.iter().map(mount).collect() }
    }

    fn sandbox(has_user_namespace: bool, root: RootKind) -> Sandbox {
        let volume = |target: &str| SandboxVolume {
            source: "/storage/v".into(),
            target: target.into(),
            ..SandboxVolume::default()
        };
        Sandbox {
            files: BTreeMap::from([("/etc/hosts".into(), "127.0.0.1 localhost\n".to_owned())]),
            volumes: vec![volume("/var/run/db"), volume("/usr/share/nginx/html")],
            shown: vec!["/opt".into()],
            hidden: vec!["/opt/n1".into(), "/tmp/secret".into()],
            ..Sandbox::new(SandboxKind { has_user_namespace, root }, "web-0".to_owned())
        }
    }

    fn overlays(plan: &Plan) -> Vec<&str> {
        let path = |step: &Step| match step {
            Step::Overlay { path, .. } => Some(path.clone()),
            Step::Bind { .. } | Step::Dir { .. } | Step::Link { .. } => None,
        };
        plan.steps.iter().filter_map(path).map(|path| &*path.to_str().unwrap().to_owned().leak()).collect()
    }

    #[test]
    fn root_gets_an_overlay_for_each_directory_that_is_shown_and_each_mount_in_it() {
        let dir = tempfile::tempdir().unwrap();
        let host = host(dir.path(), &["/", "/home", "/tmp/secret", "/usr/share/doc"]);
        let plan = plan(&host, &sandbox(false, RootKind::Overlay)).unwrap();
        assert_eq!(overlays(&plan), ["/", "/etc", "/opt", "/usr", "/usr/share/doc"]);
        assert_eq!(plan.steps[0], Step::Overlay { path: "/".into(), is_over_host: false });
        assert_eq!(plan.own[Path::new("/opt/n1")], Own::Absent);
        assert!(matches!(plan.own[Path::new("/usr/share/nginx/html")], Own::Merged { .. }));
        assert!(!plan.own.contains_key(Path::new("/tmp/secret")));
    }

    #[test]
    fn the_nearest_directory_that_is_shown_or_hidden_decides() {
        let dir = tempfile::tempdir().unwrap();
        let host = host(dir.path(), &["/"]);
        for below in ["opt/anna/bin", "opt/locked", "srv/tools", "etc/ssl/private", "usr/local/share/keys"] {
            fs::create_dir_all(dir.path().join(below)).unwrap();
        }
        for below in ["opt/locked", "etc/ssl/private", "usr/local/share/keys"] {
            fs::set_permissions(dir.path().join(below), fs::Permissions::from_mode(0o710)).unwrap();
        }
        symlink("/srv/tools", dir.path().join("home/me/tools")).unwrap();
        let shown = ["/opt", "/opt/anna/bin", "/home/me/tools", "/home/me/work"].map(PathBuf::from).into();
        let hidden = ["/opt/anna", "/home/me/work/.holdfast"].map(PathBuf::from).into();
        let plan = plan(&host, &Sandbox { shown, hidden, ..sandbox(false, RootKind::Overlay) }).unwrap();
        for (path, is_shown) in [
            ("/usr/bin/sh", true),
            ("/etc/passwd", true),
            ("/etc/shadow", false),
            ("/etc/ssl/private/key", false),
            ("/usr/src/app/.env", false),
            ("/usr/local/share/keys/key", false),
            ("/opt/locked/.env", false),
            ("/opt/anna/.env", false),
            ("/opt/anna/bin/tool", true),
            ("/home/me/.env", false),
            ("/home/me/tools", true),
            ("/home/me/work/note", true),
            ("/home/me/work/.holdfast/kubeconfig", false),
            ("/srv/tools/tool", true),
            ("/srv/data", false),
            ("/var/lib/postgresql", false),
            ("/run/secrets", false),
        ] {
            assert_eq!(!is_private(&plan.own, Path::new(path)), is_shown, "{path}");
        }
    }

    #[test]
    fn a_hidden_path_shows_nothing_of_the_host_if_it_is_missing_or_a_link_or_in_use() {
        let dir = tempfile::tempdir().unwrap();
        let host = host(dir.path(), &["/"]);
        symlink("/opt/n1", dir.path().join("home/me/.kube")).unwrap();
        let hidden = ["/home/me/.kube", "/opt/missing/data", "/etc/passwd/key", "/usr/share", "/etc/hosts", "/"];
        let sandbox = Sandbox { hidden: hidden.map(PathBuf::from).into(), ..sandbox(false, RootKind::Overlay) };
        let plan = plan(&host, &sandbox).unwrap();
        let own = |path: &str| plan.own.get(Path::new(path));
        assert_eq!([own("/opt/n1"), own("/opt/missing")], [Some(&Own::Absent); 2]);
        assert_eq!([own("/opt/missing/data"), own("/etc/passwd")], [None; 2]);
        assert!(matches!(own("/usr/share"), Some(Own::Private { .. })), "a volume is mounted below it");
        assert!(matches!(own("/etc/hosts"), Some(Own::File { content }) if !content.is_empty()));
    }

    #[test]
    fn a_user_gets_an_overlay_for_each_directory_without_mounts() {
        let dir = tempfile::tempdir().unwrap();
        let host = host(dir.path(), &["/", "/usr/share/doc", "/tmp"]);
        let plan = plan(&host, &sandbox(true, RootKind::Overlay)).unwrap();
        assert_eq!(overlays(&plan), ["/", "/etc", "/opt", "/usr/bin", "/usr/share/doc"]);
        assert!(plan.steps.contains(&Step::Link { path: "/bin".into(), target: "usr/bin".into() }));
        let mode = host.mode(Path::new("/usr/share")).unwrap();
        assert!(plan.steps.contains(&Step::Dir { path: "/usr/share".into(), mode }));
    }

    #[test]
    fn without_overlays_only_what_has_something_of_its_own_is_taken_apart() {
        let dir = tempfile::tempdir().unwrap();
        let host = host(dir.path(), &["/"]);
        let plan = plan(&host, &sandbox(true, RootKind::Bind)).unwrap();
        let bound: Vec<_> = plan
            .steps
            .iter()
            .filter_map(|step| if let Step::Bind { path, .. } = step { path.to_str() } else { None })
            .collect();
        assert_eq!(bound, ["/etc/passwd", "/usr/bin", "/usr/share/doc"]);
    }

    #[test]
    fn links_are_followed_until_something_of_its_own_begins() {
        let dir = tempfile::tempdir().unwrap();
        let host = host(dir.path(), &["/"]);
        fs::create_dir(dir.path().join("run")).unwrap();
        symlink("/etc", dir.path().join("run/db")).unwrap();
        let plan = plan(&host, &sandbox(false, RootKind::Overlay)).unwrap();
        let targets: Vec<_> = plan.volumes.iter().map(|volume| volume.target.to_str().unwrap()).collect();
        assert_eq!(targets, ["/run/db", "/usr/share/nginx/html"]);
    }
}
