"""The Postgres copy lacks a hidden memory's text for as long as it is hidden."""

import pytest

from hive.node import config
from hive.node.home import Home, initialise
from tests.support.node.node_world import living, run, until
from tests.support.postgres.postgres_world import sql

pytestmark = pytest.mark.slow


def test_a_hidden_body_leaves_the_copy_and_returns_if_its_forget_is_invalid(tmp_path, postgres_url):
    home = Home(initialise(tmp_path / "home", listen="127.0.0.1:0").path)
    config.write(home.config_file, home.settings(postgres_url=postgres_url))

    def copied():
        rows = sql(postgres_url, "SELECT envelope FROM hive.deltas")
        return {town for town in (b"Linz", b"Graz") for (envelope,) in rows if town in envelope}

    async def main():
        async with living(home) as client:
            node = client.node
            hidden = node.peer.core.hidden
            first = bytes.fromhex((await client.call("remember", text="Linz"))["id"])
            await until(lambda: node.storage.postgres.row, "it is copied")
            await until(lambda: copied() == {b"Linz"}, "it is copied")
            async with node.storage.postgres.paused():
                second = bytes.fromhex((await client.call("remember", text="Graz"))["id"])
                hidden.add(first)
                hidden.add(second)
            await until(lambda: not node.storage.postgres.backlog_count, "both are copied")
            assert copied() == set()
            hidden.remove(first)
            await until(lambda: copied() == {b"Linz"}, "the body returns")
        async with living(home) as client:  # the second is no longer hidden
            await client.call("forget", ids=[first.hex()])
            await client.call("compact")
            assert copied() == {b"Graz"}

    run(main)
