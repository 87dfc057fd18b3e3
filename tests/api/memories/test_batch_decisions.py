"""Deciding once for a batch, and keeping search scopes, changes no answer of a random history."""

import pytest

from hive.api.graph import evidence
from hive.node.facades.retention import Retention
from hive.protocol.ports import Row
from hive.search.prepared_scopes import PreparedScopes
from hive.wire.randomness import Stream

pytestmark = pytest.mark.integration
NODE = "acme-1"
NAMESPACES = "acme/notes", "acme/chat", "acme/plans"
AGENTS = "ada", "bruno", "cleo"
WORDS = "harbour", "crane", "pump", "valve", "crew", "ferry"
HOUR_MS = 3_600_000


def take_the_full_path(patch):
    def describe_each(call, shown, now_ms):
        for memory, held in shown:
            evidence.describe(call, memory, held, evidence._NO_EVIDENCE, now_ms)

    patch.setattr(evidence, "_describe_plain", describe_each)
    patch.setattr(Retention, "batch_as_of_now", lambda own, all: list(map(own.as_of_now, all)))
    patch.setattr(PreparedScopes, "find", lambda *_: None)
    patch.setattr(PreparedScopes, "add", lambda *_: None)


class History:
    def __init__(self, world, seed):
        self.world = world
        self.random = Stream(bytes([seed]), "history")
        self.agents = list(AGENTS)
        self.ids = []
        self.days = 0

    def pick(self, options):
        return options[self.random.below(len(options))]

    async def remember(self):
        now_ms = self.world.now_ms
        times = [{"ttl_s": 30_000}, {"valid_from_ms": now_ms + 9 * HOUR_MS}]
        times += [{"valid_until_ms": now_ms + 9 * HOUR_MS}, {}, {}, {}]
        fields = {"namespace": self.pick(NAMESPACES), "agent": self.pick(self.agents)}
        text = " ".join([*self.random.sample(WORDS, 3), str(len(self.ids))])
        done = await self.world.call(NODE, "remember", text=text, **fields, **self.pick(times))
        self.ids.append(done["id"])

    async def forget(self):
        await self.world.call(NODE, "forget", ids=[self.ids.pop(self.random.below(len(self.ids)))])

    async def revoke(self):
        await self.world.revoke_agent(NODE, self.agents.pop())

    async def limit_retention(self):
        source = f'namespace = "{NAMESPACES[1]}"\nretention_days = 1'
        await self.world.call(NODE, "policy_propose", source=source, approve=True)
        await self.world.settle()

    async def age(self):
        """The clock's jump is not confirmed, so what has expired is hidden and still stored."""
        self.days += 0.6
        await self.world.machines[NODE].set_clock(self.days, restart=False)

    async def answers(self):
        reads = [("list", {"count": 100})]
        reads += [("recall", {"text": "harbour crane", "prefix": name}) for name in NAMESPACES]
        found = [await self.world.call(NODE, name, **arguments) for name, arguments in reads]
        return [answer.get("memories", answer.get("hits")) for answer in found]


@pytest.mark.parametrize("seed", range(2))
def test_every_answer_is_that_of_the_full_path(in_world, seed):
    async def scenario(world):
        history = History(world, seed)
        for name in AGENTS:
            await world.call(NODE, "agent_issue", name=name)
        for _ in range(20):
            await history.remember()
        steps = [history.remember] * 4 + [history.forget, history.revoke, history.limit_retention]
        shown = []
        for step in [*history.random.sample(steps, len(steps)), history.age, history.age]:
            await step()
            found = await history.answers()
            with pytest.MonkeyPatch.context() as patch:
                take_the_full_path(patch)
                assert repr(await history.answers()) == repr(found)
            shown += found[0]
            compare_stored(world.node(NODE), history.pick)
        assert {memory["state"] for memory in shown} == {"current", "upcoming", "ended"}
        assert any("author_revoked" in memory for memory in shown)

    in_world(scenario, names=(NODE,))


def compare_stored(node, pick):
    """The indexes leave out what is hidden, so this gives the batch every stored delta."""
    retention, hidden = node.retention, node.retention._core.hidden
    deltas = node.store.rows_after(Row(0), 1_000)
    chosen = pick([held.delta for held in deltas if held.delta.body])

    def compare():
        assert retention.batch_as_of_now(deltas) == list(map(retention.as_of_now, deltas))

    compare()
    hidden.add(chosen.id)
    compare()
    hidden.remove(chosen.id)
    hidden.withhold(chosen.header.namespace, node.own.org, 1 << 46)
    compare()
    hidden.withhold_only(set())
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(hidden, "earlier_versions_ms", {chosen.id: 1})
        compare()
