"""Objects as JSON, against real clusters."""

import asyncio
from contextlib import aclosing, closing
from typing import Any

import pytest

from holdfast_client import Conflict, NotFound, NotServed, aio, v1
from holdfast_client.testing import LocalCluster

small = pytest.mark.holdfast("--servers=1", "--nodes=1")


def account(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name, "labels": {"app": "web"}}}


@small
def test_an_object_without_a_message_is_applied_changed_watched_and_deleted(cluster: LocalCluster) -> None:
    blue = cluster.in_namespace("blue").dynamic
    accounts = blue.resource("sa")
    assert (accounts.kind, accounts.namespaced) == ("ServiceAccount", True)
    first = blue.apply(account("app"))
    assert (first.created, first.object.namespace, blue.apply(account("app")).changed) == (True, "blue", False)
    with closing(blue.watch(accounts, "app=web")) as changes:
        assert next(changes).object == blue.get("serviceaccounts", "app")
        assert blue.patch(accounts, "app", {"automountServiceAccountToken": False}).changed
        updated = blue.update(accounts, "app", lambda found: found.metadata["labels"].update(tier="front")).object
        assert updated["automountServiceAccountToken"] is False
        assert blue.list(accounts, "tier=front", fields="metadata.name=app") == [updated]
        with pytest.raises(Conflict):
            blue.apply(first.object, expected_revision=first.object.revision)
        assert dict(updated) == updated.json
        assert blue.get(v1.Node, "n1").name == "n1"
        assert blue.why(accounts, "app").sentence
        assert blue.delete(accounts, "app").gone
        assert [next(changes).type for _ in range(3)] == ["MODIFIED", "MODIFIED", "DELETED"]
    with pytest.raises(NotFound):
        blue.get(accounts, "app")
    with pytest.raises(NotServed):
        blue.list("volumeattributesclasses")


@small
def test_an_update_keeps_or_removes_the_prefix_of_a_name(cluster: LocalCluster) -> None:
    cluster.apply(v1.ConfigMap(metadata=v1.ObjectMeta(name="made-a", generate_name="made-")))
    changed = cluster.update(v1.ConfigMap, "made-a", lambda found: found.data.update(a="b"))
    assert changed.metadata.generate_name == "made-"
    changed = cluster.update(v1.ConfigMap, "made-a", lambda found: found.metadata.ClearField("generate_name"))
    assert (changed.metadata.generate_name, dict(changed.data)) == ("", {"a": "b"})


@small
def test_the_warnings_of_an_apply_are_logged(cluster: LocalCluster, caplog: pytest.LogCaptureFixture) -> None:
    cluster.apply(v1.Service(metadata=v1.ObjectMeta(name="db"), spec=v1.ServiceSpec(cluster_ip="None")))
    cluster.dynamic.apply({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "db"}})
    assert not caplog.messages
    cluster.update(v1.Service, "db", lambda found: found.spec.selector.update(app="db"))
    assert "Service db: the written Endpoints db is removed" in caplog.text


@small
def test_an_update_removes_the_last_finalizer(cluster: LocalCluster) -> None:
    cluster.apply(v1.ConfigMap(metadata=v1.ObjectMeta(name="kept", finalizers=["example.com/a"]), data={"a": "b"}))
    assert not cluster.dynamic.delete("cm", "kept").gone
    cluster.update(v1.ConfigMap, "kept", lambda found: found.metadata.ClearField("finalizers"))
    assert cluster.list(v1.ConfigMap) == []


@small
def test_asyncio_has_the_same_methods(cluster: LocalCluster) -> None:
    async def main() -> None:
        async with aio.Client(cluster.data_dir) as client:
            revision = (await client.dynamic.apply(account("one"))).object.revision
            await client.dynamic.apply(account("two"))
            async with aclosing(client.dynamic.watch("sa", since=revision)) as changes:
                assert (await anext(changes)).object.name == "two"

    asyncio.run(main())
