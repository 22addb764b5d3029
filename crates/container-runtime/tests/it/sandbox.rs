//! Tests with real sandboxes of every kind: their content, their limits, and their removal.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::ops::{Deref, DerefMut};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use container_runtime::exec::ExecContext;
use container_runtime::files;
use container_runtime::marks::kill_under;
use container_runtime::mounts::mount_points;
use container_runtime::privileges::Privileges;
use container_runtime::processes::{Disposition, Identity, descendants, disposition};
use container_runtime::runtime::{Adoption, Handle, RunSpec};
use container_runtime::sandbox::{OWN_PROGRAM, RootKind, Sandbox, SandboxKind, SandboxVolume};
use container_runtime::sandbox_probe::probe;
use rustix::process::Signal;

use crate::fixture::{Containers, EXE, LONG_GRACE, exec, has_passed_in_own_process, output, until};

/// Containers in sandboxes of one kind.
struct Sandboxed {
    containers: Containers,
    kind: SandboxKind,
}

impl Deref for Sandboxed {
    type Target = Containers;

    fn deref(&self) -> &Containers {
        &self.containers
    }
}

impl DerefMut for Sandboxed {
    fn deref_mut(&mut self) -> &mut Containers {
        &mut self.containers
    }
}

impl Sandboxed {
    fn spec(&self, argv: &[&str]) -> RunSpec {
        let volume = |source: &str, target: &str, is_read_only| {
            fs::create_dir_all(self.path(source)).unwrap();
            SandboxVolume { source: self.path(source), target: target.into(), is_read_only, ..SandboxVolume::default() }
        };
        let file = |target: &str, is_read_only| {
            let volume = volume("files", target, is_read_only);
            fs::create_dir_all(volume.source.join("in")).unwrap();
            File::options().create(true).append(true).open(volume.source.join("in/one")).unwrap();
            SandboxVolume { part: "in/one".into(), is_file: true, ..volume }
        };
        let volumes = vec![
            volume("volume", "/usr/share/holdfast-test/html", false),
            volume("volume", "/read-only", true),
            volume("other", "/usr/share/holdfast-test/html/deeper", false),
            file("/etc/one", false),
            file("/usr/share/holdfast-test/html/deeper/one", true),
        ];
        let file = |path: &str, text: &str| (path.into(), text.to_owned());
        let sandbox = Sandbox {
            files: BTreeMap::from([file("/etc/hosts", "127.64.0.1 web-0\n"), file("/run/holdfast/own.conf", "own\n")]),
            volumes,
            writable: vec!["/somewhere/to/work".into()],
            hidden: vec![self.dir.path().to_owned(), "/usr/lib/os-release".into()],
            ..Sandbox::new(self.kind, "web-0".to_owned())
        };
        RunSpec { cwd: "/somewhere/to/work".into(), sandbox: Some(sandbox), ..self.plain(argv) }
    }

    async fn sh(&self, script: &str) -> Handle {
        self.start(0, &self.spec(&["sh", "-c", script])).await
    }
}

impl Drop for Sandboxed {
    fn drop(&mut self) {
        while 0 < kill_under(self.dir.path()) {}
        let inside = |path: &Path| path.starts_with(self.dir.path());
        let mounted: Vec<_> = mount_points().unwrap().into_iter().filter(|mount| inside(&mount.path)).collect();
        assert!(mounted.is_empty() || std::thread::panicking(), "left on the host: {mounted:?}");
        // Without root, the files of an overlay cannot be deleted by a plain removal.
        files::remove_tree(&self.path("pod")).unwrap();
    }
}

/// Every kind of sandbox.
async fn all_kinds() -> Vec<Sandboxed> {
    let mut all = Vec::new();
    for (has_user_namespace, root) in [
        (false, RootKind::Overlay),
        (false, RootKind::Bind),
        (true, RootKind::Overlay),
        (true, RootKind::OverlayInMemory),
        (true, RootKind::Bind),
    ] {
        let kind = SandboxKind { has_user_namespace, root };
        let sandboxed = Sandboxed { containers: Containers::new(), kind };
        let tried = sandboxed.start(1_000, &sandboxed.spec(&["true"])).await;
        let refusal = sandboxed.wait(&tried).await.message;
        assert_eq!(refusal, None, "this test needs root and user namespaces, for {kind:?}");
        all.push(sandboxed);
    }
    all
}

fn blocks_signals(pid: i32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    status.lines().any(|line| line.strip_prefix("SigBlk:").is_some_and(|mask| mask.trim().contains('4')))
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn a_container_has_a_world_of_its_own_and_cannot_change_the_hosts() {
    const SCRIPT: &str = r#"
        check() { "$@" || { echo "not so: $*"; failed=1; }; }
        check [ $$ = 1 ]
        check [ "$(id -u)" = 0 ]
        check [ "$(hostname)" = web-0 ]
        check [ "$(cat /etc/hosts)" = "127.64.0.1 web-0" ]
        check [ "$(cat /run/holdfast/own.conf)" = own ]
        check [ "$(pwd)" = /somewhere/to/work ]
        check touch here
        check [ -z "$(ls -A /tmp)" ]
        check touch /tmp/mine /dev/shm/mine /etc/mine
        check sh -c 'echo kept > /usr/share/holdfast-test/html/file'
        check [ "$(cat /read-only/file)" = kept ]
        check sh -c '! touch /read-only/file 2>/dev/null'
        check sh -c 'echo deep > /usr/share/holdfast-test/html/deeper/file'
        check sh -c 'echo alone >> /etc/one'
        check [ "$(cat /usr/share/holdfast-test/html/deeper/one)" = alone ]
        check sh -c '! (echo more >> /usr/share/holdfast-test/html/deeper/one) 2>/dev/null'
        check mountpoint -q /usr/share/holdfast-test/html
        check sh -c 'echo nothing > /dev/null'
        check [ "$(ls /proc | grep -c '^[0-9]')" -le 4 ]
        check grep -q root /etc/passwd
        check [ ! -e /etc/shadow ]
        check [ -z "$(ls -A /home /root /srv /var/lib/dpkg 2>/dev/null | grep -v :)" ]
        check [ "$(stat -c %a /tmp /var/tmp | uniq)" = 1777 ]
        check sh -c '! mount -t tmpfs tmpfs /tmp 2>/dev/null'
        check sh -c '! ls /proc/1/root/../../.holdfast-outside 2>/dev/null'
        check [ -z "$(ls -A /lost+found /mnt /media 2>/dev/null | grep -v :)" ]
    "#;
    for sandboxed in all_kinds().await {
        let marker = sandboxed.dir.path().file_name().unwrap().to_str().unwrap().to_owned();
        fs::write(sandboxed.path("secret"), "").unwrap();
        let script = format!("{SCRIPT}\n check [ ! -e /tmp/{marker}/secret ]; exit $failed");
        let handle = sandboxed.sh(&script).await;
        let status = sandboxed.wait(&handle).await;
        assert_eq!((status.code, status.message), (0, None), "{:?}: {}", sandboxed.kind, output(&handle));
        assert_eq!(fs::read_to_string(sandboxed.path("volume/file")).unwrap(), "kept\n");
        assert_eq!(fs::read_to_string(sandboxed.path("other/file")).unwrap(), "deep\n");
        assert_eq!(fs::read_to_string(sandboxed.path("files/in/one")).unwrap(), "alone\n");
        assert!(!Path::new("/etc/mine").exists() && !Path::new("/tmp/mine").exists());
        until("what it wrote elsewhere to go with it", || !handle.dir.join("layers").exists()).await;
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn hidden_paths_are_absent_even_if_they_are_made_after_the_start() {
    for sandboxed in all_kinds().await {
        let home = tempfile::tempdir().unwrap();
        let write = |path: &str| {
            fs::create_dir_all(home.path().join(path).parent().unwrap()).unwrap();
            fs::write(home.path().join(path), "").unwrap();
        };
        for path in ["dir/key", "file", "shown/note", "shown/key"] {
            write(path);
        }
        let mut spec = sandboxed.spec(&["sh", "-c", "echo ready; exec sleep 600"]);
        let hidden = ["dir", "file", "shown/key", "shown/later", "missing/later"];
        spec.sandbox.as_mut().unwrap().shown.push(home.path().to_owned());
        spec.sandbox.as_mut().unwrap().hidden.extend(hidden.map(|path| home.path().join(path)));
        let handle = sandboxed.start(0, &spec).await;
        until("the start", || output(&handle) == "ready\n").await;
        write("shown/later");
        write("missing/later/key");
        let check = format!(
            r#"cd {}; seen=$(echo * */*); echo $seen >&2; [ "$seen" = "shown shown/note" ]"#,
            home.path().display()
        );
        assert_eq!(exec(&handle, &check).await, Ok(()), "{:?}", sandboxed.kind);
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn who_is_asked_ends_as_a_process_would_and_at_once() {
    for sandboxed in all_kinds().await {
        // A shell does nothing about SIGTERM, and the kernel spares the first process of a namespace.
        let handle = sandboxed.sh("sleep 600; :").await;
        let status = sandboxed.stop(&handle, LONG_GRACE).await;
        assert_eq!((status.code, status.signal), (143, Some(15)), "{:?}", sandboxed.kind);
        assert!(!handle.container.is_alive() && !handle.shim.is_alive());
    }
}

#[tokio::test]
#[ignore = "needs root, user namespaces and python3"]
async fn a_process_whose_main_thread_has_ended_can_be_paused_and_killed() {
    let script = "import ctypes, threading, time
threading.Thread(target=time.sleep, args=[600]).start()
ctypes.CDLL(None).pthread_exit(None)";
    for sandboxed in all_kinds().await {
        let handle = sandboxed.start(0, &sandboxed.spec(&["/usr/bin/python3", "-IS", "-c", script])).await;
        let stat = || fs::read_to_string(format!("/proc/{}/stat", handle.container.pid)).unwrap();
        until("the main thread to end", || stat().contains(") Z ")).await;
        assert!(handle.container.signal(Signal::STOP).unwrap(), "{:?}", sandboxed.kind);
        until("the pause", || handle.container.is_paused()).await;
        assert!(handle.container.signal(Signal::KILL).unwrap());
        until("the shim to end", || !handle.shim.is_alive()).await;
    }
}

#[tokio::test]
#[ignore = "needs root, user namespaces and python3"]
async fn a_process_in_sigwait_gets_the_signal_and_its_grace_period() {
    let script = "import signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
signal.sigwait([signal.SIGTERM])
signal.sigtimedwait([signal.SIGTERM], 0.2)
sys.exit(5)";
    for sandboxed in all_kinds().await {
        let handle = sandboxed.start(0, &sandboxed.spec(&["/usr/bin/python3", "-IS", "-c", script])).await;
        let call = || fs::read_to_string(format!("/proc/{}/syscall", handle.container.pid)).unwrap();
        until("the wait", || call().starts_with(&format!("{} ", sys::signals::WAIT_CALL))).await;
        assert_eq!(sandboxed.stop(&handle, LONG_GRACE).await.code, 5, "{:?}", sandboxed.kind);
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn who_handles_the_signal_decides_and_who_ignores_it_is_killed() {
    for sandboxed in all_kinds().await {
        let start = async |number, script| sandboxed.start(number, &sandboxed.spec(&["sh", "-c", script])).await;
        let handle = start(0, "trap 'exit 5' TERM; echo ready; while :; do sleep 0.01; done").await;
        until("the trap", || output(&handle) == "ready\n").await;
        assert_eq!(sandboxed.stop(&handle, LONG_GRACE).await.code, 5);
        let handle = start(1, "trap '' TERM; setsid sleep 600 & echo ready; while :; do sleep 0.01; done").await;
        until("the trap", || output(&handle) == "ready\n").await;
        assert_eq!(sandboxed.stop(&handle, Duration::from_millis(50)).await.code, 137);
        // A program blocks a signal to wait for it without a handler.
        let handle = start(2, "exec env --block-signal=TERM sleep 600").await;
        until("the program", || blocks_signals(handle.container.pid)).await;
        assert_eq!(sandboxed.stop(&handle, Duration::from_millis(50)).await.code, 137);
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn the_end_of_the_first_process_is_the_end_of_all() {
    for sandboxed in all_kinds().await {
        let script = "trap 'exit 3' TERM; setsid sleep 600 & echo $! >/usr/share/holdfast-test/html/child; \
                      while :; do sleep 0.01; done";
        let handle = sandboxed.sh(script).await;
        until("the child", || {
            fs::read_to_string(sandboxed.path("volume/child")).is_ok_and(|text| text.ends_with('\n'))
        })
        .await;
        let started = descendants(handle.shim.pid);
        assert!(2 <= started.len(), "{started:?}");
        // The command may be gone with the container before it could say that it was done.
        let _ = exec(&handle, "kill 1").await;
        assert_eq!(sandboxed.wait(&handle).await.code, 3, "{:?}", sandboxed.kind);
        assert!(!started.into_iter().any(Identity::is_alive));
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn commands_beside_the_container_are_in_its_sandbox() {
    for sandboxed in all_kinds().await {
        let handle = sandboxed.sh("touch /tmp/mine; exec sleep 600").await;
        let check = "until [ -e /tmp/mine ]; do sleep 0.01; done; [ $(hostname) = web-0 ] && [ $(pwd) = /somewhere/to/work ] && mountpoint -q /read-only \
                     && [ $$ != 1 ] && grep -q sleep /proc/1/cmdline && cat /tmp/mine";
        assert_eq!(exec(&handle, check).await, Ok(()), "{:?}", sandboxed.kind);
        assert!(exec(&handle, "echo no >&2; exit 4").await.unwrap_err().ends_with("exit status: 4: no"));
        assert!(exec(&handle, "mount -t tmpfs t /tmp").await.is_err(), "it has no more privileges than the container");
        let slow = exec(&handle, "sleep 601; :");
        assert!(tokio::time::timeout(Duration::from_millis(200), slow).await.is_err());
        let pids = || descendants(1).into_iter().map(|process| process.pid);
        let is_slow =
            |pid: i32| fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.starts_with(b"sleep\x00601"));
        until("the slow command to end", || !pids().any(is_slow)).await;
        sandboxed.stop(&handle, LONG_GRACE).await;
        assert!(exec(&handle, "true").await.is_err(), "nobody is there to join");
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn a_container_is_who_its_security_context_says_and_so_is_what_joins_it() {
    for sandboxed in all_kinds().await {
        let mut spec = sandboxed.spec(&["sh", "-c", "echo out > /dev/stdout; exec sleep 600"]);
        spec.sandbox.as_mut().unwrap().is_root_read_only = true;
        spec.privileges = Privileges { dropped_capabilities: u64::MAX, has_no_new: true, ..Privileges::default() };
        let mut who = "0 0";
        // A user namespace has no other users.
        if !sandboxed.kind.has_user_namespace {
            (spec.privileges.user, spec.privileges.group) = (Some(1_000), Some(1_001));
            spec.privileges.groups = Some(vec![1_002]);
            who = "1000 1001 1002";
        }
        fs::set_permissions(sandboxed.path("volume"), Permissions::from_mode(0o777)).unwrap();
        let handle = sandboxed.start(0, &spec).await;
        let check = format!(
            r#"
            check() {{ "$@" || {{ echo "not so: $*" >&2; failed=1; }}; }}
            status() {{ grep -q "^$1:[[:space:]]*$2\$" /proc/$3/status; }}
            for pid in 1 self; do
                check status NoNewPrivs 1 $pid
                check status CapBnd 0000000000000000 $pid
                check status CapEff 0000000000000000 $pid
            done
            case "$(id -u) $(id -G) " in "{who} "*) ;; *) echo "$(id)" >&2; failed=1;; esac
            for dir in / /etc /tmp /run /usr/lib; do
                check sh -c "! touch $dir/mine 2>/dev/null"
            done
            check touch /usr/share/holdfast-test/html/mine /dev/shm/mine
            exit $failed
            "#
        );
        assert_eq!(exec(&handle, &check).await, Ok(()), "{:?}: {}", sandboxed.kind, output(&handle));
        until("the output", || output(&handle) == "out\n").await;
        sandboxed.stop(&handle, LONG_GRACE).await;
        let missing = RunSpec { argv: vec!["no-such-program".to_owned()], ..spec };
        let status = sandboxed.wait(&sandboxed.start(1, &missing).await).await;
        assert!(status.message.unwrap().starts_with("cannot run no-such-program"), "whoever it is can say so");
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn variables_of_a_container_do_not_act_on_the_processes_that_lead_into_it() {
    for sandboxed in all_kinds().await {
        let traces = sandboxed.path("traces");
        fs::create_dir(&traces).unwrap();
        fs::set_permissions(&traces, Permissions::from_mode(0o777)).unwrap();
        let mut spec = sandboxed.spec(&["sh", "-c", "echo $LD_DEBUG; exec sleep 600"]);
        // The dynamic loader writes files wherever this directory is the machine's.
        spec.env.insert("LD_DEBUG".to_owned(), "files".to_owned());
        spec.env.insert("LD_DEBUG_OUTPUT".to_owned(), traces.join("of").display().to_string());
        let handle = sandboxed.start(0, &spec).await;
        assert_eq!(exec(&handle, "[ $LD_DEBUG = files ]").await, Ok(()));
        until("the output", || output(&handle).contains("files\n")).await;
        assert_eq!(fs::read_dir(&traces).unwrap().count(), 0, "{:?}", sandboxed.kind);
        sandboxed.stop(&handle, LONG_GRACE).await;
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn a_sandbox_survives_its_agent_and_is_adopted() {
    for mut sandboxed in all_kinds().await {
        let handle = sandboxed.sh("until [ -e /read-only/go ]; do sleep 0.01; done; exit 7").await;
        sandboxed.restart_agent();
        assert_eq!(sandboxed.runtime.adopt(&handle.dir).await.unwrap(), Adoption::Running(handle.clone()));
        fs::write(sandboxed.path("volume/go"), "").unwrap();
        assert_eq!(sandboxed.wait(&handle).await.code, 7);
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn a_killed_shim_takes_its_sandbox_along() {
    for sandboxed in all_kinds().await {
        let handle = sandboxed.sh("setsid sleep 600 & sleep 600; :").await;
        assert!(handle.shim.signal(Signal::KILL).unwrap());
        assert_eq!(sandboxed.wait(&handle).await.code, 137);
        assert!(!handle.container.is_alive());
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn our_own_program_and_missing_ones_are_told_apart() {
    for sandboxed in all_kinds().await {
        let own = sandboxed.start(0, &sandboxed.spec(&[OWN_PROGRAM, "pause"])).await;
        let handles = || disposition(own.container.pid, Signal::TERM) == Disposition::Own;
        until("the program to listen", handles).await;
        assert_eq!(sandboxed.stop(&own, LONG_GRACE).await.code, 0, "{:?}", sandboxed.kind);
        let missing = sandboxed.start(1, &sandboxed.spec(&["no-such-program"])).await;
        let status = sandboxed.wait(&missing).await;
        assert_eq!(status.code, 127);
        assert!(status.message.unwrap().starts_with("cannot run no-such-program: No such file"));
        let mut nowhere = sandboxed.spec(&["true"]);
        nowhere.sandbox.as_mut().unwrap().volumes[0].source = sandboxed.path("no-such-volume");
        let status = sandboxed.wait(&sandboxed.start(2, &nowhere).await).await;
        let message = status.message.unwrap();
        assert!(
            message.starts_with("setting up the sandbox: mounting ") && message.contains("No such file"),
            "{message}"
        );
    }
}

#[tokio::test]
async fn an_interrupted_probe_changes_nothing_for_the_next_one() {
    let containers = Containers::new();
    let dir = containers.path("probe");
    let found = probe(&containers.runtime, &dir).await.unwrap();
    fs::create_dir_all(dir.join("0")).unwrap();
    fs::write(dir.join("0/run.json"), "{}").unwrap();
    assert_eq!(probe(&containers.runtime, &dir).await, Ok(found));
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn children_in_a_shared_pid_namespace_end_with_a_command_that_exits_at_once() {
    for sandboxed in all_kinds().await {
        let first = sandboxed.start(0, &sandboxed.spec(&["sleep", "600"])).await.container;
        let mut spec = sandboxed.spec(&["sh", "-c", "sleep 600 &"]);
        spec.sandbox = spec.sandbox.map(|own| Sandbox { processes_of: Some(first), memory_of: Some(first), ..own });
        let handle = sandboxed.start(1, &spec).await;
        // The shim alone must end them: no agent waits for this container.
        until("the shim to end", || !handle.shim.is_alive()).await;
        until("the child to end", || descendants(first.pid).iter().all(|child| !child.is_alive())).await;
        assert_eq!(sandboxed.wait(&handle).await.code, 0);
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn a_directory_that_the_agent_has_inherited_leads_to_no_program_of_the_host() {
    // A duplicate is inherited by children.
    let inherited = rustix::io::dup(File::open("/").unwrap()).unwrap();
    let program = format!("/proc/self/fd/{}/usr/bin/true", inherited.as_raw_fd());
    for sandboxed in all_kinds().await {
        let handle = sandboxed.start(0, &sandboxed.spec(&[&program])).await;
        assert_eq!(sandboxed.wait(&handle).await.code, 127, "{:?}", sandboxed.kind);
    }
}

#[tokio::test]
#[ignore = "needs root and user namespaces"]
async fn a_working_directory_or_a_command_outside_of_the_root_is_refused() {
    // A new runtime of another test would keep the leaked directory from being inherited.
    if has_passed_in_own_process("sandbox::a_working_directory_or_a_command_outside_of_the_root_is_refused") {
        return;
    }
    for sandboxed in all_kinds().await {
        let leaked = rustix::io::dup(File::open("/").unwrap()).unwrap();
        let outside = format!("/proc/self/fd/{}", leaked.as_raw_fd());
        let handle = sandboxed.start(1, &RunSpec { cwd: outside.clone().into(), ..sandboxed.spec(&["true"]) }).await;
        let reason = sandboxed.wait(&handle).await.message.unwrap_or_default();
        assert!(reason.contains("it is outside of the container"), "{:?}: {reason}", sandboxed.kind);

        let handle = sandboxed.sh("exec sleep 600").await;
        let context = ExecContext::of(&handle.dir, Path::new(EXE)).unwrap();
        let reason = context.run(&[format!("{outside}/usr/bin/true")]).await.unwrap_err();
        assert!(reason.contains("No such file"), "{:?}: {reason}", sandboxed.kind);
        exec(&handle, &format!("cd .. && rmdir work && ln -s {outside} work")).await.unwrap();
        let reason = exec(&handle, "true").await.unwrap_err();
        assert!(reason.contains("working directory"), "{:?}: {reason}", sandboxed.kind);
    }
}
