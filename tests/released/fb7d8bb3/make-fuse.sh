#!/usr/bin/env bash
# Makes fuse.tar.gz beside this file with the program that is given. It needs root and /dev/fuse.
#
#     tests/released/fb7d8bb3/make-fuse.sh "$(tests/released.sh fb7d8bb3)"
#
#   fuse.tar.gz   a data directory whose default class is `fuse`. Its volume has been through a power loss, which took the second
#                 line of the file `synced`; the file `later` was written afterwards
#
# The keys and tokens in it belong to a cluster that existed only while this script ran.
# This data is not to be made again: tests open it with each later program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
# Pods keep a part of the environment, and write it down.
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" ./holdfast --cluster data "$@"; }
in_volume() { holdfast exec store-0 -- sh -ec "cd /data; $1"; }
trap 'holdfast down >/dev/null 2>&1 || true; rm -rf "$PWD"' EXIT

holdfast up --detach --servers=1 --nodes=1 --runtime=sandbox --network=host --history=0 --storage-class=fuse \
    --server-argument=--segment-bytes-max=16384
holdfast apply -f "$here/unsynced.yaml"
holdfast rollout status sts/store
in_volume 'echo kept >synced; sync synced; echo lost >>synced'
holdfast fault power-loss n1
until in_volume true; do sleep 1; done
[ "$(in_volume 'cat synced')" = kept ]
in_volume 'mkdir directory; echo later >directory/later; ln -s directory/later link'

holdfast down
rm -rf data/{logs,routes,kubeconfig,launcher.*}
find data -type s -delete
tar --sort=name --numeric-owner --owner=0 --group=0 -c data | gzip -9n >"$here/fuse.tar.gz"
