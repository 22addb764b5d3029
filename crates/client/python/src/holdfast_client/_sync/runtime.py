"""All that the client needs of threads. _async/runtime.py has the same names for asyncio."""

import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

import grpc

from .._location import OPTIONS, credentials_of
from .._method import Method, Reply, Request
from .._status import CLUSTER_ID, error_of
from ..errors import HoldfastError

Metadata = Sequence[tuple[str, str]]
sleep = time.sleep


class Channel:
    """The connection to one server."""

    def __init__(self, address: str, certificate: str | None) -> None:
        self.address = address
        if certificate:
            self._channel = grpc.secure_channel(address, credentials_of(certificate), OPTIONS)
        else:
            self._channel = grpc.insecure_channel(address, OPTIONS)

    def call(
        self, method: Method[Request, Reply], request: Request, timeout: float, metadata: Metadata
    ) -> tuple[Reply, str]:
        """The reply, and the id of the cluster."""
        stub: Any = self._channel.unary_unary(method.path, method.request.SerializeToString, method.reply.FromString)
        try:
            reply, call = stub.with_call(request, timeout=timeout, metadata=metadata)
        except grpc.RpcError as error:
            raise error_of(error, self.address) from None
        return reply, dict(call.initial_metadata()).get(CLUSTER_ID, "")

    def watch(self, method: Method[Request, Reply], request: Request, metadata: Metadata) -> "Stream":
        """Begins a watch."""
        stub: Any = self._channel.unary_stream(method.path, method.request.SerializeToString, method.reply.FromString)
        return Stream(stub(request, metadata=metadata), self.address)

    def close(self) -> None:
        """Ends its calls."""
        self._channel.close()


class Stream:
    """The replies of a watch. A read of the library has no timeout, so a thread cancels one that takes too long."""

    def __init__(self, call: Any, address: str) -> None:
        self._call, self._address = call, address
        self._late_at: float | None = None
        self._ended = threading.Event()
        threading.Thread(target=self._guard, name="holdfast-watch", daemon=True).start()

    def _guard(self) -> None:
        while not self._ended.wait(0.1):
            late_at = self._late_at
            if late_at is not None and late_at <= time.monotonic():
                self.cancel()

    def read(self, timeout: float) -> Any:
        """The next reply; None at the end. After an error, the stream is of no use."""
        self._late_at = time.monotonic() + timeout
        try:
            return next(self._call, None)
        except grpc.RpcError as error:
            if self._ended.is_set():
                raise HoldfastError(f"{self._address} is silent", grpc.StatusCode.UNAVAILABLE) from None
            raise error_of(error, self._address) from None
        finally:
            self._late_at = None

    def cancel(self) -> None:
        """Ends the watch."""
        self._ended.set()
        self._call.cancel()


class Background:
    """A function that runs beside the program."""

    def __init__(self, function: Callable[[], None]) -> None:
        self._thread = threading.Thread(target=function, name="holdfast-cache", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Waits for its end. It has been told to end before."""
        self._thread.join()


class Signal:
    """Wakes those who wait for a change of some data, which `lock` guards."""

    def __init__(self) -> None:
        self.lock = threading.Condition()

    def notify(self) -> None:
        """The data has changed."""
        with self.lock:
            self.lock.notify_all()

    def wait_for(self, is_met: Callable[[], object], timeout: float | None) -> bool:
        """Whether the condition became true in time."""
        with self.lock:
            return bool(self.lock.wait_for(is_met, timeout))
