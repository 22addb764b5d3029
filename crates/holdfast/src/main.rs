//! The `holdfast` binary.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// A server makes some hundred small allocations for each call, and frees many of them in another thread.
/// With this allocator, it handles about a tenth more calls a second than with that of the system.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    holdfast::main()
}
