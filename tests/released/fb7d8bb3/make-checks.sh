#!/usr/bin/env bash
# Makes the samples of `check` beside this file with the program that is given. It needs root and /dev/fuse.
#
#     tests/released/fb7d8bb3/make-checks.sh "$(tests/released.sh fb7d8bb3)"
#
#   accepted.table, accepted.json, accepted.xml, accepted.md
#                        the table of a check of store.yaml with recipe.yaml and accepted.txt, which ends with 0: as the terminal
#                        shows it, as JSON, as JUnit XML and as Markdown
#   accepted.tar.gz      the directory of that check, with a scenario and a kept run for each event
#   saved.yaml           the scenario of its --save
#   failed.*             the four forms of the table of other events, of which one fails
#   power-loss.tar.gz    the directory of a check of unsynced.yaml, which loses power on a `fuse` volume
#
# This data is not to be made again: tests open it with each later program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
cp "$here"/{store.yaml,unsynced.yaml,recipe.yaml,accepted.txt} .
# Pods keep a part of the environment, and write it down.
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast "$@"; }
pack() { tar --sort=name --numeric-owner --owner=0 --group=0 -C holdfast-runs -c "$1" | gzip -9n >"$here/$2.tar.gz"; }
# check NAME CODE ARGUMENT...
check() {
    local code=0
    holdfast check "${@:3}" --pull=false --nodes=1 --recipe=recipe.yaml --accept-file=accepted.txt \
        --junit="$1.xml" --markdown="$1.md" >"$1.table" || code=$?
    [ "$code" = "$2" ]
}
trap 'rm -rf "$PWD"' EXIT

check accepted 0 store.yaml --storage-class=standard --events=crash-primary,pause-primary --longest=2s --save=saved.yaml
cp holdfast-runs/store-check-1/result.json accepted.json
pack store-check-1 accepted

check failed 1 store.yaml --storage-class=standard --events=crash-all,delete-pod
cp holdfast-runs/store-check-2/result.json failed.json
install -m 644 {accepted,failed}.{table,json,xml,md} saved.yaml "$here"

check power-loss 1 unsynced.yaml --storage-class=fuse --events=power-loss
pack unsynced-check-1 power-loss
