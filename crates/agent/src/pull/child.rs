//! The process that pulls one image for an agent. It reads a request, and writes the states of its pull. It ends at its next report if
//! the agent is gone; the next pull goes on with its bytes.

use std::cell::Cell;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use container_runtime::ids::SubordinateIds;
use image_pull::{Logins, Progress, Puller, Reference};
use images::{Owners, Store};
use rustix::thread::CapabilitySet;

use super::{PullState, Request};

/// Its hidden verb.
pub const VERB: &str = "pull-image";
/// The capabilities with which the files of all users of containers can be made and removed.
pub(super) const POWER_OVER_FILES: CapabilitySet = CapabilitySet::CHOWN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::MKNOD)
    .union(CapabilitySet::SETFCAP)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SYS_ADMIN);
/// The least time between two states of a download.
const PROGRESS_PAUSE: Duration = Duration::from_millis(500);

fn has_power_over_files() -> bool {
    rustix::thread::capabilities(None).is_ok_and(|sets| sets.effective.contains(POWER_OVER_FILES))
}

/// The process must have one thread.
pub fn run(_: Vec<OsString>) -> ExitCode {
    let failed = |error: io::Error| PullState::Failed { message: error.to_string(), is_unavailable: false };
    write(&pull().unwrap_or_else(failed));
    ExitCode::SUCCESS
}

fn write(state: &PullState) {
    let line = serde_json::to_string(state).expect("invariant: it has only texts and flags");
    if writeln!(io::stdout(), "{line}").is_err() {
        std::process::exit(1);
    }
}

fn pull() -> io::Result<PullState> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let Request { image, store, options, secrets, uses_logins_of_user } = serde_json::from_str(&line)?;
    let reference: Reference = image.parse().map_err(io::Error::other)?;
    let settings = options.settings().map_err(io::Error::other)?;
    // Credential helpers must have no more rights than their user.
    rustix::thread::clear_ambient_capability_set()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (mut logins, mut warnings) = Logins::of_secrets(&secrets);
    if uses_logins_of_user {
        let (more, more_warnings) = runtime.block_on(Logins::of_user(&settings, std::slice::from_ref(&reference)));
        logins.append(more);
        warnings.extend(more_warnings);
    }
    let store = Store::at(store).with_origin(&settings.route(&reference));
    let puller = Puller { store: &store, owners: owners()?, settings: &settings, logins: &logins, checks_access: true };
    let written_at = Cell::new(None::<Instant>);
    let report = |progress: Progress| {
        let is_due = written_at.get().is_none_or(|at| PROGRESS_PAUSE <= at.elapsed());
        if is_due || !matches!(progress, Progress::Downloading { .. }) {
            written_at.set(Some(Instant::now()));
            write(&PullState::Running(progress.to_string()));
        }
    };
    Ok(match runtime.block_on(puller.pull(&reference, &report)) {
        Ok(pulled) => PullState::Done { digest: pulled.digest, warnings: [warnings, pulled.warnings].concat() },
        Err(error) => {
            let message = [error.to_string()].into_iter().chain(warnings).collect::<Vec<_>>().join("; ");
            PullState::Failed { message, is_unavailable: error.is_unavailable() }
        }
    })
}

/// The owners that fit the sandboxes of the agent.
fn owners() -> io::Result<Owners> {
    if rustix::process::geteuid().is_root() {
        return Ok(Owners::Unchanged);
    }
    if has_power_over_files() {
        return Ok(SubordinateIds::of_self().map_or(Owners::OneUser, Owners::Subordinate));
    }
    // The sandboxes of this agent have one user. A namespace lets this process into directories that the image closes to their owner.
    pod_network::users::create().map(|_| Owners::OneUser)
}
