//! Passes the optimisation level on to `holdfast bench`, which warns if it measures an unoptimised program.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=HOLDFAST_OPT_LEVEL={}", std::env::var("OPT_LEVEL").unwrap_or_default());
}
