//! A pod without an image sees the home of the cluster's owner, but neither credentials nor other clusters. All files are made up.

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
const CREDENTIALS: [&str; 11] = [
    ".kube/config",
    ".ssh/id_ed25519",
    ".gnupg/private-keys-v1.d/key",
    ".docker/config.json",
    ".aws/credentials",
    ".config/gcloud/credentials.db",
    ".netrc",
    "work/kubeconfig",
    "work/token",
    "work/cloud.json",
    "images/pulled/layers/private/file",
];

/// A home directory with credentials, a note and two programs.
struct Home(tempfile::TempDir);

impl Home {
    fn new() -> Self {
        // Each pod has its own `/tmp`.
        let home = Self(tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a temporary directory"));
        for path in CREDENTIALS {
            home.write(path, MARKER);
        }
        home.write("work/note", "visible\n");
        for path in [".local/bin/greet", ".docker/bin/wave"] {
            home.write(path, "#!/bin/sh\necho hello\n");
            fs::set_permissions(home.path(path), Permissions::from_mode(0o755)).expect("the file is ours");
        }
        home
    }

    fn path(&self, below: &str) -> PathBuf {
        self.0.path().join(below)
    }

    fn write(&self, below: &str, text: &str) {
        fs::create_dir_all(self.path(below).parent().expect("it is in the home")).expect("the home is ours");
        fs::write(self.path(below), text).expect("the home is ours");
    }

    /// Starts a cluster as the user of this home, after a line of the shell in a mount namespace of its own if there is one.
    fn up(&self, cluster: &Cluster, mounting: Option<&str>) {
        let mut command = Command::new(if mounting.is_some() { "unshare" } else { PRESENT });
        if let Some(line) = mounting {
            command.args(["-m", "sh", "-ec", &format!("{line}\nexec \"$0\" \"$@\""), PRESENT]);
        }
        command.args(["up", "--detach", "--runtime=sandbox", "--data-dir", &cluster.data_dir()]).args(SMALL);
        let programs = format!("{0}/.local/bin:{0}/.docker/bin", self.0.path().display());
        command.env("PATH", format!("{programs}:{}", std::env::var("PATH").expect("there is a PATH")));
        command.env("HOME", self.0.path()).env("KUBECONFIG", self.path("work/kubeconfig"));
        command.env("GOOGLE_APPLICATION_CREDENTIALS", self.path("work/cloud.json"));
        command.env("HOLDFAST_IMAGE_STORE", self.path("images"));
        let authority = access::Authority::generate().expect("there is randomness");
        let grant = access::Grant { role: access::Role::Admin, name: MARKER.to_owned(), number: 1, expires_at_s: 0 };
        self.write("work/token", &grant.sign(&authority.fingerprint(), authority.token_key()));
        command.env("HOLDFAST_TOKEN_FILE", self.path("work/token"));
        let said = Said::from(command.current_dir(cluster.working_dir()).output_in_time().expect("it starts"));
        assert_eq!(said.code, Some(0), "this test needs root or user namespaces: {said:#?}");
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

/// Checks that a pod finds the note and the programs of the home, and no credential.
#[track_caller]
fn assert_sees_no_credentials(cluster: &Cluster, pod: &str) {
    let script = format!("cd; cat work/note; greet; wave; grep -rlE '{MARKER}|PRIVATE KEY|hf1[.]' . 2>&1; true");
    assert_eq!(cluster.ok(&["exec", pod, "--", "sh", "-c", &script]), "visible\nhello\nhello\n", "{pod}");
}

#[test]
#[ignore = "needs root or user namespaces"]
fn a_pod_runs_the_programs_of_a_home_and_sees_neither_credentials_nor_other_clusters() {
    let home = Home::new();
    let cluster = Cluster::prepared(&[]);
    home.up(&cluster, None);
    let other = Other::up(&cluster, &home.path("work/other"));
    assert!(home.path("work/other/kubeconfig").exists());
    start_pod(&cluster, "first", json!({"containers": [{}]}));
    assert_sees_no_credentials(&cluster, "first");
    for path in [".azure/tokens.json", ".kube/later", ".git-credentials"] {
        home.write(path, MARKER);
    }
    assert_sees_no_credentials(&cluster, "first");

    // The other cluster stays hidden after it has stopped. A pod may use the hidden paths for its own files.
    cluster.ok(&["down", "--data-dir", &other.1]);
    cluster.ok(&["create", "secret", "generic", "own", "--from-literal=config=mine"]);
    let mounts = json!([{"name": "own", "mountPath": home.path(".kube/config"), "subPath": "config"}]);
    let spec = json!({"containers": [{"workingDir": home.path(".ssh"), "volumeMounts": mounts}],
        "volumes": [{"name": "own", "secret": {"secretName": "own"}}]});
    start_pod(&cluster, "second", spec);
    let script = "mkdir ~/.aws && ls -A . ~/.aws | grep -c id_; cat ~/.kube/config";
    assert_eq!(cluster.ok(&["exec", "second", "--", "sh", "-c", script]), "0\nmine");
    assert_sees_no_credentials(&cluster, "second");
}

#[test]
#[ignore = "needs root"]
fn credentials_are_hidden_in_a_home_that_cannot_carry_an_overlay() {
    needs::root();
    let home = Home::new();
    let cluster = Cluster::prepared(&[]);
    // The kernel stacks no third overlay.
    let mounting = "mkdir base empty one; mount -t tmpfs tmpfs base; mount -t tmpfs tmpfs empty; cp -a \"$HOME\"/. base
        mount -t overlay -o lowerdir=base:empty one one; mount -t overlay -o lowerdir=one:empty two \"$HOME\"";
    home.up(&cluster, Some(mounting));
    start_pod(&cluster, "first", json!({"containers": [{}]}));
    assert_ne!(
        cluster.run(&["exec", "first", "--", "sh", "-c", "touch ~/new"]).code,
        Some(0),
        "the home has an overlay"
    );
    assert_sees_no_credentials(&cluster, "first");
}

#[test]
#[ignore = "needs root"]
fn a_directory_with_hidden_files_keeps_its_owner() {
    needs::root();
    let home = Home::new();
    chown(home.path("work"), Some(STRANGER), Some(STRANGER)).unwrap();
    let cluster = Cluster::prepared(&[]);
    home.up(&cluster, None);
    start_pod(&cluster, "first", json!({"containers": [{}]}));
    assert_eq!(cluster.ok(&["exec", "first", "--", "sh", "-c", "stat -c %u ~/work"]), format!("{STRANGER}\n"));
}
