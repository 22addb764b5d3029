//! Links the program of a dev build at a fixed address.
//!
//! Unoptimized code has over 600,000 relocations. A position-independent program applies them at each start, and copies the
//! pages that they touch. A cluster starts several processes for each pod, so that would slow down every test.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_set_to = |name: &str, value: &str| std::env::var(name).is_ok_and(|found| found == value);
    if is_set_to("PROFILE", "debug") && is_set_to("CARGO_CFG_TARGET_ENV", "gnu") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
