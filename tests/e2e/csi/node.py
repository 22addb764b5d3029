"""The node service of the mock driver. It expects the arguments that follow from class.yaml.

Volumes in memory are ReadWriteOncePod. The real disk is ReadWriteOnce and ReadOnlyMany, and cannot grow.
"""

import contextlib
import ctypes
import os
import shutil
from os.path import ismount
from pathlib import Path

import grpc
from backend import (
    NODE,
    NODE_ID_PREFIX,
    ROOT,
    CallError,
    call,
    connect,
    devices,
    disk,
    disk_users,
    require,
    require_equal,
)
from wire import handler, serve

CAPABILITIES = {"STAGE_UNSTAGE_VOLUME": 1, "GET_VOLUME_STATS": 2, "EXPAND_VOLUME": 3, "SINGLE_NODE_MULTI_WRITER": 5}
MULTI_NODE_READER_ONLY = 3
SINGLE_NODE_SINGLE_WRITER = 6
SINGLE_NODE_MULTI_WRITER = 7
UNIT_BYTES = 1
UNIT_INODES = 2
MS_RDONLY = 1
MS_REMOUNT = 32
MS_BIND = 4096
LIBC = ctypes.CDLL(None, use_errno=True)

# The context of the running call of each volume.
running = {}


def get_info(request, context):
    zone = {"key": "mock.csi.example.com/zone", "value": f"zone-{NODE}"}
    return {"node_id": NODE_ID_PREFIX + NODE, "max_volumes_per_node": 7, "accessible_topology": {"segments": [zone]}}


def get_capabilities(request, context):
    return {"capabilities": [{"rpc": {"type": number}} for number in CAPABILITIES.values()]}


def stage(request, volume):
    path = request.staging_target_path
    check_arguments("stage", request, volume)
    check_contexts(request, volume)
    require(os.path.isdir(path), "stage without a directory")
    require_equal("staging path", path, volume["staged"].setdefault(NODE, path))
    if ismount(path):
        return
    if devices():
        require(disk_users() <= {NODE}, f"stage while mounted on {disk_users()}")
        mount(devices()[NODE], path, MS_RDONLY if only_reads(request) else 0, file_system=b"ext4")
    else:
        mount(disk(volume), path, MS_BIND)
        resize(path, volume)


def publish(request, volume):
    target = Path(request.target_path)
    check_arguments("publish", request, volume)
    check_contexts(request, volume)
    check_staged("publish", request, volume)
    uid = as_dict(request.volume_context).get("csi.storage.k8s.io/pod.uid")
    require(uid in target.parts, "publish without the uid of the pod")
    require(target.parent.is_dir(), "publish without a parent directory")
    if devices():
        is_staged_read_only = os.statvfs(request.staging_target_path).f_flag & os.ST_RDONLY
        require(request.readonly or not is_staged_read_only, "publish for a writer while staged for reading")
    else:
        require_equal("readonly", request.readonly, False)
        require(published(volume) <= {request.target_path}, "publish for a second pod")
    if not ismount(target):
        target.mkdir(exist_ok=True)
        mount(request.staging_target_path, target, MS_BIND)
    volume["targets"].append(request.target_path)


def expand(request, volume):
    size = request.capacity_range.required_bytes
    check_arguments("expand", request, volume)
    check_staged("expand", request, volume)
    require(ismount(request.volume_path), "expand of a path without the volume")
    require(volume["file_system_size"] <= size <= volume["size"], f"expand to {size} of {volume['size']} bytes")
    volume["file_system_size"] = size
    resize(request.volume_path, volume)
    return {"capacity_bytes": size}


def unpublish(request, volume):
    unmount(request.target_path)
    with contextlib.suppress(FileNotFoundError):
        os.rmdir(request.target_path)


def unstage(request, volume):
    path = request.staging_target_path
    require(not published(volume), "unstage while published")
    require_equal("staging path", path, volume["staged"].pop(NODE, path))
    unmount(path)


def get_stats(request, context):
    if not ismount(request.volume_path):
        context.abort(grpc.StatusCode.NOT_FOUND, "no volume is at this path")
    total, used, available = shutil.disk_usage(request.volume_path)
    inodes = {"unit": UNIT_INODES, "total": os.statvfs(request.volume_path).f_files}
    return {"usage": [inodes, {"unit": UNIT_BYTES, "total": total, "used": used, "available": available}]}


def check_arguments(step, request, volume):
    capability = request.volume_capability
    require(volume["node"] == NODE, f"{step} before attach")
    require_equal("secrets", as_dict(request.secrets), {"password": step})
    require_equal("file system", capability.mount.fs_type, "ext4" if devices() else "tmpfs")
    require_equal("mount options", list(capability.mount.mount_flags), ["noatime", "cache=none"])
    require_equal("mount group", capability.mount.volume_mount_group, "")
    modes = [MULTI_NODE_READER_ONLY, SINGLE_NODE_MULTI_WRITER] if devices() else [SINGLE_NODE_SINGLE_WRITER]
    require(capability.access_mode.mode in modes, f"access mode {capability.access_mode.mode}")


def only_reads(request):
    return request.volume_capability.access_mode.mode == MULTI_NODE_READER_ONLY


def check_contexts(request, volume):
    require_equal("publish context", as_dict(request.publish_context), volume["context"])
    require_equal("attribute", as_dict(request.volume_context).get("pool"), "fast/a b")


def check_staged(step, request, volume):
    path = request.staging_target_path
    require(volume["staged"].get(NODE) == path and ismount(path), f"{step} before stage")


def published(volume):
    """The targets on this node. A new boot ends them without a call."""
    return set(filter(ismount, volume["targets"]))


def as_dict(entries):
    return {entry.key: entry.value for entry in entries}


def resize(path, volume):
    mount("", path, MS_REMOUNT, f"size={volume['file_system_size']}")


def mount(source, target, flags, options="", file_system=None):
    if LIBC.mount(os.fsencode(source), os.fsencode(target), file_system, ctypes.c_ulong(flags), options.encode()):
        raise OSError(ctypes.get_errno(), f"mounting {target}")


def unmount(path):
    if ismount(path) and LIBC.umount(os.fsencode(path)):
        raise OSError(ctypes.get_errno(), f"unmounting {path}")


@contextlib.contextmanager
def exclusive(handle, context):
    if (ROOT / "never-aborts").exists():
        yield
        return
    first = running.setdefault(handle, context)
    if first is not context:
        # An agent cannot know the calls of one that was killed.
        require(not first.is_active(), "two calls at once")
        raise CallError("ABORTED", "an operation is pending")
    try:
        yield
    finally:
        del running[handle]


def change(method, effect, *messages):
    """The entry in the table of handlers for a method that changes a volume."""

    def respond(request, context):
        handle = request.volume_id
        try:
            with exclusive(handle, context), call(method, handle) as volumes:
                require(handle in volumes, f"{method} of the unknown volume {handle}")
                return effect(request, volumes[handle]) or {}
        except CallError as error:
            context.abort(grpc.StatusCode[error.code], str(error))

    return method, handler(respond, *messages)


if __name__ == "__main__":
    connect()
    handlers = [
        ("NodeGetInfo", handler(get_info, "Empty", "NodeInfo")),
        ("NodeGetCapabilities", handler(get_capabilities, "Empty", "NodeCapabilities")),
        ("NodeGetVolumeStats", handler(get_stats, "GetStats", "Stats")),
        change("NodeStageVolume", stage, "Stage"),
        change("NodePublishVolume", publish, "Publish"),
        change("NodeExpandVolume", expand, "Expand", "Expanded"),
        change("NodeUnpublishVolume", unpublish, "Unpublish"),
        change("NodeUnstageVolume", unstage, "Unstage"),
    ]
    serve("/csi/csi.sock", "csi.v1.Node", dict(handlers))
