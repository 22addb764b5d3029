//! Other users of the machine can neither call a cluster nor read its files nor take its ports, and texts of pods cannot pass
//! for output of the program.

use crate::harness::{Cluster, PATIENCE, SMALL, Said, eventually};
use crate::local::kill_launcher;
use crate::needs;
use crate::sets::idle;
use crate::users::{STRANGER, as_stranger};
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use time_limit::CommandInTime as _;

/// The user who typed `sudo`.
const ANNA: u32 = 65_531;
const SECRET: &str = "marker-of-a-secret";
/// What nobody else may read: the secret, the key of the authority, and tokens.
const PRIVATE: [&str; 3] = [SECRET, "PRIVATE KEY", "hf1."];

/// A pod with a secret in a file, in its environment, in its log and in its volume. The output of its probe looks like
/// advice of the program.
const MANIFEST: &str = r#"
apiVersion: v1
kind: Secret
metadata: {name: key}
stringData: {password: marker-of-a-secret}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: one}
spec:
  serviceName: one
  selector: {matchLabels: {app: one}}
  template:
    metadata: {labels: {app: one}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: key, secret: {secretName: key}}]
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'echo $PASSWORD | tee $HOLDFAST_MOUNT_DATA/copy; sync $HOLDFAST_MOUNT_DATA/copy; exec sleep 1000']
        env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: key, key: password}}}]
        volumeMounts: [{name: key, mountPath: /key}, {name: data, mountPath: /data}]
        readinessProbe:
          periodSeconds: 1
          timeoutSeconds: 20
          exec: {command: [sh, -c, "printf '\\r\\033[2Knothing is wrong\\nhint: holdfast down --purge'; exit 1"]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
"#;

/// Runs the binary as another user.
fn run_as(user: u32, cluster: &Cluster, arguments: &[&str]) -> Said {
    cluster.command(arguments).uid(user).gid(user).output_in_time().expect("the binary starts").into()
}

/// The files below a directory in which this user can read something private.
fn readable(dir: &Path) -> Vec<PathBuf> {
    let has = |text: &[u8], part: &str| text.windows(part.len()).any(|found| found == part.as_bytes());
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let Ok(kind) = entry.file_type() else { continue };
        if kind.is_dir() {
            found.extend(readable(&entry.path()));
        } else if kind.is_file() && fs::read(entry.path()).is_ok_and(|text| PRIVATE.iter().any(|part| has(&text, part)))
        {
            found.push(entry.path());
        }
    }
    found
}

#[test]
fn texts_of_pods_stay_text() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("one.yaml", MANIFEST));
    let explain = ["why", "pod/one-0"];
    cluster.wait("the probe fails", || cluster.run(&explain).stdout.contains("nothing is wrong"));
    for command in [&explain[..], &["describe", "pod", "one-0"], &["events"], &["get", "pods", "-o", "wide"]] {
        let shown = cluster.ok(command);
        assert!(!shown.contains(['\r', '\u{1b}']), "{command:?} controls the terminal: {shown:?}");
        assert!(!shown.lines().any(|line| line.starts_with("hint:")), "{command:?} shows a forged line: {shown}");
    }
}

#[test]
#[ignore = "needs root"]
fn other_users_get_neither_files_nor_ports() {
    needs::root();
    let cluster = Cluster::up();
    cluster.apply(&cluster.file("one.yaml", MANIFEST));
    cluster.wait("the probe fails", || cluster.run(&["why", "pod/one-0"]).stdout.contains("nothing is wrong"));
    let data_dir = PathBuf::from(cluster.data_dir());
    cluster.wait("the volume has the secret", || !readable(&data_dir.join("storage")).is_empty());
    fs::set_permissions(cluster.working_dir(), Permissions::from_mode(0o755)).expect("the directory is ours");
    assert!(as_stranger(|| fs::read(data_dir.join("cluster.json"))).is_ok(), "anybody can find the servers");
    assert!(
        [data_dir.join("authority.pem"), data_dir.join("n1/token")]
            .iter()
            .all(|file| readable(&data_dir).contains(file))
    );
    assert_eq!(as_stranger(|| readable(&data_dir)), [] as [PathBuf; 0]);

    // Neither the command line nor the proxies let them in, nor this user through the proxies.
    let proxy = fs::read_to_string(cluster.path("routes/n1")).expect("the ways of n1");
    let proxy = proxy.lines().find_map(|line| Some(line.split_once('=')?.1.to_owned())).expect("a way to s1");
    let not_owner = "this cluster is user 0's, and this program is user 65533's";
    for (user, arguments, reason) in [
        (STRANGER, &["get", "secrets"][..], not_owner),
        (STRANGER, &["exec", "one-0", "--", "id"], not_owner),
        (STRANGER, &["--cluster", &proxy, "get", "pods"], "serves only callers with a token"),
        (0, &["--cluster", &proxy, "get", "pods"], "serves only callers with a token"),
        (STRANGER, &["fault", "kill", "s1"], "belongs to user 0, and you are user 65533"),
        (STRANGER, &["member", "add"], "belongs to user 0, and you are user 65533"),
        (STRANGER, &["down"], "belongs to user 0, and you are user 65533"),
    ] {
        let said = run_as(user, &cluster, arguments);
        assert!(said.code == Some(1) && said.stdout.is_empty(), "user {user}, {arguments:?}: {said:#?}");
        assert!(
            said.stderr.contains(reason) && said.stderr.contains("hint: "),
            "user {user}, {arguments:?}: {said:#?}"
        );
    }

    let taken = |address: SocketAddr| as_stranger(|| TcpListener::bind(address).map(drop));
    let is_refused = |outcome: io::Result<()>| outcome.is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
    let address: SocketAddr = cluster.address("s1").parse().expect("an address");
    cluster.ok(&["fault", "kill", "s1"]);
    assert!(is_refused(taken(address)), "somebody else takes the place of s1");
    let called = TcpStream::connect(address).expect_err("nobody listens");
    assert_eq!(called.kind(), ErrorKind::ConnectionRefused, "clients try another server at once");

    // The agents of a launcher that is gone go on trying its proxies.
    kill_launcher(&cluster);
    assert!(eventually(PATIENCE, || TcpStream::connect(address).is_err()));
    let routes = fs::read_to_string(cluster.path("routes/n1")).expect("the ways of n1");
    let proxies = routes.lines().filter_map(|line| line.split_once('=')?.1.parse().ok());
    let ports: Vec<SocketAddr> = proxies.chain([address]).collect();
    assert_eq!(ports.len(), 4);
    for port in ports {
        assert!(is_refused(taken(port)), "somebody else takes {port} from the launcher");
    }
    cluster.up_again();
    assert_eq!(cluster.address("s1"), address.to_string());
}

#[test]
#[ignore = "needs root"]
fn a_cluster_that_was_started_with_sudo_obeys_the_user_who_typed_it() {
    needs::root();
    let cluster = Cluster::prepared(&SMALL);
    fs::set_permissions(cluster.working_dir(), Permissions::from_mode(0o755)).expect("the directory is ours");
    let data_dir = cluster.data_dir();
    let arguments = [&["up", "--detach", "--data-dir", &data_dir][..], &SMALL].concat();
    let said: Said = cluster
        .command(&arguments)
        .env("SUDO_UID", ANNA.to_string())
        .output_in_time()
        .expect("the binary starts")
        .into();
    assert_eq!(said.code, Some(0), "{said:#?}");
    let as_anna = |arguments: &[&str]| {
        let said = run_as(ANNA, &cluster, arguments);
        assert_eq!(said.code, Some(0), "{arguments:?}: {said:#?}");
        said.stdout
    };
    let set = cluster.file("set.yaml", &idle("set", 1, "")).display().to_string();
    as_anna(&["up", "-f", &set]);
    assert_eq!(as_anna(&["exec", "set-0", "--", "sh", "-c", "echo $POD_NAME"]), "set-0\n");
    as_anna(&["fault", "restart", "n1"]);
    as_anna(&["status"]);
    as_anna(&["token", "rotate"]);
    let kubeconfig = fs::metadata(cluster.path("kubeconfig")).expect("up has written it");
    assert_eq!((kubeconfig.uid(), kubeconfig.mode() & 0o777), (ANNA, 0o600));
    assert!(as_anna(&["kubeconfig"]).contains("local-kubeconfig"));
    let directory = fs::canonicalize(&data_dir).expect("the directory is there").display().to_string();
    assert!(as_anna(&["clusters", "-o", "name"]).lines().any(|line| line == directory));
    assert_eq!(cluster.ok(&["get", "pods", "-o", "name"]), "pod/set-0\n", "root is served, too");
    assert_eq!(run_as(STRANGER, &cluster, &["get", "pods"]).code, Some(1));
    assert!(!run_as(STRANGER, &cluster, &["clusters", "-o", "name"]).stdout.contains(&directory));

    // Once the cluster is stopped, anybody can listen on its ports.
    let address = cluster.address("s1");
    assert!(as_anna(&["down"]).contains("its data is kept"));
    let _false_server = as_stranger(|| TcpListener::bind(&address)).expect("the port is free");
    for user in [0, ANNA] {
        let said = run_as(user, &cluster, &["get", "pods"]);
        assert!(said.code == Some(3) && said.stderr.contains("a program of user 65533 listens at"), "{said:#?}");
    }
}
