"""A real node of the last release that still runs after this release was installed."""

import json

import pytest
import trio

from cli.common import builds
from hive import AsyncClient, StateError, connect
from tests.compatibility.release import LAST_RELEASE
from tests.support.cli.shell import Laptop

pytestmark = pytest.mark.slow


@pytest.fixture
def old(build_of):
    return build_of(LAST_RELEASE)


@pytest.fixture
def laptop(old, tmp_path):
    laptop = Laptop(tmp_path / "home")
    old.hive(f"init --listen 127.0.0.1:0 --outbox --home {laptop.home}")
    old.hive(f"remember 'Deploy with make ship' --home {laptop.home}")
    yield laptop
    laptop.type("down")


def test_every_client_asks_for_a_restart_and_changes_nothing(old, laptop, tmp_path):
    async def remember_async():
        async with AsyncClient(laptop.home) as client:
            await client.remember("async")

    old.hive(f"up --detach --bootstrap 127.0.0.1:1 --home {laptop.home}")  # no host replaces it
    (notes := tmp_path / "notes.md").write_text("Imported.")
    for words in (["remember", "typed"], ["import", str(notes)], ["doctor"], ["mcp", "context"]):
        done = laptop.type(*words)
        assert done.exit_code, words
        assert "earlier release" in done.stderr
        assert "`hive down`" in done.stderr
    for agent in (None, ""):
        with connect(laptop.home, agent=agent) as client:
            with pytest.raises(StateError, match="earlier release"):
                client.remember("connected")
            with pytest.raises(StateError, match="earlier release"):
                next(iter(client.watch()))
    with pytest.raises(StateError, match="earlier release"):
        trio.run(remember_async)

    laptop.ask("down")
    laptop.ask("up", "--detach")
    for listed in (laptop.ask("list"), old.hive(f"list --home {laptop.home}")):
        assert [memory["text"] for memory in listed["memories"]] == ["Deploy with make ship"]


def test_a_hook_replaces_the_node_that_a_hook_started(old, laptop):
    old.hive(f"mcp context --home {laptop.home}")
    build = builds.Build(*json.loads((laptop.home / builds.FILE).read_text()))
    builds.record(laptop.home, build._replace(installed_ns=1))  # this test installed it last
    assert "make ship" in laptop.type("mcp", "context").stdout
    assert int((laptop.home / builds.PID_FILE).read_text()) != build.pid
