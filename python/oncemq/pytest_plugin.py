"""Fixtures that pytest loads by itself once this package is installed."""

from collections.abc import Iterator

import pytest

from . import Client, connect
from .testing import Cluster


def pytest_configure(config: pytest.Config) -> None:
    """Declare the marker."""
    config.addinivalue_line("markers", "oncemq(nodes=3, flags=[]): the arguments of the test's oncemq.testing.Cluster")


@pytest.fixture
def oncemq_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Three new OncemQ nodes, or those that the marker "oncemq" describes."""
    marker = request.node.get_closest_marker("oncemq")
    with Cluster(*marker.args, **marker.kwargs) if marker else Cluster() as cluster:
        yield cluster


@pytest.fixture
def oncemq_client(oncemq_cluster: Cluster) -> Iterator[Client]:
    """A blocking client of oncemq_cluster."""
    with connect(oncemq_cluster.urls) as client:
        yield client
