"""The controller service of the mock driver. Holdfast never calls it, so the sidecars use it without gRPC."""

import os
import uuid

from backend import NODE_ID_PREFIX, ROOT, call, devices, disk, disk_users, require


def create(name, size):
    handle = f"srv#/a b@1/../{name}"
    with call("CreateVolume", handle) as volumes:
        if handle not in volumes:
            free = set(os.listdir(ROOT / "disks")) - {volume["disk"] for volume in volumes.values()}
            volumes[handle] = {
                "disk": min(free),
                "size": size,
                "file_system_size": size,
                "node": None,
                "context": None,
                "staged": {},
                "targets": [],
            }
    return handle


def delete(handle):
    with call("DeleteVolume", handle) as volumes:
        if volume := volumes.pop(handle, None):
            require(volume["node"] is None, "delete while attached")
            for file in disk(volume).iterdir():
                file.unlink()


def attach(handle, node_id):
    """Returns the publish context, which differs for each attachment."""
    with call("ControllerPublishVolume", handle) as volumes:
        volume = volumes[handle]
        node = node_name(node_id)
        require(volume["node"] in (None, node), f"attach to {node} while attached to {volume['node']}")
        if volume["node"] is None:
            volume.update(node=node, context={"session": str(uuid.uuid4())})
        return volume["context"]


def detach(handle, node_id):
    with call("ControllerUnpublishVolume", handle) as volumes:
        volume = volumes[handle]
        node = node_name(node_id)
        # Only a real disk shows that an agent has unmounted it without the driver.
        staged = disk_users() if devices() else volume["staged"]
        require(node not in staged or (ROOT / f"{node}.exit").exists(), f"detach while staged on {node}")
        if volume["node"] == node:
            volume.update(node=None, context=None)


def expand(handle, size):
    with call("ControllerExpandVolume", handle) as volumes:
        volumes[handle]["size"] = size


def node_name(node_id):
    require(node_id.startswith(NODE_ID_PREFIX), f"unknown node id {node_id}")
    return node_id.removeprefix(NODE_ID_PREFIX)
