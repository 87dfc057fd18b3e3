"""`HiveSession` behaves like the SDK's `SQLiteSession`, also with large items and many callers."""

import asyncio
import sys
from random import Random  # noqa: TID251 (seeded)

from agents import Session, SQLiteSession
from hive_client import connect
from hive_client.adapters.openai_agents import HiveSession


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
    assert not hive.list(namespace="home/openai.session")["memories"], "no part is left"


with connect(sys.argv[1]) as client:
    asyncio.run(main(client))
