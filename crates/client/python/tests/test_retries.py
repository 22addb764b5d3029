"""A change is executed once, or its outcome is reported as unknown."""

import pytest
from grpc import StatusCode

from holdfast_client import HoldfastError, OutcomeUnknown
from holdfast_client._retries import Retries

CODES = {
    "NoLeader": StatusCode.UNAVAILABLE,
    "OutcomeUnknown": StatusCode.UNAVAILABLE,
    "RequestExpired": StatusCode.FAILED_PRECONDITION,
    "OutcomeForgotten": StatusCode.INTERNAL,
    "Overloaded": StatusCode.RESOURCE_EXHAUSTED,
}


def fail(retries: Retries, reason: str) -> None:
    retries.note_failure(HoldfastError(reason, CODES[reason], {"reason": reason}), was_sent=True)


@pytest.mark.parametrize(
    ("request_id", "reasons"),
    [
        ("r1", ["OutcomeUnknown", "OutcomeUnknown", "RequestExpired"]),
        ("r1", ["OutcomeUnknown", "Overloaded"]),
        ("r1", ["RequestExpired", "NoLeader", "OutcomeUnknown"]),
        ("r1", ["OutcomeForgotten"]),
        ("", ["NoLeader", "OutcomeUnknown"]),
    ],
)
def test_a_change_is_not_sent_again_if_it_could_be_executed_twice(request_id: str, reasons: list[str]) -> None:
    retries = Retries(is_change=True, request_id=request_id, sent_after=7)
    for reason in reasons[:-1]:
        fail(retries, reason)
    with pytest.raises(OutcomeUnknown):
        fail(retries, reasons[-1])


def test_a_revision_that_is_too_old_is_dropped() -> None:
    retries = Retries(is_change=True, request_id="r1", sent_after=7)
    assert retries.metadata() == (("holdfast-sent-after", "7"),)
    fail(retries, "RequestExpired")
    assert retries.metadata() == ()
