//! A cluster with the mock driver. A violation that the driver has recorded fails the test at its end.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags};
use serde_json::{Value, json};

use super::disk::Disk;
use super::{CLASS, DRIVER, apply, replace_class, wait_shown};
use crate::harness::Cluster;
use crate::needs;
use crate::other_kinds::{ok, run};
use crate::sandbox::sandboxes_with;

/// The most volumes at one time.
const DISKS: u32 = 4;

/// The behaviour of a method of the driver.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// All calls fail with the message "the array is offline".
    Fail,
    /// All calls fail with `INVALID_ARGUMENT`.
    Reject,
    /// The next call hangs before its effect.
    HangBefore,
    /// The next call hangs after its effect.
    HangAfter,
}

pub(super) struct Mock {
    pub(super) cluster: Cluster,
    /// The storage system, outside of the cluster's data directory.
    backend: PathBuf,
    pub(super) nodes: Vec<String>,
}

impl Mock {
    /// Returns once the driver has registered on all nodes.
    pub(super) fn up(node_count: u32, flags: &[&str]) -> Self {
        let mock = Self::without_driver(node_count, flags);
        replace_class(&mock.cluster, "");
        mock.install();
        mock
    }

    /// Starts two nodes whose storage system has one volume, on a real disk.
    pub(super) fn up_with_disk(flags: &[&str]) -> (Self, Disk) {
        let mock = Self::without_driver(2, flags);
        // A container has only the devices that exist when it starts.
        let disk = Disk::create(&mock.cluster.working_dir().join("disk.img"), &mock.nodes);
        mock.write("devices.json", &json!(disk.devices).to_string());
        ok(&mock.cluster, "delete storageclass csi-fs-sc");
        apply(&mock.cluster, &CLASS.replace("tmpfs", "ext4"));
        mock.install();
        (mock, disk)
    }

    fn without_driver(node_count: u32, flags: &[&str]) -> Self {
        needs::root();
        let imports = format!("{} -c 'import grpc, google.protobuf'", needs::PYTHON);
        needs::success_of(&imports, "python3-grpcio and python3-protobuf");
        let agents = format!("--nodes={node_count}");
        let cluster = sandboxes_with(&[&["--servers=1", agents.as_str(), "--allow-privileged"][..], flags].concat());
        let backend = cluster.working_dir().join("backend");
        let mock = Self { cluster, backend, nodes: (1..=node_count).map(|number| format!("n{number}")).collect() };
        mount_memory(&mock.backend);
        for disk in 0..DISKS {
            mount_memory(&mock.backend.join(format!("disks/{disk}")));
        }
        mock.write("volumes.json", "{}");
        mock.write("devices.json", "{}");
        mock.write("log", "");
        for node in &mock.nodes {
            mock.connect(node);
        }
        mock
    }

    /// Mounts the storage system in the host paths of a node. Each boot needs that again.
    pub(super) fn connect(&self, node: &str) {
        let tree = self.cluster.path(&format!("{node}/host-paths"));
        self.cluster
            .wait("the agent shares its host paths", || mounts(&tree).iter().any(|line| line.contains(" shared:")));
        let target = tree.join("mock/backend");
        fs::create_dir_all(&target).expect("root can write there");
        rustix::mount::mount_bind_recursive(&self.backend, &target).expect("root can mount");
    }

    pub(super) fn install(&self) {
        let programs = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "programs", "namespace": "kube-system"},
            "data": {
                "backend.py": include_str!("backend.py"),
                "controller.py": include_str!("controller.py"),
                "node.py": include_str!("node.py"),
                "registrar.py": include_str!("registrar.py"),
                "sidecars.py": include_str!("sidecars.py"),
                "wire.py": include_str!("wire.py"),
            },
        });
        self.cluster.apply(&self.cluster.file("programs.json", &programs.to_string()));
        apply(&self.cluster, include_str!("driver.yaml"));
        for node in &self.nodes {
            wait_shown(&self.cluster, &format!("get csinode {node} -o json"), DRIVER);
        }
    }

    /// The first pod of the driver, or null.
    pub(super) fn driver_pod(&self) -> Value {
        let text = ok(&self.cluster, "get pods -n kube-system -l app=driver -o json");
        serde_json::from_str::<Value>(&text).expect("JSON on standard output")["items"][0].clone()
    }

    pub(super) fn inject(&self, method: &str, fault: Fault) {
        let word = match fault {
            Fault::Fail => "fail",
            Fault::Reject => "reject",
            Fault::HangBefore => "before",
            Fault::HangAfter => "after",
        };
        self.write(method, word);
    }

    /// From now on, a call overtakes a running one for its volume.
    pub(super) fn never_abort(&self) {
        self.write("never-aborts", "");
    }

    pub(super) fn end_failure(&self, method: &str) {
        self.remove(method);
    }

    #[track_caller]
    pub(super) fn wait_for_hang(&self, method: &str) {
        self.cluster.wait(&format!("{method} hangs"), || self.backend.join(format!("{method}.hangs")).exists());
    }

    pub(super) fn end_hang(&self, method: &str) {
        self.remove(&format!("{method}.hangs"));
    }

    /// During `work`, it is no violation to detach a volume that this node has staged.
    pub(super) fn during_exit(&self, node: &str, work: impl FnOnce()) {
        let marker = format!("{node}.exit");
        self.write(&marker, "");
        work();
        self.remove(&marker);
    }

    /// How often the log of the driver has this text.
    pub(super) fn count(&self, text: &str) -> usize {
        self.read("log").matches(text).count()
    }

    /// The number of staged and published volumes on a node.
    pub(super) fn mount_count(&self, node: &str) -> usize {
        mounts(&self.cluster.path(&format!("{node}/host-paths/var/lib/kubelet"))).len()
    }

    /// Waits until the default namespace has no pods. By then, their mounts must be gone.
    #[track_caller]
    pub(super) fn wait_for_no_pods(&self) {
        self.cluster.wait("the pods are gone", || self.cluster.list("pods").is_empty());
        for node in &self.nodes {
            assert_eq!(self.mount_count(node), 0, "mounts on {node}");
        }
    }

    /// Deletes all claims, and checks that nothing is left of their volumes.
    #[track_caller]
    pub(super) fn delete_claims(&self) {
        let cluster = &self.cluster;
        ok(cluster, "delete pvc --all --wait=false");
        cluster.wait("the volumes are gone", || cluster.list("pvc").is_empty() && cluster.list("pv").is_empty());
        assert_eq!(self.read("volumes.json"), "{}");
        let staging = format!("host-paths/var/lib/kubelet/plugins/kubernetes.io/csi/{DRIVER}");
        for node in &self.nodes {
            for dir in ["csi-volumes", "host-paths/var/lib/kubelet/pods", staging.as_str()] {
                let left: Vec<_> = fs::read_dir(cluster.path(node).join(dir)).into_iter().flatten().collect();
                assert!(left.is_empty(), "{left:?}");
            }
        }
    }

    /// A file of the storage system; empty if it is missing.
    pub(super) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.backend.join(name)).unwrap_or_default()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.backend.join(name), text).expect("the storage system is writable");
    }

    fn remove(&self, name: &str) {
        fs::remove_file(self.backend.join(name)).expect("the marker exists");
    }

    #[expect(clippy::print_stderr, reason = "the output of a failed test")]
    fn print_logs(&self) {
        eprintln!("the log of the mock driver:\n{}", self.read("log"));
        for line in [
            "get pods -A -o wide",
            "logs -n kube-system -l app=sidecars",
            "logs -n kube-system -l app=driver -c driver",
            "logs -n kube-system -l app=driver -c registrar",
        ] {
            let said = run(&self.cluster, line);
            eprintln!("{line}:\n{}{}", said.stdout, said.stderr);
        }
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print_logs();
        }
        let log = self.read("log");
        // The nodes keep their own mounts of it until `down`.
        let unmounted = rustix::mount::unmount(&self.backend, UnmountFlags::DETACH);
        if !std::thread::panicking() {
            unmounted.expect("the storage system was mounted");
            assert!(!log.contains("VIOLATION"), "{log}");
        }
    }
}

/// The mount is private, so it stays when a node unmounts its copy.
fn mount_memory(path: &Path) {
    fs::create_dir_all(path).expect("the test's directory is writable");
    rustix::mount::mount("mock", path, "tmpfs", MountFlags::empty(), c"mode=755").expect("root can mount");
    rustix::mount::mount_change(path, MountPropagationFlags::PRIVATE).expect("it is a mount");
}

/// The kernel's lines about the mounts at and below a directory.
pub(super) fn mounts(dir: &Path) -> Vec<String> {
    let dir = dir.display().to_string();
    let all = fs::read_to_string("/proc/self/mountinfo").expect("the kernel lists mounts");
    all.lines().filter(|line| line.contains(&dir)).map(str::to_owned).collect()
}
