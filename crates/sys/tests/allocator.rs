//! The option of the allocator takes effect after the first allocation, and the user's variable takes precedence.
//!
//! This test has no harness, because the option can only be set while the process has one thread.

use std::hint::black_box;
use std::process::Command;
use std::{env, fs};

use mimalloc::MiMalloc;
use time_limit::CommandInTime as _;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const VARIABLE: &str = "MIMALLOC_DISALLOW_ARENA_ALLOC";
/// The argument with which the test runs itself.
const CHILD: &str = "--child";

fn main() {
    // This allocates before the option is set, as the runtime may.
    let is_child = env::args().any(|argument| argument == CHILD);
    if is_child {
        sys::allocator::disallow_arenas();
        println!("{}", if is_freed_memory_unmapped() { "unmapped" } else { "kept" });
    } else {
        assert_eq!(run_child(None), "unmapped");
        assert_eq!(run_child(Some("0")), "kept");
    }
}

fn run_child(variable: Option<&str>) -> String {
    let mut command = Command::new(env::current_exe().expect("the test has a path"));
    command.arg(CHILD).env_remove(VARIABLE).envs(variable.map(|value| (VARIABLE, value)));
    let output = command.output_in_time().expect("the test starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Frees a block that has a segment of its own. An arena would keep its addresses mapped.
fn is_freed_memory_unmapped() -> bool {
    let block = black_box(Vec::<u8>::with_capacity(64 << 20));
    let address = block.as_ptr().addr();
    assert!(is_mapped(address));
    drop(block);
    !is_mapped(address)
}

fn is_mapped(address: usize) -> bool {
    let maps = fs::read_to_string("/proc/self/maps").expect("/proc is mounted");
    maps.lines().any(|line| {
        let mut bounds = line.split(['-', ' ']).map(|hex| usize::from_str_radix(hex, 16).expect("an address"));
        let start = bounds.next().expect("a start");
        let end = bounds.next().expect("an end");
        (start..end).contains(&address)
    })
}
