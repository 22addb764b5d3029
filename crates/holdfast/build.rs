//! How the binary is linked, and how far it is optimised.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The program is linked for a fixed address, like those of Go, so nothing is relocated when it starts. It starts up
    // to three times for each container: as the shim, as the init process, and as a built-in workload. All its
    // processes also share the pages that a relocation would change. The heap, stacks and libraries are still placed at
    // random. docs/internals/performance.md has the measured effect.
    println!("cargo::rustc-link-arg-bins=-no-pie");
    // `holdfast bench` warns of a program that was compiled quickly.
    println!("cargo::rustc-env=HOLDFAST_OPT_LEVEL={}", std::env::var("OPT_LEVEL").unwrap_or_default());
}
