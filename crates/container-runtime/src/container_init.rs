//! The process that becomes a container, or a command in one. It ends with its parent, takes on the sandbox and the
//! privileges of the container, and then executes the program in place of itself.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::mem::ManuallyDrop;
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use rustix::fs::Mode;
use rustix::process::{Pid, Signal};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::archive;
use crate::cgroups::{self, GROUP_FLAG};
use crate::container_dir::{RunFile, START_ERROR_FILE};
use crate::environment;
use crate::errors::{FAILED_CODE, NOT_EXECUTABLE_CODE, NOT_FOUND_CODE, complain, with_causes};
use crate::hostname;
use crate::marks::CONTAINER_DIR_VARIABLE;
use crate::open_files;
use crate::output::ContainerStreams;
use crate::privileges::{self, PRIVILEGES_FLAG, Privileges};
use crate::sandbox::{self, OWN_PROGRAM, Sandbox};
use crate::terminal;

type Environment = BTreeMap<OsString, OsString>;

/// The child of a shim, which becomes the first process of its container.
#[derive(Debug)]
pub(crate) struct FirstProcess {
    pub(crate) run: RunFile,
    /// The shim.
    pub(crate) parent: Pid,
    pub(crate) streams: ContainerStreams,
    /// A socket to the shim. Executing the command closes it.
    pub(crate) starting: UnixStream,
}

impl FirstProcess {
    /// Returns only if that fails. `dir` is the directory of the container.
    pub(crate) fn become_command(self, dir: &Path) -> ExitCode {
        let Self { run, parent, streams, starting } = self;
        // After a failure it stays open until the process has ended, so that nothing can join a half-built sandbox.
        let starting = ManuallyDrop::new(starting);
        if let Err(error) = take_streams(streams, run.stdio.has_terminal) {
            return complain(&format!("taking the streams of the container: {error}"), FAILED_CODE);
        }
        rustix::process::umask(Mode::from_raw_mode(run.umask));
        let argv: Vec<OsString> = run.argv.iter().map(Into::into).collect();
        let [program, args @ ..] = argv.as_slice() else {
            return complain("the container has no command", FAILED_CODE);
        };
        let mut env: Environment = run.env.iter().map(|(name, value)| (name.into(), value.into())).collect();
        env.insert(CONTAINER_DIR_VARIABLE.into(), dir.into());
        if run.stdio.has_terminal {
            env.entry("TERM".into()).or_insert_with(|| "xterm".into());
        }
        let place = match &run.sandbox {
            Some(sandbox) => Place::Sandbox { dir, run: &run, sandbox, starting: &starting },
            None => Place::Host { parent, cwd: &run.cwd },
        };
        let groups = run.groups.dirs().iter().map(PathBuf::as_path).collect();
        let (has_terminal, privileges) = (run.stdio.has_terminal, run.privileges.clone());
        // Opened before anything is hidden or given up; only a better message depends on it.
        let said = File::create(dir.join(START_ERROR_FILE)).ok();
        execute(&ContainerInit { place, has_terminal, groups, privileges, program, args }, env, said)
    }
}

/// Replaces the standard streams and the process group of the shim.
fn take_streams(streams: ContainerStreams, has_terminal: bool) -> io::Result<()> {
    let stdin = streams.stdin.map_or_else(|| File::open("/dev/null").map(Into::into), Ok)?;
    rustix::stdio::dup2_stdin(stdin)?;
    rustix::stdio::dup2_stdout(streams.stdout)?;
    rustix::stdio::dup2_stderr(streams.stderr)?;
    if !has_terminal {
        // The leader of a process group cannot start a session, which a terminal needs.
        rustix::process::setpgid(None, None)?;
    }
    Ok(())
}

/// The hidden verb `container-init --parent PID [--beside MOUNTS CWD] [--terminal] -- CMD…`: becomes a further command of a
/// container; with `--beside`, in a sandbox whose other namespaces it has already, and tied to its parent's life; with
/// `--terminal`, at the terminal that its streams are.
pub(crate) fn run(args: Vec<OsString>) -> ExitCode {
    let Some(init) = ContainerInit::parse(&args) else {
        return complain(
            "usage: container-init --parent PID|0 [--beside MOUNTS CWD [--privileged]] [--terminal] [--group DIR]… [--privileges JSON] -- COMMAND…",
            FAILED_CODE,
        );
    };
    execute(&init, environment::unpacked(std::env::vars_os()), None)
}

/// Becomes the command. The reason of a failure is also written to `said`.
fn execute(init: &ContainerInit<'_>, mut env: Environment, said: Option<File>) -> ExitCode {
    if let Err(reason) = init.tie_to_parent() {
        return complain(&reason, FAILED_CODE);
    }
    let fail = |reason: String, code: u8| {
        if let Some(mut said) = said.as_ref() {
            let _ = said.write_all(reason.as_bytes());
        }
        complain(&reason, code)
    };
    let own_program = std::env::current_exe().ok();
    if let Err(reason) = init.enter_sandbox(&env) {
        return fail(reason, NOT_EXECUTABLE_CODE);
    }
    if let ([verb, rest @ ..], true) = (init.args, init.program == OWN_PROGRAM && !init.is_first())
        && verb == archive::VERB
    {
        // An image may lack the libraries of this program, so it is not loaded again.
        return match privileges::keep_bounding_set() {
            Ok(()) => crate::hidden_verb(archive::VERB).expect("invariant: it is a hidden verb")(rest.to_vec()),
            Err(error) => complain(&format!("dropping privileges: {error}"), NOT_EXECUTABLE_CODE),
        };
    }
    let mut command = Command::new(init.program);
    if init.program == OWN_PROGRAM {
        command.arg0("holdfast");
    }
    if init.program == OWN_PROGRAM || own_program.is_some_and(|own| own == *init.program) {
        environment::without_loader(&mut env);
    }
    let error = command.args(init.args).env_clear().envs(env).exec();
    let reason = format!("cannot run {}: {error}", init.program.display());
    match error.kind() {
        io::ErrorKind::NotFound => fail(reason, NOT_FOUND_CODE),
        _ => fail(reason, NOT_EXECUTABLE_CODE),
    }
}

#[derive(Clone, Copy, Debug)]
enum Place<'a> {
    /// A plain process of the host.
    Host { parent: Pid, cwd: &'a Path },
    /// The first process of the sandbox described in this directory.
    Sandbox { dir: &'a Path, run: &'a RunFile, sandbox: &'a Sandbox, starting: &'a UnixStream },
    /// A further process of a sandbox, with its mount namespace and its working directory.
    Beside { mounts: &'a Path, cwd: &'a Path, is_privileged: bool },
    /// A command for a container without a sandbox. Its caller must end it.
    BesideOnHost,
}

#[derive(Debug)]
struct ContainerInit<'a> {
    place: Place<'a>,
    has_terminal: bool,
    groups: Vec<&'a Path>,
    privileges: Privileges,
    program: &'a OsString,
    args: &'a [OsString],
}

impl<'a> ContainerInit<'a> {
    fn parse(args: &'a [OsString]) -> Option<Self> {
        let [flag, parent, rest @ ..] = args else { return None };
        let parent = parent.to_str()?.parse().ok().map(Pid::from_raw).filter(|_| flag == "--parent")?;
        let (place, rest) = match rest {
            [flag, mounts, cwd, rest @ ..] if flag == "--beside" => {
                let (is_privileged, rest) = match rest {
                    [flag, rest @ ..] if flag == "--privileged" => (true, rest),
                    rest => (false, rest),
                };
                (Place::Beside { mounts: Path::new(mounts), cwd: Path::new(cwd), is_privileged }, rest)
            }
            rest if parent.is_none() => (Place::BesideOnHost, rest),
            _ => return None,
        };
        let (has_terminal, rest) = match rest {
            [flag, rest @ ..] if flag == "--terminal" => (true, rest),
            rest => (false, rest),
        };
        let mut groups = Vec::new();
        let mut rest = rest;
        while let [flag, dir, after @ ..] = rest
            && flag == GROUP_FLAG
        {
            groups.push(Path::new(dir));
            rest = after;
        }
        let (privileges, rest) = match rest {
            [flag, privileges, rest @ ..] if flag == PRIVILEGES_FLAG => {
                (serde_json::from_slice(privileges.as_bytes()).ok()?, rest)
            }
            rest => (Privileges::default(), rest),
        };
        let [separator, program, args @ ..] = rest else { return None };
        (separator == "--").then_some(Self { place, has_terminal, groups, privileges, program, args })
    }

    /// Whether it is the container's own process.
    const fn is_first(&self) -> bool {
        match self.place {
            Place::Host { .. } | Place::Sandbox { .. } => true,
            Place::Beside { .. } | Place::BesideOnHost => false,
        }
    }

    fn tie_to_parent(&self) -> Result<(), String> {
        if matches!(self.place, Place::BesideOnHost) {
            return Ok(());
        }
        rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
            .map_err(|errno| format!("tying the container to its shim: {errno}"))?;
        self.look_for_parent()
    }

    /// The parent may have died before the kernel knew that we care.
    fn look_for_parent(&self) -> Result<(), String> {
        let is_orphan = match self.place {
            Place::BesideOnHost => false,
            Place::Host { parent, .. } => rustix::process::getppid() != Some(parent),
            // From a PID namespace the parent cannot be seen; but it would take the other end of a socket along.
            Place::Sandbox { starting, .. } => is_hung_up(starting),
            Place::Beside { .. } => rustix::process::getppid().is_some(),
        };
        if is_orphan { Err("the shim is gone".to_owned()) } else { Ok(()) }
    }

    /// Enters the control groups of the command and its sandbox, if it has one, and takes on its privileges. `env` is its
    /// environment.
    fn enter_sandbox(&self, env: &Environment) -> Result<(), String> {
        open_files::allow_usual();
        // The command gets only its streams, and not, for example, the mount namespace that `container-exec` passes on.
        sys::process::close_files_on_exec().map_err(|error| format!("closing inherited files: {error}"))?;
        // Before it starts anything that could get away.
        let enter = |dir: &&Path| cgroups::enter(dir);
        self.groups.iter().try_for_each(enter).map_err(|error| format!("entering a control group: {error}"))?;
        match self.place {
            Place::Host { cwd, .. } => {
                enter_working_dir(cwd)?;
                if let Some(name) = env.get(OsStr::new("HOSTNAME")) {
                    // Where this is not permitted, the environment still says it.
                    let _ = hostname::take(name.as_bytes());
                }
                self.take_terminal()?;
                self.take_privileges()
            }
            Place::BesideOnHost => self.take_privileges(),
            Place::Beside { mounts, cwd, is_privileged } => {
                let enter =
                    |mounts: File| Ok(move_into_link_name_space(mounts.as_fd(), Some(LinkNameSpaceType::Mount))?);
                File::open(mounts).and_then(enter).map_err(|error| format!("joining the container: {error}"))?;
                enter_working_dir(cwd)?;
                self.take_terminal()?;
                if !is_privileged {
                    sandbox::drop_capabilities().map_err(|error| format!("dropping privileges: {error}"))?;
                }
                self.take_privileges()
            }
            Place::Sandbox { dir, run, sandbox, mut starting } => {
                sandbox::build(dir, sandbox, run.groups.dirs(), &run.cwd).map_err(|error| with_causes(&error))?;
                enter_working_dir(&run.cwd)?;
                if sandbox.processes_of.is_some() {
                    // The shim opens the mount namespace meanwhile. Later, this process may have ended and left children.
                    let answer = starting.write_all(&[0]).and_then(|()| starting.read_exact(&mut [0]));
                    answer.map_err(|error| format!("waiting for the shim: {error}"))?;
                }
                if !run.stdio.is_open && !self.has_terminal {
                    // The container must not have a file of the host's mounts open.
                    let null = File::open("/dev/null").map_err(|error| format!("opening /dev/null: {error}"))?;
                    rustix::stdio::dup2_stdin(null).map_err(|errno| format!("replacing stdin: {errno}"))?;
                }
                self.take_privileges()?;
                self.take_terminal()
            }
        }
    }

    fn take_privileges(&self) -> Result<(), String> {
        self.privileges.take_on().map_err(|error| format!("taking on the security context: {error}"))?;
        // In the middle of that, nothing ties us to it.
        self.look_for_parent()
    }

    fn take_terminal(&self) -> Result<(), String> {
        if !self.has_terminal {
            return Ok(());
        }
        terminal::take().map_err(|error| format!("taking the terminal: {error}"))
    }
}

/// Refuses a directory outside of the root, to which a link of `/proc` may lead.
fn enter_working_dir(dir: &Path) -> Result<(), String> {
    let enter = || {
        std::env::set_current_dir(dir)?;
        // Linux puts `(unreachable)` before the path of such a directory.
        let is_inside = rustix::process::getcwd(Vec::new())?.as_bytes().starts_with(b"/");
        if is_inside { Ok(()) } else { Err(io::Error::other("it is outside of the container")) }
    };
    enter().map_err(|error| format!("entering the working directory {}: {error}", dir.display()))
}

/// Whether the other end of the socket is closed.
fn is_hung_up(socket: &UnixStream) -> bool {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    let mut fds = [PollFd::new(socket, PollFlags::empty())];
    let at_once = Timespec { tv_sec: 0, tv_nsec: 0 };
    poll(&mut fds, Some(&at_once)).is_ok() && fds[0].revents().contains(PollFlags::HUP)
}
