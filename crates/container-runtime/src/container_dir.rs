//! The directory of a container: the names and contents of its files.
//!
//! Three processes work on one container: the agent, the shim, which the agent starts for each container, and
//! the first process, which the shim forks and which becomes the container's command. Once the shim has begun, it and the
//! agent talk through these files alone. So the shim outlives the agent, and the next agent finds everything here.
//!
//! | file | written by | when | read by |
//! |---|---|---|---|
//! | `shim.log` | the shim, as its stderr | when it fails | the agent, to say why a start failed |
//! | `run.json` | the agent | before it lets the shim begin | the agent, the shim, and commands that join the container |
//! | `lock` | the shim | held from when it begins until it ends | an agent that finds no living shim |
//! | `log` and its like | the shim | whenever the container writes | the agent ([`crate::logs`]) |
//! | `attach`, a socket | the shim | before `shim.json` | the agent, for each client that attaches |
//! | `start-error` | the first process | first, and empty; filled if the command cannot be run | the shim |
//! | `layers/`, `rootfs/` | the first process | while it builds a sandbox | the container; then the agent removes them |
//! | `shim.json` | the shim | once the first process has executed the command, or has failed | the agent, `container-exec`, `down` |
//! | `out-of-memory` | the launcher | before `fault memory` kills the container | the shim |
//! | `exit.json` | the shim | once nothing of the container is left | the agent |
//! | | the agent | if the shim was killed, or never began | the next agent |
//!
//! An agent that comes back finds one of these:
//!
//! * no `run.json`: the container was never asked for;
//! * `exit.json`: it has ended;
//! * `shim.json`, and that shim is alive: it runs;
//! * none of these, and `lock` is free: there is no shim. The agent writes `exit.json` with the lock in its hands; a shim that
//!   begins later sees that and starts nothing;
//! * none of these, and `lock` is held: the shim is about to write `shim.json` or `exit.json`. If it does not, the file was
//!   lost, and the agent ends the container.
//!
//! A damaged file counts as a missing one.
//!
//! Agents adopt containers that an earlier release has started. So a name here never changes, and a field that is added has
//! a default.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use crate::cgroups::{Groups, Limits};
use crate::files;
use crate::privileges::Privileges;
use crate::processes::Identity;
use crate::sandbox::Sandbox;

/// The order of the agent: a [`RunFile`].
pub const RUN_FILE: &str = "run.json";
/// Which processes run: a [`ShimFile`].
pub const SHIM_FILE: &str = "shim.json";
/// How the container ended: an [`ExitStatus`].
pub const EXIT_FILE: &str = "exit.json";
/// Locked by the shim as long as it works on the container.
pub(crate) const LOCK_FILE: &str = "lock";
/// The errors of the shim.
pub(crate) const SHIM_LOG_FILE: &str = "shim.log";
/// Why the command could not be executed; empty if it was.
pub(crate) const START_ERROR_FILE: &str = "start-error";
/// The container was killed for its memory, and not by the kernel.
pub(crate) const OUT_OF_MEMORY_FILE: &str = "out-of-memory";
/// The socket at which clients attach.
pub(crate) const ATTACH_SOCKET: &str = "attach";

/// The exit code of a container that was killed while no process watched it.
pub const KILLED_CODE: i32 = 137;

/// The log of the container in this directory, for [`crate::logs`].
pub fn log_path(dir: &Path) -> PathBuf {
    dir.join("log")
}

/// The content of [`RUN_FILE`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunFile {
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub cwd: PathBuf,
    pub log: PathBuf,
    pub umask: u32,
    /// `None`: a plain process of the host.
    #[serde(default)]
    pub sandbox: Option<Sandbox>,
    #[serde(default, rename = "input")]
    pub stdio: StdioOptions,
    #[serde(default)]
    pub privileges: Privileges,
    #[serde(default)]
    pub groups: Groups,
    #[serde(default, skip_serializing_if = "Limits::is_none")]
    pub limits: Limits,
    /// Whether the shim was started in another network than that of the agent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_own_network: bool,
    /// Whether the agent maps the ids of the sandbox: see [`crate::ids`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_subordinate_ids: bool,
    /// Whether a PID 1 without a handler for its stop signal runs on until the agent kills it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_grace: bool,
    /// Variables for the commands of experiments, which the container itself does not get.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub withheld_env: BTreeMap<String, String>,
}

/// The properties of the standard streams of a container, for clients that attach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StdioOptions {
    /// Whether clients may type for it.
    pub is_open: bool,
    /// Whether its stdin ends with the first client that may type.
    pub is_once: bool,
    /// Whether all its streams are a terminal.
    pub has_terminal: bool,
}

/// The content of [`SHIM_FILE`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShimFile {
    /// The start of the machine in which these processes have their numbers.
    pub boot_id: String,
    pub shim: Identity,
    pub container: Identity,
}

/// The content of [`EXIT_FILE`]: how a container ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExitStatus {
    /// As a shell tells it: 128 + signal for a signal.
    pub code: i32,
    pub signal: Option<i32>,
    pub finished_at_ms: i64,
    /// Why it did not start, or why nothing better is known.
    pub message: Option<String>,
    /// Whether the kernel has killed it because it used more memory than it may.
    #[serde(default)]
    pub is_out_of_memory: bool,
    /// The stop signal that had no effect, because it was PID 1 and had no handler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ignored_signal: Option<i32>,
}

impl RunFile {
    /// The value of a variable, even if it is withheld from the container.
    #[must_use]
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.env.get(name).or_else(|| self.withheld_env.get(name)).map(String::as_str)
    }

    /// `None`: the container in this directory was never asked for.
    pub fn read(dir: &Path) -> io::Result<Option<Self>> {
        files::read_json_if_whole(&dir.join(RUN_FILE))
    }
}

impl ShimFile {
    /// `None`: the container in this directory has not started yet.
    pub fn read(dir: &Path) -> io::Result<Option<Self>> {
        files::read_json_if_whole(&dir.join(SHIM_FILE))
    }

    /// The same, and also `None` for a container from another start of the machine: other processes may have its numbers now.
    pub fn read_of_boot(dir: &Path, boot_id: &str) -> io::Result<Option<Self>> {
        Ok(Self::read(dir)?.filter(|file| file.boot_id == boot_id))
    }
}

impl ExitStatus {
    /// `None`: the container in this directory has not ended, as far as is written down.
    pub fn read(dir: &Path) -> io::Result<Option<Self>> {
        files::read_json_if_whole(&dir.join(EXIT_FILE))
    }

    /// Writes down that the container in this directory has ended.
    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        files::write_json_of_boot(&dir.join(EXIT_FILE), self)
    }

    /// The status of a container that was killed while no process watched it.
    pub fn killed(message: &str) -> Self {
        Self {
            code: KILLED_CODE,
            signal: Some(Signal::KILL.as_raw()),
            finished_at_ms: Timestamp::now().as_millisecond(),
            message: Some(message.to_owned()),
            is_out_of_memory: false,
            ignored_signal: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde::de::DeserializeOwned;

    use super::*;

    fn run_file() -> impl Strategy<Value = RunFile> {
        let texts = prop::collection::vec(any::<String>(), 0..4);
        let env = prop::collection::btree_map(any::<String>(), any::<String>(), 0..4);
        let privileges = (any::<Option<u32>>(), any::<u64>(), any::<bool>());
        (texts, env, any::<u32>(), privileges).prop_map(
            |(argv, env, umask, (user, dropped_capabilities, has_no_new))| RunFile {
                cwd: argv.concat().into(),
                withheld_env: env.clone(),
                argv,
                env,
                log: "/log".into(),
                umask,
                sandbox: None,
                stdio: StdioOptions { is_open: has_no_new, ..StdioOptions::default() },
                privileges: Privileges { user, dropped_capabilities, has_no_new, ..Privileges::default() },
                groups: Groups::default(),
                limits: Limits::default(),
                has_own_network: has_no_new,
                has_subordinate_ids: user.is_some(),
                waits_for_grace: has_no_new,
            },
        )
    }

    fn exit_status() -> impl Strategy<Value = ExitStatus> {
        let known = (any::<i32>(), any::<Option<i32>>(), any::<i64>(), any::<Option<String>>(), any::<bool>());
        known.prop_map(|(code, signal, finished_at_ms, message, is_out_of_memory)| ExitStatus {
            code,
            signal,
            ignored_signal: signal,
            finished_at_ms,
            message,
            is_out_of_memory,
        })
    }

    /// The content comes back, and a damaged one is read as something else or as missing, and never ends the reader.
    fn check<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(value: &T, at: usize, byte: u8) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        files::write_json_of_boot(&path, value).unwrap();
        assert_eq!(files::read_json_if_whole::<T>(&path).unwrap().as_ref(), Some(value));
        let mut content = std::fs::read(&path).unwrap();
        let at = at % content.len();
        std::fs::write(&path, &content[..at]).unwrap();
        assert_eq!(files::read_json_if_whole::<T>(&path).unwrap(), None, "{at} bytes are left");
        content[at] = byte;
        std::fs::write(&path, &content).unwrap();
        files::read_json_if_whole::<T>(&path).unwrap();
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64) })]

        #[test]
        fn files_come_back_and_damaged_ones_end_no_reader(
            run in run_file(), exit in exit_status(), pid: i32, start_time: u64, at: usize, byte: u8,
        ) {
            check(&run, at, byte);
            check(&exit, at, byte);
            let (shim, container) = (Identity { pid, start_time }, Identity { pid, start_time });
            check(&ShimFile { boot_id: "b".to_owned(), shim, container }, at, byte);
        }
    }

    /// Checks that a file of an earlier release can be read, and is written in the same form.
    #[track_caller]
    fn assert_kept<T: Serialize + DeserializeOwned>(written: &str) {
        let written: String = written.lines().map(str::trim_start).collect();
        let read: T = serde_json::from_str(&written).unwrap();
        assert_eq!(serde_json::to_string(&read).unwrap(), written);
    }

    #[test]
    fn files_of_earlier_releases_are_read_and_written_as_they_were() {
        assert_kept::<RunFile>(
            r#"{"argv":["sh","-c","sleep 1"],"env":{"HOLDFAST_NODE_MARK":"c/n1","PATH":"/bin"},"cwd":"/","log":"/n1/log","umask":18,
            "sandbox":{"kind":{"has_user_namespace":true,"root":"OverlayInMemory"},"hostname":"web-0",
            "files":{"/etc/hostname":"web-0\n"},"shared_files":{"/etc/hosts":"/n1/names/hosts"},
            "volumes":[{"source":"/storage/v0","part":"a","is_file":false,"target":"/data","is_read_only":true}],
            "writable":["/root"],"hidden":["/n1"],"is_root_read_only":false},
            "input":{"is_open":true,"is_once":false,"has_terminal":true},
            "privileges":{"user":1,"group":2,"groups":[3],"dropped_capabilities":4,"has_no_new":true},
            "groups":{"dirs":["/sys/fs/cgroup/x"],"memory":["/sys/fs/cgroup/x","Two"]}}"#,
        );
        assert_kept::<ShimFile>(
            r#"{"boot_id":"b","shim":{"pid":7,"start_time":70},"container":{"pid":8,"start_time":80}}"#,
        );
        assert_kept::<ExitStatus>(
            r#"{"code":137,"signal":9,"finished_at_ms":1,"message":"the shim was killed","is_out_of_memory":false}"#,
        );
    }

    #[test]
    fn what_the_first_releases_did_not_write_has_a_default() {
        let run = r#"{"argv":["true"],"env":{},"cwd":"/","log":"/log","umask":18}"#;
        let run: RunFile = serde_json::from_str(run).unwrap();
        assert_eq!((run.sandbox, run.stdio, run.groups), (None, StdioOptions::default(), Groups::default()));
        let exit = r#"{"code":0,"signal":null,"finished_at_ms":1,"message":null}"#;
        assert!(!serde_json::from_str::<ExitStatus>(exit).unwrap().is_out_of_memory);
    }
}
