//! Containers in a directory that is removed with them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use container_runtime::cgroups::Limits;
use container_runtime::cleanup::remove_cgroups;
use container_runtime::container_dir::{ExitStatus, StdioOptions, log_path};
use container_runtime::exec::ExecContext;
use container_runtime::logs::{LogFollower, LogLine, LogQuery, Stream};
use container_runtime::marks::kill_under;
use container_runtime::privileges::Privileges;
use container_runtime::runtime::{ContainerRuntime, Handle, RunSpec};
use tempfile::TempDir;
use time_limit::CommandInTime as _;

/// The program that knows the hidden verbs.
pub(crate) const EXE: &str = env!("CARGO_BIN_EXE_container-runtime-test-program");
/// Nothing here takes longer.
pub(crate) const BOUND: Duration = Duration::from_secs(60);
/// A container that should end at once gets this much time for it: a test that waits for it fails.
pub(crate) const LONG_GRACE: Duration = Duration::from_secs(60);

/// The containers of one test, and their runtime.
pub(crate) struct Containers {
    pub(crate) dir: TempDir,
    pub(crate) runtime: ContainerRuntime,
}

impl Containers {
    pub(crate) fn new() -> Self {
        Self { dir: TempDir::new().unwrap(), runtime: ContainerRuntime::new(EXE.into()).unwrap() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Where the container of this number is.
    pub(crate) fn container_dir(&self, number: u32) -> PathBuf {
        self.path("pod/containers/main").join(number.to_string())
    }

    /// A plain process that works in the directory of the test, and finds that in `DIR`.
    pub(crate) fn plain(&self, argv: &[&str]) -> RunSpec {
        let env = [("PATH", "/usr/bin:/bin".to_owned()), ("DIR", self.dir.path().display().to_string())];
        RunSpec {
            argv: argv.iter().map(|&word| word.to_owned()).collect(),
            env: BTreeMap::from(env.map(|(name, value)| (name.to_owned(), value))),
            cwd: self.dir.path().to_owned(),
            sandbox: None,
            stdio: StdioOptions::default(),
            privileges: Privileges::default(),
            limits: Limits::default(),
            waits_for_grace: false,
            withheld_env: BTreeMap::new(),
        }
    }

    pub(crate) async fn start(&self, number: u32, spec: &RunSpec) -> Handle {
        self.runtime.start(&self.container_dir(number), spec).await.unwrap()
    }

    /// The next agent, which knows nothing of the containers yet.
    pub(crate) fn restart_agent(&mut self) {
        self.runtime = ContainerRuntime::new(EXE.into()).unwrap();
    }

    pub(crate) async fn wait(&self, handle: &Handle) -> ExitStatus {
        tokio::time::timeout(BOUND, self.runtime.wait(handle)).await.expect("the container should end").unwrap()
    }

    pub(crate) async fn stop(&self, handle: &Handle, grace: Duration) -> ExitStatus {
        let stopped = self.runtime.stop(handle, grace);
        tokio::time::timeout(BOUND, stopped).await.expect("the container should stop").unwrap()
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        while 0 < kill_under(self.dir.path()) {}
        for started in fs::read_dir(self.path("pod/containers/main")).into_iter().flatten().flatten() {
            let removed = remove_cgroups(&started.path());
            assert!(removed.is_ok() || std::thread::panicking(), "{removed:?}");
        }
    }
}

/// Runs the test with this full name in a process without other tests. Returns `false` in that process.
pub(crate) fn has_passed_in_own_process(test: &str) -> bool {
    const VARIABLE: &str = "CONTAINER_RUNTIME_TEST_IS_ALONE";
    if std::env::var_os(VARIABLE).is_some() {
        return false;
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    let ended = command.args(["--include-ignored", "--exact", test]).env(VARIABLE, "1").output_in_time().unwrap();
    let stdout = String::from_utf8_lossy(&ended.stdout);
    let stderr = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success() && stdout.contains(" 1 passed"), "{stdout}{stderr}");
    true
}

pub(crate) async fn until(what: &str, condition: impl Fn() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < BOUND, "waited too long for {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Runs a script in a container. One that takes too long is given up, and has failed.
pub(crate) async fn exec(handle: &Handle, script: &str) -> Result<(), String> {
    let argv = ["sh", "-c", script].map(str::to_owned);
    let context = ExecContext::of(&handle.dir, Path::new(EXE)).unwrap();
    tokio::time::timeout(BOUND, context.run(&argv)).await.unwrap_or_else(|_| Err("it takes too long".to_owned()))
}

/// Everything that is there of a log.
pub(crate) fn read_lines(log: &Path, query: LogQuery) -> Vec<LogLine> {
    read_on(&mut LogFollower::open(log, query).unwrap())
}

pub(crate) fn read_on(follower: &mut LogFollower) -> Vec<LogLine> {
    let batches = std::iter::repeat_with(|| follower.next_lines().unwrap());
    batches.take_while(|batch| !batch.is_empty()).flat_map(|batch| batch.lines).collect()
}

pub(crate) fn text(lines: &[LogLine], stream: Stream) -> String {
    let wanted = lines.iter().filter(|line| line.stream == stream).cloned();
    String::from_utf8(wanted.flat_map(LogLine::into_output).collect()).unwrap()
}

/// The output of a container on both of its streams.
pub(crate) fn output(handle: &Handle) -> String {
    let lines = read_lines(&log_path(&handle.dir), LogQuery::default());
    String::from_utf8(lines.into_iter().flat_map(LogLine::into_output).collect()).unwrap()
}
