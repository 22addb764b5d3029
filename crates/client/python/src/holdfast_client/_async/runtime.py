"""All that the client needs of asyncio. _sync/runtime.py has the same names for threads."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

import grpc
from google.protobuf.message import Message

from .._location import OPTIONS, credentials_of
from .._method import Method, Reply, Request
from .._status import CLUSTER_ID, error_of
from ..errors import HoldfastError

Metadata = Sequence[tuple[str, str]]
sleep = asyncio.sleep


class Channel:
    """The connection to one server."""

    def __init__(self, address: str, certificate: str | None) -> None:
        self.address = address
        if certificate:
            self._channel = grpc.aio.secure_channel(address, credentials_of(certificate), OPTIONS)
        else:
            self._channel = grpc.aio.insecure_channel(address, OPTIONS)

    async def call(
        self, method: Method[Request, Reply], request: Request, timeout: float, metadata: Metadata
    ) -> tuple[Reply, str]:
        """The reply, and the id of the cluster."""
        stub: Any = self._channel.unary_unary(method.path, method.request.SerializeToString, method.reply.FromString)
        call = stub(request, timeout=timeout, metadata=metadata)
        try:
            return await call, (await call.initial_metadata()).get(CLUSTER_ID, "")
        except grpc.RpcError as error:
            raise error_of(error, self.address) from None
        except asyncio.CancelledError:
            call.cancel()
            raise

    def watch(self, method: Method[Request, Reply], request: Request, metadata: Metadata) -> "Stream":
        """Begins a watch."""
        stub: Any = self._channel.unary_stream(method.path, method.request.SerializeToString, method.reply.FromString)
        return Stream(stub(request, metadata=metadata), self.address)

    async def close(self) -> None:
        """Ends its calls."""
        await self._channel.close(None)


class Stream:
    """The replies of a watch."""

    def __init__(self, call: Any, address: str) -> None:
        self._call, self._address = call, address

    async def read(self, timeout: float) -> Any:
        """The next reply; None at the end. After an error, the stream is of no use."""
        reading = asyncio.ensure_future(self._call.read())
        try:
            await asyncio.wait([reading], timeout=timeout)
            if not reading.done() or reading.cancelled():
                raise HoldfastError(f"{self._address} is silent", grpc.StatusCode.UNAVAILABLE)
            reply = reading.result()
        except grpc.RpcError as error:
            raise error_of(error, self._address) from None
        finally:
            reading.cancel()
        return reply if isinstance(reply, Message) else None

    def cancel(self) -> None:
        """Ends the watch."""
        self._call.cancel()


class Background:
    """A function that runs beside the program."""

    def __init__(self, function: Callable[[], Coroutine[Any, Any, None]]) -> None:
        self._task = asyncio.ensure_future(function())

    async def stop(self) -> None:
        """Ends it. It has been told to end before."""
        self._task.cancel()
        await asyncio.wait([self._task])


class Signal:
    """Wakes those who wait for a change of some data."""

    def __init__(self) -> None:
        self.lock = contextlib.nullcontext()
        self._changed = asyncio.Event()

    def notify(self) -> None:
        """The data has changed."""
        self._changed.set()
        self._changed = asyncio.Event()

    async def wait_for(self, is_met: Callable[[], object], timeout: float | None) -> bool:
        """Whether the condition became true in time."""

        async def wait() -> None:
            while not is_met():
                await self._changed.wait()

        waiting = asyncio.ensure_future(wait())
        try:
            await asyncio.wait([waiting], timeout=timeout)
            return waiting.done() and waiting.result() is None
        finally:
            waiting.cancel()
