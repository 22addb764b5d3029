"""A copy of all objects of one kind, which a watch keeps up to date."""

import math
from collections.abc import AsyncGenerator, Callable, ItemsView, Iterator, KeysView, Mapping, ValuesView
from contextlib import aclosing
from typing import TYPE_CHECKING, Any

from .. import v1
from .._kinds import Object, calls_for
from .._method import HISTORY_WATCH
from ..errors import HoldfastError, Unavailable
from .runtime import Background, Signal
from .servers import ATTEMPT, Servers, Stop

if TYPE_CHECKING:
    from .client import Client


class Cache(Mapping[str, Object]):
    """The objects by their names; in a cache of all namespaces, by "namespace/name". Do not change them.

    They are those of one revision at any moment. While the cluster does not answer, they stay as they are. After a refusal
    that does not pass, such as that of an expired token, every use raises it.
    """

    def __init__(self, client: "Client", servers: Servers, kind: type[Object], namespace: str) -> None:
        self._client, self._servers, self._kind = client, servers, kind
        self._namespace = namespace if calls_for(kind).has_namespace else ""
        self._signal, self._stop = Signal(), Stop()
        self._background: Background | None = None
        self._objects: dict[str, Object] = {}
        self._error: Exception | None = RuntimeError("a cache is filled by `with`")
        # For each reader of changes(), the names that it has not seen yet.
        self._unseen: dict[object, set[str]] = {}
        self.revision = 0
        """The revision at which the cluster had these objects."""

    async def __aenter__(self) -> "Cache[Object]":
        self._error, self._stop, self.revision = None, Stop(), 0
        listed = await self._list(self._client.timeout)

        async def follow() -> None:
            await self._follow(*listed)

        self._background = Background(follow)
        try:
            await self.wait(lambda: self.revision, self._client.timeout)
        except BaseException:
            await self.__aexit__()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self._stop.set()
        self._signal.notify()
        if self._background:
            await self._background.stop()

    def __getitem__(self, name: str) -> Object:
        with self._signal.lock:
            return self._checked()[name]

    def __len__(self) -> int:
        with self._signal.lock:
            return len(self._checked())

    def __iter__(self) -> Iterator[str]:
        return iter(self.copy())

    def keys(self) -> KeysView[str]:
        """The present names."""
        return self.copy().keys()

    def values(self) -> ValuesView[Object]:
        """The present objects."""
        return self.copy().values()

    def items(self) -> ItemsView[str, Object]:
        """The present names and objects."""
        return self.copy().items()

    def copy(self) -> dict[str, Object]:
        """The present objects, which later changes do not affect."""
        with self._signal.lock:
            return dict(self._checked())

    async def wait(self, is_met: Callable[[], object], timeout: float | None = 60) -> None:
        """Waits until a condition is true. It is checked after each change, and raises TimeoutError after `timeout`."""
        is_in_time = await self._signal.wait_for(lambda: self._error or self._stop.is_set or is_met(), timeout)
        self._checked()
        if self._stop.is_set:
            raise RuntimeError("the cache is closed")
        if not is_in_time:
            raise TimeoutError(f"the condition is still false after {timeout:g} s")

    async def changes(self) -> AsyncGenerator[tuple[str, Object | None], None]:
        """Every object, and then each one that changes; None stands for one that is gone. A slow reader skips versions."""
        reader = object()
        with self._signal.lock:
            unseen = self._unseen[reader] = set(self._checked())
        try:
            while not self._stop.is_set:
                await self._signal.wait_for(lambda: unseen or self._error or self._stop.is_set, None)
                with self._signal.lock:
                    objects = self._checked()
                    changed = [(name, objects.get(name)) for name in sorted(unseen)]
                    unseen.clear()
                for change in changed:
                    yield change
        finally:
            with self._signal.lock:
                del self._unseen[reader]

    def _checked(self) -> dict[str, Object]:
        if self._error:
            raise self._error
        return self._objects

    def _name(self, namespace: str, name: str) -> str:
        return f"{namespace}/{name}" if namespace and not self._namespace else name

    async def _list(self, timeout: float) -> tuple[int, dict[str, Any]]:
        """The revision of the first page, and the changes that make the listed objects of the present ones."""
        pending: dict[str, Any] = dict.fromkeys(self._objects)
        revision = 0
        async for page in self._client.pages(self._kind, namespace=self._namespace, timeout=timeout):
            revision = revision or page.revision
            pending.update((self._name(one.metadata.namespace, one.metadata.name), one) for one in page.items)
        return revision, pending

    async def _follow(self, revision: int | None, pending: dict[str, Any]) -> None:
        while not self._stop.is_set:
            try:
                if revision is None:
                    revision, pending = await self._list(4 * ATTEMPT)
                await self._watch(revision, pending)
            except Unavailable:
                revision = None
            except Exception as error:
                revision = None
                if not isinstance(error, HoldfastError) or error.reason not in ("Compacted", "RevisionAhead"):
                    self._error = error
                    return self._signal.notify()

    async def _watch(self, revision: int, pending: dict[str, Any]) -> None:
        """The pages of a list have several revisions, so they count only with the first whole reply of the watch."""
        kinds = [self._kind.__name__]
        request = v1.WatchRequest(since_revision=revision, kinds=kinds, namespace=self._namespace, with_objects=True)
        async with aclosing(self._servers.watch(HISTORY_WATCH, request, math.inf, self._stop)) as replies:
            async for reply in replies:
                for watched in reply.objects:
                    field = watched.WhichOneof("object")
                    pending[self._name(watched.namespace, watched.name)] = self._own(watched, field) if field else None
                if not reply.has_more:
                    self._take(reply.revision, pending)
                    pending.clear()

    def _own(self, watched: v1.WatchedObject, field: str) -> Any:
        """A copy, because a part of a reply would keep the whole reply in memory."""
        copy: Any = self._kind()
        copy.CopyFrom(getattr(watched, field))
        return copy

    def _take(self, revision: int, pending: dict[str, Any]) -> None:
        with self._signal.lock:
            for name, found in pending.items():
                if self._objects.get(name) != found:
                    if found is None:
                        del self._objects[name]
                    else:
                        self._objects[name] = found
                    for unseen in self._unseen.values():
                        unseen.add(name)
            self.revision = revision
            self._signal.notify()
