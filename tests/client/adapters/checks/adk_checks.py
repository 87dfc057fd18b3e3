"""`HiveMemoryService` stores an event once, keeps users apart and does not revive a deletion."""

import asyncio
import os
import sys

from google.adk.events import Event, EventActions
from google.adk.memory.memory_entry import MemoryEntry
from google.adk.sessions import Session
from google.genai.types import Content, Part
from hive_client import connect
from hive_client.adapters.adk import HiveMemoryService


def event(text, invocation="first", **more):
    content = Content(role="user", parts=[Part(text=text, **more)])
    return Event(author="user", invocation_id=invocation, content=content)


async def main(hive):
    memory = HiveMemoryService(hive)

    async def found(user_id="Alice", app_name="app"):
        response = await memory.search_memory(app_name=app_name, user_id=user_id, query="pump")
        return {each.content.parts[0].text: each.id for each in response.memories}

    long = "The pump hums. " * 5_000
    session = Session(id="s", app_name="app", user_id="Alice")
    for each in (event("Pump seven"), event("A pump thought", thought=True), event(long, "next")):
        session.events.append(each)
        await memory.add_session_to_memory(session)
    cursor = hive.changes()["cursor"]
    await memory.add_session_to_memory(session)
    assert not hive.changes(cursor=cursor)["changes"]
    assert (await found()).keys() == {"Pump seven", long}
    assert await found("alice") == await found(app_name="other") == {}
    id = (await found())["Pump seven"]
    await memory.delete_memory(app_name="app", user_id="Alice", memory_id=id)
    rewind = EventActions(rewind_before_invocation_id="next")
    session.events += [Event(author="user", actions=rewind), event("Pump nine", "last")]
    await memory.add_session_to_memory(session)
    assert (await found()).keys() == {"Pump nine"}
    for text in ("Pump ten", "Pump \ud83d"):  # a deleted id, then a known one
        entry = MemoryEntry(id=id, content=Content(parts=[Part(text=text)]))
        await memory.add_memory(app_name="app", user_id="Alice", memories=[entry])
        assert (await found()).keys() == {"Pump nine", text.replace("\ud83d", "\ufffd")}
    response = await memory.search_memory(app_name="app", user_id="Alice", query="pump " * 14_000)
    assert response.memories


with connect(sys.argv[1], token=os.environ.get("HIVE_TOKEN")) as client:
    asyncio.run(main(client))
