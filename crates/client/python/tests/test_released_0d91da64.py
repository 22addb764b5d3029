"""A program that uses what the package has gained between the commits fb7d8bb3 and 0d91da64.

Users have programs like this one, so it must run with every later version. Do not edit it.
"""

import pytest

from holdfast_client import v1
from holdfast_client.testing import LocalCluster


@pytest.mark.holdfast("--servers=1", "--nodes=1", "--runtime=process", "--network=host", "--profile=kubernetes")
def test_the_change_policy_of_a_group(cluster: LocalCluster) -> None:
    spec = v1.PodSpec(
        node_selector={"place": "nowhere"},
        security_context=v1.PodSecurityContext(fs_group=1234, fs_group_change_policy="OnRootMismatch"),
        containers=[v1.Container(name="main", image="busybox")],
    )
    cluster.apply(v1.Pod(metadata=v1.ObjectMeta(name="tuned"), spec=spec))
    assert cluster.get(v1.Pod, "tuned").spec.security_context.fs_group_change_policy == "OnRootMismatch"
