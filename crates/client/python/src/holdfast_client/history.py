"""The values of `client.at`, `client.changes` and `client.diff`."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from . import v1
from .dynamic import DynamicObject

__all__ = ["Batch", "Difference", "Moment", "StateChange"]


@dataclass(frozen=True)
class Moment:
    """The end of a batch: its revision, and its time by the leader's clock."""

    revision: int
    time: datetime


@dataclass(frozen=True)
class StateChange:
    """The change of one object by a batch, with the object after it, or with the last state of a deleted one.

    The values of a Secret are hidden. `secret_keys` names its keys that were added, changed or removed.
    """

    type: Literal["ADDED", "MODIFIED", "DELETED"]
    kind: str
    namespace: str
    name: str
    object: DynamicObject
    secret_keys: tuple[str, ...]


@dataclass(frozen=True)
class Batch:
    """Events that took effect together, and the objects that they changed. Give `revision` as `since` to continue."""

    revision: int
    time: datetime
    events: tuple[v1.Event, ...]
    changes: tuple[StateChange, ...]


@dataclass(frozen=True)
class Difference:
    """The object of the event with `revision`, before and after its batch; None where it did not exist.

    If the objects cannot be shown, `unavailable` has the reason: "Compacted", or "Role" for a Secret.
    """

    revision: int
    batch_revision: int
    before: DynamicObject | None
    after: DynamicObject | None
    secret_keys: tuple[str, ...]
    unavailable: str
