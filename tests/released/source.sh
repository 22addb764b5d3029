#!/usr/bin/env bash
# Writes the source of a release into a directory, whole or some paths of it: source.sh RELEASE DIR [PATH]...
# RELEASE is the name of a folder beside this file.
set -euo pipefail
release=$1
directory=$(realpath "$2")
cd "$(dirname "$0")/../.."

if [ ! -f "tests/released/$release/commit" ]; then
    echo "error: $release is not a release: tests/released has a folder for each one" >&2
    exit 1
fi
commit=$(cat "tests/released/$release/commit")
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "error: the released commit $commit is not in this clone; git fetch --unshallow brings the whole history" >&2
    exit 1
fi
# The files get the present time, so that Cargo does not take the build of another release for theirs.
git archive "$commit" "${@:3}" | tar -x --touch -C "$directory"
