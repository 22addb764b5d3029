"""The package against real clusters."""

import asyncio
import json
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from holdfast_client import (
    Client,
    Conflict,
    HoldfastError,
    NoCluster,
    NotFound,
    OutcomeUnknown,
    RolloutStuck,
    Unavailable,
    rpc,
    v1,
)
from holdfast_client._location import find_token, locate
from holdfast_client.testing import LocalCluster

small = pytest.mark.holdfast("--servers=1", "--nodes=1")

WEB = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: main, image: busybox, command: [sleep, "100000"]}]
"""


def config_map(name: str, size: int = 1) -> v1.ConfigMap:
    return v1.ConfigMap(metadata=v1.ObjectMeta(name=name), data={"key": "x" * size})


def addresses(cluster: LocalCluster) -> str:
    return ",".join(json.loads((cluster.data_dir / "cluster.json").read_text())["servers"].values())


@small
def test_objects_are_applied_read_changed_and_deleted(cluster: LocalCluster) -> None:
    blue = cluster.in_namespace("blue")
    for number in range(6):
        blue.apply(config_map(f"map-{number}", 900_000))
    assert len(list(blue.pages(v1.ConfigMap))) > 1
    assert (len(blue.list(v1.ConfigMap)), cluster.list(v1.ConfigMap)) == (6, [])

    calls: list[str] = []

    def change(found: v1.ConfigMap) -> None:
        if not calls:
            other = v1.ConfigMap(metadata=v1.ObjectMeta(name="map-0"), data={"other": "1"})
            blue.apply(other, mask=["data.other"])
        calls.append(found.metadata.resource_version)
        found.data["own"] = "2"

    assert sorted(blue.update(v1.ConfigMap, "map-0", change).data) == ["key", "other", "own"]
    assert len(calls) == 2
    blue.delete(v1.ConfigMap, "map-0")
    with pytest.raises(NotFound, match='"map-0" not found'):
        blue.get(v1.ConfigMap, "map-0")
    with pytest.raises(HoldfastError) as refused:
        blue.apply(config_map("No Name"))
    assert (refused.value.reason, refused.value.facts["field"]) == ("Invalid", "metadata.name")
    assert cluster.call(rpc.Nodes.Cordon, v1.NodeRequest(name="n1")).object.spec.unschedulable
    assert cluster.why(v1.Node, "n1").reason == "NodeCordoned"


@small
def test_a_stuck_rollout_is_undone(cluster: LocalCluster) -> None:
    cluster.apply_yaml(WEB)
    since = cluster.wait_for_rollout("web").revision
    with pytest.raises(Conflict):
        cluster.scale("web", 3, current=1)

    def breaking(web: v1.StatefulSet) -> None:
        web.spec.template.spec.containers[0].command[:] = ["no-such-program"]

    cluster.update(v1.StatefulSet, "web", breaking)
    with pytest.raises(RolloutStuck, match="no-such-program"):
        cluster.wait_for_rollout("web", stuck_for=0)
    cluster.undo("web")
    cluster.wait_for_rollout("web", stuck_for=30)
    cluster.pause("web")
    cluster.set_image("web", "busybox:2", cause="a test")
    assert cluster.rollout_status("web").why.reason == "RolloutPaused"
    with pytest.raises(TimeoutError, match="paused"):
        cluster.wait_for_rollout("web", timeout=0)
    types = [event.type for event in cluster.events(v1.StatefulSet, since=since, follow=False)]
    assert types.count("SetUpdated") == 4


def test_a_cache_and_changes_outlast_faults(cluster: LocalCluster) -> None:
    cluster.apply_yaml(WEB)
    with cluster.cache(v1.Pod) as pods, cluster.in_namespace("").cache(v1.StatefulSet) as sets:
        sets.wait(lambda: sets["default/web"].status.ready_replicas == 2)
        with cluster.partition("node of pod/web-1") as node:
            pods.wait(lambda: pods["web-1"].status.hold.node == node)
        changes = pods.changes()
        with cluster.kill("leader"):
            cluster.scale("web", 1)
            assert any(change == ("web-1", None) for change in changes)
        with cluster.freeze("s2"):
            for replicas in [2, 3, 4]:
                cluster.scale("web", replicas)
            pods.wait(lambda: len(pods) == 4 and all(pod.status.phase == "Running" for pod in pods.values()))
        cluster.wait_for_rollout("web", stuck_for=30)
        truth = {pod.metadata.name: pod for pod in cluster.list(v1.Pod)}
        pods.wait(lambda: pods.copy() == truth)


def test_the_client_for_asyncio_does_the_same(cluster: LocalCluster) -> None:
    cluster.apply_yaml(WEB)

    async def main() -> None:
        async with cluster.async_client() as client, client.cache(v1.Pod) as pods:
            with cluster.kill("leader"):
                since = (await client.scale("web", 3)).revision
                await pods.wait(lambda: len(pods) == 3)
            await asyncio.gather(*(client.apply(config_map(f"map-{number}")) for number in range(20)))
            assert len([event async for event in client.events(v1.ConfigMap, since=since, follow=False)]) == 20
            with pytest.raises(NotFound):
                await client.restart("none")
            with pytest.raises(TimeoutError):
                await pods.wait(lambda: False, timeout=0.01)
        # The library's own tasks end a moment later.
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            assert not (await asyncio.wait([task], timeout=30))[1], task

    asyncio.run(main())


@small
def test_a_change_without_an_answer_says_whether_it_may_be_done(cluster: LocalCluster) -> None:
    cluster.apply_yaml(WEB)
    cluster.get(v1.StatefulSet, "web")
    request = v1.ScaleStatefulSetRequest(name="web", replicas=1)
    with cluster.freeze("s1"), pytest.raises(OutcomeUnknown) as unknown:
        cluster.call(rpc.StatefulSets.Scale, request, timeout=0.5)
    request.request_id = unknown.value.request_id
    assert cluster.call(rpc.StatefulSets.Scale, request).object.spec.replicas == 1
    with cluster.kill("s1"), Client(cluster.data_dir, timeout=1) as other, pytest.raises(Unavailable):
        other.scale("web", 2)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_token_file_may_have_a_byte_order_mark(
    encoding: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "token").write_text("hf1.a.b.c.d.e.f\r\n", encoding)
    monkeypatch.delenv("HOLDFAST_TOKEN", raising=False)
    monkeypatch.setenv("HOLDFAST_TOKEN_FILE", str(tmp_path / "token"))
    assert find_token(None) == "hf1.a.b.c.d.e.f"


@small
def test_the_token_of_the_owner_is_sent_if_the_cluster_has_one(cluster: LocalCluster) -> None:
    directory = Path(cluster.data_dir)
    assert locate(directory, None, None).token is None
    (directory / "owner-token").write_text(cluster.run("token", "create", "viewer", "--role", "view"))
    with Client(directory) as client, pytest.raises(HoldfastError) as refused:
        client.list(v1.Secret)
    assert refused.value.reason == "Role"


@small
def test_a_token_is_sent_only_to_its_own_cluster(cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    token = cluster.run("token", "create", "viewer", "--role", "view")
    monkeypatch.setenv("HOLDFAST_TOKEN", token)
    with Client(addresses(cluster)) as viewer, viewer.cache(v1.Node) as nodes:
        assert list(nodes) == ["n1"]
        with pytest.raises(HoldfastError) as refused:
            viewer.list(v1.Secret)
        assert refused.value.reason == "Role"
        cluster.run("token", "revoke", "viewer")
        with pytest.raises(HoldfastError, match="revoked"):
            nodes.wait(lambda: False)
    with LocalCluster("--servers=1", "--nodes=1") as other:
        assert other.list(v1.Secret) == []
        with Client(addresses(other)) as stranger, pytest.raises(NoCluster, match="not of the cluster"):
            stranger.list(v1.Pod)
    with pytest.raises(NoCluster, match="not a token"):
        Client(addresses(cluster), token="secret")


@small
def test_a_token_counts_until_its_authority_is_removed(cluster: LocalCluster) -> None:
    token = cluster.run("token", "create", "viewer")
    cluster.run("token", "rotate")
    with Client(addresses(cluster), token=token) as viewer:
        assert len(viewer.list(v1.Node)) == 1
    cluster.run("token", "rotate", "--finish", "--force")
    with Client(addresses(cluster), token=token) as viewer, pytest.raises(NoCluster, match="has replaced"):
        viewer.list(v1.Node)


def test_the_nearest_cluster_is_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    below = tmp_path / "a" / "b"
    below.mkdir(parents=True)
    monkeypatch.chdir(below)
    monkeypatch.delenv("HOLDFAST_CLUSTER", raising=False)
    with pytest.raises(NoCluster, match=f"no cluster found in {below}"):
        Client()
    (tmp_path / ".holdfast").mkdir()
    for text, error in [("{", "reading"), ('{"format": 2}', "has format 2")]:
        (tmp_path / ".holdfast" / "cluster.json").write_text(text)
        with pytest.raises(NoCluster, match=error):
            Client()


def test_the_cluster_of_a_killed_test_is_removed() -> None:
    program = """
import os
from holdfast_client.testing import LocalCluster
cluster = LocalCluster("--servers=1", "--nodes=1")
print(cluster.data_dir.parent, flush=True)
os.kill(os.getpid(), 9)
"""
    directory = subprocess.run(
        [sys.executable, "-c", program], stdout=subprocess.PIPE, text=True, timeout=120
    ).stdout.strip()
    assert directory
    deadline = time.monotonic() + 60
    while os.path.exists(directory):
        assert time.monotonic() < deadline
        time.sleep(0.05)


@small
def test_a_partition_ends_alone(cluster: LocalCluster) -> None:
    cluster.run("fault", "delay", "n1", "50ms")
    with cluster.partition("n1"):
        assert "partitioned" in cluster.run("fault", "list")
    left = cluster.run("fault", "list")
    assert "delayed" in left
    assert "partitioned" not in left


@small
def test_a_cache_warns_of_a_frozen_server(cluster: LocalCluster, caplog: pytest.LogCaptureFixture) -> None:
    with cluster.cache(v1.Node), cluster.freeze("s1"):
        deadline = time.monotonic() + 60
        while "the server of a watch is lost" not in caplog.text:
            assert time.monotonic() < deadline
            time.sleep(0.05)
