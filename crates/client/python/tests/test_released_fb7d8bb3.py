"""A program that uses what the package has gained between the commits 7922c12 and fb7d8bb3.

Users have programs like this one, so it must run with every later version. Do not edit it.
"""

import pytest
from grpc import StatusCode

from holdfast_client import HoldfastError, OutcomeUnknown, v1
from holdfast_client.testing import LocalCluster


@pytest.mark.holdfast("--servers=1", "--nodes=2", "--runtime=process", "--network=host", "--storage-class=standard")
def test_flags_of_the_cluster(cluster: LocalCluster) -> None:
    assert [node.metadata.name for node in cluster.list(v1.Node)] == ["n1", "n2"]


@pytest.mark.parametrize(
    ("reason", "code"),
    [("RequestExpired", StatusCode.FAILED_PRECONDITION), ("OutcomeForgotten", StatusCode.INTERNAL)],
)
def test_an_unknown_outcome_has_its_reason(reason: str, code: StatusCode) -> None:
    error = OutcomeUnknown("first", HoldfastError("the id is forgotten", code, {"reason": reason}))
    assert (error.request_id, error.reason, error.code) == ("first", reason, code)
