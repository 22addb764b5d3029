#!/usr/bin/env bash
# Makes the samples of `check` and of crash states beside this file with the program that is given. It needs root and /dev/fuse.
#
#     tests/released/0d91da64/make-checks.sh "$(tests/released.sh 0d91da64)"
#
#   failed.tar.gz   the directory of a check of ../fb7d8bb3/store.yaml with recipe.yaml, which tries one event twice
#   compared.json   the result of a second check, which compares itself with the first
#   state.tar.gz    the crash state that a search of unsynced.yaml has saved
#
# This data is not to be made again: tests open it with each later program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
cp "$here"/{../fb7d8bb3/store,recipe,unsynced}.yaml .
# Pods keep a part of the environment, and write it down.
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast "$@"; }
pack() { tar --sort=name --numeric-owner --owner=0 --group=0 -C holdfast-runs -c "$1" | gzip -9n >"$here/$2.tar.gz"; }
finds_violation() {
    local code=0
    holdfast "$@" || code=$?
    [ "$code" = 1 ]
}
check() {
    finds_violation check store.yaml --pull=false --nodes=1 --recipe=recipe.yaml --storage-class=standard --events=crash-primary "$@"
}
trap 'rm -rf "$PWD"' EXIT

check --times=2
pack store-check-1 failed

check --compare=holdfast-runs/store-check-1 --only-failed
install -m 644 holdfast-runs/store-check-2/result.json "$here/compared.json"

finds_violation experiment search unsynced.yaml --crash-states --record-for=1s --seed=1
pack unsynced-state-1 state
