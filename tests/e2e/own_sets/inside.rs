//! The inside of a pod: mounts, shared memory, termination messages, modes, and the output of `run -i`.

use std::io::Write as _;
use std::process::Stdio;
use time_limit::{ChildInTime as _, CommandInTime as _};

use super::*;
use crate::harness::{PRESENT, SMALL_WITHOUT_HOLDS, Said};

const NESTED: &str = "      containers:
      - name: main
        image: pause
        workingDir: /also/work
        volumeMounts:
        - {name: tls, mountPath: /etc/app/tls}
        - {name: settings, mountPath: /etc/app}
        - {name: settings, mountPath: /etc/hosts, subPath: mode}
        - {name: memory, mountPath: /dev/shm}
        - {name: memory, mountPath: /also}
      volumes:
      - {name: settings, configMap: {name: settings}}
      - {name: tls, secret: {secretName: tls}}
      - {name: memory, emptyDir: {medium: Memory, sizeLimit: 128Mi}}";

#[test]
#[ignore = "needs root and user namespaces"]
fn volumes_lie_below_volumes_and_below_dev_and_over_the_files_of_the_node() {
    as_user_and_root(&SMALL_WITHOUT_HOLDS, |cluster| {
        ok(cluster, "create configmap settings --from-literal mode=one");
        ok(cluster, "create secret generic tls --from-literal key=secret");
        apply(cluster, &set("db", 1, NESTED));
        cluster.wait_ready(&["db-0"]);
        let script =
            "touch /dev/shm/segment; ls /also; cat /etc/hosts; touch /etc/app/new 2>/dev/null || echo ' read-only'";
        assert_eq!(sh(cluster, "db-0", script), "segment\nwork\none read-only");
        ok(cluster, r#"patch configmap settings -p {"data":{"mode":"two"}}"#);
        cluster.wait("the config map has changed", || sh(cluster, "db-0", "cat /etc/app/mode") == "two");
        assert_eq!(sh(cluster, "db-0", "cat /etc/app/tls/key"), "secret");
    });
}

#[test]
#[ignore = "needs root and user namespaces"]
fn containers_of_a_pod_share_their_memory_and_keep_their_lines_in_the_hosts_file() {
    const POD: &str = "      dnsConfig: {options: [{name: ndots, value: '2'}]}
      initContainers: [{name: first, image: busybox, command: [sh, -c, 'echo early > /dev/shm/file']}]
      containers: [{name: main, image: pause}, {name: other, image: pause}]";
    as_user_and_root(&SMALL_WITHOUT_HOLDS, |cluster| {
        apply(cluster, &(set("db", 1, POD) + "\n---\n" + &set("apart", 1, POD)));
        cluster.wait_ready(&["db-0", "apart-0"]);
        let in_other =
            |script| cluster.ok(&["exec", "db-0", "-c", "other", "--", "sh", "-c", script]).trim_end().to_owned();
        sh(cluster, "db-0", "echo late >> /dev/shm/file; echo '192.0.2.1 own-name' >> /etc/hosts");
        assert_eq!(
            [in_other("cat /dev/shm/file"), sh(cluster, "apart-0", "cat /dev/shm/file")],
            ["early\nlate", "early"]
        );
        for (namespace, is_shared) in [("readlink /proc/self/ns/ipc", true), ("readlink /proc/self/ns/pid", false)] {
            assert_eq!(in_other(namespace) == sh(cluster, "db-0", namespace), is_shared, "{namespace}");
        }
        assert_eq!(in_other("grep options /etc/resolv.conf"), "options ndots:2");

        apply(cluster, "{apiVersion: v1, kind: Service, metadata: {name: later}, spec: {ports: [{port: 7000}]}}");
        cluster.wait("the service has its line", || in_other("cat /etc/hosts").contains("later.default"));
        assert_eq!(in_other("grep own-name /etc/hosts"), "192.0.2.1 own-name");
    });
}

#[test]
#[ignore = "needs root"]
fn another_user_reads_and_writes_its_files_whatever_the_umask_of_the_cluster() {
    const POD: &str = "      securityContext: {runAsUser: 1000, runAsGroup: 1000}
      containers: [{name: main, image: pause, volumeMounts: [{name: data, mountPath: /data}, {name: settings, mountPath: /etc/app}]}]
      volumes: [{name: settings, configMap: {name: settings, items: [{key: mode, path: deep/mode}]}}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}}]";
    needs::root();
    let cluster = Cluster::prepared(&[]);
    let mut up = Command::new("sh");
    up.args(["-c", r#"umask 077; exec "$0" up --detach "$@""#, PRESENT, "--data-dir", &cluster.data_dir()])
        .args(SMALL_WITHOUT_HOLDS);
    assert!(up.output_in_time().expect("sh starts").status.success());
    ok(&cluster, "create configmap settings --from-literal mode=one");
    apply(&cluster, &set("db", 1, POD));
    cluster.wait_ready(&["db-0"]);
    let script = "set -e; cat /etc/hosts /etc/resolv.conf > /data/copy; echo end > /dev/termination-log; umask; cat /etc/app/deep/mode";
    assert_eq!(sh(&cluster, "db-0", script), "0022\none");
}

#[test]
#[ignore = "needs root and user namespaces"]
fn the_status_of_a_container_has_its_termination_message() {
    const POD: &str = "apiVersion: v1
kind: Pod
metadata: {name: ends}
spec:
  restartPolicy: Never
  volumes: [{name: scratch, emptyDir: {}}]
  containers:
  - {name: usual, image: busybox, command: [sh, -c, 'printf done > /dev/termination-log'], securityContext: {readOnlyRootFilesystem: true}}
  - {name: own, image: busybox, command: [sh, -c, 'printf own > /tmp/end; exit 1'], terminationMessagePath: /tmp/end,
     volumeMounts: [{name: scratch, mountPath: /tmp}]}
  - {name: log, image: busybox, command: [sh, -c, 'seq 100; exit 1'], terminationMessagePolicy: FallbackToLogsOnError}
  - {name: none, image: busybox, command: [sh, -c, 'echo text; exit 1']}";
    as_user_and_root(&SMALL_WITHOUT_HOLDS, |cluster| {
        cluster.file("pod.yaml", POD);
        let warnings = cluster.run(&["apply", "-f", "pod.yaml"]).stderr;
        assert!(warnings.lines().all(|line| line.contains("image busybox is not loaded")), "{warnings}");
        cluster.wait("it has ended", || {
            cluster.field("pod", "ends", "/status/phase").is_some_and(|phase| phase == "Failed")
        });
        let message = |index| {
            cluster.field("pod", "ends", &format!("/status/containerStatuses/{index}/state/terminated/message"))
        };
        let end_of_log: String = (21..=100).map(|number| format!("{number}\n")).collect();
        // The statuses are sorted by name.
        assert_eq!([0, 1, 2, 3].map(message), [Some(end_of_log.into()), None, Some("own".into()), Some("done".into())]);
        let is_first_process = |pid: &i32| {
            std::fs::read(format!("/proc/{pid}/cmdline"))
                .is_ok_and(|line| line.windows(6).any(|word| word == b"/_pod/"))
        };
        cluster.wait("no process of the pod is left", || {
            !crate::procs::of_directory(cluster.working_dir()).iter().any(is_first_process)
        });
    });
}

#[test]
fn run_with_input_shows_all_output_from_the_first_byte() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let many: String = (1..=1_000_000).map(|number| format!("{number}\n")).collect();
    let cases = [("echo one; cat", "one\ntwo\n"), ("echo short", "short\n"), ("seq 1000000", &many), ("true", "")];
    for (number, (script, expected)) in cases.into_iter().enumerate() {
        let name = format!("once-{number}");
        let mut run = cluster.command(&[
            "run",
            &name,
            "--image=busybox",
            "--restart=Never",
            "-i",
            "--rm",
            "--",
            "sh",
            "-c",
            script,
        ]);
        let mut child =
            run.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
        child.stdin.take().expect("it is a pipe").write_all(b"two\n").expect("the pipe takes it");
        let said = Said::from(child.wait_with_output_in_time().expect("it ends"));
        assert!(
            said.code == Some(0) && said.stdout == expected,
            "{script}: {} bytes, {}",
            said.stdout.len(),
            said.stderr
        );
    }
}
