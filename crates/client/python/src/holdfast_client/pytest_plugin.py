"""The fixture `cluster`. pytest finds it wherever this package is installed."""

from collections.abc import Iterator

import pytest

from .testing import LocalCluster


def pytest_configure(config: pytest.Config) -> None:
    """Makes the marker known."""
    config.addinivalue_line("markers", "holdfast(*flags): flags of `holdfast up` for the fixture cluster")


@pytest.fixture
def holdfast_cluster(request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
    """A new local cluster for this test."""
    marker = request.node.get_closest_marker("holdfast")
    with LocalCluster(*(marker.args if marker else ())) as started:
        yield started


@pytest.fixture
def cluster(holdfast_cluster: LocalCluster) -> LocalCluster:
    """The same by a short name, unless the project has a fixture of its own with it."""
    return holdfast_cluster
