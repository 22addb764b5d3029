//! The process that becomes a container, or a command in one. It ends with its parent, takes on the sandbox and the
//! privileges of the container, and then executes the program in place of itself.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use rustix::process::{Pid, Signal};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::archive;
use crate::cgroups::{self, GROUP_FLAG};
use crate::container_dir::{RUN_FILE, RunFile, START_ERROR_FILE, STDIN_FILE};
use crate::environment;
use crate::errors::{FAILED_CODE, NOT_EXECUTABLE_CODE, NOT_FOUND_CODE, complain, with_causes};
use crate::hostname;
use crate::marks::CONTAINER_DIR_VARIABLE;
use crate::open_files;
use crate::privileges::{self, PRIVILEGES_FLAG, Privileges};
use crate::sandbox::{self, OWN_PROGRAM};
use crate::terminal;

/// The hidden verb `container-init --parent PID [--sandbox DIR | --beside MOUNTS CWD] [--terminal] -- CMD…`: ties its life to its
/// parent's and becomes the command; with `--sandbox`, in the sandbox that the container's directory describes; with
/// `--beside`, as a further process of a sandbox whose other namespaces it has already; with `--terminal`, at the terminal that its streams
/// are.
pub(crate) fn run(args: Vec<OsString>) -> ExitCode {
    let Some(init) = ContainerInit::parse(&args) else {
        return complain(
            "usage: container-init --parent PID|0 [--sandbox DIR | --beside MOUNTS CWD [--privileged]] [--terminal] [--group DIR]… [--privileges JSON] -- COMMAND…",
            FAILED_CODE,
        );
    };
    if let Err(reason) = init.tie_to_parent() {
        return complain(&reason, FAILED_CODE);
    }
    // Opened before anything is hidden or given up; only a better message depends on it.
    let dir = std::env::var_os(CONTAINER_DIR_VARIABLE).filter(|_| init.is_first());
    let said = dir.and_then(|dir| File::create(Path::new(&dir).join(START_ERROR_FILE)).ok());
    let fail = |reason: String, code: u8| {
        if let Some(mut said) = said.as_ref() {
            let _ = said.write_all(reason.as_bytes());
        }
        complain(&reason, code)
    };
    let own_program = std::env::current_exe().ok();
    let mut env = environment::unpacked(std::env::vars_os());
    if let Err(reason) = init.enter_sandbox(&env) {
        return fail(reason, NOT_EXECUTABLE_CODE);
    }
    if let ([verb, rest @ ..], true) = (init.args, init.program == OWN_PROGRAM)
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place<'a> {
    /// A plain process of the host.
    Host,
    /// The first process of the sandbox described in this directory.
    Sandbox(&'a Path),
    /// A further process of a sandbox, with its mount namespace and its working directory.
    Beside { mounts: &'a Path, cwd: &'a Path, is_privileged: bool },
    /// A command for a container without a sandbox. Its caller must end it.
    BesideOnHost,
}

#[derive(Debug)]
struct ContainerInit<'a> {
    parent: Option<Pid>,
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
            [flag, dir, rest @ ..] if flag == "--sandbox" => (Place::Sandbox(Path::new(dir)), rest),
            [flag, mounts, cwd, rest @ ..] if flag == "--beside" => {
                let (is_privileged, rest) = match rest {
                    [flag, rest @ ..] if flag == "--privileged" => (true, rest),
                    rest => (false, rest),
                };
                (Place::Beside { mounts: Path::new(mounts), cwd: Path::new(cwd), is_privileged }, rest)
            }
            rest if parent.is_none() => (Place::BesideOnHost, rest),
            rest => (Place::Host, rest),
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
        (separator == "--").then_some(Self { parent, place, has_terminal, groups, privileges, program, args })
    }

    /// Whether it is the container's own process.
    const fn is_first(&self) -> bool {
        match self.place {
            Place::Host | Place::Sandbox(_) => true,
            Place::Beside { .. } | Place::BesideOnHost => false,
        }
    }

    fn tie_to_parent(&self) -> Result<(), String> {
        if self.place == Place::BesideOnHost {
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
            Place::Host => rustix::process::getppid() != self.parent,
            // From a PID namespace the parent cannot be seen; but it would take the other end of a pipe along.
            Place::Sandbox(_) => is_hung_up(),
            Place::Beside { .. } => rustix::process::getppid().is_some(),
        };
        if is_orphan { Err("the shim is gone".to_owned()) } else { Ok(()) }
    }

    /// Enters the control groups of the command and its sandbox, if it has one, and takes on its privileges. `env` is its
    /// environment.
    fn enter_sandbox(&self, env: &BTreeMap<OsString, OsString>) -> Result<(), String> {
        open_files::allow_usual();
        // Before it starts anything that could get away.
        let enter = |dir: &&Path| cgroups::enter(dir);
        self.groups.iter().try_for_each(enter).map_err(|error| format!("entering a control group: {error}"))?;
        match self.place {
            Place::Host => {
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
                let entered = File::open(mounts).and_then(enter).and_then(|()| std::env::set_current_dir(cwd));
                entered.map_err(|error| format!("joining the container: {error}"))?;
                self.take_terminal()?;
                if !is_privileged {
                    sandbox::drop_capabilities().map_err(|error| format!("dropping privileges: {error}"))?;
                }
                self.take_privileges()
            }
            Place::Sandbox(dir) => {
                let run = RunFile::read(dir)
                    .ok()
                    .flatten()
                    .ok_or_else(|| format!("{} cannot be read", dir.join(RUN_FILE).display()))?;
                let sandbox = run.sandbox.ok_or("the container has no sandbox")?;
                // While its path is still that of the host.
                let typed = (run.stdio.is_open && !run.stdio.has_terminal).then(|| File::open(dir.join(STDIN_FILE)));
                let typed = typed.transpose().map_err(|error| format!("opening {STDIN_FILE}: {error}"))?;
                sandbox::build(dir, &sandbox, run.groups.dirs(), &run.cwd).map_err(|error| with_causes(&error))?;
                std::env::set_current_dir(&run.cwd)
                    .map_err(|error| format!("entering the working directory {}: {error}", run.cwd.display()))?;
                self.take_privileges()?;
                self.replace_stdin(typed)?;
                self.take_terminal()
            }
        }
    }

    /// Says to the shim that the sandbox can be joined: until now, stdin was a pipe to it.
    fn replace_stdin(&self, typed: Option<File>) -> Result<(), String> {
        let replaced = match typed {
            Some(typed) => rustix::stdio::dup2_stdin(typed),
            None if self.has_terminal => rustix::stdio::dup2_stdin(io::stdout()),
            None => {
                let null = File::open("/dev/null").map_err(|error| format!("opening /dev/null: {error}"))?;
                rustix::stdio::dup2_stdin(null)
            }
        };
        replaced.map_err(|errno| format!("replacing stdin: {errno}"))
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

/// Whether the shim does not hold the other end of our stdin any more: a pipe that we only ever close.
fn is_hung_up() -> bool {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    let stdin = io::stdin();
    let mut fds = [PollFd::new(&stdin, PollFlags::empty())];
    let at_once = Timespec { tv_sec: 0, tv_nsec: 0 };
    poll(&mut fds, Some(&at_once)).is_ok() && fds[0].revents().contains(PollFlags::ERR)
}
