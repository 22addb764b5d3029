//! The settings of a build that a profile cannot express.

use std::env;

/// Links the program at a fixed address. That gives up a protection, so it is only for tests.
const FIXED_ADDRESS: &str = "HOLDFAST_BUILD_FIXED_ADDRESS";

fn main() {
    println!("cargo::rustc-check-cfg=cfg(unoptimized)");
    if env::var("OPT_LEVEL").is_ok_and(|level| level == "0") {
        println!("cargo::rustc-cfg=unoptimized");
    }
    println!("cargo::rerun-if-env-changed={FIXED_ADDRESS}");
    if env::var_os(FIXED_ADDRESS).is_some() {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
