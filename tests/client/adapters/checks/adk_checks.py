"""`HiveMemoryService` stores an event once, keeps users apart and does not revive a deletion."""

import asyncio
import os
import sys
from random import Random  # noqa: TID251 (seeded)

from google.adk.events import Event, EventActions
from google.adk.memory import InMemoryMemoryService
from google.adk.memory.memory_entry import MemoryEntry
from google.adk.sessions import Session
from google.genai.types import Content, Part
from hive_client import connect
from hive_client.adapters.adk import HiveMemoryService


def event(text, invocation="first", id="", **more):
    content = Content(role="user", parts=[Part(text=text, **more)])
    return Event(id=id, author="user", invocation_id=invocation, content=content)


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


async def entries(memory, user_id):
    response = await memory.search_memory(app_name="app", user_id=user_id, query="pump")
    return sorted((each.id, each.content.parts[0].text) for each in response.memories)


async def check_rewinds_edits_and_equal_ids_against_adk(hive):
    for seed in range(3):
        random, place = Random(seed), {"app_name": "app", "user_id": f"seed{seed}"}
        services = HiveMemoryService(hive), InMemoryMemoryService()
        sessions = [Session(id=id, **place) for id in "ab"]
        for step in range(24):
            session = random.choice(sessions)
            turns = [each for each in session.events if each.content]
            kind = random.choices(("add", "rewind", "edit", "delete"), (5, 4, 2, 1))[0]
            if not turns or (kind == "add" and len(turns) < 5):  # ADK returns only ten
                session.events.append(event(f"pump {step}", f"turn{step}", id=f"e{len(turns)}"))
            elif kind == "edit":
                random.choice(turns).content.parts[0].text = random.choice([f"pump {step}", ""])
            elif kind != "delete":
                to = random.choice(turns).invocation_id
                actions = EventActions(rewind_before_invocation_id=to)
                session.events.append(Event(author="user", actions=actions))
            elif known := await entries(services[1], place["user_id"]):
                id, _ = random.choice(known)
                for each in services:
                    await each.delete_memory(**place, memory_id=id)
            for each in services:
                await each.add_session_to_memory(session)
            ours, theirs = [await entries(each, place["user_id"]) for each in services]
            assert ours == theirs, (seed, step, kind, ours, theirs)


async def check_that_racing_sessions_keep_their_events(hive):
    memory, place = HiveMemoryService(hive), {"app_name": "app", "user_id": "racer"}
    sessions = [Session(id=id, events=[event(f"pump {id}", id="1")], **place) for id in "abcd"]
    await asyncio.gather(*map(memory.add_session_to_memory, sessions))
    assert await entries(memory, "racer") == [("1", f"pump {id}") for id in "abcd"]


with connect(sys.argv[1], token=os.environ.get("HIVE_TOKEN")) as client:
    asyncio.run(main(client))
    asyncio.run(check_rewinds_edits_and_equal_ids_against_adk(client))
    asyncio.run(check_that_racing_sessions_keep_their_events(client))
