#!/usr/bin/env bash
# Makes the data of a cluster beside this file with the program that is given. It is also the fixture of event level 5.
# It needs root, busybox-static and python3.
#
#     tests/released/0d91da64/make.sh "$(tests/released.sh 0d91da64)"
#
#   data.tar.gz      a data directory with the profile `kubernetes`; objects.json and events.json are that program's output about it
#   cluster.backup   a backup of the same cluster, with a kept and a taken place, the notices of a pod, and a stalled agent
#
# make-checks.sh makes the other samples.
# The keys and tokens in these files belong to a cluster that existed only while this script ran.
# This data is not to be made again: tests open it with each later program. A later release gets a folder of its own.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
# Pods keep a part of the environment, and write it down.
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast --cluster data "$@"; }
await_event() {
    for _ in {1..120}; do
        if holdfast events -o json | grep "\"$1\"" >/dev/null; then return; fi
        sleep 1
    done
    echo "error: no event has \"$1\"" >&2
    return 1
}
trap 'holdfast down >/dev/null 2>&1 || true; rm -rf "$PWD"' EXIT

# The whole past is in the logs. The backup is a snapshot.
holdfast up --detach --profile=kubernetes --lost-and-found --client-node=n3 --runtime=sandbox --network=host \
    --server-argument=--segment-bytes-max=16384

holdfast label node n1 place=attic
holdfast apply -f "$here/objects.yaml"
for set in web choosy; do holdfast rollout status "sts/$set"; done

# Every volume has a file with the name of its claim. `fsGroup` will open the file `private`.
for ordinal in 0 1 2; do holdfast exec "web-$ordinal" -- sh -c "echo data-web-$ordinal >/data/note"; done
holdfast exec web-2 -- install -m 600 /dev/null /data/private
holdfast scale sts/web --replicas=2 --request-id=scaled-in
holdfast wait --for=delete pod/web-2

# A reboot keeps the places of the pods of web and choosy.
holdfast label node n1 place-
holdfast fault restart n1 --new-boot
await_event PodPlaceTaken
holdfast rollout status sts/web

python3 "$here/../../e2e/own_sets/make_image.py" image.tar \
    '{"name": "covering", "config": {"Volumes": {"/data/covered": {}}}, "layers": [{"trees": ["/usr/bin/busybox"]}]}'
holdfast image load image.tar
holdfast apply -f "$here/noticed.yaml"
for reason in ModeChanged VolumeCovered SignalIgnored GracePeriodExceeded; do await_event "$reason"; done

holdfast get sts,pvc,pv,sc,controllerrevisions,nodes -A -o json >objects.json

# The agent syncs its ledger for a new pod, and stalls.
holdfast fault disk n2 slow 45s
holdfast apply -f - <<<'{apiVersion: v1, kind: Pod, metadata: {name: late}, spec: {nodeName: n2, containers: [{name: main, image: pause}]}}'
await_event NodeStalled
holdfast backup save "$here/cluster.backup"
holdfast fault clear
await_event NodeStallEnded
holdfast events -A -o json >events.json

holdfast down
rm -rf data/{logs,routes,kubeconfig,launcher.*}
find data -type s -delete
tar --sort=name --numeric-owner --owner=0 --group=0 -c data | gzip -9n >"$here/data.tar.gz"

# The expected values, without the fields that change with time or with the machine, and without texts for people.
python3 - "$here" <<'END'
import json, re, sys
from pathlib import Path
from typing import Any

CHANGING = {"resourceVersion", "lastTransitionTime", "lastUpdateTime", "message"}

def stable(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: stable(item) for key, item in value.items() if key not in CHANGING}
    return [stable(item) for item in value] if isinstance(value, list) else value

def read(name: str) -> list[Any]:
    return [stable(json.loads(part)) for part in re.split(r"\n(?=\{)", Path(name).read_text().strip())]

objects = read("objects.json")[0]["items"]
for node in (item for item in objects if item["kind"] == "Node"):
    del node["status"], node["metadata"]["generation"]
    labels = node["metadata"]["labels"]
    node["metadata"]["labels"] = {key: labels[key] for key in labels if not key.startswith("kubernetes.io/")}
lines = ",\n".join(json.dumps(item, ensure_ascii=False) for item in objects)
Path(sys.argv[1], "objects.json").write_text(f"[\n{lines}\n]\n")
Path(sys.argv[1], "events.json").write_text("".join(json.dumps(event, ensure_ascii=False) + "\n" for event in read("events.json")))
END
