//! Other users of this machine.

use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

/// A user that owns nothing. The number 65534 would stand for all users that the kernel cannot name.
pub(crate) const STRANGER: u32 = 65_533;

/// Does something as the stranger, which only root can. On Linux, each thread has a user of its own.
pub(crate) fn as_stranger<T: Send>(deed: impl FnOnce() -> T + Send) -> T {
    let become_stranger = || -> rustix::io::Result<()> {
        set_thread_groups(&[])?;
        set_thread_gid(Gid::from_raw(STRANGER))?;
        set_thread_uid(Uid::from_raw(STRANGER))
    };
    std::thread::scope(|scope| {
        let done = scope.spawn(|| {
            become_stranger().expect("root can be anybody");
            deed()
        });
        done.join().expect("the thread does not panic")
    })
}
