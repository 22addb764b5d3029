#!/usr/bin/env bash
# Prints the path of the program of a release (docs/reference/compatibility.md), by default of the latest one. Only the
# scripts that have made the fixtures name another commit.
#
#     HOLDFAST_RELEASED=$(tests/released.sh)
#
# The first call builds that commit with its own lock file and its own dev profile, and caches the program in target/released.
set -euo pipefail
cd "$(dirname "$0")/.."

release=${1:-0d91da64}
cache=$(realpath -m "${CARGO_TARGET_DIR:-target}")/released
program=$cache/$release/holdfast
if [ ! -x "$program" ]; then
    # Outside of the repository, because Cargo also reads the configuration of parent directories.
    source=$(mktemp -d)
    trap 'rm -rf "$source"' EXIT
    tests/released/source.sh "$release" "$source"
    (
        cd "$source"
        export CARGO_TARGET_DIR=$cache/build CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
        cargo build --locked --bin holdfast
    ) >&2
    mkdir -p "$(dirname "$program")"
    # An interrupted copy must not count as the program.
    cp "$cache/build/debug/holdfast" "$program.new"
    mv "$program.new" "$program"
fi
echo "$program"
