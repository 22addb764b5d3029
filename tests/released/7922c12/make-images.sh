#!/usr/bin/env bash
# Makes the image store beside this file with the program that is given. It needs root, x86-64, gcc, curl, docker-registry and skopeo.
#
#     tests/released/7922c12/make-images.sh "$(tests/released.sh 7922c12)"
#
#   images.tar.gz   a store with show:1 from `image pull`, and with show:2, which a node has pulled
#   images.json     the names of both in the registry, by tag and by digest
#
# This data is not to be made again: tests open it with each later program.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "$1")
cd "$(mktemp -d)"
cp "$program" holdfast
holdfast() { env -i PATH=/usr/bin:/bin HOME=/ HOLDFAST_IMAGE_STORE="$PWD/images" HOLDFAST_REGISTRIES="$address" ./holdfast "$@"; }

address=127.0.0.1:$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
echo "{version: 0.1, http: {addr: '$address'}, storage: {filesystem: {rootdirectory: $PWD/registry}}}" >registry.yaml
docker-registry serve registry.yaml >registry.log 2>&1 &
registry=$!
trap 'holdfast down >/dev/null 2>&1 || true; kill "$registry"; rm -rf "$PWD"' EXIT
curl -sf --noproxy '*' --retry 10 --retry-connrefused "http://$address/v2/"

gcc -Os -static -nostdlib -fno-stack-protector -fno-asynchronous-unwind-tables -s -Wl,--build-id=none,-z,noseparate-code \
    -o show "$here/../74d3860/show.c"
for tag in 1 2; do
    python3 "$here/../../e2e/own_sets/make_image.py" image.tar '{
        "name": "show", "oci": true,
        "config": {"Entrypoint": ["/show"], "Cmd": ["tag"], "Env": ["GREETING=hello"], "WorkingDir": "/opt"},
        "layers": [{"trees": ["show"], "files": {"/opt/tag": "none"}}, {"files": {"/opt/tag": "'$tag'"}}]}'
    skopeo copy -q --dest-tls-verify=false --digestfile digest oci-archive:image.tar "docker://$address/show:$tag"
    printf '{"byTag": "%s", "byDigest": "%s"}\n' "$address/show:$tag" "$address/show@$(cat digest)"
done >"$here/images.json"

holdfast image pull "$address/show:1"
holdfast up --detach --servers=1 --agents=1 --pull
holdfast run two --image "$address/show:2" --restart=Never --attach
holdfast down --purge
tar --sort=name --numeric-owner --xattrs --xattrs-include='*.overlay.*' -c images | gzip -9n >"$here/images.tar.gz"
