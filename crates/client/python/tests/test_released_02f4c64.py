"""A program that uses every public item that the package has gained between the commits 74d3860 and 02f4c64.

Users have programs like this one, so it must run with every later version. Do not edit it.
"""

import asyncio
import logging
from collections.abc import MutableMapping
from contextlib import aclosing, closing
from pathlib import Path
from typing import Any

import pytest

import holdfast_client
from holdfast_client import Conflict, HoldfastError, NotFound, NotServed, aio, dynamic, errors, rpc, v1
from holdfast_client.dynamic import ApiResource, Change, Changed, Deleted, DynamicObject
from holdfast_client.testing import LocalCluster

pytestmark = pytest.mark.holdfast("--servers=1", "--nodes=1", "--runtime=process", "--network=host")

MESSAGES = """
ApplyObjectRequest ChangeObjectReply DeleteObjectReply DeleteObjectRequest GetObjectReply GetObjectRequest HeldVolume
JsonObject ListKindsReply ListKindsRequest ListObjectsReply ListObjectsRequest ObjectChange PatchObjectRequest
ServedKind TableColumn WatchObjectsReply WatchObjectsRequest
"""


def account(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name, "labels": {"app": "web"}}}


def test_names() -> None:
    assert {"NotServed", "dynamic"} <= set(holdfast_client.__all__)
    assert {"ApiResource", "Change", "Changed", "Deleted", "DynamicObject"} <= set(dynamic.__all__)
    assert errors.NotServed is NotServed
    assert issubclass(NotServed, HoldfastError)
    for name in MESSAGES.split():
        assert getattr(v1, name).DESCRIPTOR.full_name == f"holdfast.v1.{name}"
    for name in ("ListKinds", "Get", "List", "Apply", "Patch", "Delete"):
        method = getattr(rpc.Objects, name)
        assert method.path == f"/holdfast.v1.Objects/{name}"
        assert method.request().ByteSize() == method.reply().ByteSize() == 0


def test_values() -> None:
    one = DynamicObject(json=account("app"))
    assert isinstance(one, MutableMapping)
    assert (one.api_version, one.kind, one.name) == ("v1", "ServiceAccount", "app")
    assert (one.namespace, one.revision) == ("", None)
    one["secrets"] = []
    assert (len(one), one["secrets"]) == (4, [])
    del one["secrets"]
    assert dict(one) == one.json == account("app")
    assert one.metadata is one.json["metadata"]
    assert Changed(one, True, True, ()) == Changed(object=one, created=True, changed=True, warnings=())
    assert Deleted(True, ()) == Deleted(gone=True, warnings=())
    assert Change("ADDED", one) == Change(type="ADDED", object=one)
    assert ApiResource(served=v1.ServedKind(kind="Job")).kind == "Job"


def test_kinds(cluster: LocalCluster) -> None:
    found = cluster.dynamic.resource(kind="deploy")
    assert isinstance(found, ApiResource)
    assert (found.api_version, found.kind, found.plural) == ("apps/v1", "Deployment", "deployments")
    assert (found.short_names, found.namespaced) == (("deploy",), True)
    assert {"get", "list", "watch", "apply", "patch", "delete"} <= set(found.verbs)
    assert found.is_named(name="deployments.v1.apps")
    assert cluster.dynamic.resource(found).kind == "Deployment"
    assert cluster.dynamic.resource(v1.Node).plural == "nodes"
    assert "Job" in [resource.kind for resource in cluster.dynamic.resources()]
    with pytest.raises(NotServed):
        cluster.dynamic.resource("gadgets")
    assert isinstance(cluster.kubeconfig, Path)
    assert "current-context" in cluster.kubeconfig.read_text()


def test_objects(cluster: LocalCluster) -> None:
    objects = cluster.dynamic
    assert objects.apply(object=account("app"), expected_revision=0, dry_run=True).created
    with pytest.raises(NotFound):
        objects.get(kind="sa", name="app")
    first = objects.apply(account("app"))
    assert (first.created, first.changed, first.warnings, first.object.namespace) == (True, True, (), "default")
    revision = first.object.revision

    labels = {"metadata": {"labels": {"tier": "back"}}}
    assert objects.patch(kind="sa", name="app", patch=labels, expected_revision=revision, dry_run=True).changed
    assert objects.patch("sa", "app", labels, type="merge").changed
    assert not objects.patch("sa", "app", labels, type="strategic").changed
    assert objects.patch("sa", "app", [{"op": "remove", "path": "/metadata/labels/tier"}], type="json").changed
    updated = objects.update(kind="sa", name="app", change=lambda found: found.metadata["labels"].update(tier="front"))
    assert objects.list(kind="sa", selector="tier=front", fields="metadata.name=app") == [updated.object]
    assert objects.why(kind="sa", name="app").sentence

    with pytest.raises(Conflict):
        objects.delete("sa", "app", expected_revision=revision)
    for propagation in ("Foreground", "Orphan"):
        objects.delete("sa", "app", propagation=propagation, grace_period_seconds=None, force=False, dry_run=True)
    with closing(objects.watch(kind="sa", selector="app=web", fields="metadata.name=app", since=None)) as changes:
        assert next(changes) == Change("ADDED", updated.object)
        assert objects.delete(kind="sa", name="app", propagation="Background") == Deleted(gone=True, warnings=())
        assert next(changes).type == "DELETED"


def test_warnings_go_to_a_logger(cluster: LocalCluster, caplog: pytest.LogCaptureFixture) -> None:
    cluster.apply(v1.Service(metadata=v1.ObjectMeta(name="db"), spec=v1.ServiceSpec(cluster_ip="None")))
    cluster.dynamic.apply({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "db"}})
    cluster.update(v1.Service, "db", lambda found: found.spec.selector.update(app="db"))
    assert ("holdfast_client", logging.WARNING) in [(record.name, record.levelno) for record in caplog.records]


def test_asyncio(cluster: LocalCluster) -> None:
    async def main() -> None:
        async with aio.Client(cluster.data_dir) as client:
            objects = client.dynamic
            assert await objects.resources()
            accounts = await objects.resource("sa")
            revision = (await objects.apply(account("app"))).object.revision
            assert (await objects.patch(accounts, "app", {"automountServiceAccountToken": False})).changed
            async with aclosing(objects.watch(accounts, "app=web", since=revision)) as changes:
                assert await anext(changes) == Change("MODIFIED", await objects.get(accounts, "app"))
            updated = await objects.update(accounts, "app", lambda found: found.metadata["labels"].update(tier="front"))
            assert await objects.list(accounts, "tier=front") == [updated.object]
            assert (await objects.why(accounts, "app")).sentence
            assert (await objects.delete(accounts, "app")).gone

    asyncio.run(main())
