//! The `holdfast` binary.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// A server makes some hundred small allocations for each call, and frees many of them in another thread.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    holdfast::main()
}
