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

# The name of a set, its replicas and their policy, the name of its pod template, and that of the owner of its claims.
apply() {
    kubectl apply --server-side -f - <<END
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: $1}
spec:
  selector: {matchLabels: {app: $1}}
  replicas: $2
  podManagementPolicy: $3
  template:
    metadata: {name: $4, labels: {app: $1}}
    spec: {containers: [{name: main, image: $4, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /data}]}]}
  volumeClaimTemplates:
  - metadata:
      name: data
      ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: $5, uid: "$uid", blockOwnerDeletion: false}]
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
END
}
# With a copy of its owner in each claim, this one would be beyond the limit of a set.
apply huge 20000 OrderedReady first "$(printf 'a%.0s' {1..15000})"
apply web 1 Parallel first owner
apply web 1 Parallel second owner
for set in huge web; do kubectl get sts "$set" -o json; done >"$here/sets.json"

holdfast down
rm -rf data/{logs,routes,kubeconfig,launcher.*}
find data -type s -delete
tar --sort=name --numeric-owner -c data | gzip -9n >"$here/data.tar.gz"
