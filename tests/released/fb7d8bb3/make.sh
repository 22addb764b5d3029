#!/usr/bin/env bash
# Makes the data of a cluster beside this file with the program that is given. It needs kubectl and python3.
#
#     tests/released/fb7d8bb3/make.sh "$(tests/released.sh fb7d8bb3)"
#
#   data.tar.gz      a data directory that kubectl has written; objects.json and events.json are that program's output about it,
#                    and kubernetes.json is the output of kubectl
#   cluster.backup   a backup of the same cluster
#
# make-fuse.sh and make-checks.sh make the other samples.
# The keys and tokens in these files belong to a cluster that existed only while this script ran.
# This data is not to be made again: tests open it with each later program. A later release gets a folder of its own.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
levels=$here/../../levels
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
# Pods keep a part of the environment, and write it down.
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast --cluster data "$@"; }
kubectl() { command kubectl --kubeconfig data/kubeconfig --cache-dir cache "$@"; }
shop() { kubectl --namespace shop "$@"; }
pack() { tar --sort=name --numeric-owner --owner=0 --group=0 -c "$1" | gzip -9n >"$here/$1.tar.gz"; }
trap 'holdfast down >/dev/null 2>&1 || true; rm -rf "$PWD"' EXIT

# A part of the past is in snapshots, the rest in the logs.
holdfast up --detach --runtime=process --network=host --history=0 --zones=east,west \
    --server-argument=--{snapshot-entries=100,keep-entries=30,segment-bytes-max=16384}

# kubectl applies on the client's side and on the server's, creates, and patches.
kubectl create namespace blue
kubectl apply -f "$here/../2180a53/objects.yaml"
kubectl apply --server-side --field-manager=fixture -f "$levels/2/objects.yaml"
uid=$(kubectl create configmap keeper -o jsonpath='{.metadata.uid}')
sed "s/KEEPER/$uid/" "$levels/3/objects.yaml" | kubectl create -f -
kubectl apply -f "$here/../02f4c64/objects.yaml" -f "$levels/4/objects.yaml"
kubectl wait --for=condition=Established crd/widgets.example.com
shop create -f - <<<'{"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "first"}, "spec": {"size": 3}}'
shop patch widget first --subresource=status --type=merge -p '{"status": {"phase": "Made"}}'

for set in web queue owned; do holdfast rollout status "sts/$set"; done
holdfast wait -n blue --for=condition=Ready pod/lamp-0
for workload in sts/store deploy/front deploy/till ds/guard; do shop rollout status "$workload"; done
shop wait --for=condition=Complete job/once
shop wait --for=condition=Failed job/broken

# Every volume has a file with the name of its claim.
note() { kubectl exec -n "$1" "$2" -c main -- sh -c "echo $3 > \"\$HOLDFAST_MOUNT_$4/note\""; }
for ordinal in 0 1 2; do note default "web-$ordinal" "data-web-$ordinal" DATA; done
for ordinal in 5 6; do note default "queue-$ordinal" "own-queue-$ordinal" OWN; done
note default queue-5 common COMMON
note default owned-0 data-owned-0 DATA
note blue lamp-0 kept-lamp-0 KEPT
note shop store-0 data-store-0 DATA
note shop deploy/till till DATA

# Several templates; a claim whose pod was scaled away; a volume that outlived its claim; a second replica set; a job of a cron job.
kubectl set env sts/web SIZE=large -c main
kubectl rollout status sts/web
holdfast scale sts/web --replicas=2 --request-id=scaled-in
kubectl scale sts/queue --replicas=1
holdfast wait --for=delete pod/web-2 pod/queue-6 pvc/own-queue-6
shop set env deploy/front MODE=second
shop rollout status deploy/front
shop create job tonight --from=cronjob/nightly
shop wait --for=condition=Complete job/tonight

# A namespace that waits for a finalizer, and nodes with marks.
kubectl delete namespace ending --wait=false
kubectl wait -n ending --for=delete serviceaccount/default
kubectl wait -n ending --for=jsonpath={.metadata.deletionTimestamp} configmap/guarded
kubectl label node n1 disk=ssd
kubectl taint node n3 noisy=yes:PreferNoSchedule

holdfast rollout status sts/web
holdfast get sts,pvc,pv,sc,svc,pdb,cm,secret,controllerrevisions,nodes -A -o json >objects.json
kinds=ns,sa,roles,rolebindings,leases,widgets,ingresses,validatingwebhookconfigurations,sts,deploy,rs,ds,jobs,cronjobs
{
    kubectl get "$kinds" -A --show-managed-fields -o json
    kubectl get pod/brief controllerrevision/widget-1 --show-managed-fields -o json
    shop get crd/widgets.example.com {clusterrole,clusterrolebinding}/widget-reader endpoints/archive --show-managed-fields -o json
} >kubernetes.json
holdfast backup save "$here/cluster.backup"

# The last events are those of a pod that is held.
holdfast fault partition -n blue node of pod/lamp-0
holdfast wait -n blue --for=condition=Held pod/lamp-0
holdfast events -A -o json >events.json

holdfast down
rm -rf data/{logs,routes,kubeconfig,launcher.*}
find data -type s -delete
pack data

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

def values(text: str) -> list[Any]:
    return [json.loads(part) for part in re.split(r"\n(?=\{)", text.strip())]

def items(name: str) -> list[Any]:
    return [stable(item) for value in values(Path(name).read_text()) for item in value["items"]]

def write(name: str, values: list[Any]) -> None:
    Path(sys.argv[1], name).write_text("".join(json.dumps(value, ensure_ascii=False) + "\n" for value in values))

objects = items("objects.json")
for node in (item for item in objects if item["kind"] == "Node"):
    del node["status"], node["metadata"]["generation"]
    labels = node["metadata"]["labels"]
    node["metadata"]["labels"] = {key: labels[key] for key in labels if not key.startswith("kubernetes.io/")}
lines = ",\n".join(json.dumps(item, ensure_ascii=False) for item in objects)
Path(sys.argv[1], "objects.json").write_text(f"[\n{lines}\n]\n")
write("kubernetes.json", items("kubernetes.json"))
write("events.json", stable(values(Path("events.json").read_text())))
END
