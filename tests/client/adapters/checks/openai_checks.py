"""`HiveSession` behaves like the SDK's `SQLiteSession`, also with large items and many callers."""

import asyncio
import os
import sys
from contextlib import suppress
from random import Random  # noqa: TID251 (seeded)
from unittest.mock import AsyncMock, MagicMock

from agents import (
    Agent,
    OpenAIResponsesCompactionSession,
    Runner,
    Session,
    SessionSettings,
    SQLiteSession,
)
from agents.extensions.memory.encrypt_session import EncryptedSession
from agents.testing import ScriptedModel, assistant_message
from cryptography.fernet import InvalidToken
from hive_client import Client, TransportError, connect
from hive_client.adapters.openai_agents import HiveSession


class Breaking:
    """A link that breaks after its first write."""

    def __init__(self, hive):
        self.hive, self.is_broken = hive, False

    def call(self, verb, arguments):
        if self.is_broken:
            raise TransportError("the connection broke")
        self.is_broken = verb == "remember_many"
        return self.hive.call(verb, **arguments)


async def main(hive):
    random = Random(0)
    ids = ["Alice", "alice", "agent:main:1", "agent:main:1/", ""]
    pairs = [(HiveSession(id, hive), SQLiteSession(id)) for id in ids]
    assert isinstance(pairs[0][0], Session)
    for step in range(120):
        texts = random.choices(["", "same", "e\u0301", "蜂" * 30_000], (3, 3, 3, 1), k=step % 4)
        name, *arguments = random.choices(
            [
                ("add_items", [{"role": "user", "content": text} for text in texts]),
                ("get_items", random.choice([None, 0, 1, 3, -1])),
                ("pop_item",),
                ("clear_session",),
            ],
            (10, 8, 4, 1),
        )[0]
        ours, theirs = [await getattr(each, name)(*arguments) for each in random.choice(pairs)]
        assert ours == theirs, (step, name)
    for ours, _ in pairs:
        await ours.clear_session()
    items = [{"role": "user", "content": f"{number}"} for number in range(300)]
    await ours.add_items(items)
    assert await ours.get_items() == items
    popped = await asyncio.gather(*(HiveSession("", hive).pop_item() for _ in range(8)))
    assert sorted(popped, key=items.index) == items[-8:]
    await ours.clear_session()
    large = [{"role": "user", "content": "x" * 60_000}] * 40
    broken = HiveSession("", Client(Breaking(hive))).add_items(large)
    assert isinstance(*await asyncio.gather(broken, return_exceptions=True), TransportError)
    assert (await ours.get_items(), await ours.pop_item()) == ([], None)
    adding = asyncio.create_task(ours.add_items(large))
    await asyncio.sleep(0)
    adding.cancel()
    await asyncio.gather(adding, return_exceptions=True)
    assert await ours.get_items() == large
    await ours.clear_session()
    assert not hive.list(namespace="home/openai.session")["memories"], "no part is left"


def turns(count):
    return [{"role": "user", "content": f"turn {number}"} for number in range(count)]


async def check_that_a_wrong_key_pops_nothing(backend):
    right, wrong = (EncryptedSession("s", backend, encryption_key=key) for key in "ab")
    await right.add_items(turns(5))
    with suppress(InvalidToken):
        await wrong.pop_item()
    assert await right.pop_item() == turns(5)[-1]
    assert await right.get_items() == turns(4)


async def run_compacting(backend, *, compacts):
    """The input of the model. The summary of a compaction is one message."""
    summary = MagicMock(output=[{"role": "assistant", "content": "summary"}], usage=None)
    client = MagicMock(responses=MagicMock(compact=AsyncMock(return_value=summary)))
    session = OpenAIResponsesCompactionSession(
        "s", backend, client=client, should_trigger_compaction=lambda _: compacts
    )
    model = ScriptedModel([[assistant_message("Fine.")]])
    await Runner.run(Agent(name="a", model=model), "And now?", session=session)
    return model.calls[-1].input


async def check_that_a_limit_leaves_no_output_without_its_call(backend):
    call = {"type": "function_call", "call_id": "c", "name": "gauge", "arguments": "{}"}
    output = {"type": "function_call_output", "call_id": "c", "output": "3 bar"}
    await backend.add_items([call, output, {"role": "assistant", "content": "It is 3 bar."}])
    backend.session_settings = SessionSettings(limit=2)
    sent = await run_compacting(backend, compacts=False)
    assert [each["content"] for each in sent] == ["It is 3 bar.", "And now?"]


async def check_that_compaction_keeps_what_a_limit_hides(backend):
    await backend.add_items(turns(5))
    backend.session_settings = SessionSettings(limit=2)
    await run_compacting(backend, compacts=True)
    assert await backend.get_items(-1) == [*turns(3), {"role": "assistant", "content": "summary"}]


async def check_that_a_snapshot_replaces_only_an_unchanged_suffix(backend):
    await backend.add_items(turns(4))
    stale = await backend._get_compaction_snapshot(2)
    await backend.add_items(turns(5)[-1:])
    assert not await stale.replace_suffix(0, [])
    snapshot = await backend._get_compaction_snapshot(2, prune_prefix=turns(1).__contains__)
    assert (snapshot.items, snapshot.complete) == (turns(5)[3:], False)
    summaries = [[{"role": "user", "content": name}] for name in "abc"]
    won = await asyncio.gather(*(snapshot.replace_suffix(1, each) for each in summaries))
    assert sum(won) == 1
    assert await backend.get_items() == turns(4)[1:] + summaries[won.index(True)]


async def check_private_hooks(hive):
    """These fail if the SDK changes the hooks. `SQLiteSession` shows that each check is right."""
    for check in (
        check_that_a_wrong_key_pops_nothing,
        check_that_a_limit_leaves_no_output_without_its_call,
        check_that_compaction_keeps_what_a_limit_hides,
        check_that_a_snapshot_replaces_only_an_unchanged_suffix,
    ):
        await check(SQLiteSession("s"))
        await check(HiveSession(check.__name__, hive, "home/hooks"))


with connect(sys.argv[1], token=os.environ.get("HIVE_TOKEN")) as client:
    asyncio.run(main(client))
    asyncio.run(check_private_hooks(client))
