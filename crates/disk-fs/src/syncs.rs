//! Serves the calls `sync`, `syncfs` and `sync_file_range` that a seccomp filter has caught in a sandbox.
//!
//! Unlike on ext4, a signal can interrupt `sync` and `syncfs` in the moment before they are caught, if its handler lacks
//! `SA_RESTART`. They wait for each slow volume of the container in turn.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};

use rustix::event::{PollFd, PollFlags, poll};
use sys::seccomp::{self, Call};

use crate::Volume;
use crate::daemon::log;

/// Passes each call to all volumes of the container. Returns when the last process with the filter has ended.
pub(crate) fn serve(listener: &OwnedFd, volumes: &[Volume]) -> io::Result<()> {
    std::thread::scope(|scope| {
        loop {
            let mut watched = [PollFd::new(listener, PollFlags::IN)];
            rustix::io::retry_on_intr(|| poll(&mut watched, None))?;
            if watched[0].revents().contains(PollFlags::HUP) {
                return Ok(());
            }
            let call = match seccomp::receive(listener.as_fd()) {
                Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::Interrupted) => continue,
                call => call?,
            };
            // A signal can interrupt a call until it is received, so none may wait for another.
            std::thread::Builder::new().spawn_scoped(scope, move || {
                if let Err(error) = seccomp::respond(listener.as_fd(), call.id, execute(call, volumes))
                    && error.kind() != io::ErrorKind::NotFound
                {
                    log("responding to a sync", &error);
                }
            })?;
        }
    })
}

/// Returns whether it has succeeded.
fn execute(call: Call, volumes: &[Volume]) -> bool {
    // A range of an unknown file counts as a sync of all.
    let inode = call.descriptor.and_then(|descriptor| {
        let info = std::fs::read_to_string(format!("/proc/{}/fdinfo/{descriptor}", call.thread)).ok()?;
        info.lines().find_map(|line| line.strip_prefix("ino:")?.trim().parse().ok())
    });
    let results = volumes.iter().map(|volume| inode.map_or_else(|| volume.sync_all(), |inode| volume.order(inode)));
    results.filter(Result::is_err).count() == 0
}
