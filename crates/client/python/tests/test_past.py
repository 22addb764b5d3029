"""Reads of the past, and the watch of changes."""

import asyncio
import json
from collections.abc import Iterable
from datetime import datetime, timedelta, timezone
from typing import Any

import grpc
import pytest

from holdfast_client import Client, HoldfastError, NotFound, rpc, v1
from holdfast_client._sync.runtime import Channel, Stream
from holdfast_client.history import Batch
from holdfast_client.testing import LocalCluster

small = pytest.mark.holdfast("--servers=1", "--nodes=1")

WEB = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: main, image: busybox, command: [sleep, "100000"]}]
"""


def write(client: Client, name: str, value: str) -> int:
    """Applies a config map, and returns the revision of its event."""
    applied = client.apply(v1.ConfigMap(metadata=v1.ObjectMeta(name=name), data={"key": value}))
    return int(applied.metadata.resource_version)


def changed(batches: Iterable[Batch]) -> list[tuple[str, str]]:
    return [(change.type, change.name) for batch in batches for change in batch.changes]


@small
def test_a_client_of_the_past_reads_one_revision(cluster: LocalCluster) -> None:
    cluster.apply_yaml(WEB)
    cluster.wait_for_rollout("web")
    for number in range(6):
        revision = write(cluster, f"map-{number}", "x" * 900_000)
    past = cluster.at(revision)
    cluster.scale("web", 2)
    cluster.wait_for_rollout("web")
    cluster.delete(v1.ConfigMap, "map-5")

    assert cluster.moment is None
    assert past.moment
    assert past.moment.revision == revision
    assert abs(past.moment.time - datetime.now(timezone.utc)) < timedelta(minutes=5)
    assert cluster.at(past.moment.time.astimezone(timezone(timedelta(hours=9)))).moment == past.moment
    assert past.get(v1.StatefulSet, "web").spec.replicas == 1
    assert [pod.metadata.name for pod in past.in_namespace("").list(v1.Pod)] == ["web-0"]
    pages = list(past.pages(v1.ConfigMap))
    assert len(pages) > 1
    assert sum(len(page.items) for page in pages) == 6
    assert past.why(v1.Pod, "web-0").revision == past.rollout_status("web").revision == revision
    assert past.dynamic.get("sts", "web")["spec"]["replicas"] == 1
    assert [pod.name for pod in past.dynamic.list("pods")] == ["web-0"]
    assert past.dynamic.why("sts", "web").revision == revision
    with pytest.raises(NotFound):
        past.get(v1.Pod, "web-1")
    assert past.at(cluster.rollout_status("web").revision).get(v1.StatefulSet, "web").spec.replicas == 2


@small
def test_a_client_of_the_past_refuses_the_present(cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    past = cluster.at(write(cluster, "map", "1"))
    for refused in [
        lambda: write(past, "map", "2"),
        lambda: past.dynamic.delete("cm", "map"),
        lambda: past.call(rpc.Cluster.Status, v1.StatusRequest()),
        lambda: past.cache(v1.Pod),
        lambda: past.wait_for_rollout("web"),
        lambda: next(past.events(since=0)),
        lambda: next(past.changes(since=0)),
        lambda: next(past.dynamic.watch("cm")),
    ]:
        with pytest.raises(TypeError, match="only reads the objects of revision"):
            refused()
    with pytest.raises(ValueError, match="no time zone"):
        cluster.at(datetime.now())
    with pytest.raises(TypeError, match="not a str"):
        cluster.at("41")
    with pytest.raises(HoldfastError) as ahead:
        cluster.at(1 << 40)
    assert ahead.value.reason == "RevisionAhead"

    write(cluster, "map", "2")
    call = Channel.call

    def call_old_server(channel: Channel, method: Any, request: Any, *rest: Any) -> Any:
        request.ClearField("at")
        return call(channel, method, request, *rest)

    monkeypatch.setattr(Channel, "call", call_old_server)
    with pytest.raises(HoldfastError, match="too old to read the past"):
        past.get(v1.ConfigMap, "map")


@small
def test_changes_and_differences_have_the_objects_of_their_batch(cluster: LocalCluster) -> None:
    first = write(cluster, "map", "1")
    second = write(cluster, "map", "2")
    write(cluster.in_namespace("blue"), "other", "1")
    cluster.call(rpc.Nodes.Cordon, v1.NodeRequest(name="n1", request_id="cordon"))
    cluster.delete(v1.ConfigMap, "map")
    for value in ["old", "new"]:
        data = {"user": "anna", "password": value}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"}, "stringData": data}
        rotated = cluster.dynamic.apply(secret).object.revision
    assert rotated

    def read(*kinds: Any, **options: Any) -> list[Batch]:
        return list(cluster.changes(*kinds, follow=False, **options))

    batches = [batch for batch in read(v1.ConfigMap, since=0, name="map") if batch.changes]
    assert changed(batches) == [("ADDED", "map"), ("MODIFIED", "map"), ("DELETED", "map")]
    assert [batch.changes[0].object["data"]["key"] for batch in batches] == ["1", "2", "2"]
    assert batches[1].changes[0].object == cluster.at(second).dynamic.get("cm", "map")
    assert round(batches[1].time.timestamp() * 1000) == batches[1].events[0].at_ms
    assert changed(read(v1.ConfigMap, "Node", since=second)) == [("MODIFIED", "n1"), ("DELETED", "map")]
    assert ("ADDED", "other") in changed(cluster.in_namespace("").changes(since=second, follow=False))
    assert changed(cluster.changes(v1.ConfigMap, since=batches[0].revision, until=second)) == [("MODIFIED", "map")]
    assert changed(read(request_id="cordon")) == [("MODIFIED", "n1")]
    assert changed(read(since=0, events_only=True)) == changed(read(v1.ConfigMap)) == []
    secrets = [change for batch in read(v1.Secret, since=0) for change in batch.changes]
    assert [change.secret_keys for change in secrets] == [("password", "user"), ("password",)]
    assert secrets[0].object["data"] == secrets[1].object["data"]

    update, creation, again, rotation = cluster.diff([second, first, second, rotated])
    assert (update.before, update.after) == (batches[0].changes[0].object, batches[1].changes[0].object)
    assert (creation.before, again, rotation.secret_keys) == (None, update, ("password",))
    assert cluster.diff([]) == []

    async def main() -> None:
        async with cluster.async_client() as client:
            assert (await (await client.at(first)).get(v1.ConfigMap, "map")).data["key"] == "1"
            watch = client.changes(v1.ConfigMap, since=0, name="map", follow=False)
            assert [batch async for batch in watch if batch.changes] == batches
            assert await client.diff([second]) == [update]

    asyncio.run(main())


def test_changes_continue_when_each_server_is_killed(cluster: LocalCluster) -> None:
    batches = cluster.changes(v1.ConfigMap, name="map", since=write(cluster, "map", "first"))
    for server in ["s1", "s2", "s3"]:
        with cluster.kill(server):
            write(cluster, "map", server)
            [change] = next(batch for batch in batches if batch.changes).changes
            assert change.object["data"] == {"key": server}


FORGETFUL = [
    f"--server-argument={flag}" for flag in ["--snapshot-entries=10", "--keep-entries=1", "--segment-bytes-max=4096"]
]


def alone(cluster: LocalCluster, server: str) -> Client:
    """A client of one server."""
    servers = json.loads((cluster.data_dir / "cluster.json").read_text())["servers"]
    return Client(servers[server.removeprefix("s")])


@pytest.mark.holdfast("--nodes=1", *FORGETFUL)
def test_other_servers_have_the_past_that_one_has_missed(cluster: LocalCluster) -> None:
    with cluster.kill("s1"):
        revisions = [write(cluster, "map", str(number)) for number in range(100)]
    with alone(cluster, "s1") as s1:
        assert s1.get(v1.ConfigMap, "map").data["key"] == "99"
        with pytest.raises(HoldfastError) as lacking:
            s1.at(revisions[50])
        assert lacking.value.reason == "Compacted"
    # A new client begins at s1.
    with Client(cluster.data_dir) as client:
        assert client.at(revisions[50]).get(v1.ConfigMap, "map").data["key"] == "50"
    with Client(cluster.data_dir) as client:
        assert len(changed(client.changes(name="map", since=0, follow=False))) == 100


@pytest.mark.holdfast("--nodes=1", "--history=0", *FORGETFUL)
def test_a_compacted_watch_begins_again_with_all_objects(
    cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(3):
        write(cluster, f"large-{number}", "x" * 900_000)
    # Each server catches up by a snapshot, and so loses its past.
    for server in ["s1", "s2", "s3"]:
        with cluster.kill(server):
            for number in range(40):
                write(cluster, "small", str(number))
        with alone(cluster, server) as restarted:
            restarted.get(v1.ConfigMap, "small")
    for read in [lambda: cluster.at(1), lambda: list(cluster.changes(since=0, follow=False))]:
        with pytest.raises(HoldfastError) as compacted:
            read()
        assert (compacted.value.reason, compacted.value.code) == ("Compacted", grpc.StatusCode.OUT_OF_RANGE)

    read_part = Stream.read
    breaks = [HoldfastError("the connection was reset", grpc.StatusCode.UNAVAILABLE)]
    parts = []

    def break_within_a_batch(stream: Stream, timeout: float) -> Any:
        if breaks and parts and parts[-1].has_more and parts[-1].changes:
            raise breaks.pop()
        parts.append(read_part(stream, timeout))
        return parts[-1]

    monkeypatch.setattr(Stream, "read", break_within_a_batch)
    first = next(cluster.changes(v1.ConfigMap, from_oldest=True))
    assert not breaks
    assert not first.events
    assert [change.object for change in first.changes] == cluster.at(first.revision).dynamic.list("cm")
