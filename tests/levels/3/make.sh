#!/usr/bin/env bash
# Makes the fixture of event level 3 with the program that is given. It needs kubectl.
#
#     tests/levels/3/make.sh "$(tests/released.sh 02f4c64)"
#
#   data.tar.gz      a data directory; sets.json is that program's output about it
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
trap 'holdfast down >/dev/null 2>&1 || true; rm -rf "$PWD"' EXIT

holdfast up --detach --runtime=process --network=host --history=0 --agents=1 --server-argument=--segment-bytes-max=16384

uid=$(kubectl create configmap keeper -o jsonpath='{.metadata.uid}')
sed "s/KEEPER/$uid/" "$here/objects.yaml" >owned.yaml
kubectl apply --server-side -f owned.yaml
# A set that gRPC has written has no spelling, so only its fields hold this metadata.
sed 's/owned/typed/g' owned.yaml | holdfast apply -f -
for set in owned typed; do kubectl rollout status "sts/$set"; done
holdfast get sts -o json >"$here/sets.json"
holdfast backup save "$here/cluster.backup"

holdfast down
rm -rf data/{logs,routes,kubeconfig,launcher.*}
find data -type s -delete
tar --sort=name --numeric-owner -c data | gzip -9n >"$here/data.tar.gz"
