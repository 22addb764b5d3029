#!/usr/bin/env bash
# Builds the released program (docs/reference/compatibility.md), unless that was done before, and prints its path. For the tests of upgrades:
#
#     HOLDFAST_RELEASED=$(tests/released.sh) cargo test --test e2e -- upgrades
set -euo pipefail
cd "$(dirname "$0")/.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
program=$target/released/$(cut -c 1-7 tests/released/commit)/holdfast
if [ ! -x "$program" ]; then
    source=$(mktemp -d)
    trap 'rm -rf "$source"' EXIT
    mkdir -p "$source/released" "$source/present/released"
    tests/released/source.sh "$source/released"
    # Cargo compiles a library again for each set of features, and unites the features of a workspace. So the released program
    # is built as an example in a copy of the present workspace: it then uses the libraries that the tests have compiled.
    cp -r .cargo Cargo.toml Cargo.lock crates tests "$source/present"
    sed -i 's/^members = \[$/&"released",/' "$source/present/Cargo.toml"
    # The released program runs in few tests, so its own crates are not optimised.
    for crate in crates/*; do
        sed -i "/^${crate#crates/} = { opt-level/d" "$source/present/Cargo.toml"
    done
    sed -i 's/^prost = "0.14"$/prost = { version = "0.14", default-features = false }/' "$source/released/Cargo.toml"
    cat >"$source/present/released/Cargo.toml" <<'MANIFEST'
[package]
name = "released"
edition = "2024"

[[example]]
name = "holdfast-released"
path = "../../released/crates/cli/src/main.rs"

[dependencies]
cli.path = "../../released/crates/cli"
mimalloc.workspace = true
MANIFEST
    (
        cd "$source/present"
        unset RUSTC_WORKSPACE_WRAPPER
        CARGO_TARGET_DIR=$target CARGO_INCREMENTAL=0 cargo build --workspace --example holdfast-released
    ) >&2
    mkdir -p "$(dirname "$program")"
    mv "$target/debug/examples/holdfast-released" "$program"
fi
echo "$program"
