"""The client: objects, the changes of sets, events, and the past."""

import builtins
import copy
import os
import time
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import aclosing
from datetime import datetime
from typing import Any, TypeVar, cast

import grpc

from .. import rpc, v1
from .._kinds import CONFLICTS_MAX, PAGE, Object, calls_for
from .._location import find_cluster, find_token
from .._method import CHANGES_WATCH, HISTORY_WATCH, Method, Reply, Request
from .._past import batch_of, difference_of, moment_to_wire, time_of
from ..errors import Conflict, HoldfastError, RolloutStuck
from ..history import Batch, Difference, Moment
from .cache import Cache
from .dynamic import Dynamic
from .runtime import sleep
from .servers import LOG, Servers, Stop

# An apply without any of these keeps the stored ones, unless its mask names them.
KEPT_IF_ABSENT = ("finalizers", "owner_references", "generate_name")
# The longest time between two looks at a rollout, in seconds.
LOOK_MAX = 0.5
# How many differences are asked for at once.
DIFF_PAGE = 10_000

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
        self._moment: Moment | None = None

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the connections."""
        await self._servers.close()

    def in_namespace(self: Self, namespace: str) -> Self:
        """A client with the same connections for another namespace. For lists, caches and watches, "" means all."""
        other = copy.copy(self)
        other.namespace = namespace
        return other

    async def at(self: Self, moment: int | datetime) -> Self:
        """A client with the same connections that reads the objects of a revision, or of a time with a time zone.

        Secrets have no values there. It raises an error with the reason "Compacted" if no server keeps the moment, and
        "RevisionAhead" if it is in the future. The new client raises TypeError for changes, caches and watches.
        """
        request = v1.FindMomentRequest(at=moment_to_wire(moment))
        found = await self._servers.call(rpc.History.FindMoment, request, self.timeout)
        other = copy.copy(self)
        other._moment = Moment(found.revision, time_of(found.at_ms))
        return other

    @property
    def moment(self) -> Moment | None:
        """The revision and the time of the last batch that a client of the past sees; None for the present."""
        return self._moment

    def _require_present(self, action: str) -> None:
        if self._moment:
            raise TypeError(
                f"this client only reads the objects of revision {self._moment.revision}: it cannot {action}"
            )

    @property
    def dynamic(self) -> Dynamic:
        """Objects of every kind as JSON, also those without a message: `client.dynamic.get("deployment", "web")`."""
        return Dynamic(self, self._servers)

    async def call(self, method: Method[Request, Reply], request: Request, *, timeout: float | None = None) -> Reply:
        """Any call without streams: `call(rpc.Nodes.Cordon, v1.NodeRequest(name="n1"))`. A change is carried out once."""
        timeout = self.timeout if timeout is None else timeout
        if not self._moment or isinstance(request, v1.DiffRequest | v1.FindMomentRequest):
            return await self._servers.call(method, request, timeout)
        if not hasattr(request, "at"):
            self._require_present(f"call {method.path}")
        pinned: Any = copy.deepcopy(request)
        pinned.at.revision = self._moment.revision
        reply = await self._servers.call(method, pinned, timeout)
        # A server of version 0.6.0 ignores `at`, and responds with the present.
        if getattr(reply, "revision", self._moment.revision) != self._moment.revision:
            message = "a server is too old to read the past: finish the upgrade"
            raise HoldfastError(message, grpc.StatusCode.UNIMPLEMENTED)
        return reply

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
        self._require_present("wait for a rollout")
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
        self._require_present("keep a cache")
        return Cache(self, self._servers, kind, self.namespace)

    async def events(
        self, *kinds: type[Any], name: str = "", since: int | None = None, follow: bool = True
    ) -> AsyncGenerator[v1.Event, None]:
        """The events after the revision `since`, or from the first step of the loop on: in order, and each once.

        Without `follow`, it ends at the present. If the events are gone, it raises an error with the reason "Compacted".
        """
        self._require_present("watch")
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

    async def changes(
        self,
        *kinds: type[Any] | str,
        since: int | None = None,
        from_oldest: bool = False,
        until: int | None = None,
        name: str = "",
        request_id: str = "",
        events_only: bool = False,
        follow: bool = True,
    ) -> AsyncGenerator[Batch, None]:
        """The batches after the revision `since`, or from the first step of the loop on: whole, in order, and each once.

        A kind is a class such as v1.Pod, or a name such as "Deployment" or "Widget.example.com". A batch without events
        and changes only says how far the watch is. With `from_oldest`, the first batch has the objects of the oldest
        revision that the server keeps. With `request_id`, it has only the batch of that request and its consequences.

        It ends with the batch that has the revision `until`, and without `follow` at the present. If no server keeps the
        next batch, it raises an error with the reason "Compacted".
        """
        self._require_present("watch")
        if since is None and not from_oldest and not request_id:
            since = (await self.call(rpc.Cluster.Status, v1.StatusRequest(without_digest=True))).revision
        # The server's filter leaves out objects without a namespace, and a name may be that of such a kind.
        is_namespaced = kinds and all(not isinstance(kind, str) and calls_for(kind).has_namespace for kind in kinds)
        request = v1.WatchChangesRequest(
            since_revision=since,
            from_oldest=from_oldest,
            until_now=not follow,
            until_revision=until,
            kinds=[kind if isinstance(kind, str) else kind.__name__ for kind in kinds],
            namespace=self.namespace if is_namespaced else "",
            name=name,
            request_id=request_id,
            events_only=events_only,
        )
        async with aclosing(self._servers.watch(CHANGES_WATCH, request, self.timeout, Stop())) as replies:
            async for reply in replies:
                yield batch_of(reply, self.namespace)

    async def diff(self, revisions: Iterable[int]) -> builtins.list[Difference]:
        """The objects of the events with these revisions, before and after their batches: one item for each revision."""
        wanted = builtins.list(revisions)
        rest = sorted(set(wanted))
        found: dict[int, Difference] = {}
        # A server that has been away lacks a part of the past, and the servers are called in turn.
        for _ in range(self._servers.count):
            done = 0
            while page := rest[done : done + DIFF_PAGE]:
                reply = await self.call(rpc.History.Diff, v1.DiffRequest(revisions=page))
                found.update((item.revision, difference_of(item)) for item in reply.items)
                done += len(reply.items)
            rest = [revision for revision in rest if found[revision].unavailable == "Compacted"]
        return [found[revision] for revision in wanted]
