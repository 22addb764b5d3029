//! Asks systemd for a tree of control groups. It owns those of its units, and takes back changes to them at its next reload, unless
//! the unit has `Delegate=yes`.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::refusal::Refusal;

/// It exists if systemd has started the machine.
const MARK: &str = "/run/systemd/system";
/// How long systemd may take to move this process, once it has accepted the request.
const MOVE_TIMEOUT: Duration = Duration::from_secs(25);
const MOVE_PAUSE: Duration = Duration::from_millis(2);

/// Where the containers of an agent get their groups.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Place {
    OwnGroup,
    /// A new scope, which the agent enters.
    Scope,
    /// A new scope beside this service. The agent stays in the service, under whose name its output is logged.
    ScopeBeside(String),
}

/// The place for an agent in this group. `is_top`: it is the top of the machine's hierarchy.
pub(super) fn place(group: &Path, is_top: bool) -> Result<Place, Refusal> {
    let name = group.file_name().unwrap_or_default().to_string_lossy();
    let is_unit = [".service", ".scope"].iter().any(|kind| name.ends_with(kind));
    if !Path::new(MARK).is_dir() || !(is_unit || is_top) {
        return Ok(Place::OwnGroup);
    }
    if !is_unit {
        return Ok(Place::Scope);
    }
    let is_of_user = group.iter().any(|part| part.as_encoded_bytes().starts_with(b"user@"));
    // systemd puts an underscore before a name that a file of the kernel could have.
    let unit = name.strip_prefix('_').unwrap_or(&name);
    let properties = match ask("systemctl", is_of_user, &["show", "--property=Delegate,KillMode", "--", unit]) {
        Err(refusal) if refusal.is_passing => return Err(refusal),
        // The unit may be of another user.
        said => said.unwrap_or_default(),
    };
    Ok(place_in(unit, &properties, is_of_user || rustix::process::geteuid().is_root()))
}

/// `may_leave`: processes of the unit may move to a new scope by themselves.
fn place_in(unit: &str, properties: &str, may_leave: bool) -> Place {
    let has = |property| properties.lines().any(|line| line == property);
    let is_service = unit.ends_with(".service");
    // The group of such a service outlasts the agent. systemd could not start the next one in it once it has controllers for children.
    let is_used_again = is_service && (has("KillMode=process") || has("KillMode=none"));
    match (has("Delegate=yes") && !is_used_again, is_service && may_leave) {
        (true, _) => Place::OwnGroup,
        (false, true) => Place::ScopeBeside(unit.to_owned()),
        (false, false) => Place::Scope,
    }
}

/// Moves a process into a new scope with a delegated tree. systemd removes the scope when its last process has ended. When the machine
/// goes down, the scope is stopped after `service`, so that the agent can stop its pods in order.
pub(super) fn start_scope(pid: u32, service: Option<&str>, has_moved: impl Fn() -> bool) -> Result<(), Refusal> {
    let (pid, no_limit) = (pid.to_string(), u64::MAX.to_string());
    // The scope of a former agent with this number lasts as long as its containers.
    let name = format!("holdfast-agent-{pid}-{}.scope", jiff::Timestamp::now().as_second());
    let manager = ["org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"];
    let before = service.map_or_else(|| vec!["Before", "as", "0"], |service| vec!["Before", "as", "1", service]);
    let properties = [
        &["PIDs", "au", "1", &pid][..],
        &["Delegate", "b", "true"],
        &before,
        &["TasksMax", "t", &no_limit],
        &["CollectMode", "s", "inactive-or-failed"],
        &["Description", "s", "Containers of a Holdfast agent"],
    ];
    let count = properties.len().to_string();
    let call = ["StartTransientUnit", "ssa(sv)a(sa(sv))", &name, "fail", &count];
    let arguments = [&["call"][..], &manager, &call, &properties.concat(), &["0"]].concat();
    ask("busctl", !rustix::process::geteuid().is_root(), &arguments)?;
    let deadline = Instant::now() + MOVE_TIMEOUT;
    while !has_moved() {
        if Instant::now() >= deadline {
            let is_failed =
                ask("systemctl", !rustix::process::geteuid().is_root(), &["is-active", "--", &name]).is_err();
            return Err(Refusal { reason: format!("systemd has not started {name}"), is_passing: !is_failed });
        }
        std::thread::sleep(MOVE_PAUSE);
    }
    Ok(())
}

/// Runs a program of systemd for the manager of this user, or for that of the machine. The programs have their own time-outs.
fn ask(program: &str, is_for_user: bool, arguments: &[&str]) -> Result<String, Refusal> {
    let mut command = Command::new(program);
    command
        .arg(if is_for_user { "--user" } else { "--system" })
        .args(arguments)
        .env("LC_ALL", "C")
        .stdin(Stdio::null());
    if std::env::var_os("XDG_RUNTIME_DIR").is_none() {
        command.env("XDG_RUNTIME_DIR", format!("/run/user/{}", rustix::process::geteuid().as_raw()));
    }
    let refused =
        |cause: &str| Refusal::of(format!("systemd gives this process no groups: {program}: {}", cause.trim()));
    let ended = command.output().map_err(|error| refused(&error.to_string()))?;
    if !ended.status.success() {
        return Err(refused(&String::from_utf8_lossy(&ended.stderr)));
    }
    Ok(String::from_utf8_lossy(&ended.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_delegated_group_that_ends_with_its_agent_is_used() {
        for (unit, properties, may_leave, expected) in [
            ("a.scope", "Delegate=yes\nKillMode=process", true, Place::OwnGroup),
            ("a.service", "Delegate=yes\nKillMode=control-group", true, Place::OwnGroup),
            ("a.service", "Delegate=yes\nKillMode=process", true, Place::ScopeBeside("a.service".to_owned())),
            ("a.service", "Delegate=no\nKillMode=mixed", true, Place::ScopeBeside("a.service".to_owned())),
            ("a.service", "Delegate=yes\nKillMode=process", false, Place::Scope),
            ("a.scope", "", true, Place::Scope),
        ] {
            assert_eq!(place_in(unit, properties, may_leave), expected, "{unit} {properties}");
        }
    }
}
