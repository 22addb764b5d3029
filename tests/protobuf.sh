#!/usr/bin/env bash
# Lints proto/, compares it with the .proto files of each release (docs/reference/compatibility.md), and fails where something that
# their clients use was removed or changed. Needs buf: pip install buf-bin.
set -euo pipefail
cd "$(dirname "$0")/.."

sources=$(mktemp -d)
trap 'rm -rf "$sources"' EXIT
buf lint proto
for folder in tests/released/*/; do
    release=$(basename "$folder")
    mkdir "$sources/$release"
    tests/released/source.sh "$release" "$sources/$release" proto
    buf breaking proto --against "$sources/$release/proto" --against-config proto/buf.yaml
    echo "proto/ has everything that clients of $release use"
done
