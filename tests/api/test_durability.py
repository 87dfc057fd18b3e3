"""Imports and approved writes on one node, with a second backend that the test controls."""

from functools import partial
from types import SimpleNamespace

import pytest
import trio

from hive.errors import NotYetDurable, Refused
from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.writing import Importer
from hive.node.home import Home, initialise
from hive.protocol.durability.commands import BackendCommitted
from tests.support.node.node_world import living, run, until

pytestmark = pytest.mark.virtual_time

KEPT, DROPPED = "# Rivers\n\nOtters live here.\n", "\n# Seas\n\nA walrus was seen.\n"


@pytest.fixture
def home(tmp_path):
    return Home(initialise(tmp_path / "home", listen="127.0.0.1:0").path)


async def commit(node):
    await node.node.driver.ask(BackendCommitted("second", "zone-2", node.node.store.last_row()))


async def enact(node, settings):
    await commit(node)
    source = f'namespace = "{node.node.settings.namespace}"\n{settings}'
    await node.call("policy_propose", source=source, approve=True)


async def load(node, path, text):
    def call(verb, **arguments):
        arguments |= {"timeout_s": 1} if verb in ("wait_durable", "remember_many") else {}
        return trio.from_thread.run(partial(node.call, verb, **arguments))

    def work():
        path.write_text(text)
        client = SimpleNamespace(call=call)
        with Marks(path.with_suffix(".marks")) as marks:
            return Importer(client, marks, [read(path, path.name, None)]).run()

    return await trio.to_thread.run_sync(work)


def test_a_repeated_import_waits_for_what_it_skips(home, tmp_path, monkeypatch):
    monkeypatch.setattr("hive.api.calls.call.DURABILITY_TIMEOUT_S", 1)

    async def main():
        async with living(home) as node:
            await enact(node, 'durability = "audit"')
            for text in KEPT + DROPPED, KEPT:
                for _ in range(2):
                    with pytest.raises(NotYetDurable):
                        await load(node, tmp_path / "notes.md", text)
                await commit(node)
                await load(node, tmp_path / "notes.md", text)
            assert node.node.store.last_row() == 3

    run(main)


def test_an_import_repeats_a_removal_that_the_lag_bound_refused(home, tmp_path):
    async def main():
        async with living(home) as node:
            await enact(node, "max_lag_seconds = 1")
            await load(node, tmp_path / "notes.md", KEPT + DROPPED)
            await trio.sleep(1.1)
            with pytest.raises(Refused, match="lags by"):
                await load(node, tmp_path / "notes.md", KEPT)
            await commit(node)
            assert (await load(node, tmp_path / "notes.md", KEPT)).removed == 1

    run(main)


def test_an_approved_write_keeps_the_class_that_its_caller_asked_for(home):
    async def main():
        async with living(home) as node:
            await enact(node, '[approval]\napprovers = ["home"]\nactions = ["write"]')
            with pytest.raises(Refused, match="pending action"):
                await node.call("remember", text="otter", durability="audit")
            id = (await node.call("policy_pending"))["actions"][0]["id"]
            assert (await node.call("policy_approve", id=id, wait_s=2))["state"] == "approved"
            await until(node.node.store.last_row, "it is stored")
            await commit(node)
            await until(lambda: not node.node.peer.policy.held_writes.held, "it is done")
            action = await node.call("policy_action", id=id)
            assert action["state"] == "done"
            waited = await node.call("wait_durable", ids=action["ids"], durability="audit")
            assert len(waited["durability"][0]["copies"]) == 2

    run(main)
