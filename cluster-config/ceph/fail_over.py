"""Force-deletes a held pod after the seconds in its set's annotation, if all its volumes refuse the old writer."""

import logging
import time
from datetime import datetime

from holdfast_client import Client, HoldfastError, rpc, v1

AFTER = "example.holdfast.dev/fail-over-seconds"


def is_due(client: Client, pod: v1.Pod) -> bool:
    hold = pod.status.hold
    owners = [owner.name for owner in pod.metadata.owner_references if owner.kind == "StatefulSet"]
    if not owners or not hold.volumes or not all(volume.refuses_old_writer for volume in hold.volumes):
        return False
    after = client.get(v1.StatefulSet, owners[0]).metadata.annotations.get(AFTER, "")
    since = datetime.fromisoformat(hold.since.replace("Z", "+00:00")).timestamp()
    return after.isdecimal() and since + int(after) <= time.time()


def is_calm(client: Client) -> bool:
    """When many nodes are silent, the servers may be the ones that are cut off."""
    status = client.call(rpc.Cluster.Status, v1.StatusRequest())
    return 3 * (status.nodes - status.nodes_ready) <= status.nodes


with Client() as client, client.cache(v1.Pod) as pods:
    while True:
        for pod in [pod for pod in pods.values() if pod.status.HasField("hold")]:
            try:
                if is_due(client, pod) and is_calm(client):
                    name, uid = pod.metadata.name, pod.metadata.uid
                    client.call(rpc.Pods.Delete, v1.DeletePodRequest(name=name, uid=uid, force=True))
                    print(f"force-deleted {name} on {pod.status.hold.node}", flush=True)
            except HoldfastError as error:
                logging.warning("%s: %s", pod.metadata.name, error)
        time.sleep(1)
