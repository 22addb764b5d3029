//! Pauses and wrong clocks of pods.

use super::faults::is_stopped;
use super::*;
use crate::harness::{SMALL, SMALL_WITHOUT_HOLDS};
use crate::needs;
use crate::sets::{idle, set};

#[test]
fn a_paused_pod_stands_still_until_it_is_resumed() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("web.yaml", &idle("web", 2, "")));
    cluster.wait_ready(&["web-0", "web-1"]);
    let [first, other] = ["web-0", "web-1"].map(|pod| cluster.process_of(pod));
    assert!(cluster.refused(&["fault", "resume", "pod/web-0"]).contains("pod/web-0 is not paused"));
    assert!(cluster.refused(&["fault", "pause", "pod/web-7"]).contains("not found"));
    for end in ["fault resume pod/web-0", "fault clear"] {
        assert_eq!(ok(&cluster, "fault pause pod/web-0"), "pod/web-0 is paused\n");
        cluster.wait("it stands still", || is_stopped(first));
        assert!(cluster.refused(&["fault", "pause", "pod/web-0"]).contains("already paused"));
        ok(&cluster, "fault heal");
        assert_eq!(active_faults(&cluster), ["pod/web-0 is paused"]);
        assert!(is_stopped(first) && !is_stopped(other));
        ok(&cluster, end);
        assert!(!is_stopped(first));
    }
    ok(&cluster, "fault pause pod/web-0 --for 200ms");
    cluster.wait("the pause ends", || active_faults(&cluster).is_empty());
    assert!(!is_stopped(first));
}

#[test]
fn the_launcher_responds_while_many_pods_are_paused() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let many_processes = "[sh, -c, 'for n in $(seq 16); do sleep 100000 & done; wait']";
    cluster.apply(&cluster.file("web.yaml", &idle("web", 20, "").replace(r#"[sleep, "100000"]"#, many_processes)));
    let pods: Vec<String> = (0..20).map(|number| format!("web-{number}")).collect();
    cluster.wait_ready(&pods.iter().map(String::as_str).collect::<Vec<_>>());
    let processes: Vec<i32> = pods.iter().map(|pod| cluster.process_of(pod)).collect();
    for pod in &pods {
        ok(&cluster, &format!("fault pause pod/{pod}"));
    }
    cluster.wait("all pods stand still", || processes.iter().copied().all(is_stopped));
    ok(&cluster, "fault resume pod/web-0");
    assert!(!is_stopped(processes[0]) && is_stopped(processes[1]));
    ok(&cluster, "fault clear");
    assert!(!processes.into_iter().any(is_stopped));
}

#[test]
fn a_wrong_clock_is_refused_for_a_pod_without_the_annotation() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("web.yaml", &idle("web", 1, "")));
    cluster.wait_ready(&["web-0"]);
    assert!(cluster.refused(&["fault", "clock", "pod/web-0", "+1h"]).contains("holdfast.dev/fake-clock"));
    assert_eq!(active_faults(&cluster), [""; 0]);
}

/// Applies a set of one pod that asks for a clock which can be set, and waits until it is ready.
fn apply_with_clock(cluster: &Cluster, name: &str, command: &str) {
    needs::success_of("ls /usr/lib/*/faketime/libfaketimeMT.so.1", "libfaketime");
    let spec = format!(
        "      terminationGracePeriodSeconds: 1\n      containers:\n      - {{name: main, image: busybox, command: {command}}}\n"
    );
    let annotated = "metadata: {annotations: {holdfast.dev/fake-clock: 'true'}, labels:";
    cluster.apply(&cluster.file("set.yaml", &set(name, 1, &spec).replace("metadata: {labels:", annotated)));
    cluster.wait_ready(&[&format!("{name}-0")]);
}

#[test]
#[ignore = "needs libfaketime, a C compiler, and user namespaces or root"]
fn a_running_program_follows_the_wrong_clock_of_its_pod() {
    let cluster = Cluster::up_with(&SMALL);
    // The time is that of the shell itself, which runs all along.
    apply_with_clock(&cluster, "web", "[bash, -c, 'while sleep 0.1; do echo $EPOCHSECONDS; done']");
    let is_ahead_by = |hours: i64| {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
        let seen = cluster.run(&["logs", "web-0", "--tail=1"]).stdout.trim().parse::<i64>();
        seen.is_ok_and(|seen| (seen - now - hours * 3_600).abs() < 60)
    };
    cluster.wait("the time is true", || is_ahead_by(0));
    assert_eq!(ok(&cluster, "fault clock pod/web-0 +2h"), "the clock of pod/web-0 is 2 h ahead\n");
    cluster.wait("the clock is ahead", || is_ahead_by(2));
    assert!(ok(&cluster, "fault clock pod/web-0 -1h").contains("replaces"));
    cluster.wait("the clock is behind", || is_ahead_by(-1));

    let waits = "#include <pthread.h>
        int main() {
            pthread_condattr_t clock; pthread_cond_t never; pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
            struct timespec until, now;
            pthread_condattr_init(&clock); pthread_condattr_setclock(&clock, CLOCK_MONOTONIC); pthread_cond_init(&never, &clock);
            clock_gettime(CLOCK_MONOTONIC, &until); until.tv_sec += 2;
            pthread_mutex_lock(&lock); pthread_cond_timedwait(&never, &lock, &until);
            clock_gettime(CLOCK_MONOTONIC, &now);
            return now.tv_sec < until.tv_sec;
        }";
    let line = format!("echo '{waits}' | cc -xc -o /tmp/waits - && /tmp/waits");
    let said = cluster.run(&["exec", "web-0", "--", "sh", "-c", &line]);
    assert_eq!(said.code, Some(0), "a monotonic deadline is kept: {said:#?}");

    let forgets = "#include <stdlib.h>
        #include <time.h>
        int main() { time_t before = time(0); clearenv(); return 60 < labs(time(0) - before); }";
    let line = format!("echo '{forgets}' | cc -xc -o /tmp/forgets - && /tmp/forgets");
    let said = cluster.run(&["exec", "web-0", "--", "sh", "-c", &line]);
    assert_eq!(said.code, Some(0), "a program that clears its environment keeps the wrong time: {said:#?}");

    let uid = cluster.uid("web-0");
    ok(&cluster, "delete pod web-0");
    cluster.wait("the next pod is behind, too", || cluster.is_replaced("web-0", &uid) && is_ahead_by(-1));
    ok(&cluster, "fault clear");
    cluster.wait("the time is true again", || is_ahead_by(0));

    ok(&cluster, "fault clock pod/web-0 +2h");
    ok(
        &cluster,
        r#"patch sts web -p {"spec":{"template":{"metadata":{"annotations":{"holdfast.dev/fake-clock":"false"}}}}}"#,
    );
    cluster.wait("the fault ends with the last pod that can follow it", || active_faults(&cluster).is_empty());
}

#[test]
#[ignore = "needs libfaketime, etcd, a C compiler, and user namespaces or root"]
fn a_wrong_clock_is_refused_for_programs_that_would_ignore_it() {
    needs::program("etcd");
    let cluster = Cluster::up_with(&SMALL);
    let compiled =
        "'echo \"int pause(); int main() { pause(); }\" | cc -static -xc -o /tmp/static - && exec /tmp/static'";
    let in_go = "[etcd, --data-dir=/tmp/etcd, '--listen-peer-urls=unix://peers:0', '--listen-client-urls=unix://clients:0', \
                 '--advertise-client-urls=unix://clients:0'], workingDir: /tmp";
    for (name, command, reason) in [
        ("static", &*format!("[sh, -c, {compiled}]"), "/tmp/static has not loaded libfaketime"),
        ("go", in_go, "etcd is written in Go"),
    ] {
        apply_with_clock(&cluster, name, command);
        let pod = format!("pod/{name}-0");
        cluster.wait(reason, || cluster.run(&["fault", "clock", &pod, "+1h", "--for=1ms"]).stderr.contains(reason));
    }
}
