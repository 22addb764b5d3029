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

/// Whether a group is systemd's, and is not delegated. `is_top`: it is the top of the machine's hierarchy.
pub(super) fn manages(group: &Path, is_top: bool) -> Result<bool, Refusal> {
    if !Path::new(MARK).is_dir() {
        return Ok(false);
    }
    let name = group.file_name().unwrap_or_default().to_string_lossy();
    if ![".service", ".scope"].iter().any(|kind| name.ends_with(kind)) {
        return Ok(is_top);
    }
    let is_of_user = group.iter().any(|part| part.as_encoded_bytes().starts_with(b"user@"));
    // systemd puts an underscore before a name that a file of the kernel could have.
    let unit = name.strip_prefix('_').unwrap_or(&name);
    match ask("systemctl", is_of_user, &["show", "--property=Delegate", "--value", "--", unit]) {
        Err(refusal) if refusal.is_passing => Err(refusal),
        // The unit may be of another user.
        said => Ok(said.ok().as_deref() != Some("yes")),
    }
}

/// Moves this process into a new scope with a delegated tree. systemd removes the scope when its last process has ended.
pub(super) fn enter_scope(has_moved: impl Fn() -> bool) -> Result<(), Refusal> {
    let (pid, no_limit) = (std::process::id().to_string(), u64::MAX.to_string());
    // The scope of a former agent with this number lasts as long as its containers.
    let name = format!("holdfast-agent-{pid}-{}.scope", jiff::Timestamp::now().as_second());
    let manager = ["org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"];
    let properties = [
        &["PIDs", "au", "1", &pid][..],
        &["Delegate", "b", "true"],
        &["TasksMax", "t", &no_limit],
        &["CollectMode", "s", "inactive-or-failed"],
        &["Description", "s", "Holdfast agent and its containers"],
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
