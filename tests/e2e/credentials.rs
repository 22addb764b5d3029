//! A pod without an image sees the machine's programs and the directories of `--show`, and nobody's files. All files are made up.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, PRESENT, SMALL, Said};
use crate::needs;
use crate::users::STRANGER;

const MARKER: &str = "made-up-credential";

/// A directory with a program, and a home that has credentials and a program.
struct Files(tempfile::TempDir);

impl Files {
    fn new() -> Self {
        let files = Self(tempfile::tempdir().expect("a temporary directory"));
        for path in ["home/.kube/config", "home/project/.env"] {
            files.write(path, MARKER);
        }
        for path in ["bin/greet", "home/.local/bin/wave"] {
            files.write(path, "#!/bin/sh\necho hello\n");
            fs::set_permissions(files.path(path), Permissions::from_mode(0o755)).expect("the file is ours");
        }
        files
    }

    fn path(&self, below: &str) -> PathBuf {
        self.0.path().join(below)
    }

    fn write(&self, below: &str, text: &str) {
        fs::create_dir_all(self.path(below).parent().expect("it has a parent")).expect("the directory is ours");
        fs::write(self.path(below), text).expect("the directory is ours");
    }

    /// Starts a cluster as the user of the home, after a line of the shell in a mount namespace of its own if there is one.
    fn up(&self, cluster: &Cluster, shown: &[&str], mounting: Option<&str>) {
        let mut command = Command::new(if mounting.is_some() { "unshare" } else { PRESENT });
        if let Some(line) = mounting {
            command.args(["-m", "sh", "-ec", &format!("{line}\nexec \"$0\" \"$@\""), PRESENT]);
        }
        command.args(["up", "--detach", "--runtime=sandbox", "--data-dir", &cluster.data_dir()]).args(SMALL);
        command.args(shown.iter().map(|dir| format!("--show={}", self.path(dir).display())));
        let programs = format!("{0}/bin:{0}/home/.local/bin", self.0.path().display());
        command.env("PATH", format!("{programs}:{}", std::env::var("PATH").expect("there is a PATH")));
        command.env("HOME", self.path("home")).env("FILES", self.0.path());
        command.env("HOLDFAST_IMAGE_STORE", cluster.working_dir().join("images"));
        let said = Said::from(command.current_dir(cluster.working_dir()).output_in_time().expect("it starts"));
        assert_eq!(said.code, Some(0), "this test needs root or user namespaces: {said:#?}");
    }

    /// The output of the programs that a pod finds, and the files with credentials that it can read.
    fn seen_by(&self, cluster: &Cluster, pod: &str) -> String {
        let dir = self.0.path().display();
        let script = format!("exec 2>/dev/null; greet; wave; grep -rlE '{MARKER}|PRIVATE KEY|hf1[.]' '{dir}'; true");
        cluster.ok(&["exec", pod, "--", "sh", "-c", &script])
    }
}

/// A cluster in a directory that pods would see. It is removed when this is dropped.
struct Other<'a>(&'a Cluster, String);

impl<'a> Other<'a> {
    fn up(cluster: &'a Cluster, dir: &Path) -> Self {
        let other = Self(cluster, dir.display().to_string());
        cluster.ok(&[&["up", "--detach", "--data-dir", &other.1][..], &SMALL].concat());
        other
    }
}

impl Drop for Other<'_> {
    fn drop(&mut self) {
        let said = self.0.run(&["down", "--purge", "--data-dir", &self.1]);
        assert!(said.code == Some(0) || std::thread::panicking(), "{said:#?}");
    }
}

fn start_pod(cluster: &Cluster, name: &str, mut spec: serde_json::Value) {
    spec["containers"][0]["name"] = "main".into();
    spec["containers"][0]["image"] = "pause".into();
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
    cluster.apply(&cluster.file("pod.json", &pod.to_string()));
    cluster.wait_ready(&[name]);
}

#[test]
#[ignore = "needs root or user namespaces"]
fn a_pod_sees_no_home_and_no_other_cluster_even_in_a_directory_that_is_shown() {
    let files = Files::new();
    let cluster = Cluster::prepared(&[]);
    files.up(&cluster, &[], None);
    start_pod(&cluster, "first", json!({"containers": [{}]}));
    assert_eq!(files.seen_by(&cluster, "first"), "");
    let script = "find /home /root /srv /var -type f 2>/dev/null; true";
    assert_eq!(cluster.ok(&["exec", "first", "--", "sh", "-c", script]), "");

    cluster.ok(&["down"]);
    files.up(&cluster, &["", "home/.local/bin"], None);
    let other = Other::up(&cluster, &files.path("other"));
    assert!(files.path("other/kubeconfig").exists());
    start_pod(&cluster, "second", json!({"containers": [{}]}));
    files.write("home/later", MARKER);
    assert_eq!(files.seen_by(&cluster, "second"), "hello\nhello\n");

    // The other cluster stays hidden after it has stopped. A pod may use the hidden paths for its own files.
    cluster.ok(&["down", "--data-dir", &other.1]);
    cluster.ok(&["create", "secret", "generic", "own", "--from-literal=config=mine"]);
    let mounts = json!([{"name": "own", "mountPath": files.path("home/.kube/config"), "subPath": "config"}]);
    let spec = json!({"containers": [{"workingDir": files.path("home/project"), "volumeMounts": mounts}],
        "volumes": [{"name": "own", "secret": {"secretName": "own"}}]});
    start_pod(&cluster, "third", spec);
    assert_eq!(cluster.ok(&["exec", "third", "--", "sh", "-c", "mkdir ~/.aws && ls -A; cat ~/.kube/config"]), "mine");
    assert_eq!(files.seen_by(&cluster, "third"), "hello\nhello\n");
}

#[test]
#[ignore = "needs root"]
fn a_pod_of_root_sees_no_private_file_of_etc() {
    needs::root();
    let files = Files::new();
    let cluster = Cluster::prepared(&[]);
    let mounting = "mkdir -p upper/app work; echo public > upper/app/settings; (umask 077; echo private | tee upper/key > upper/app/key)
        mount -t overlay -o lowerdir=/etc,upperdir=upper,workdir=work etc /etc";
    files.up(&cluster, &[], Some(mounting));
    start_pod(&cluster, "first", json!({"containers": [{}]}));
    let script = "cat /etc/app/* /etc/key /etc/shadow 2>/dev/null; find /etc -type f ! -perm -o=r";
    assert_eq!(cluster.ok(&["exec", "first", "--", "sh", "-c", script]), "public\n");
    assert_eq!(cluster.ok(&["exec", "first", "--", "su", "-s", "/bin/sh", "-c", "id -un", "daemon"]), "daemon\n");
}

#[test]
#[ignore = "needs root"]
fn a_pod_sees_opt_only_with_host_programs() {
    needs::root();
    let dir = tempfile::tempdir_in("/opt").unwrap();
    fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
    let file = dir.path().join(".env").display().to_string();
    fs::write(&file, MARKER).unwrap();
    for (flag, expected) in [("--host-programs=false", ""), ("--host-programs", MARKER)] {
        let cluster = crate::sandbox::sandboxes_with(&[SMALL[0], SMALL[1], flag]);
        start_pod(&cluster, "first", json!({"containers": [{}]}));
        assert_eq!(
            cluster.ok(&["exec", "first", "--", "sh", "-c", &format!("cat {file} 2>/dev/null; true")]),
            expected
        );
    }
}

#[test]
#[ignore = "needs root"]
fn a_home_is_hidden_in_a_directory_that_cannot_carry_an_overlay() {
    needs::root();
    let files = Files::new();
    let cluster = Cluster::prepared(&[]);
    // The kernel stacks no third overlay.
    let mounting =
        "mkdir base empty one; mount -t tmpfs tmpfs base; mount -t tmpfs tmpfs empty; cp -a \"$FILES\"/. base
        mount -t overlay -o lowerdir=base:empty one one; mount -t overlay -o lowerdir=one:empty two \"$FILES\"";
    files.up(&cluster, &[""], Some(mounting));
    start_pod(&cluster, "first", json!({"containers": [{}]}));
    let touched = cluster.run(&["exec", "first", "--", "touch", &files.path("new").display().to_string()]);
    assert_ne!(touched.code, Some(0), "the directory has an overlay");
    assert_eq!(files.seen_by(&cluster, "first"), "hello\n");
}

#[test]
#[ignore = "needs root"]
fn a_directory_with_hidden_files_keeps_its_owner() {
    needs::root();
    let files = Files::new();
    files.write("work/other/key", "");
    chown(files.path("work"), Some(STRANGER), Some(STRANGER)).unwrap();
    let hide = format!("--agent-argument=--hide={}", files.path("work/other").display());
    let show = format!("--show={}", files.path("").display());
    let cluster = crate::sandbox::sandboxes_with(&[SMALL[0], SMALL[1], &hide, &show]);
    start_pod(&cluster, "first", json!({"containers": [{"workingDir": files.path("work")}]}));
    assert_eq!(cluster.ok(&["exec", "first", "--", "sh", "-c", "stat -c %u .; ls"]), format!("{STRANGER}\n"));
}
