#!/usr/bin/env bash
# Makes the test data beside this file with the program that is given. It needs root, gcc and x86-64.
#
#     tests/released/74d3860/make.sh "$(tests/released.sh 74d3860)"
#
#   data.tar.gz      a data directory; objects.json, pods.json, events.json and tokens.json are that program's output about it
#   cluster.backup   a backup of the same cluster
#   run.tar.gz       a kept run of scenario.yaml; run.json has command lines that read it, each with its output
#   images.tar.gz    an image store
#
# The keys and tokens in these files belong to a cluster that existed only while this script ran.
# This data is not to be made again: tests open it with each later program. A later release gets a folder of its own.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
cp "$here/scenario.yaml" .
# Pods keep a part of the environment, and write it down.
alone() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast "$@"; }
holdfast() { alone --cluster data "$@"; }
pack() { tar --sort=name --numeric-owner --xattrs --xattrs-include='*.overlay.*' -c "$1" | gzip -9n >"$here/$1.tar.gz"; }
trap 'alone down --data-dir data >/dev/null 2>&1 || true; rm -rf "$PWD"' EXIT

# A part of the past is in snapshots, the rest in the logs. A node is soon unreachable.
alone up --detach --data-dir data --runtime=process --network=host --history=0 \
    --server-argument=--{snapshot-entries=40,keep-entries=5,segment-bytes-max=16384,heartbeat=250ms,lease=2s,grace=250ms} \
    --agent-argument=--heartbeat=250ms

# A token of an authority that was replaced, and tokens of the present one.
mkdir tokens
holdfast token create former --role=admin >tokens/former
holdfast token rotate
until holdfast token rotate --finish; do sleep 1; done
holdfast token create anna --role=admin --expires=36500d >tokens/anna
holdfast token create grafana >tokens/grafana
holdfast token create expired --role=admin --expires=1s >tokens/expired
holdfast token create revoked --role=admin >tokens/revoked
holdfast token revoke revoked

holdfast apply -f "$here/../2180a53/objects.yaml" --wait
holdfast apply -f "$here/objects.yaml"
holdfast wait --for=jsonpath='{.status.phase}'=Succeeded pod/done
holdfast wait --for=condition=Ready pod/alone
# A server that came and went.
holdfast member add
holdfast member remove s4

# Every volume has a file with the name of its claim.
note() { holdfast exec -n "$1" "$2" -- sh -c "echo $3 > \"\$HOLDFAST_MOUNT_$4/note\""; }
for ordinal in 0 1 2; do note default "web-$ordinal" "data-web-$ordinal" DATA; done
for ordinal in 5 6; do note default "queue-$ordinal" "own-queue-$ordinal" OWN; done
note default queue-5 common COMMON
note blue lamp-0 kept-lamp-0 KEPT

# Several templates; a claim whose pod was scaled away; a volume that outlived its claim; a rollout that rests.
holdfast annotate sts/web kubernetes.io/change-cause="a larger size"
holdfast set env sts/web SIZE=large -c main
holdfast rollout status sts/web
holdfast scale sts/web --replicas=2 --request-id=scaled-in
holdfast scale sts/queue --replicas=1
holdfast rollout pause sts/queue
holdfast set image sts/queue main=busybox:2
holdfast wait --for=delete pod/web-2 pod/queue-6 pvc/own-queue-6

# Nodes with marks, one of them without new pods. One change has a token as its caller.
holdfast --token-file tokens/anna label node n1 disk=ssd
holdfast annotate node n2 note="next to the door"
holdfast cordon n3

holdfast rollout status sts/web
holdfast get sts,pvc,pv,sc,svc,pdb,cm,secret,controllerrevisions,nodes -A -o json >objects.json
holdfast token list -o json >tokens.json
holdfast backup save "$here/cluster.backup"

# The last events are those of a pod that is held.
node=$(holdfast get -n blue pod lamp-0 -o jsonpath='{.spec.nodeName}')
holdfast fault partition "$node"
holdfast wait -n blue --for=condition=Held pod/lamp-0
holdfast events -A -o json >events.json

alone down --data-dir data
alone --past data get pods -l app=bare -o json >pods.json
rm -rf data/{logs,routes,s4,launcher.*}
find data -type s -delete
pack data

alone fault run scenario.yaml --out runs
mv runs/scenario-1 run
pack run

# Two images that share a layer. Their upper layers remove a file and the content of a directory.
gcc -Os -static -nostdlib -fno-stack-protector -fno-asynchronous-unwind-tables -s -Wl,--build-id=none,-z,noseparate-code \
    -o show "$here/show.c"
python3 - "$here" <<'END'
import json, subprocess, sys

def make(file: str, name: str, is_oci: bool) -> None:
    files = {"/etc/passwd": "ada:x:1234:1234::/home/ada:/show\n", "/etc/lower": "lower", "/etc/gone": "", "/opt/old": ""}
    lower = {"files": files, "trees": ["show"]}
    upper = {"files": {"/etc/.wh.gone": "", "/opt/.wh..wh..opq": "", "/opt/new": name}}
    config = {"Entrypoint": ["/show"], "Cmd": ["new", "old", "/etc/lower", "/etc/gone"], "Env": ["GREETING=hello"]}
    config |= {"WorkingDir": "/opt", "User": "ada", "StopSignal": "SIGINT"}
    image = {"name": name, "oci": is_oci, "config": config, "layers": [lower, upper]}
    subprocess.run([sys.executable, f"{sys.argv[1]}/../../e2e/own_sets/make_image.py", file, json.dumps(image)], check=True)

make("one.tar", "show:1", False)
make("two.tar", "example.com/show:2", True)
END
alone image load one.tar
alone image load two.tar
pack images

# What the tests expect: without the fields that change with time or with the machine, and without texts for people.
python3 - "$here" <<'END'
import json, subprocess, sys
from pathlib import Path
from typing import Any

CHANGING = {"resourceVersion", "lastTransitionTime", "message"}

def lasting(value: Any, without: set[str] = CHANGING) -> Any:
    if isinstance(value, dict):
        return {key: lasting(item, without) for key, item in value.items() if key not in without}
    return [lasting(item, without) for item in value] if isinstance(value, list) else value

def items(name: str) -> Any:
    return lasting(json.loads(Path(name).read_text())["items"])

def write(name: str, value: Any) -> None:
    Path(sys.argv[1], name).write_text(json.dumps(value, indent=1, ensure_ascii=False) + "\n")

def write_lines(name: str, values: list[Any]) -> None:
    Path(sys.argv[1], name).write_text("".join(json.dumps(value, ensure_ascii=False) + "\n" for value in values))

objects = items("objects.json")
for node in (item for item in objects if item["kind"] == "Node"):
    del node["status"], node["metadata"]["generation"]
    labels = node["metadata"]["labels"]
    node["metadata"]["labels"] = {key: labels[key] for key in labels if not key.startswith("kubernetes.io/")}
# A bare pod that has a node is removed when the cluster starts again.
pods = items("pods.json")
write("pods.json", pods)
write("objects.json", objects + [{**pod, "status": {"phase": "Pending"}} for pod in pods if "nodeName" not in pod["spec"]])
write_lines("events.json", [lasting(json.loads(line)) for line in open("events.json")])
valid = [token for token in items("tokens.json") if token["name"] in ("anna", "grafana")]
write("tokens.json", {"tokens": {file.name: file.read_text().strip() for file in sorted(Path("tokens").iterdir())}, "valid": valid})

def output(line: str) -> list[Any]:
    text = subprocess.run(["./holdfast", *line.split()], check=True, stdout=subprocess.PIPE, text=True, env={}).stdout
    values = text.splitlines() if " events " in line else [text]
    return [lasting(json.loads(value), {"message", "source", "before", "after", "changes"}) for value in values]

lines = [
    "--past run get sts,pods,pvc --at +0s -o json",
    "--past run get pod ledger-1 --at +6s -o json",
    "--past run get pod ledger-1 -o json",
    "--past run events --between +0s.. --not configmaps -o json",
    "--past run changes +0s..+6s -o json",
    "compare run -o json",
]
write_lines("run.json", [{"line": line, "output": output(line)} for line in lines])
END
