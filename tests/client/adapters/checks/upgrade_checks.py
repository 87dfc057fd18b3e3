"""Items that an earlier release's adapters stored keep their ids, deletions and erasures.

Usage: upgrade_checks.py HOME write|check. The operator erases "Dora Vogel" between the two.
"""

import asyncio
import sys
import warnings

from google.adk.events import Event, EventActions
from google.adk.sessions import Session
from google.genai.types import Content, Part
from hive_client import connect
from hive_client.adapters.adk import HiveMemoryService
from hive_client.adapters.langgraph import HiveStore
from langgraph.store.base import PutOp

USER = {"app_name": "shop", "user_id": "ann"}
TEXTS = {
    "kept": "pump kept",
    "deleted": "pump deleted",
    "erased": "pump of Dora Vogel",
    "long": "pump hums. " * 9_000 + "Dora Vogel",
    "edited": "pump before",
    "rewound": "pump rewound",
}
REPORT = {"ticket": {"status": "open", "body": "The pump leaks. " * 3_000}}


def session(id, texts):
    contents = {name: Content(parts=[Part(text=text)]) for name, text in texts.items()}
    events = [Event(id=x, invocation_id=x, author="user", content=contents[x]) for x in texts]
    return Session(id=id, events=events, **USER)


async def write(memory, store):
    await memory.add_session_to_memory(session("one", TEXTS))
    await memory.delete_memory(**USER, memory_id="deleted")
    store.put(("t",), "0", REPORT)


async def check(memory, store):
    async def entries():
        found = (await memory.search_memory(**USER, query="pump")).memories
        return sorted((each.id, each.content.parts[0].text) for each in found)

    before, again = await entries(), session("one", TEXTS)
    assert [id for id, _ in before] == ["edited", "kept", "rewound"]
    with warnings.catch_warnings(record=True, action="always") as caught:
        await memory.add_session_to_memory(again)
    assert "erased subject" in str(caught[-1].message)
    assert await entries() == before
    again.events[4].content.parts[0].text = "pump after"
    rewind = EventActions(rewind_before_invocation_id="rewound")
    again.events.append(Event(author="user", actions=rewind))
    await memory.add_session_to_memory(again)
    await memory.add_session_to_memory(session("two", {"kept": "pump two", "deleted": "pump"}))
    assert await entries() == [
        ("edited", "pump after"),
        ("kept", "pump kept"),
        ("kept", "pump two"),
    ]

    (item,) = store.search(("t",), filter={"ticket": {"status": "open"}})
    assert item.value == REPORT
    store.batch([PutOp(("t",), f"{number}", {"n": number}) for number in range(20)])
    assert store.get(("t",), "0").created_at == item.created_at


with connect(sys.argv[1]) as hive:
    adapters = HiveMemoryService(hive, "home/upgraded"), HiveStore(hive, "home/upgraded")
    asyncio.run({"write": write, "check": check}[sys.argv[2]](*adapters))
