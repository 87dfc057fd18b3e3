"""A call reads only the namespaces that it needs, and still gives the complete answer."""

from contextvars import ContextVar

import pytest

from hive.api.calls.readable import FEW_COUNT
from hive.node.home import Home, initialise
from tests.support.node.node_world import living, run

pytestmark = pytest.mark.virtual_time

COUNT = 4 * FEW_COUNT


def test_a_recall_in_one_namespace_finds_evidence_in_others_without_listing_all(tmp_path):
    initialise(tmp_path / "home", upgraded=True)

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as one:

            async def write(name, text, *parents):
                made = await one.call("remember", text=text, namespace=name, parents=parents)
                return made["id"]

            for number in range(COUNT):
                await write(f"home/users/u{number}", "a note")
            source = await write("home/zsource", "the bridge is closed")
            claim = await write("home/users/u1", "take the ferry", source)
            reply = await write("home/zreplies", "the ferry is slow", claim)
            await one.call("forget", ids=[source])
            narrow = [{"prefix": "home/users/u1", "actions": ["recall"]}]
            await one.call("agent_issue", name="narrow", capabilities=narrow)
            await one.call("recall", text="ferry", prefix="home/users/u1")

            listed, namespaces = [], one.node.store.namespaces
            is_own_call = ContextVar("is_own_call", default=False)
            is_own_call.set(True)  # the node's background tasks list namespaces too

            def counted(*arguments):
                found = namespaces(*arguments)
                listed.extend(found if is_own_call.get() else ())
                return found

            one.node.store.namespaces = counted
            asked = {"text": "take the ferry", "prefix": "home/users/u1", "count": 1}
            (hit,) = (await one.call("recall", **asked, agent="narrow"))["hits"]
            assert set(listed) == {"home/users/u1"}
            assert not hit.get("cited_by")
            assert not hit.get("rests_on")
            (hit,) = (await one.call("recall", **asked))["hits"]
            assert len(listed) < COUNT
            assert [each["id"] for each in hit["cited_by"]] == [reply]
            assert [each["id"] for each in hit["rests_on"]] == [source]

    run(main)
