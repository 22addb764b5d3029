"""The client: objects, the changes of sets, and events."""

import builtins
import copy
import os
import time
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import aclosing
from typing import Any, TypeVar, cast

from .. import rpc, v1
from .._kinds import CONFLICTS_MAX, PAGE, Object, calls_for
from .._location import find_cluster, find_token
from .._method import HISTORY_WATCH, Method, Reply, Request
from ..errors import Conflict, RolloutStuck
from .cache import Cache
from .dynamic import Dynamic
from .runtime import sleep
from .servers import LOG, Servers, Stop

# An apply without any of these keeps the stored ones, unless its mask names them.
KEPT_IF_ABSENT = ("finalizers", "owner_references", "generate_name")
# The longest time between two looks at a rollout, in seconds.
LOOK_MAX = 0.5

Self = TypeVar("Self", bound="Client")


def all_paths(object: Any) -> list[str]:
    """The mask for every field that a user can change."""
    fields = [field.name for field in object.DESCRIPTOR.fields if field.name not in ("metadata", "status")]
    return fields + [f"metadata.{field}" for field in ("labels", "annotations", *KEPT_IF_ABSENT)]


class Client:
    """A client of one cluster. It calls the healthy servers in turn, and repeats a call until `timeout` seconds are over.

    `cluster` is a data directory, or servers as "HOST:PORT,HOST:PORT". Without it, the cluster is that of the command
    line: HOLDFAST_CLUSTER, or the nearest .holdfast directory. `token` defaults to HOLDFAST_TOKEN or HOLDFAST_TOKEN_FILE.
    The token names the certificate of the cluster, so `certificate` can be left out.
    """

    def __init__(
        self,
        cluster: str | os.PathLike[str] | None = None,
        *,
        namespace: str = "default",
        token: str | None = None,
        certificate: str | None = None,
        timeout: float = 30,
    ) -> None:
        self._servers = Servers(find_cluster(cluster), find_token(token), certificate)
        self.namespace, self.timeout = namespace, timeout

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the connections."""
        await self._servers.close()

    def in_namespace(self: Self, namespace: str) -> Self:
        """A client with the same connections for another namespace. For lists, caches and events, "" means all."""
        other = copy.copy(self)
        other.namespace = namespace
        return other

    @property
    def dynamic(self) -> Dynamic:
        """Objects of every kind as JSON, also those without a message: `client.dynamic.get("deployment", "web")`."""
        return Dynamic(self, self._servers)

    async def call(self, method: Method[Request, Reply], request: Request, *, timeout: float | None = None) -> Reply:
        """Any call without streams: `call(rpc.Nodes.Cordon, v1.NodeRequest(name="n1"))`. A change is carried out once."""
        return await self._servers.call(method, request, self.timeout if timeout is None else timeout)

    async def get(self, kind: type[Object], name: str) -> Object:
        """One object: `get(v1.Pod, "web-0")`."""
        reply = await self.call(calls_for(kind).get, v1.GetRequest(namespace=self.namespace, name=name))
        return cast(Object, reply.object)

    async def list(self, kind: type[Object], selector: str = "") -> builtins.list[Object]:
        """The objects with the labels of a selector, such as "app=web"."""
        return [one async for page in self.pages(kind, selector) for one in page.items]

    async def pages(
        self, kind: type[Object], selector: str = "", *, namespace: str | None = None, timeout: float | None = None
    ) -> AsyncGenerator[Any, None]:
        """The same as the replies of the server, each with `items` and a `revision`: for lists that are too long."""
        namespace = self.namespace if namespace is None else namespace
        request = v1.ListRequest(namespace=namespace, label_selector=selector, limit=PAGE)
        while True:
            page = await self.call(calls_for(kind).list, request, timeout=timeout)
            yield page
            if not page.continue_token:
                return
            request.continue_token = page.continue_token

    async def apply(
        self, object: Object, *, mask: Sequence[str] = (), expected_revision: int | None = None, dry_run: bool = False
    ) -> Object:
        """Creates an object, or makes it as it is given. With a mask, only the fields with these paths are changed.

        The server's warnings go to the logger `holdfast_client`.
        """
        method = calls_for(type(object)).apply
        if method is None:
            raise TypeError(f"a {type(object).__name__} cannot be applied: the cluster creates it")
        paths = v1.FieldMask(paths=[mask] if isinstance(mask, str) else mask)
        request = method.request(object=object, update_mask=paths, expected_revision=expected_revision, dry_run=dry_run)
        if calls_for(type(object)).has_namespace:
            request.object.metadata.namespace = object.metadata.namespace or self.namespace
        if isinstance(object, v1.PersistentVolumeClaim) and object.metadata.uid and not mask:
            # It was read, so it has all finalizers that it shall have, even if there are none.
            request.finalizers.CopyFrom(v1.Finalizers(names=object.metadata.finalizers))
        reply = await self.call(method, request)
        for warning in getattr(reply, "warnings", ()):
            suffix = " (dry run)" if dry_run else ""
            LOG.warning("%s %s%s: %s", type(object).__name__, object.metadata.name, suffix, warning)
        return cast(Object, reply.object)

    async def update(self, kind: type[Object], name: str, change: Callable[[Object], object]) -> Object:
        """Reads an object, lets `change` change it, and writes it. If somebody else is faster, it all begins again.

        Fields that are newer than this package stay, because protobuf keeps them in the message.
        """
        conflicts = 0
        while True:
            found = await self.get(kind, name)
            revision = int(found.metadata.resource_version or 0)
            kept = [field for field in KEPT_IF_ABSENT if getattr(found.metadata, field)]
            change(found)
            is_emptied = not all(getattr(found.metadata, field) for field in kept)
            mask = all_paths(found) if is_emptied else []
            try:
                return await self.apply(found, mask=mask, expected_revision=revision)
            except Conflict:
                conflicts += 1
                if conflicts > CONFLICTS_MAX:
                    raise

    async def delete(self, kind: type[Object], name: str, **options: Any) -> None:
        """Begins to delete an object. `options` are further fields of the request, such as `force=True` for a pod."""
        method = calls_for(kind).delete
        if method is None:
            raise TypeError(f"a {kind.__name__} cannot be deleted: the cluster removes it")
        place = {"namespace": self.namespace} if calls_for(kind).has_namespace else {}
        await self.call(method, method.request(name=name, **place, **options))

    async def why(self, kind: type[Object], name: str) -> v1.WhyReply:
        """Why a pod, a set, a claim or a node is as it is."""
        return await self.call(rpc.History.Why, v1.WhyRequest(kind=kind.__name__, namespace=self.namespace, name=name))

    async def scale(self, name: str, replicas: int, *, current: int | None = None) -> v1.StatefulSetReply:
        """Sets the number of pods of a set. With `current`, it raises Conflict if the set has another number."""
        request = v1.ScaleStatefulSetRequest(
            namespace=self.namespace, name=name, replicas=replicas, current_replicas=current
        )
        return await self.call(rpc.StatefulSets.Scale, request)

    async def set_image(self, name: str, image: str | Mapping[str, str], *, cause: str = "") -> v1.StatefulSetReply:
        """Sets the image of the only container of a set, or images by the names of their containers."""
        images = {"": image} if isinstance(image, str) else image
        request = v1.SetImageRequest(namespace=self.namespace, name=name, images=images, change_cause=cause)
        return await self.call(rpc.StatefulSets.SetImage, request)

    async def restart(self, name: str) -> v1.StatefulSetReply:
        """Replaces all pods of a set, one after another."""
        return await self.call(rpc.StatefulSets.Restart, v1.RolloutRequest(namespace=self.namespace, name=name))

    async def undo(self, name: str, to_revision: int = 0) -> v1.StatefulSetReply:
        """Goes back to the previous template of a set, or to the one with this number."""
        request = v1.RolloutUndoRequest(namespace=self.namespace, name=name, to_revision=to_revision)
        return await self.call(rpc.StatefulSets.RolloutUndo, request)

    async def pause(self, name: str) -> v1.StatefulSetReply:
        """Stops the rollout of a set: no pod is replaced for a new template."""
        return await self.call(rpc.StatefulSets.Pause, v1.RolloutRequest(namespace=self.namespace, name=name))

    async def resume(self, name: str) -> v1.StatefulSetReply:
        """Lets the rollout of a set go on."""
        return await self.call(rpc.StatefulSets.Resume, v1.RolloutRequest(namespace=self.namespace, name=name))

    async def rollout_status(self, name: str) -> v1.RolloutStatusReply:
        """How far the rollout of a set is."""
        return await self.call(rpc.StatefulSets.RolloutStatus, v1.GetRequest(namespace=self.namespace, name=name))

    async def wait_for_rollout(self, name: str, *, timeout: float = 600, stuck_for: float = 3) -> v1.RolloutStatusReply:
        """Waits until all pods of a set have its template and are ready, and no surplus pod is left.

        Raises RolloutStuck if it is stuck for `stuck_for` seconds, and TimeoutError after `timeout`.
        """
        began_at = moving_at = time.monotonic()
        pause = 0.02
        while not (status := await self.rollout_status(name)).done:
            now = time.monotonic()
            if status.state != "Stuck":
                moving_at = now
            elif moving_at + stuck_for <= now:
                raise RolloutStuck(status.why)
            if began_at + timeout <= now:
                raise TimeoutError(f"the rollout is not done after {timeout:g} s: {status.message}")
            await sleep(pause)
            pause = min(1.5 * pause, LOOK_MAX)
        return status

    def cache(self, kind: type[Object]) -> Cache[Object]:
        """The objects of a kind, kept up to date: `with client.cache(v1.Pod) as pods:`."""
        return Cache(self, self._servers, kind, self.namespace)

    async def events(
        self, *kinds: type[Any], name: str = "", since: int | None = None, follow: bool = True
    ) -> AsyncGenerator[v1.Event, None]:
        """The events after the revision `since`, or from the first step of the loop on: in order, and each once.

        Without `follow`, it ends at the present. If the events are gone, it raises an error with the reason "Compacted".
        """
        if since is None:
            since = (await self.call(rpc.Cluster.Status, v1.StatusRequest(without_digest=True))).revision
        names = [kind.__name__ for kind in kinds]
        # Nodes, volumes and classes are in no namespace.
        namespace = self.namespace if all(calls_for(kind).has_namespace for kind in kinds) and kinds else ""
        request = v1.WatchRequest(
            since_revision=since, kinds=names, namespace=namespace, name=name, until_now=not follow
        )
        async with aclosing(self._servers.watch(HISTORY_WATCH, request, self.timeout, Stop())) as replies:
            async for reply in replies:
                for event in reply.events:
                    if not self.namespace or event.namespace in ("", self.namespace):
                        yield event
