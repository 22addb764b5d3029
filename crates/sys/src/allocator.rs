//! Configures mimalloc, the allocator of the program.
//!
//! With mimalloc, servers handle a tenth more calls a second. With its default arenas, a state takes a third more
//! memory. Keeping freed memory longer gains nothing, and takes half as much memory again in followers.

use std::ffi::c_int;

// Links the C library that defines the function below.
use mimalloc as _;

use crate::process::is_single_threaded;

/// `mi_option_disallow_arena_alloc` in `mimalloc.h` of version 2. The bindings have no constant for it, so
/// `tests/allocator.rs` checks the number by its effect.
const DISALLOW_ARENA_ALLOC: c_int = 27;

unsafe extern "C" {
    fn mi_option_set_enabled_default(option: c_int, enable: bool);
}

/// Makes mimalloc return freed segments to the system at once, instead of keeping them in an arena. A state of many pods
/// then takes less memory. The variable `MIMALLOC_DISALLOW_ARENA_ALLOC` takes precedence.
///
/// mimalloc reads the option whenever it needs a new segment of 32 MiB. So an allocation of the Rust runtime before `main`
/// only leaves the first segment of the main thread in an arena.
///
/// Call this at the start of `main`. It does nothing unless `/proc` shows that the process has only one thread.
pub fn disallow_arenas() {
    if is_single_threaded() {
        // SAFETY: the declaration matches `mimalloc.h`, and the function checks the range of the option. It writes a global
        // variable without synchronisation, but there is no other thread, and only this one could start another.
        unsafe { mi_option_set_enabled_default(DISALLOW_ARENA_ALLOC, true) }
    }
}
