//! Work that may take long in a thread that also answers calls, and serves agents.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

/// Gives a thread a tenth of the usual share of the processor.
const NICENESS: i32 = 10;

/// Does something that may take long, while other threads take over the tasks of this one.
pub(crate) fn make_room<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => block_in_place(work),
        _ => work(),
    }
}

/// Does something in a thread of low priority, and waits for it. The threads that it starts have that priority, too.
pub(crate) fn at_low_priority<T: Send>(name: &str, mut work: impl FnMut() -> T + Send) -> T {
    let done = std::thread::scope(|scope| {
        let lowered = || {
            // If the system refuses this, the thread keeps its normal priority.
            let _ = rustix::process::nice(NICENESS);
            work()
        };
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn_scoped(scope, lowered).ok()?;
        Some(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    });
    // If no thread can be started, the calling thread does the work itself.
    done.unwrap_or_else(work)
}
