//! Real processes under real shims: start, log, end, stop, survive the agent, leave nothing behind.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use container_runtime::cgroups::{CGROUP_ROOT, Machine};
use container_runtime::cleanup::kill_everything_under;
use container_runtime::container_dir::{ExitStatus, KILLED_CODE, log_path};
use container_runtime::exec::ExecContext;
use container_runtime::logs::{LogFollower, LogLine, LogQuery, Stream};
use container_runtime::marks::node_mark;
use container_runtime::privileges::Privileges;
use container_runtime::processes::{Identity, descendants};
use container_runtime::runtime::{Adoption, ContainerRuntime, Handle, RunSpec, RuntimeError};
use rustix::process::Signal;
use time_limit::CommandInTime as _;

use crate::fixture::{BOUND, Containers, EXE, LONG_GRACE, exec, read_lines, read_on, text, until};

impl Containers {
    async fn run(&self, argv: &[&str]) -> Handle {
        self.start(0, &self.plain(argv)).await
    }

    async fn sh(&self, script: &str) -> Handle {
        self.run(&["sh", "-c", script]).await
    }

    /// The process that a script has named in a file.
    async fn process(&self, file: &str) -> Identity {
        let path = self.path(file);
        let text = || fs::read_to_string(&path).unwrap_or_default();
        until("the script to name its process", || text().ends_with('\n')).await;
        Identity::of(text().trim().parse().unwrap()).expect("the process should live")
    }
}

fn is_paused(process: Identity) -> bool {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.pid)).unwrap();
    stat.contains(") T ")
}

fn log_of(handle: &Handle) -> Vec<LogLine> {
    read_lines(&log_path(&handle.dir), LogQuery::default())
}

#[tokio::test]
async fn output_environment_and_exit_code_are_kept() {
    let containers = Containers::new();
    let handle = containers.sh("echo out $DIR; echo err >&2; printf tail; umask; pwd; exit 3").await;
    let status = containers.wait(&handle).await;
    assert_eq!((status.code, status.signal, status.message), (3, None, None));
    let (log, dir) = (log_of(&handle), containers.dir.path().display());
    assert_eq!(text(&log, Stream::Stdout), format!("out {dir}\ntail0022\n{dir}\n"));
    assert_eq!(text(&log, Stream::Stderr), "err\n");
    assert!(matches!(
        containers.runtime.start(&handle.dir, &containers.plain(&["true"])).await,
        Err(RuntimeError::AttemptExists { .. })
    ));
}

#[tokio::test]
async fn a_started_container_is_its_command_and_has_no_file_of_the_agent_or_the_shim() {
    // A duplicate is inherited by children.
    let inherited = rustix::io::dup(File::open("/dev/null").unwrap()).unwrap();
    let containers = Containers::new();
    let handle = containers.run(&["sleep", "600"]).await;
    let pid = handle.container.pid;
    assert_eq!(fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap(), "sleep\x00600\x00");
    let process = rustix::process::Pid::from_raw(pid);
    assert_eq!(rustix::process::getpgid(process).ok(), process);
    assert_eq!(exec(&handle, &format!("[ ! -e /proc/self/fd/{} ]", inherited.as_raw_fd())).await, Ok(()));
    // The loader has libraries open for a moment.
    until("only the standard streams to be open", || fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count() == 3)
        .await;
}

#[tokio::test]
async fn a_command_that_cannot_run_says_why() {
    let containers = Containers::new();
    let status = containers.wait(&containers.run(&["no-such-program"]).await).await;
    assert_eq!(status.code, 127);
    assert!(status.message.unwrap().starts_with("cannot run no-such-program: No such file"));
    // Its error is longer than the buffer of a pipe.
    let long = containers.start(2, &containers.plain(&[&"/x".repeat(50_000)])).await;
    assert_eq!(containers.wait(&long).await.code, 126);
    let nowhere = RunSpec { cwd: "/no/such/dir".into(), ..containers.plain(&["true"]) };
    let error = containers.runtime.start(&containers.container_dir(1), &nowhere).await.unwrap_err();
    assert!(matches!(&error, RuntimeError::ShimFailed { said, .. } if said.contains("No such file")), "{error:?}");
}

#[tokio::test]
async fn whoever_does_nothing_about_being_asked_ends_with_its_children() {
    let containers = Containers::new();
    let handle = containers.sh("sleep 600 & echo $! >child; wait").await;
    let child = containers.process("child").await;
    let status = containers.stop(&handle, LONG_GRACE).await;
    assert_eq!((status.code, status.signal), (143, Some(15)));
    assert!(!child.is_alive() && !handle.shim.is_alive() && !handle.container.is_alive());
}

#[tokio::test]
async fn whoever_ignores_being_asked_is_killed_with_its_escaped_children() {
    let containers = Containers::new();
    let handle = containers
        .sh("trap '' TERM; setsid sh -c 'echo $$ >escaped; sleep 600; :' & echo $$ >main; while :; do sleep 600; done")
        .await;
    let (escaped, main) = (containers.process("escaped").await, containers.process("main").await);
    assert_eq!(main, handle.container);
    let status = containers.stop(&handle, Duration::from_millis(50)).await;
    assert_eq!((status.code, status.signal), (137, Some(9)));
    assert!(!escaped.is_alive() && !main.is_alive());
}

#[tokio::test]
async fn daemons_left_behind_end_with_the_main_process() {
    let containers = Containers::new();
    let handle =
        containers.sh("(setsid sh -c 'echo $$ >daemon; sleep 600; :' &); until [ -e go ]; do sleep 0.01; done").await;
    let daemon = containers.process("daemon").await;
    assert!(descendants(handle.shim.pid).contains(&daemon));
    fs::write(containers.path("go"), "").unwrap();
    assert_eq!(containers.wait(&handle).await.code, 0);
    assert!(!daemon.is_alive());
}

#[tokio::test]
async fn a_container_survives_its_agent_and_is_adopted() {
    let mut containers = Containers::new();
    let handle = containers.sh("until [ -e go ]; do sleep 0.01; done; exit 7").await;
    containers.restart_agent();
    assert_eq!(containers.runtime.adopt(&handle.dir).await.unwrap(), Adoption::Running(handle.clone()));
    fs::write(containers.path("go"), "").unwrap();
    assert_eq!(containers.wait(&handle).await.code, 7);
    let ended = containers.runtime.adopt(&handle.dir).await.unwrap();
    assert!(matches!(ended, Adoption::Ended(ExitStatus { code: 7, .. })), "{ended:?}");
    assert_eq!(containers.runtime.adopt(&containers.path("elsewhere")).await.unwrap(), Adoption::Absent);
}

#[tokio::test]
async fn an_attempt_whose_shim_never_started_is_written_off_for_good() {
    let containers = Containers::new();
    let first = containers.run(&["true"]).await;
    containers.wait(&first).await;
    let dir = containers.container_dir(1);
    fs::create_dir_all(&dir).unwrap();
    fs::copy(first.dir.join("run.json"), dir.join("run.json")).unwrap();
    let shim = |wait: &[&str]| {
        let mut command = std::process::Command::new(EXE);
        command
            .args(["shim", "--dir"])
            .arg(&dir)
            .args(wait)
            .stdin(std::process::Stdio::null())
            .status_in_time()
            .unwrap()
    };
    assert!(shim(&["--wait"]).success());
    assert!(!dir.join("lock").exists(), "its agent died before it said that there is something to run");
    let adopted = containers.runtime.adopt(&dir).await.unwrap();
    assert!(matches!(adopted, Adoption::Ended(ExitStatus { code: KILLED_CODE, .. })), "{adopted:?}");
    assert!(shim(&[]).success() && !dir.join("shim.json").exists());
}

#[tokio::test]
async fn a_killed_shim_takes_its_container_along() {
    let containers = Containers::new();
    let handle = containers.sh("setsid sh -c 'echo $$ >escaped; sleep 600; :' & sleep 600; :").await;
    let escaped = containers.process("escaped").await;
    assert!(handle.shim.signal(Signal::KILL).unwrap());
    assert_eq!(containers.wait(&handle).await.code, KILLED_CODE);
    assert!(!escaped.is_alive() && !handle.container.is_alive());
    let adopted = containers.runtime.adopt(&handle.dir).await.unwrap();
    assert!(matches!(adopted, Adoption::Ended(ExitStatus { code: KILLED_CODE, .. })), "{adopted:?}");
}

#[tokio::test]
async fn a_running_container_is_ended_if_the_file_with_its_processes_is_lost() {
    for damaged in [Some(""), Some("{\"boot_id\":\"b"), None] {
        let containers = Containers::new();
        let handle = containers.run(&["sleep", "600"]).await;
        match damaged {
            Some(content) => fs::write(handle.dir.join("shim.json"), content).unwrap(),
            None => {
                fs::remove_file(handle.dir.join("shim.json")).unwrap();
                // The shim has had all the time that it gets for its start.
                let run = File::options().write(true).open(handle.dir.join("run.json")).unwrap();
                run.set_modified(SystemTime::now() - Duration::from_secs(60)).unwrap();
            }
        }
        let adopted = tokio::time::timeout(BOUND, containers.runtime.adopt(&handle.dir)).await.unwrap().unwrap();
        let Adoption::Ended(ExitStatus { code: KILLED_CODE, message: Some(message), .. }) = adopted else {
            panic!("{damaged:?}: {adopted:?}")
        };
        assert!(message.contains("was lost"), "{message}");
        assert!(!handle.container.is_alive() && !handle.shim.is_alive());
    }
}

#[tokio::test]
async fn other_lost_files_do_not_matter_to_a_running_container() {
    for (file, content) in [("run.json", ""), ("run.json", "{"), ("exit.json", "{\"code\":")] {
        let containers = Containers::new();
        let handle = containers.run(&["sleep", "600"]).await;
        fs::write(handle.dir.join(file), content).unwrap();
        assert_eq!(containers.runtime.adopt(&handle.dir).await.unwrap(), Adoption::Running(handle.clone()), "{file}");
        // The shim writes another exit status.
        assert_eq!(containers.stop(&handle, LONG_GRACE).await.code, 143, "{file}");
    }
}

#[tokio::test]
async fn the_next_agent_ends_an_unfinished_probe_and_no_daemon_of_a_finished_hook() {
    let mut containers = Containers::new();
    let mark = node_mark(&format!("test-{}", std::process::id()), "unfinished");
    // A probe is in the control groups of its container, which must stay.
    let machine = Machine::probe(Path::new(CGROUP_ROOT));
    containers.runtime = ContainerRuntime::new(EXE.into()).unwrap().with_mark(mark).with_cgroups(machine);
    let handle = containers.run(&["sleep", "600"]).await;
    assert_eq!(
        exec(
            &handle,
            "setsid sh -c 'echo $$ >daemon; sleep 600; :' >/dev/null 2>&1 & until [ -s daemon ]; do sleep 0.01; done"
        )
        .await,
        Ok(())
    );
    let daemon = containers.process("daemon").await;
    let mut probe = Box::pin(exec(&handle, "echo $$ >probe; sleep 600; :"));
    let unfinished = tokio::select! {
        ended = &mut probe => panic!("the probe ended early: {ended:?}"),
        process = containers.process("probe") => process,
    };
    // A killed agent cannot clean up.
    std::mem::forget(probe);
    containers.runtime.end_strays(BTreeSet::from(["pod/containers/main/0".into()])).await;
    assert!(!unfinished.is_alive());
    assert!(daemon.is_alive() && handle.container.is_alive());
    containers.stop(&handle, LONG_GRACE).await;
}

/// A file system to which nothing can be written. A process that tries does not end, even if it is killed.
struct Frozen(PathBuf);

impl Frozen {
    /// Only root can make one.
    fn make(containers: &Containers) -> Option<Self> {
        let (image, dir) = (containers.path("image"), containers.path("frozen"));
        fs::create_dir(&dir).unwrap();
        File::create(&image).unwrap().set_len(8 << 20).unwrap();
        let is_mounted = run("mkfs.ext4", &[Path::new("-q"), &image])
            && run("mount", &[Path::new("-o"), Path::new("loop"), &image, &dir]);
        if !is_mounted {
            return None;
        }
        let frozen = Self(dir);
        run("fsfreeze", &[Path::new("--freeze"), &frozen.0]).then_some(frozen)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        run("fsfreeze", &[Path::new("--unfreeze"), &self.0]);
        run("umount", &[Path::new("--lazy"), &self.0]);
    }
}

fn run(program: &str, arguments: &[&Path]) -> bool {
    let output = std::process::Command::new(program).args(arguments).output_in_time();
    output.is_ok_and(|output| output.status.success())
}

#[tokio::test]
#[ignore = "needs root and loop devices"]
async fn a_probe_that_cannot_be_ended_does_not_hold_up_the_next_agent() {
    let mut containers = Containers::new();
    let frozen = Frozen::make(&containers).expect("this test needs root, loop devices, mkfs.ext4 and fsfreeze");
    let mark = node_mark(&format!("test-{}", std::process::id()), "frozen");
    containers.runtime = ContainerRuntime::new(EXE.into()).unwrap().with_mark(mark);
    let handle = containers.run(&["sleep", "600"]).await;
    let script = format!("echo $$ >probe; echo x >{}/file", frozen.0.display());
    let mut probe = Box::pin(exec(&handle, &script));
    let hanging = tokio::select! {
        ended = &mut probe => panic!("the probe ended early: {ended:?}"),
        process = containers.process("probe") => process,
    };
    let stat = format!("/proc/{}/stat", hanging.pid);
    until("the probe hangs", || fs::read_to_string(&stat).is_ok_and(|stat| stat.contains(") D "))).await;
    std::mem::forget(probe);
    let ending = containers.runtime.end_strays(BTreeSet::from(["pod/containers/main/0".into()]));
    tokio::time::timeout(BOUND, ending).await.unwrap();
    assert!(hanging.is_alive() && handle.container.is_alive());
    drop(frozen);
    containers.stop(&handle, LONG_GRACE).await;
}

#[tokio::test]
async fn a_paused_tree_can_be_stopped() {
    let containers = Containers::new();
    let handle = containers.run(&["sleep", "600"]).await;
    assert!(handle.shim.signal(Signal::STOP).unwrap() && handle.container.signal(Signal::STOP).unwrap());
    // Being asked to end would win over a pause that has not taken effect.
    until("the pause", || [handle.shim, handle.container].into_iter().all(is_paused)).await;
    let status = containers.stop(&handle, Duration::from_millis(50)).await;
    assert_eq!(status.code, 137);
    assert!(!handle.shim.is_alive());
}

#[tokio::test]
async fn asking_the_shim_asks_the_container() {
    let containers = Containers::new();
    let handle = containers.sh("trap 'echo asked; exit 5' TERM; touch ready; while :; do sleep 0.01; done").await;
    until("the trap", || containers.path("ready").exists()).await;
    assert!(handle.shim.signal(Signal::TERM).unwrap());
    assert_eq!(containers.wait(&handle).await.code, 5);
    assert_eq!(text(&log_of(&handle), Stream::Stdout), "asked\n");
}

#[tokio::test]
async fn only_the_first_process_is_asked_to_end() {
    let containers = Containers::new();
    // Each process that gets SIGTERM prints a line before it sees the file.
    let child = "trap 'echo child' TERM; touch ready; until [ -e go ]; do sleep 0.01; done";
    let main = "trap 'echo main; touch go; wait; exit 5' TERM";
    let script = format!("{main}; sh -c \"{child}\" & while :; do sleep 0.01; done");
    let handle = containers.sh(&script).await;
    until("the traps", || containers.path("ready").exists()).await;
    assert!(handle.shim.signal(Signal::TERM).unwrap());
    assert_eq!(containers.wait(&handle).await.code, 5);
    assert_eq!(text(&log_of(&handle), Stream::Stdout), "main\n");
}

#[tokio::test]
async fn a_reboot_leaves_nothing_alive() {
    let containers = Containers::new();
    let handle = containers.sh("setsid sh -c 'echo $$ >escaped; sleep 600; :' & sleep 600; :").await;
    let escaped = containers.process("escaped").await;
    kill_everything_under(&containers.path("pod")).await;
    assert!(!handle.shim.is_alive() && !handle.container.is_alive() && !escaped.is_alive());
}

#[tokio::test]
async fn a_log_can_be_followed_and_rotates() {
    let containers = Containers::new();
    let handle = containers.sh("seq 1 250000; echo done").await;
    let mut follower = LogFollower::open(&log_path(&handle.dir), LogQuery::default()).unwrap();
    let mut lines = read_on(&mut follower);
    containers.wait(&handle).await;
    lines.extend(read_on(&mut follower));
    assert_eq!(lines.last().unwrap().text, b"done");
    assert!(handle.dir.join("log.1").exists());
    let tail = LogQuery { tail: Some(2), ..LogQuery::default() };
    let tail = read_lines(&log_path(&handle.dir), tail);
    assert_eq!(text(&tail, Stream::Stdout), "250000\ndone\n");
}

#[tokio::test]
async fn exec_probes_run_in_the_containers_surroundings_and_end_in_time() {
    let containers = Containers::new();
    let handle = containers.sh("sleep 600").await;
    assert_eq!(exec(&handle, "[ $(pwd) = $DIR ]").await, Ok(()));
    assert!(exec(&handle, "echo no table >&2; exit 4").await.unwrap_err().ends_with("exit status: 4: no table"));
    // Given up as soon as its child is known.
    let child = tokio::select! {
        _ = exec(&handle, "sleep 600 & echo $! >slow; wait") => panic!("the probe ended early"),
        child = containers.process("slow") => child,
    };
    until("the probe's child to end", || !child.is_alive()).await;
    // A command beside the container ends with it.
    let stray = tokio::process::Command::new("sh")
        .args(["-c", "echo $$ >stray; sleep 600; :"])
        .envs(&ExecContext::of(&handle.dir, Path::new(EXE)).unwrap().env)
        .current_dir(containers.dir.path())
        .spawn();
    let mut stray = stray.unwrap();
    containers.process("stray").await;
    containers.stop(&handle, LONG_GRACE).await;
    assert!(!stray.wait().await.unwrap().success());
}

#[tokio::test]
async fn a_process_of_the_host_gets_no_new_privileges_and_neither_does_what_joins_it() {
    let who = format!("{} ", rustix::process::geteuid().as_raw());
    runs_as(Privileges { has_no_new: true, ..Privileges::default() }, &who).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_process_of_the_host_is_who_its_security_context_says_and_so_is_what_joins_it() {
    assert!(rustix::process::geteuid().is_root(), "this test needs root");
    let privileges = Privileges {
        user: Some(1_000),
        group: Some(1_001),
        groups: Some(vec![1_002]),
        has_default_seccomp: false,
        dropped_capabilities: u64::MAX,
        has_no_new: true,
    };
    runs_as(privileges, "1000 1001 1002 ").await;
}

/// Checks a container and a command that joins it. `who` is the start of their user and groups.
async fn runs_as(privileges: Privileges, who: &str) {
    let containers = Containers::new();
    let mut spec = containers.plain(&["sh", "-c", "echo out > /dev/stdout; exec sleep 600"]);
    spec.privileges = privileges;
    let handle = containers.start(0, &spec).await;
    let check = format!(
        "case \"$(id -u) $(id -G) \" in \"{who}\"*) ;; *) id >&2; exit 1;; esac; \
         for pid in {} self; do grep -q '^NoNewPrivs:[[:space:]]*1$' /proc/$pid/status || exit 2; done",
        handle.container.pid
    );
    until("the output", || text(&log_of(&handle), Stream::Stdout) == "out\n").await;
    assert_eq!(exec(&handle, &check).await, Ok(()));
    containers.stop(&handle, BOUND).await;
}
