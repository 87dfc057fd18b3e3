"""Namespaces or a reason why not; one federation of six for all tests of faults."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.network.network_federation import Federation, federation, places, six
from tests.support.network.network_hosts import why_impossible
from tests.support.node.node_processes import Launcher


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--namespaces", action="store_true", help="fail, instead of skip, without namespaces"
    )


def pytest_itemcollected(item: pytest.Item) -> None:
    """Every test in this folder needs root."""
    item.add_marker(pytest.mark.slow)


@pytest.fixture(scope="session")
def namespaces(request: pytest.FixtureRequest) -> None:
    """Every test over real hosts stands on this."""
    reason = why_impossible()
    if reason and request.config.getoption("--namespaces"):
        pytest.fail(reason)
    if reason:
        pytest.skip(reason)


@pytest.fixture(scope="session")
def shared(
    namespaces: None, launcher: Launcher, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Federation]:
    folder = tmp_path_factory.mktemp("hosts")
    with federation(folder, places(12), "six hosts", launcher) as made:
        made.preset = "internet"
        yield six(made)


@pytest.fixture
def six_hosts(shared: Federation) -> Iterator[Federation]:
    """Six running hosts, whole and without a fault, whatever ran before; healed again after each
    test. Each speaks for its cell, so that everybody watches everybody."""
    shared.network.heal()
    shared.start(*[host for host in list(shared.hosts.values())[:6] if not host.is_running])
    shared.everybody_speaks()
    yield shared
    shared.network.heal()
