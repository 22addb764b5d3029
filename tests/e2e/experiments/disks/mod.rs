//! The storage class `fuse`, in the clusters of an ordinary user. Root only makes the machine of that user.

mod crash_states;
mod long;

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::*;
use crate::harness::SMALL_WITHOUT_HOLDS;
use crate::needs;
use crate::pod_networks::outside::with_machine;

const FILES: &str = include_str!("files.py");
const GROW: &str = "head -c 100000 /dev/zero >> large";
/// Returns when the sync waits for a slow volume.
const START_SYNC: &str =
    "{ setsid sync log > /dev/null 2>&1 & } && until grep -qs request_wait /proc/$!/wchan; do sleep 0.1; done";

/// Writes `web.yaml` for the pod `web-0`, with a volume of each class at `/CLASS`. The first one is the volume `data`.
fn write_pod(cluster: &Cluster, classes: &[&str]) -> PathBuf {
    let volumes = || ["data", "other"].into_iter().zip(classes);
    let mounts: Vec<_> = volumes().map(|(name, class)| format!("{{name: {name}, mountPath: /{class}}}")).collect();
    let spec = "accessModes: [ReadWriteOncePod], resources: {requests: {storage: 32Mi}}";
    let claims: Vec<_> = volumes()
        .map(|(name, class)| format!("{{metadata: {{name: {name}}}, spec: {{storageClassName: {class}, {spec}}}}}"))
        .collect();
    let set = "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: web}, spec: {serviceName: web, selector: {matchLabels: {app: web}},
        template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: busybox, command: [sleep, '100000'],
        volumeMounts: [MOUNTS]}]}}, volumeClaimTemplates: [CLAIMS]}}";
    cluster.file("web.yaml", &set.replace("MOUNTS", &mounts.join(", ")).replace("CLAIMS", &claims.join(", ")))
}

fn apply_pod(cluster: &Cluster, classes: &[&str]) {
    cluster.apply(&write_pod(cluster, classes));
    cluster.wait_ready(&["web-0"]);
}

fn with_pod(flags: &[&str], classes: &[&str], test: impl FnOnce(&Cluster)) {
    needs::file("/dev/fuse");
    with_machine(flags, |cluster| {
        cluster.up_again();
        apply_pod(&cluster, classes);
        test(&cluster);
    });
}

#[track_caller]
fn shell(cluster: &Cluster, line: &str) -> String {
    ok_in_volume(cluster, "web-0", line)
}

/// Calls `cause`, and waits for the next pod.
fn replace_pod<T>(cluster: &Cluster, cause: impl FnOnce() -> T) -> T {
    let uid = cluster.uid("web-0");
    let result = cause();
    cluster.wait("the pod is back", || cluster.is_replaced("web-0", &uid));
    result
}

fn lose_power(cluster: &Cluster) -> String {
    replace_pod(cluster, || ok(cluster, "fault power-loss node of pod/web-0"))
}

/// The processes of the cluster's file systems.
fn daemons(cluster: &Cluster) -> Vec<i32> {
    let wanted = format!("\0disk-fs\0{}/", cluster.data_dir());
    let pids = std::fs::read_dir("/proc")
        .expect("it is there")
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| std::fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.contains(&wanted)))
        .collect()
}

fn kill(pid: i32) {
    kill_process(Pid::from_raw(pid).expect("it is a process"), Signal::KILL).expect("it runs");
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn only_a_timeout_on_an_unfenced_volume_loses_writes() {
    needs::file("/dev/fuse");
    with_machine(&[], |place| {
        let said = command_alone(&place, "experiment run cost-of-refusing --jobs 4").output_in_time().unwrap();
        let runs = sweeps::runs_of(&place, "cost-of-refusing");
        let verdicts: Vec<_> = runs.iter().map(|run| run["verdict"].as_str().unwrap()).collect();
        assert_eq!(verdicts, ["passed", "failed", "passed", "passed"], "{:#?}", Said::from(said));
        let has = |measure| Vec::from_iter(runs.iter().map(|run| run["measures"][measure].as_u64().unwrap() > 0));
        assert_eq!(has("lostWrites"), [false, true, false, false]);
        assert_eq!(has("twoCopiesMs"), [false, true, false, true]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn without_a_fault_seeded_operations_have_the_results_of_a_plain_directory() {
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse", "standard"], |cluster| {
        assert!(shell(cluster, "stat -f -c %T .").starts_with("fuse"));
        cluster.ok(&["exec", "web-0", "--", needs::PYTHON, "-c", FILES, "compare", "/fuse", "/standard", "20"]);
        // The daemon closes idle files, and must find them again.
        assert_eq!(
            shell(cluster, "mkdir many && cd many && seq 1000 | xargs touch && sync . && ls -l | grep -c ^-"),
            "1000\n"
        );
        assert_eq!(shell(cluster, "mv many moved && cat moved/* && rm -r moved"), "");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn a_synced_write_into_preallocated_blocks_commits_an_earlier_rename() {
    let script = "import os
file = os.open('/fuse/new', os.O_RDWR | os.O_CREAT)
os.posix_fallocate(file, 0, 65536)
os.fsync(file)
os.pwrite(file, b'header ', 0)
os.fdatasync(file)
os.rename('/fuse/new', '/fuse/segment')
os.pwrite(file, b'record', 4096)
os.fdatasync(file)";
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        cluster.ok(&["exec", "web-0", "--", needs::PYTHON, "-c", script]);
        lose_power(cluster);
        assert_eq!(shell(cluster, "tr -d '\\0' < segment"), "header record");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn a_power_loss_keeps_the_data_of_each_kind_of_sync_and_drops_the_rest() {
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        shell(
            cluster,
            "echo a > syncfs && sync -f . && echo b | dd of=dsync oflag=dsync && echo c > fsync && sync fsync",
        );
        shell(
            cluster,
            "echo old > replaced && echo d > new && mv new replaced && echo e > new && mv new renamed && sync .",
        );
        shell(cluster, "echo lost >> fsync && echo x | dd of=dsync conv=notrunc");
        let said = lose_power(cluster);
        assert!(said.contains("volume data of pod/web-0 has lost 9 bytes in 3 files\n"), "{said}");
        assert_eq!(shell(cluster, "cat syncfs dsync fsync replaced renamed"), "a\nb\nc\nd\n");

        shell(cluster, "head -c 65536 /dev/zero | tr '\\0' x > torn");
        replace_pod(cluster, || ok(cluster, "fault power-loss n1 --torn --seed 1"));
        let kept: usize = shell(cluster, "tr -cd x < torn | wc -c").trim().parse().unwrap();
        assert!(kept.is_multiple_of(512) && (16_384..49_152).contains(&kept), "{kept}");

        ok(cluster, "fault volume pod/web-0 fail-sync --path d*");
        shell(cluster, "echo z > spared && sync spared");
        assert!(
            in_volume(cluster, "web-0", "echo y | dd of=dsync conv=notrunc && sync dsync")
                .stderr
                .contains("Input/output error")
        );
        assert_eq!(shell(cluster, "sync dsync && cat dsync"), "y\n");
        cluster.wait("the fault has ended", || active_faults(cluster).is_empty());
        shell(cluster, "echo 1234 > damaged && cat damaged");
        ok(cluster, "fault damage pod/web-0 damaged bit");
        let damaged = shell(cluster, "cat damaged");
        assert_ne!(damaged, "1234\n");
        lose_power(cluster);
        assert_eq!(shell(cluster, "cat dsync damaged"), format!("b\n{damaged}"));
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn a_power_loss_at_an_operation_comes_before_the_next_one() {
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        let refusal = cluster.refused(&["fault", "power-loss", "n1", "--after=remove", "--wait=100ms"]);
        assert!(refusal.contains("no such operation has come") && active_faults(cluster).is_empty(), "{refusal}");
        cluster.ok(&["fault", "power-loss", "n1", "--after", "rename table-*"]);
        let line = "echo 1 > log && sync log && cp log a && mv a b && mv b table-1; rm log; echo unreachable";
        assert_eq!(replace_pod(cluster, || in_volume(cluster, "web-0", line)).stdout, "");
        assert_eq!(shell(cluster, "grep -c 1 *"), "log:1\ntable-1:0\n");
        assert_eq!(active_faults(cluster), [""; 0]);

        ok(cluster, "fault power-loss n1 --after=sync --torn --seed=1");
        replace_pod(cluster, || in_volume(cluster, "web-0", "head -c 65536 /dev/zero | tr '\\0' x > wal && sync wal"));
        assert!((1..65_536).contains(&shell(cluster, "tr -cd x < wal").len()));

        ok(cluster, "fault power-loss n1 --after=remove");
        ok(cluster, "fault volume pod/web-0 fail-sync");
        replace_pod(cluster, || in_volume(cluster, "web-0", "echo 2 >> log; sync log; rm wal"));
        assert_eq!(active_faults(cluster), [""; 0]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn mapped_pages_and_synced_ranges_stay_where_ext4_keeps_them() {
    const PROGRAM: &str = "
import ctypes, mmap, os
os.chdir('/fuse')
libc = ctypes.CDLL(None)
def create(name):
    return os.open(name, os.O_RDWR | os.O_CREAT)
def mapped(name):
    file = create(name)
    os.ftruncate(file, 1000000)
    pages = mmap.mmap(file, 0)
    pages[:] = b'x' * 1000000
    return pages
first = mapped('syncfs')
libc.syncfs(create('replaced'))
second = mapped('new')
os.rename('new', 'replaced')
for name, flags in [('started', 2), ('awaited', 7)]:
    os.write(create(name), b'x')
    libc.sync_file_range(create(name), ctypes.c_long(0), ctypes.c_long(0), flags)
create('end')
";
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        cluster.ok(&["fault", "power-loss", "n1", "--after=create end"]);
        replace_pod(cluster, || cluster.run(&["exec", "web-0", "--", needs::PYTHON, "-c", PROGRAM]));
        let kept = ["syncfs", "replaced", "started", "awaited"]
            .map(|name| shell(cluster, &format!("tr -cd x < {name} | wc -c")));
        assert_eq!(kept, ["1000000\n", "1000000\n", "0\n", "1\n"]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn an_extended_attribute_is_undone_and_saves_no_rename() {
    const PROGRAM: &str = "
import os
os.chdir('/fuse')
os.write(os.open('temporary', os.O_WRONLY | os.O_CREAT | os.O_DSYNC), b'value')
os.rename('temporary', 'object')
os.setxattr('object', 'user.writes', b'1')
";
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        let python = |program| cluster.ok(&["exec", "web-0", "--", needs::PYTHON, "-c", program]);
        // On a busy machine, the commit after 5 s can come first.
        let is_undone = (0..5).any(|_| {
            python(PROGRAM);
            lose_power(cluster);
            python("import os; print(os.path.exists('/fuse/temporary') and os.listxattr('/fuse/temporary'))") == "[]\n"
        });
        assert!(is_undone);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn a_power_loss_counts_the_mapped_pages_that_it_drops() {
    const PROGRAM: &str = "
import mmap, os, signal
pages = mmap.mmap(os.open('table', os.O_RDWR), 0)
pages[4096:] = b'x' * 4096
print(flush=True)
signal.pause()
";
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        shell(cluster, "head -c 8192 /dev/zero > table && sync table");
        let start = format!("setsid {} -c \"{PROGRAM}\" > /tmp/mapped 2>&1 &", needs::PYTHON);
        shell(cluster, &format!("{{ {start} }} && until [ -s /tmp/mapped ]; do sleep 0.1; done"));
        let said = lose_power(cluster);
        assert!(said.contains("has lost 4096 bytes in 1 file"), "{said}");
        assert_eq!(shell(cluster, "tr -cd x < table"), "");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn a_signal_does_not_interrupt_a_sync_that_waits_beside_another() {
    const PROGRAM: &str = "
import ctypes, os, signal
child = os.fork()
signal.signal(signal.SIGALRM, lambda *_: None)
signal.alarm(3)
os.write(1, b'%d ' % ctypes.CDLL(None).syncfs(os.open('/fuse', os.O_RDONLY)))
if child:
    os.wait()
";
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        ok(cluster, "fault volume pod/web-0 slow 4s");
        assert_eq!(cluster.ok(&["exec", "web-0", "--", needs::PYTHON, "-c", PROGRAM]), "0 0 ");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn neither_a_waiting_sync_nor_a_late_unmount_saves_data_from_a_power_loss() {
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        shell(cluster, "echo synced > log && sync log && echo lost >> log");
        ok(cluster, "fault volume pod/web-0 slow 1h");
        shell(cluster, START_SYNC);
        lose_power(cluster);
        assert_eq!(shell(cluster, "cat log && echo lost >> log"), "synced\n");

        // The launcher has stopped the volume, and has not paused the agent yet.
        let dirs = std::fs::read_dir(cluster.path("storage")).unwrap().map(|entry| entry.unwrap().path());
        let volume = dirs.map(|dir| disk_fs::Volume { dir }).find(|volume| volume.content().exists()).unwrap();
        let node = volume.nodes().unwrap().unwrap().remove(0);
        volume.hang().unwrap();
        assert!(volume.detach(&node).is_err() && volume.attach(&node).is_err());
        lose_power(cluster);
        assert_eq!(shell(cluster, "cat log"), "synced\n");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn a_slow_volume_is_covered_only_if_it_delays_a_sync() {
    const SCENARIO: &str = "
cluster: {server-argument: '--lease=60s', servers: 1, nodes: 1}
apply: [web.yaml]
load: [{name: w, model: set, in: pods, add: 'echo $VALUE >> /fuse/log', read: 'cat /fuse/log'}]
steps:
- do: fault volume pod/web-0 slow 1s
- do: exec web-0 -- sh -c 'tail -f -n 0 /fuse/log | head -n 3'
- do: fault heal
- do: fault volume pod/web-0 slow 2s
- do: exec web-0 -- sync /fuse/log
";
    with_machine(&[], |place| {
        write_pod(&place, &["fuse"]);
        place.file("mine.yaml", SCENARIO);
        let said = alone(&place, "experiment run mine.yaml");
        assert!(said.stdout.lines().any(|line| line.contains("not covered:") && line.contains("no sync")), "{said:#?}");
        let faults = &result(&place, "mine-1")["evidence"][0]["faults"];
        assert_eq!([&faults[0]["effect"], &faults[1]["effect"]], ["noSync", "delayedSync"]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn disk_faults_are_covered_only_if_they_reject_delay_or_tear_something() {
    const SCENARIO: &str = "
cluster: {server-argument: '--lease=60s', servers: 1, nodes: 1}
apply: [web.yaml]
load: [{name: w, model: set, in: pods, every: 100ms, add: 'touch /fuse/v$VALUE && sync /fuse', read: 'ls /fuse | sed -n s/^v//p'}]
steps:
- do: fault volume pod/web-0 full
- do: exec web-0 -- sh -c 'n=$(ls /fuse | wc -l); until [ $(ls /fuse | wc -l) -gt $((n + 3)) ]; do sleep 0.1; done'
- do: fault heal
- do: fault volume pod/web-0 full
- do: exec web-0 -- sh -c '! echo x > /fuse/new'
- do: fault heal
- do: fault volume pod/web-0 slow 0s
- do: exec web-0 -- sync /fuse
- do: fault heal
- do: fault power-loss n1 --torn
- {do: exec web-0 -- sh -c 'head -c 65536 /dev/zero > /fuse/unsynced', retry: 1m}
- do: fault power-loss n1 --torn --seed 1
- {do: exec web-0 -- true, retry: 1m}
- do: fault volume pod/web-0 fail
- do: exec web-0 -- sh -c '! touch /fuse/other'
- do: fault heal
";
    with_machine(&[], |place| {
        write_pod(&place, &["fuse"]);
        place.file("mine.yaml", SCENARIO);
        let said = alone(&place, "experiment run mine.yaml");
        for gap in ["line 6 has rejected no", "line 12 had no effect", "line 15 has torn no write"] {
            assert!(said.stdout.lines().any(|line| line.contains("not covered:") && line.contains(gap)), "{said:#?}");
        }
        let result = result(&place, "mine-1");
        let faults = result["evidence"][0]["faults"].as_array().unwrap();
        let effects: Vec<_> = faults.iter().map(|fault| fault["effect"].as_str().unwrap()).collect();
        let expected =
            ["noRejection", "rejectedOperation", "noAmount", "nothingTorn", "endedProcess", "rejectedOperation"];
        assert_eq!(effects, expected, "{said:#?}");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn a_volume_is_full_failing_or_slow_until_its_fault_ends() {
    with_pod(&SMALL_WITHOUT_HOLDS, &["fuse"], |cluster| {
        let error_of = |line| in_volume(cluster, "web-0", line).stderr;
        shell(cluster, "echo synced > log && sync log");
        ok(cluster, "fault volume pod/web-0 full");
        assert!(error_of(GROW).contains("No space left on device"));
        shell(cluster, "echo fits >> log");
        ok(cluster, "fault volume pod/web-0 fail");
        assert!([GROW, "cat log"].map(error_of).iter().all(|error| error.contains("Input/output error")));
        let first = cluster.process_of("web-0");
        ok(cluster, "fault volume pod/web-0 slow 1s");
        cluster.wait("the next container can write", || {
            !crate::procs::is_running(first) && in_volume(cluster, "web-0", GROW).code == Some(0)
        });
        let began = Instant::now();
        assert_eq!(shell(cluster, "sync log && cat log"), "synced\nfits\n");
        assert!(began.elapsed() >= Duration::from_secs(1));
        for end in ["clear", "heal pod/web-0", "volume pod/web-0 slow 1ms"] {
            ok(cluster, "fault volume pod/web-0 slow 1h");
            let pid = shell(cluster, &format!("{START_SYNC} && echo $!"));
            ok(cluster, &format!("fault {end}"));
            let is_waiting = format!("grep -qs request_wait /proc/{}/wchan", pid.trim());
            cluster.wait("the sync returns", || in_volume(cluster, "web-0", &is_waiting).code != Some(0));
        }
        // A process that waits for its sync must not keep the cluster from stopping.
        ok(cluster, "fault volume pod/web-0 slow 1h");
        shell(cluster, START_SYNC);
        ok(cluster, "down");
        cluster.wait("no daemon is left", || daemons(cluster).is_empty());
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn data_outlives_the_agent_the_file_system_the_node_and_the_cluster() {
    with_pod(&["--servers=1", "--nodes=2"], &["fuse"], |cluster| {
        let node = cluster.node_of("web-0");
        let append = |word: &str| {
            cluster.wait("the volume works", || in_volume(cluster, "web-0", "ls").code == Some(0));
            shell(cluster, &format!("echo {word} >> log"));
        };
        append("agent");
        ok(cluster, &format!("fault restart {node}"));
        append("daemon");
        kill(daemons(cluster)[0]);
        cluster
            .wait("it has ended", || in_volume(cluster, "web-0", "ls").code != Some(0) && daemons(cluster).is_empty());
        assert!(cluster.refused(&["fault", "power-loss", &node]).contains("has died"));
        ok(cluster, "fault crash pod/web-0 --no-backoff");
        append("node");
        replace_pod(cluster, || ok(cluster, &format!("drain {node}")));
        assert_ne!(cluster.node_of("web-0"), node);
        lose_power(cluster);
        append("cluster");
        ok(cluster, "down");
        cluster.up_again();
        append("end");
        assert_eq!(shell(cluster, "xargs < log"), "agent daemon node cluster end\n");

        // A writer that was left behind loses the file system, and its lock with it.
        ok(cluster, &format!("uncordon {node}"));
        shell(
            cluster,
            "{ setsid flock log sleep 1000 > /dev/null 2>&1 & } && while flock -n log true; do sleep 0.1; done",
        );
        ok(cluster, "fault partition node of pod/web-0");
        ok(cluster, "wait --for=condition=Held pod/web-0");
        replace_pod(cluster, || ok(cluster, "delete pod web-0 --force --grace-period=0"));
        assert_eq!(in_volume(cluster, "web-0", "flock -n -E 7 log true").code, Some(0));
        assert_eq!(shell(cluster, "xargs < log"), "agent daemon node cluster end\n");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn power_loss_is_refused_unless_all_nodes_of_a_shared_volume_lose_power() {
    needs::file("/dev/fuse");
    with_machine(&["--servers", "1", "--nodes", "2"], |cluster| {
        cluster.up_again();
        let claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: shared},
            spec: {storageClassName: fuse, accessModes: [ReadWriteMany], resources: {requests: {storage: 32Mi}}}}";
        let pod = "{apiVersion: v1, kind: Pod, metadata: {name: on-NODE}, spec: {nodeSelector: {kubernetes.io/hostname: NODE},
            containers: [{name: main, image: busybox, command: [sleep, '100000'], volumeMounts: [{name: data, mountPath: /data}]}],
            volumes: [{name: data, persistentVolumeClaim: {claimName: shared}}]}}";
        let objects = [claim, &pod.replace("NODE", "n1"), &pod.replace("NODE", "n2")].join("\n---\n");
        cluster.apply(&cluster.file("shared.yaml", &objects));
        cluster.wait_ready(&["on-n1", "on-n2"]);
        assert!(cluster.refused(&["fault", "power-loss", "n1"]).contains("would keep its power"));
        ok(&cluster, "fault power-loss n1 n2");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn a_user_who_may_not_open_the_device_gets_the_remedy() {
    needs::file("/dev/fuse");
    with_machine(&["--servers=1", "--nodes=1", "--storage-class=fuse"], |cluster| {
        let launcher = read(&cluster, "holdfast");
        let machine = launcher.split(' ').skip_while(|word| *word != "-t").nth(1).unwrap();
        assert!(
            Command::new("chmod")
                .args(["600", &format!("/proc/{machine}/root/dev/fuse")])
                .status_in_time()
                .unwrap()
                .success()
        );
        cluster.file("mine.yaml", "cluster: {servers: 1, nodes: 1}\nsteps: [{do: fault power-loss n1}]");
        for said in [alone(&cluster, "experiment run mine.yaml"), cluster.try_up()] {
            assert!(said.code == Some(1) && said.stderr.contains("chmod 666 /dev/fuse"), "{said:#?}");
        }
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn check_takes_plain_directories_for_a_user_without_network_namespaces() {
    const LIMITED: &str = "unshare -Uc --keep-caps sh -c 'echo 0 > /proc/sys/user/max_net_namespaces && \
        exec setpriv --inh-caps=-all --ambient-caps=-all \"$@\"' sh env -C";
    with_machine(&[], |place| {
        place.file("holdfast", &read(&place, "holdfast").replace("env -C", LIMITED));
        place.file("files.yaml", check::FILES);
        place.file("recipe.yaml", check::RECIPE);
        let said = alone(&place, "check files.yaml --pull=false --nodes 1 --events delete-pod --recipe recipe.yaml");
        assert!(said.code == Some(0) && said.stderr.contains("standard (fuse is off: "), "{said:#?}");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and redis-server"]
fn a_report_shows_the_lost_bytes_and_warns_where_syncs_are_not_caught() {
    // A process can have only one listener, so this one keeps the sandboxes from having theirs.
    let _listener = sys::seccomp::catch_syncs().unwrap();
    with_machine(&[], |place| {
        outcomes::assert_verdict(&place, &alone(&place, "experiment run redis-power-loss"), outcomes::Verdict::Lost);
        let result = result(&place, "redis-power-loss-1");
        assert!(result["headline"].as_str().unwrap().contains("a real disk"), "{result:#}");
        let disk = &result["disks"][0];
        assert!(
            disk["files"][0]["path"].as_str().unwrap().ends_with(".aof")
                && disk["files"][0]["ranges"][0]["end"].as_u64() > Some(0),
            "{disk:#}"
        );
        assert!(read(&place, "holdfast-runs/redis-power-loss-1/report.html").contains("<li><code>write appendonly"));
    });
}
