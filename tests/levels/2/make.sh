#!/usr/bin/env bash
# Makes the fixture of event level 2 with the program that is given. It needs kubectl and python3.
#
#   data.tar.gz      a data directory; objects.json and events.json are that program's output about it
#   cluster.backup   a backup of the same cluster
#
# The keys and tokens in these files belong to a cluster that existed only while this script ran.
# This data is not to be made again: tests open it with each later program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
# Pods keep a part of the environment, and write it down.
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast --cluster data "$@"; }
kubectl() { command kubectl --kubeconfig data/kubeconfig --cache-dir cache "$@"; }
shop() { kubectl --namespace shop "$@"; }
trap 'holdfast down >/dev/null 2>&1 || true; rm -rf "$PWD"' EXIT

# A part of the past is in snapshots, the rest in the logs.
holdfast up --detach --runtime=process --network=host --history=0 \
    --server-argument=--{snapshot-entries=40,keep-entries=5,segment-bytes-max=16384}

kubectl apply --server-side --field-manager=fixture -f "$here/objects.yaml"
kubectl wait --for=condition=Established crd/widgets.example.com
shop create -f - <<<'{"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "first", "labels": {"level": "two"}}, "spec": {"size": 3}}'
shop patch widget first --subresource=status --type=merge -p '{"status": {"phase": "Made"}}'
uid=$(shop get widget first -o jsonpath='{.metadata.uid}')
shop patch configmap owned -p "metadata: {ownerReferences: [{apiVersion: example.com/v1, kind: Widget, name: first, uid: '$uid'}]}"

for workload in sts/store deploy/front ds/guard; do shop rollout status "$workload"; done
shop wait --for=condition=Complete job/once
shop wait --for=condition=Failed job/broken
shop exec store-0 -- sh -c 'echo kept >"$HOLDFAST_MOUNT_DATA/note"'

# A second replica set; a namespace that waits for a finalizer; one that is gone; a taint by a person.
shop set env deploy/front MODE=second
shop rollout status deploy/front
kubectl delete namespace ending --wait=false
kubectl create namespace gone
kubectl delete namespace gone
kubectl taint node n3 noisy=yes:PreferNoSchedule

kinds=ns,cm,sa,roles,rolebindings,leases,crd,widgets,pdb,sts,pvc,deploy,rs,ds,jobs,cronjobs
kubectl get "$kinds" -A -l level=two --show-managed-fields -o json >objects.json
holdfast backup save "$here/cluster.backup"

# The last events are those of a held pod, and of the one that its replica set starts beside it.
pod=$(shop get pods -l app=front --sort-by=.metadata.creationTimestamp -o name | tail -n 1)
holdfast fault partition "$(shop get "$pod" -o jsonpath='{.spec.nodeName}')"
shop wait --for=condition=Held "$pod"
shop rollout status deploy/front
holdfast events -A -o json >events.json

holdfast down
rm -rf data/{logs,routes,kubeconfig,launcher.*}
find data -type s -delete
tar --sort=name --numeric-owner -c data | gzip -9n >"$here/data.tar.gz"

# What the tests expect: without the fields that change with time, and without texts for people.
python3 - "$here" <<'END'
import json, sys
from pathlib import Path
from typing import Any

CHANGING = {"resourceVersion", "lastTransitionTime", "lastUpdateTime", "message"}

def lasting(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: lasting(item) for key, item in value.items() if key not in CHANGING}
    return [lasting(item) for item in value] if isinstance(value, list) else value

def write(name: str, values: list[Any]) -> None:
    Path(sys.argv[1], name).write_text("".join(json.dumps(lasting(value), ensure_ascii=False) + "\n" for value in values))

write("objects.json", json.loads(Path("objects.json").read_text())["items"])
write("events.json", [json.loads(line) for line in open("events.json")])
END
