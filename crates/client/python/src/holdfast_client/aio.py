"""The client for asyncio. Its methods are those of the blocking one."""

from ._async.cache import Cache
from ._async.client import Client

__all__ = ["Cache", "Client"]
