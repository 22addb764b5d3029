"""Converts the messages about the past, and decides when a revision is lost at all servers."""

import json
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, cast

from . import v1
from .dynamic import DynamicObject
from .errors import HoldfastError
from .history import Batch, Difference, StateChange

EPOCH = datetime.fromtimestamp(0, timezone.utc)
MILLISECOND = timedelta(milliseconds=1)


@dataclass
class Gap:
    """A server that caught up by a snapshot lacks a part of the past. After "Compacted", each other server is asked once."""

    error: HoldfastError | None = None
    asked: set[str] = field(default_factory=set)

    def note_failure(self, error: HoldfastError, address: str, addresses: Iterable[str]) -> bool:
        """Returns whether the error is "Compacted". Raises that error when no server is left to ask."""
        is_compacted = error.reason == "Compacted"
        if is_compacted:
            self.error = error
        if self.error:
            self.asked.add(address)
            if self.asked.issuperset(addresses):
                raise self.error from None
        return is_compacted


def time_of(at_ms: int) -> datetime:
    """Converts a time of a reply."""
    return EPOCH + at_ms * MILLISECOND


def moment_to_wire(moment: int | datetime) -> v1.Moment:
    """The field `at` for a revision or a time."""
    if isinstance(moment, datetime):
        if moment.utcoffset() is None:
            raise ValueError(f"the time {moment} has no time zone: use astimezone() for local time")
        return v1.Moment(time_ms=max((moment - EPOCH) // MILLISECOND, 0))
    if not isinstance(moment, int):
        raise TypeError(f"a moment is a revision or a datetime, not a {type(moment).__name__}")
    return v1.Moment(revision=moment)


def batch_of(reply: v1.WatchChangesReply, namespace: str) -> Batch:
    """Parses a whole batch. With a namespace, it leaves out the events and the objects of other namespaces."""

    def is_wanted(one: v1.Event | v1.StateChange) -> bool:
        return not namespace or one.namespace in ("", namespace)

    events = tuple(event for event in reply.events if is_wanted(event))
    changes = tuple(change_of(change) for change in reply.changes if is_wanted(change))
    return Batch(reply.revision, time_of(reply.at_ms), events, changes)


def change_of(sent: v1.StateChange) -> StateChange:
    """Parses a change of a batch."""
    object = DynamicObject(json.loads(sent.json))
    return StateChange(cast(Any, sent.type), sent.kind, sent.namespace, sent.name, object, tuple(sent.secret_keys))


def difference_of(sent: v1.Difference) -> Difference:
    """Parses an item of the reply to Diff."""
    before, after = (DynamicObject(json.loads(text)) if text else None for text in (sent.before, sent.after))
    return Difference(sent.revision, sent.batch_revision, before, after, tuple(sent.secret_keys), sent.unavailable)
