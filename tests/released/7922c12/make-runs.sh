#!/usr/bin/env bash
# Makes the samples of experiments beside this file with the program that is given. It needs sandboxes, postgresql, curl and python3.
#
#     tests/released/7922c12/make-runs.sh "$(tests/released.sh 7922c12)"
#
#   run.tar.gz      a kept run of scenario.yaml, with a history of transactions and the requests of an account;
#                   run.json has command lines that read it, each with its output
#   found.yaml      the finding that a search of forgetful.yaml has saved
#   found.tar.gz    the kept run of that finding
#   shared.tar.gz   the archive that `experiment share` has made of that run
#
# This data is not to be made again: tests open it with each later program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
cp "$here"/{scenario,forgetful,login}.yaml .
# Pods keep a part of the environment, and write it down.
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast "$@"; }
pack() { tar --sort=name --numeric-owner --owner=0 --group=0 -c "$1" | gzip -9n >"$here/$1.tar.gz"; }
finds_violation() {
    local code=0
    holdfast "$@" || code=$?
    [ "$code" = 1 ]
}
trap 'rm -rf "$PWD"' EXIT

holdfast experiment run scenario.yaml --out runs
mv runs/scenario-1 run
# The tests need write skew, which not every run has.
finds_violation experiment judge --history run/data/history-lists.jsonl --model append --level serializable
pack run

python3 - >"$here/run.json" <<'END'
import json, re, subprocess

for line in ["--run run get sts,pods,pvc -o json", "--run run experiment requests default -o json"]:
    text = subprocess.run(["./holdfast", *line.split()], check=True, stdout=subprocess.PIPE, text=True, env={}).stdout
    # Messages are texts for people, which may change.
    decoder = json.JSONDecoder(object_hook=lambda fields: {key: fields[key] for key in fields if key != "message"})
    print(json.dumps({"line": line, "output": [decoder.decode(part) for part in re.split(r"\n(?=\{)", text.strip())]}))
END

finds_violation experiment search forgetful.yaml --kinds crash --longest 2s --seed 7 --jobs 2 --save found.yaml
install -m 644 found.yaml "$here"
holdfast experiment share last -o "$here/shared.tar.gz"
mv holdfast-runs/found-1 found
pack found
