"""A program written against the adapters of release 7acadb5. It needs the agent frameworks.

Usage: adapter_items.py HOME [write] [read] [delete]

Each adapter has a small item and one that is split into parts. The constructors get every argument
that the release offered.
"""

import asyncio
import sys

from google.adk.memory.memory_entry import MemoryEntry
from google.genai.types import Content, Part
from hive_client import connect
from hive_client.adapters.adk import HiveMemoryService
from hive_client.adapters.anthropic import AsyncHiveMemoryTool, HiveMemoryTool
from hive_client.adapters.langgraph import HiveStore
from hive_client.adapters.openai_agents import HiveSession

TEXTS = {
    "small": "The heron is back",
    "large": "The otter swims." + "".join(f" Größe {n}" + " ab" * 300 for n in range(80)),
}
VALUES = {name: {"text": text, "name": name} for name, text in TEXTS.items()}
MESSAGES = [{"role": "user", "content": text} for text in TEXTS.values()]
LABELS, USER = ("users", "ann"), {"app_name": "plant", "user_id": "ann@example.org"}


class Items:
    def __init__(self, hive):
        place = {"client": hive, "namespace": "home/pinned", "scope_id": "Ann Example"}
        self.hive = hive
        self.store = HiveStore(**place, fields=["text"], ttl=None)
        self.session = HiveSession(session_id="chat|1", **place, ttl_s=None, session_settings=None)
        self.service = HiveMemoryService(**place, count=5)
        self.tool = HiveMemoryTool(**place, cache_control=None)
        self.async_tool = AsyncHiveMemoryTool(hive, "home/pinned", scope_id="Ann Example")

    async def write(self):
        await self.session.add_items(MESSAGES)
        for name, text in TEXTS.items():
            self.store.put(LABELS, name, {"text": f"Replaced: {text}"})
            self.store.put(LABELS, name, VALUES[name])
            self.tool.call({"command": "create", "path": f"/memories/{name}", "file_text": text})
            entry = MemoryEntry(id=name, content=Content(role="user", parts=[Part(text=text)]))
            await self.service.add_memory(**USER, memories=[entry])

    async def read(self):
        assert await self.session.get_items() == MESSAGES
        assert self.store.list_namespaces() == [LABELS]
        assert {item.key: item.value for item in self.store.search(LABELS)} == VALUES
        for name, text in TEXTS.items():
            assert self.store.get(LABELS, name).value == VALUES[name]
            assert [item.key for item in self.store.search(LABELS, filter={"name": name})] == [name]
            assert self.store.search(LABELS, query=text[:16])[0].key == name
            view = {"command": "view", "path": f"/memories/{name}"}
            assert self.tool.call(view).endswith(text)
            assert (await self.async_tool.call(view)).endswith(text)
            best = (await self.service.search_memory(**USER, query=text[:16])).memories[0]
            assert (best.id, best.content.parts[0].text) == (name, text)

    async def delete(self):
        assert await self.session.pop_item() == MESSAGES[-1]
        await self.session.clear_session()
        self.tool.clear_all_memory()
        for name in TEXTS:
            self.store.delete(LABELS, name)
            await self.service.delete_memory(**USER, memory_id=name)
        left = self.hive.memories(prefix="home/pinned", include_superseded=True)
        assert not [memory["key"] for memory in left if memory["text"]]


if __name__ == "__main__":
    with connect(sys.argv[1]) as client:
        for step in sys.argv[2:]:
            asyncio.run(getattr(Items(client), step)())
