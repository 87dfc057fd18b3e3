"""Adapters on two nodes of the organisation `acme`, which write the same items at the same time."""

import asyncio
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from google.adk.memory.memory_entry import MemoryEntry
from google.genai.types import Content, Part
from hive_client import HiveError, connect
from hive_client.adapters.adk import HiveMemoryService
from hive_client.adapters.anthropic import LOST_EDITS_NOTE, HiveMemoryTool
from hive_client.adapters.langgraph import HiveStore
from hive_client.adapters.openai_agents import HiveSession

PATH = "/memories/notes.md"
SAFE = {"durability": "quorum:2"}
LINES = [[f"entry {node} {number}." for number in range(15)] for node in (0, 1)]


def eventually(condition):
    give_up_at = time.perf_counter() + 120
    while time.perf_counter() < give_up_at:
        with suppress(HiveError):
            if condition():
                return
        time.sleep(0.1)
    assert condition()


def on_both(work, *arguments):
    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(work, *arguments))


def insert(tool, lines):
    for line in lines:
        tool.call({"command": "insert", "path": PATH, "insert_line": 0, "insert_text": line})


def view(tool):
    return tool.call({"command": "view", "path": PATH})


def edited_on_both(nodes, namespace):
    tools = [HiveMemoryTool(each, namespace, **SAFE) for each in nodes]
    tools[0].call({"command": "create", "path": PATH, "file_text": ""})
    on_both(insert, tools, LINES)
    return tools[0]


def check_that_a_quorum_write_is_on_the_other_node(one, two):
    def count():
        return sum(bool(each["text"]) for each in two.memories(namespace="acme/safe"))

    store, session = HiveStore(one, "acme/safe", **SAFE), HiveSession("s", one, "acme/safe", **SAFE)
    service, user = HiveMemoryService(one, "acme/safe", **SAFE), {"app_name": "a", "user_id": "u"}
    entry = MemoryEntry(id="m", content=Content(parts=[Part(text="Pump seven")]))
    for change, expected in (
        (store.aput(("a",), "k", {"n": 1}), 1),
        (session.add_items([{"role": "user", "content": "hello"}] * 2), 3),
        (service.add_memory(**user, memories=[entry]), 4),
        (store.adelete(("a",), "k"), 3),
        (session.pop_item(), 2),
        (session.clear_session(), 1),
        (service.delete_memory(**user, memory_id="m"), 0),
    ):
        asyncio.run(change)
        assert count() == expected


def check_that_displaced_edits_are_shown(nodes):
    tool = edited_on_both(nodes, "acme/loose")
    text, _, note = view(tool).partition(LOST_EDITS_NOTE)
    lost = [line for lines in LINES for line in lines if line not in text]
    assert sorted(note.split("\n+ ")[1:]) == sorted(lost)
    insert(tool, lost)
    assert LOST_EDITS_NOTE not in view(tool)


def check_that_a_late_refresh_does_not_displace_a_put(one, two):
    store = HiveStore(one, "acme/ttl", **SAFE)
    place = {"key": "a..k", "namespace": "acme/ttl/langgraph.store"}
    store.put(("a",), "k", {"n": 1}, ttl=60)
    old = two.get(**place)
    store.put(("a",), "k", {"n": 2}, ttl=60)
    refreshed = old["metadata"] | {"put_at_ms": old["hlc_ms"], "ttl_ms": 3_600_000}
    two.remember(old["text"], kind=old["kind"], metadata=refreshed, ttl_s=3_600, **place, **SAFE)
    assert store.get(("a",), "k").value == two.get(**place)["metadata"]["value"] == {"n": 2}


def check_that_a_coordinated_namespace_loses_nothing(nodes):
    text = view(edited_on_both(nodes, "acme/ordered"))
    assert (text.count("entry"), LOST_EDITS_NOTE in text) == (30, False)
    sessions = [HiveSession("s", each, "acme/ordered", **SAFE) for each in nodes]
    items = [{"role": "user", "content": f"{number}"} for number in range(20)]
    asyncio.run(sessions[0].add_items(items))
    one, two = on_both(lambda x: [asyncio.run(x.pop_item()) for _ in range(10)], sessions)
    assert sorted(one + two, key=items.index) == items


with connect(sys.argv[1]) as first, connect(sys.argv[2]) as second:
    eventually(lambda: second.remember("ready", namespace="acme/ready", **SAFE))
    check_that_a_quorum_write_is_on_the_other_node(first, second)
    check_that_displaced_edits_are_shown([first, second])
    check_that_a_late_refresh_does_not_displace_a_put(first, second)
    policy = 'namespace = "acme/ordered"\ncoordinated = true'
    assert first.policy_propose(source=policy, approve=True, wait_s=60)["state"] == "active"
    probe = {"key": "k", "if_absent": True, "once": True, "namespace": "acme/ordered"}
    eventually(lambda: second.remember("ready", **probe))
    check_that_a_coordinated_namespace_loses_nothing([first, second])
