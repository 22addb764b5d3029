//! A program that uses the client compiles neither the state machine nor the validation of Kubernetes.
//!
//! The test reads `Cargo.lock`, so it needs no Cargo at run time. That file also lists the dev-dependencies of our crates.

use std::collections::BTreeMap;

const LOCK_FILE: &str = include_str!("../../../Cargo.lock");

/// The direct dependencies of all versions of a package.
fn dependencies(package: &str) -> Vec<&'static str> {
    let name_line = format!("name = \"{package}\"\n");
    let entries = LOCK_FILE.split("[[package]]\n").filter(|entry| entry.starts_with(&name_line));
    entries.flat_map(str::lines).filter_map(|line| line.strip_prefix(" \"")?.split([' ', '"']).next()).collect()
}

/// Every package that `root` needs, with one package that depends on it directly.
fn needed_by(root: &'static str) -> BTreeMap<&'static str, &'static str> {
    let mut needed = BTreeMap::new();
    let mut waiting = vec![root];
    while let Some(package) = waiting.pop() {
        for dependency in dependencies(package) {
            if needed.insert(dependency, package).is_none() {
                waiting.push(dependency);
            }
        }
    }
    needed
}

#[test]
fn the_client_needs_no_heavy_crate() {
    let client = needed_by("holdfast-client");
    let program = needed_by("holdfast");
    assert!(client.contains_key("messages"), "{client:?}");
    for heavy in ["api", "cel", "codec", "domain", "imbl", "raft", "schema", "serde-saphyr"] {
        assert!(program.contains_key(heavy), "the program has no crate {heavy}: update this list");
        assert_eq!(client.get(heavy), None, "this package brings {heavy} into holdfast-client");
    }
}
