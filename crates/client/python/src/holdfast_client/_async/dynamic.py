"""Objects of every kind, through the service Objects."""

import builtins
import json
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing
from typing import TYPE_CHECKING, Any, Literal, cast

from google.protobuf.message import Message

from .. import rpc, v1
from .._kinds import CONFLICTS_MAX, PAGE
from .._method import OBJECTS_WATCH
from ..dynamic import ApiResource, Change, Changed, Deleted, DynamicObject
from ..errors import Conflict, NotServed
from .servers import Servers, Stop

if TYPE_CHECKING:
    from .client import Client

# A kind that was looked up, a name such as "deploy", or the class of a message such as v1.Pod.
Kind = ApiResource | str | type[Message]


class Dynamic:
    """The objects of the namespace of a client, as JSON. A kind is an ApiResource; a name or a class takes one more call."""

    def __init__(self, client: "Client", servers: Servers) -> None:
        self._client, self._servers = client, servers

    async def resources(self) -> builtins.list[ApiResource]:
        """All kinds that the cluster serves."""
        reply = await self._client.call(rpc.Objects.ListKinds, v1.ListKindsRequest())
        return [ApiResource(served) for served in reply.items]

    async def resource(self, kind: Kind) -> ApiResource:
        """The kind with a name such as "deploy". Raises NotServed if there is none."""
        if isinstance(kind, ApiResource):
            return kind
        name = kind if isinstance(kind, str) else kind.DESCRIPTOR.name
        for resource in await self.resources():
            if resource.is_named(name):
                return resource
        raise NotServed(f"the cluster does not serve the kind {name!r}")

    async def _place(self, kind: Kind) -> dict[str, Any]:
        resource = await self.resource(kind)
        return {"api_version": resource.api_version, "kind": resource.kind, "namespace": self._client.namespace}

    async def get(self, kind: Kind, name: str) -> DynamicObject:
        """One object: `get("deployment", "web")`."""
        reply = await self._client.call(rpc.Objects.Get, v1.GetObjectRequest(name=name, **await self._place(kind)))
        return object_of(reply.object)

    async def list(self, kind: Kind, selector: str = "", *, fields: str = "") -> builtins.list[DynamicObject]:
        """The objects with the labels of a selector such as "app=web", and with fields such as "metadata.name=web"."""
        return (await self._list(await self._place(kind), selector, fields))[1]

    async def _list(
        self, place: dict[str, Any], selector: str, fields: str
    ) -> tuple[int, builtins.list[DynamicObject]]:
        """The revision of the first page, and the objects of all."""
        request = v1.ListObjectsRequest(label_selector=selector, field_selector=fields, limit=PAGE, **place)
        page = await self._client.call(rpc.Objects.List, request)
        revision, objects = page.revision, [object_of(item) for item in page.items]
        while page.continue_token:
            request.continue_token = page.continue_token
            page = await self._client.call(rpc.Objects.List, request)
            objects += [object_of(item) for item in page.items]
        return revision, objects

    async def watch(
        self, kind: Kind, selector: str = "", *, fields: str = "", since: int | None = None
    ) -> AsyncGenerator[Change, None]:
        """The objects that exist, as "ADDED", and then their changes. With `since`, only the changes after that revision.

        It goes on from server to server. If the changes are gone, it raises an error with the reason "Compacted".
        """
        self._client._require_present("watch")
        place = await self._place(kind)
        if since is None:
            since, objects = await self._list(place, selector, fields)
            for one in objects:
                yield Change("ADDED", one)
        request = v1.WatchObjectsRequest(label_selector=selector, field_selector=fields, since_revision=since, **place)
        async with aclosing(self._servers.watch(OBJECTS_WATCH, request, self._client.timeout, Stop())) as replies:
            async for reply in replies:
                for change in reply.changes:
                    yield Change(cast(Any, change.type), object_of(change.object))

    async def apply(
        self, object: Mapping[str, Any], *, expected_revision: int | None = None, dry_run: bool = False
    ) -> Changed:
        """Creates an object, or replaces it. To change one that was read, use `update`."""
        sent = DynamicObject(object)
        # A server ignores it if the kind has no namespaces.
        sent.metadata["namespace"] = sent.namespace or self._client.namespace
        request = v1.ApplyObjectRequest(
            json=json.dumps(sent.json), expected_revision=expected_revision, dry_run=dry_run
        )
        return changed_of(await self._client.call(rpc.Objects.Apply, request))

    async def update(self, kind: Kind, name: str, change: Callable[[DynamicObject], object]) -> Changed:
        """Reads an object, lets `change` change it, and writes it. If somebody else is faster, it all begins again."""
        resource, conflicts = await self.resource(kind), 0
        while True:
            found = await self.get(resource, name)
            revision = found.revision
            change(found)
            try:
                return await self.apply(found, expected_revision=revision)
            except Conflict:
                conflicts += 1
                if conflicts > CONFLICTS_MAX:
                    raise

    async def patch(
        self,
        kind: Kind,
        name: str,
        patch: Any,
        *,
        type: Literal["merge", "strategic", "json"] = "strategic",
        expected_revision: int | None = None,
        dry_run: bool = False,
    ) -> Changed:
        """Changes a part of an object, as `kubectl patch` does: `patch("deploy", "web", {"spec": {"replicas": 3}})`."""
        request = v1.PatchObjectRequest(
            name=name,
            type=type,
            patch=json.dumps(patch),
            expected_revision=expected_revision,
            dry_run=dry_run,
            **await self._place(kind),
        )
        return changed_of(await self._client.call(rpc.Objects.Patch, request))

    async def delete(
        self,
        kind: Kind,
        name: str,
        *,
        propagation: Literal["Background", "Foreground", "Orphan"] = "Background",
        grace_period_seconds: int | None = None,
        force: bool = False,
        expected_revision: int | None = None,
        dry_run: bool = False,
    ) -> Deleted:
        """Begins to delete an object. With `force`, the caller asserts that the processes of a pod are dead."""
        request = v1.DeleteObjectRequest(
            name=name,
            propagation=propagation,
            grace_period_seconds=grace_period_seconds,
            force=force,
            expected_revision=expected_revision,
            dry_run=dry_run,
            **await self._place(kind),
        )
        reply = await self._client.call(rpc.Objects.Delete, request)
        return Deleted(reply.gone, tuple(reply.warnings))

    async def why(self, kind: Kind, name: str) -> v1.WhyReply:
        """Why an object is as it is. Kinds that are derived from others, such as Endpoints, are refused."""
        resource = await self.resource(kind)
        namespace = self._client.namespace if resource.namespaced else ""
        return await self._client.call(
            rpc.History.Why, v1.WhyRequest(kind=resource.kind, namespace=namespace, name=name)
        )


def object_of(sent: v1.JsonObject) -> DynamicObject:
    """Parses an object of a reply."""
    return DynamicObject(json.loads(sent.json))


def changed_of(reply: v1.ChangeObjectReply) -> Changed:
    """Parses the reply to an apply or a patch."""
    return Changed(object_of(reply.object), reply.created, reply.changed, tuple(reply.warnings))
