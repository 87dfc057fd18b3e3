"""`HiveSession` behaves like the SDK's `SQLiteSession`, also with large items and many callers."""

import asyncio
import os
import sys
from random import Random  # noqa: TID251 (seeded)

from agents import Session, SQLiteSession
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
                ("get_items", random.choice([None, 0, 1, 3])),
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


with connect(sys.argv[1], token=os.environ.get("HIVE_TOKEN")) as client:
    asyncio.run(main(client))
