"""The errors of calls."""

from collections.abc import Mapping

import grpc

from . import v1


class HoldfastError(Exception):
    """A call failed. `reason` is the server's word for it, such as "Invalid", and empty if no server answered."""

    def __init__(
        self, message: str, code: grpc.StatusCode = grpc.StatusCode.UNKNOWN, facts: Mapping[str, str] | None = None
    ) -> None:
        super().__init__(message)
        self.code = code
        self.facts = dict(facts or {})
        self.reason = self.facts.pop("reason", "")


class NoCluster(HoldfastError):
    """There is no cluster at the place, or no usable token for it."""


class NotFound(HoldfastError):
    """The object does not exist."""


class NotServed(HoldfastError):
    """The cluster serves no kind of this name."""


class Conflict(HoldfastError):
    """Somebody else has changed the object since it was read."""


class Unavailable(HoldfastError):
    """No server answered in time. Nothing was changed."""


class OutcomeUnknown(HoldfastError):
    """No server confirmed a change in time.

    Sent again with `request_id`, it is carried out once, while the cluster remembers that id. With the reason
    "RequestExpired" or "OutcomeForgotten", it does not.
    """

    def __init__(self, request_id: str, last: HoldfastError) -> None:
        message = f"the outcome is unknown: {last}" + (f"; the request id is {request_id}" if request_id else "")
        super().__init__(message, last.code, {**last.facts, "reason": last.reason})
        self.request_id = request_id


class RolloutStuck(HoldfastError):
    """A rollout waits for something that the cluster cannot bring about itself. `why` explains it."""

    def __init__(self, why: v1.RolloutObstacle) -> None:
        super().__init__(f"the rollout is stuck: {why.sentence}", facts={"reason": why.reason})
        self.why = why
