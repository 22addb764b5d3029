#!/usr/bin/env bash
# Makes the fixture of event level 4 with the program that is given. It needs root, kubectl, python3-grpcio and python3-protobuf.
#
#     tests/levels/4/make.sh "$(tests/released.sh 7922c12)"
#
#   data.tar.gz      a data directory; objects.json is the output of kubectl about it, and pods.json and events.json are that program's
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
await() { kubectl wait --timeout=2m "$@"; }
trap 'holdfast down >/dev/null 2>&1 || true; umount -Rq backend || true; rm -rf "$PWD"' EXIT

holdfast up --detach --runtime=sandbox --allow-privileged --network=host --history=0 --agents=2 \
    --server-argument=--segment-bytes-max=16384

# The mock CSI driver of that commit, with one disk.
"$here/../../released/source.sh" 7922c12 . tests/e2e/csi
for dir in backend backend/disks/0; do mount --mkdir --make-private -t tmpfs mock "$dir"; done
echo '{}' >backend/volumes.json
touch backend/log
for node in n1 n2; do mount --mkdir --rbind backend "data/$node/host-paths/mock/backend"; done
mkdir programs
cp tests/e2e/csi/*.py programs
kubectl create -n kube-system configmap programs --from-file=programs
kubectl delete storageclass csi-fs-sc
kubectl create -f tests/e2e/csi/class.yaml -f tests/e2e/csi/driver.yaml
await --for=create csinode/n1
await --for=create csinode/n2

kubectl cordon n1
kubectl create -f "$here/writers.yaml"
for workload in sts/disk deploy/held deploy/forced; do kubectl rollout status --timeout=2m "$workload"; done
for name in held forced; do kubectl exec "deploy/$name" -- sh -c "echo $name >/data/note"; done
kubectl uncordon n1
kubectl cordon n2

kubectl apply --server-side -f "$here/objects.yaml"
kubectl scale sts/gated --replicas=1
await --for=condition=ContainersReady pod/gated-0
kubectl patch pod gated-0 --subresource=status -p '{"status": {"conditions": [{"type": "example.com/open", "status": "True"}]}}'
await --for=condition=Ready pod/gated-0
kubectl patch pod brief -p '{"spec": {"tolerations": [{"key": "dusty", "operator": "Exists"}]}}'
kubectl annotate endpoints tuned leader=tuned-0

# Two subvolumes have one name, so the second gets an alias. No pod uses them, so no Ceph is needed.
for group in east west; do sed "s/GROUP/$group/" "$here/subvolume.yaml" | kubectl create -f -; done

kubectl create namespace ending
kubectl create -n ending -f - <<<'{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "guarded", "finalizers": ["example.com/guard"]}}'
kubectl delete namespace ending --wait=false
await --for=condition=NamespaceFinalizersRemaining namespace/ending

# The volume grows once. Its second expansion waits for the partitioned node.
expand() { kubectl patch pvc data-disk-0 -p '{"spec": {"resources": {"requests": {"storage": "'"$1"'"}}}}'; }
expand 32Mi
await --for=jsonpath='{.status.capacity.storage}'=32Mi pvc/data-disk-0
holdfast fault partition n2
holdfast wait --for=condition=Held pod/disk-0
expand 48Mi
await --for=condition=FileSystemResizePending pvc/data-disk-0
kubectl delete pod -l app=forced --force --grace-period=0
await --for=condition=Ready pod -l app=forced

# The tests run without the programs of the driver.
kubectl delete -n kube-system deploy/sidecars --cascade=foreground

{
    kubectl get sts/{gated,tuned} pod/brief job/careful controllerrevision/widget-1 endpoints/tuned ns/ending pvc/data-disk-0 \
        pv/{east,west} "pv/$(kubectl get pvc data-disk-0 -o jsonpath='{.spec.volumeName}')" --show-managed-fields -o json
    kubectl get csidrivers,volumeattachments --show-managed-fields -o json
} >objects.json
holdfast get pods -o json >pods.json
holdfast events -A -o json >events.json
holdfast backup save "$here/cluster.backup"

holdfast down
rm -rf data/{logs,routes,kubeconfig,launcher.*}
find data -type s -delete
tar --sort=name --numeric-owner -c data | gzip -9n >"$here/data.tar.gz"

# The expected values, without the fields that change with time or with a restart, and without texts for people.
python3 - "$here" <<'END'
import json, re, sys
from pathlib import Path
from typing import Any

CHANGING = {"resourceVersion", "lastTransitionTime", "message", "evidence"}

def stable(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: stable(item) for key, item in value.items() if key not in CHANGING}
    return [stable(item) for item in value] if isinstance(value, list) else value

def read(name: str) -> list[Any]:
    values = [json.loads(part) for part in re.split(r"\n(?=\{)", Path(name).read_text().strip())]
    return [stable(item) for value in values for item in value.get("items", [value])]

def write(name: str, values: list[Any]) -> None:
    Path(sys.argv[1], name).write_text("".join(json.dumps(value, ensure_ascii=False) + "\n" for value in values))

objects = [item for item in read("objects.json") if not item.get("spec", {}).get("attacher", "").endswith(".holdfast.dev")]
for item in objects:
    if item["kind"] == "StatefulSet":
        item["status"] = {"updateRevision": item["status"]["updateRevision"]}
write("objects.json", objects)
write("pods.json", read("pods.json"))
write("events.json", read("events.json"))
END
