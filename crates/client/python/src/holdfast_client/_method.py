"""One call of the API, with the types of its messages."""

from dataclasses import dataclass
from typing import Generic, TypeVar

from google.protobuf.message import Message

from . import v1

Request = TypeVar("Request", bound=Message)
Reply = TypeVar("Reply", bound=Message)


@dataclass(frozen=True)
class Method(Generic[Request, Reply]):
    path: str
    request: type[Request]
    reply: type[Reply]


# The calls whose replies are a stream that can go on at another server. The module rpc has those without streams.
HISTORY_WATCH = Method("/holdfast.v1.History/Watch", v1.WatchRequest, v1.WatchReply)
CHANGES_WATCH = Method("/holdfast.v1.History/WatchChanges", v1.WatchChangesRequest, v1.WatchChangesReply)
OBJECTS_WATCH = Method("/holdfast.v1.Objects/Watch", v1.WatchObjectsRequest, v1.WatchObjectsReply)
