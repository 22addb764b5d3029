//! The settings of a build without optimisation that a profile cannot express.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(unoptimized)");
    if env::var("OPT_LEVEL").is_ok_and(|level| level == "0") {
        println!("cargo::rustc-cfg=unoptimized");
        // Such a program has half a million addresses that the loader would relocate at each start, and every pod starts it
        // three times. A release stays position-independent.
        if env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|library| library == "gnu") {
            println!("cargo::rustc-link-arg-bins=-no-pie");
        }
    }
}
