"""A client of Holdfast clusters. `holdfast_client.aio` has the same for asyncio, and `.testing` clusters for tests."""

from . import dynamic, history, rpc, v1
from ._sync.cache import Cache
from ._sync.client import Client
from .errors import Conflict, HoldfastError, NoCluster, NotFound, NotServed, OutcomeUnknown, RolloutStuck, Unavailable

__all__ = [
    "Cache",
    "Client",
    "Conflict",
    "HoldfastError",
    "NoCluster",
    "NotFound",
    "NotServed",
    "OutcomeUnknown",
    "RolloutStuck",
    "Unavailable",
    "dynamic",
    "history",
    "rpc",
    "v1",
]
