"""Writes an image archive of programs of this machine: make_image.py FILE DESCRIPTION.

The description is JSON: {"name": ..., "config": {...}, "oci": false, "layers": [LAYER, ...]}. A layer has
  "programs": files that are copied with their libraries
  "trees":    directories that are copied
  "files":    {path: text}; a text that begins with #! can be run
  "links":    {path: target}
  "owned":    {directory: id}
  "entries":  [{"path": ..., "text": ..., and fields of tarfile.TarInfo}], in this order
"""
import gzip, hashlib, io, json, os, platform, re, shutil, subprocess, sys, tarfile


def add(tar, path, data=b"", **fields):
    info = tarfile.TarInfo(path.lstrip("/"))
    info.size = len(data)
    for name, value in fields.items():
        setattr(info, name, value)
    tar.addfile(info, io.BytesIO(data))


def layer(content):
    programs = [shutil.which(name) or name for name in content.get("programs", [])]
    libraries = subprocess.run(["ldd", *programs], capture_output=True, text=True, timeout=60).stdout if programs else ""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", dereference=True) as tar:
        for path in sorted({*programs, *re.findall(r"(/\S+) \(0x", libraries), *content.get("trees", [])}):
            tar.add(path)
        for path, text in content.get("files", {}).items():
            add(tar, path, text.encode(), mode=0o755 if text.startswith("#!") else 0o644)
        for path, target in content.get("links", {}).items():
            add(tar, path, type=tarfile.SYMTYPE, linkname=target)
        for path, owner in content.get("owned", {}).items():
            add(tar, path, type=tarfile.DIRTYPE, mode=0o755, uid=owner, gid=owner)
        for entry in content.get("entries", []):
            add(tar, entry.pop("path"), entry.pop("text", "").encode(), type=entry.pop("type", "0").encode(), **entry)
    return packed.getvalue()


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


wanted = json.loads(sys.argv[2])
layers = [layer(content) for content in wanted["layers"]]
architecture = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
config = {"os": "linux", "architecture": architecture, "config": wanted["config"], "rootfs": {"type": "layers", "diff_ids": list(map(digest, layers))}}
with tarfile.open(sys.argv[1], "w") as archive:

    def blob(kind, data):
        add(archive, "blobs/" + digest(data).replace(":", "/"), data)
        return {"mediaType": "application/vnd.oci.image." + kind, "digest": digest(data), "size": len(data)}

    if wanted.get("oci"):
        packed = [blob("layer.v1.tar+gzip", gzip.compress(data, 1)) for data in layers]
        manifest = {"schemaVersion": 2, "config": blob("config.v1+json", json.dumps(config).encode()), "layers": packed}
        names = {"io.containerd.image.name": wanted["name"], "org.opencontainers.image.ref.name": "only"}
        entry = {**blob("manifest.v1+json", json.dumps(manifest).encode()), "annotations": names}
        add(archive, "index.json", json.dumps({"schemaVersion": 2, "manifests": [entry]}).encode())
        add(archive, "oci-layout", b'{"imageLayoutVersion": "1.0.0"}')
    else:
        names = [f"{number}/layer.tar" for number in range(len(layers))]
        for name, data in zip([*names, "config.json"], [*layers, json.dumps(config).encode()]):
            add(archive, name, data)
        add(archive, "manifest.json", json.dumps([{"Config": "config.json", "RepoTags": [wanted["name"]], "Layers": names}]).encode())
