"""What the errors of gRPC mean for a call: whether it may be repeated, and whether it may have had an effect."""

from typing import Any

from grpc import StatusCode

from .errors import Conflict, HoldfastError, NotFound

CLUSTER_ID = "holdfast-cluster-id"
SENT_AFTER = "holdfast-sent-after"
PREFIX = "holdfast-"

CLASSES = {"NotFound": NotFound, "RevisionMoved": Conflict, "ReplicasMoved": Conflict, "UidMoved": Conflict}
PASSING = {StatusCode.UNAVAILABLE, StatusCode.DEADLINE_EXCEEDED}
# The library reports a connection that broke with these, too.
BROKEN = {StatusCode.CANCELLED, StatusCode.UNKNOWN, StatusCode.INTERNAL}
# The library's words when it has no usable connection, and so has sent nothing.
NOT_SENT = ("connections to all backends failing", "failed to connect to all addresses", "errors resolving")


def error_of(failed: Any, address: str) -> HoldfastError:
    """Converts an error of either form of the library."""
    trailers = failed.trailing_metadata() or ()
    facts = {key.removeprefix(PREFIX): value for key, value in trailers if key.startswith(PREFIX)}
    reason = facts.get("reason", "")
    message = failed.details() if reason else f"{address}: {failed.details()}"
    return CLASSES.get(reason, HoldfastError)(message, failed.code(), facts)


def is_worth_another_try(error: HoldfastError) -> bool:
    """Whether another server, or the same one later, may answer."""
    if error.reason:
        # Another cluster may have taken the address of a server that is down.
        return error.reason == "OtherCluster" or (error.code in PASSING and error.reason != "NodeUnreachable")
    return error.code in PASSING | BROKEN


def had_no_effect(error: HoldfastError) -> bool:
    """Whether a change that failed so was certainly not carried out."""
    if error.reason:
        return error.reason in ("NoLeader", "NotLeader", "NoQuorum", "OtherCluster", "Contended")
    return error.code == StatusCode.UNAVAILABLE and any(words in str(error) for words in NOT_SENT)
