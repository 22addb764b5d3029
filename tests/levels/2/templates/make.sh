#!/usr/bin/env bash
# Makes a data directory of event level 2 with the program that is given. It needs kubectl. Its sets have the further metadata of their
# templates only in their spellings. `sets.json` is that program's output about them.
#
# The keys and tokens in these files belong to a cluster that existed only while this script ran.
# This data is not to be made again: tests open it with each later program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast --cluster data "$@"; }
kubectl() { command kubectl --kubeconfig data/kubeconfig --cache-dir cache "$@"; }
trap 'holdfast down >/dev/null 2>&1 || true; rm -rf "$PWD"' EXIT

holdfast up --detach --runtime=process --network=host --history=0 --servers=1 --agents=0 \
    --server-argument=--segment-bytes-max=16384
uid=$(kubectl create configmap owner -o jsonpath='{.metadata.uid}')

# The name of a set, and more metadata of its pod template.
create() {
    kubectl create -f - <<END
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: $1}
spec:
  selector: {matchLabels: {app: $1}}
  podManagementPolicy: Parallel
  template:
    metadata: {labels: {app: $1}, $2}
    spec: {containers: [{name: main, image: idle, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /data}]}]}
  volumeClaimTemplates:
  - metadata:
      name: data
      ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: owner, uid: "$uid", blockOwnerDeletion: false}]
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
END
}
# This one is beyond a limit of level 3.
create long "name: $(printf 'a%.0s' {1..400})"
create web "name: named"
for set in long web; do kubectl get sts "$set" -o json; done >"$here/sets.json"

holdfast down
rm -rf data/{logs,routes,kubeconfig,launcher.*}
find data -type s -delete
tar --sort=name --numeric-owner -c data | gzip -9n >"$here/data.tar.gz"
