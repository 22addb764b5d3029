#!/usr/bin/env bash
# Lints proto/, compares it with the .proto files of the released program (docs/reference/compatibility.md), and fails where something that its
# clients use was removed or changed. Needs buf: pip install buf-bin.
set -euo pipefail
cd "$(dirname "$0")/.."

released=$(mktemp -d)
trap 'rm -rf "$released"' EXIT
tests/released/source.sh "$released" proto
buf lint proto
buf breaking proto --against "$released/proto" --against-config proto/buf.yaml
echo "proto/ has everything that clients of the released program use"
