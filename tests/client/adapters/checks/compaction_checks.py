"""A compaction of `HiveSession` leaves the old or the new conversation after each of its calls.

A process that is killed leaves what its last call stored, so these checks look after every call.
"""

import asyncio
import sys
from itertools import product
from unittest.mock import MagicMock

from agents import Agent, OpenAIResponsesCompactionSession, RunConfig, Runner
from agents.extensions.memory.encrypt_session import EncryptedSession
from agents.testing import ScriptedModel, assistant_message
from hive_client import Client, connect
from hive_client.adapters.openai_agents import UNMARKED_COUNT_MAX, HiveSession

NAMESPACE = "home/compaction"


def messages(word, count):
    return [{"role": "user", "content": f"{word} {number}"} for number in range(count)]


class Observed:
    """A link that runs `after_write` after each call that can change the session."""

    def __init__(self, hive):
        self.hive = hive
        self.after_write = None

    def call(self, verb, arguments):
        result = self.hive.call(verb, **arguments)
        if self.after_write and verb.startswith(("remember", "forget")):
            self.after_write()
        return result


class Wrapping(HiveSession):
    """A subclass that stores items in another form."""

    async def get_items(self, limit=None):
        return [item["inner"] for item in await super().get_items(limit)]

    async def add_items(self, items):
        await super().add_items([{"inner": item} for item in items])


def encrypted(session):
    return EncryptedSession(session.session_id, session, encryption_key="key")


def compacting(session, compact):
    model = MagicMock(responses=MagicMock(compact=compact))
    return OpenAIResponsesCompactionSession(
        session.session_id, session, client=model, should_trigger_compaction=lambda _: True
    )


STACKS = {
    "plain": (HiveSession, compacting),
    "encryption outside": (HiveSession, lambda *parts: encrypted(compacting(*parts))),
    "encryption inside": (HiveSession, lambda base, compact: compacting(encrypted(base), compact)),
    "subclass": (Wrapping, compacting),
    "encrypted subclass": (Wrapping, lambda *parts: encrypted(compacting(*parts))),
    "subclass, encryption inside": (
        Wrapping,
        lambda base, compact: compacting(encrypted(base), compact),
    ),
}


async def check_each_step(hive, name, is_manual, summary_count):
    cls, stack = STACKS[name]
    id = f"{name} {is_manual} {summary_count}"
    old = messages("turn", 4)
    new = messages("summary", summary_count)
    link = Observed(hive)
    reader = stack(cls(id, hive, NAMESPACE), None)
    states = []

    async def compact(**_):
        link.after_write = lambda: states.append(asyncio.run(reader.get_items()))
        return MagicMock(output=new, usage=None)

    session = stack(cls(id, Client(link), NAMESPACE), compact)
    await session.add_items(old)
    if is_manual:
        await session.run_compaction({"force": True})
    else:
        model = ScriptedModel([[assistant_message("Fine.")]])
        await Runner.run(Agent(name="a", model=model), "And now?", session=session)
    assert states[-1] == new, (id, states)
    for state in states:
        assert state[: len(old)] == old or state[-len(new) :] == new, (id, state)


async def check_that_each_run_compacts_again(hive, cls):
    summaries = messages("summary", 3)
    outputs = iter(summaries)

    async def compact(**_):
        return MagicMock(output=[next(outputs)], usage=None)

    session = compacting(cls(f"again {cls.__name__}", hive, NAMESPACE), compact)
    for summary in summaries:
        model = ScriptedModel([[assistant_message("Fine.")]])
        await Runner.run(Agent(name="a", model=model), "And now?", session=session)
        assert await session.get_items() == [summary]


async def check_that_a_turn_of_another_caller_is_kept(hive, cls):
    id = f"shared {cls.__name__}"
    other = cls(id, hive, NAMESPACE)

    async def compact(**_):
        await other.add_items(messages("late", 1))
        return MagicMock(output=messages("summary", 1), usage=None)

    await other.add_items(messages("turn", 2))
    await compacting(cls(id, hive, NAMESPACE), compact).run_compaction()
    assert await other.get_items() == messages("turn", 2) + messages("late", 1)


async def check_that_a_turn_that_the_model_did_not_see_is_kept(hive, cls):
    async def compact(**_):
        return MagicMock(output=messages("summary", 1), usage=None)

    session = compacting(cls(f"unseen {cls.__name__}", hive, NAMESPACE), compact)
    await session.add_items(messages("turn", 3))
    config = RunConfig(session_input_callback=lambda history, new: history[1:] + new)
    model = ScriptedModel([[assistant_message("Fine.")]])
    await Runner.run(Agent(name="a", model=model), "And now?", session=session, run_config=config)
    assert await session.get_items() == messages("turn", 1) + messages("summary", 1)


async def main(hive):
    for cls in (HiveSession, Wrapping):
        await check_that_a_turn_of_another_caller_is_kept(hive, cls)
        await check_that_each_run_compacts_again(hive, cls)
        await check_that_a_turn_that_the_model_did_not_see_is_kept(hive, cls)
    for case in product(STACKS, (True, False), (1, UNMARKED_COUNT_MAX + 1)):
        await check_each_step(hive, *case)


with connect(sys.argv[1]) as client:
    asyncio.run(main(client))
