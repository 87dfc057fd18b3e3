"""Every read gives the same answer while ended entries are hidden as after their removal."""

import pytest

from hive.errors import HiveError
from hive.memory.queries.filters import NO_FILTER
from hive.protocol.ports import Row
from hive.search.index import SearchIndex
from hive.wire.randomness import Stream

pytestmark = pytest.mark.integration
NODE = "acme-1"
DAY_S = 86_400
KEPT, CHAT = "acme/notes", "acme/chat"
"""`CHAT` has a retention period of two days."""
WORDS = [
    "harbour",
    "crane",
    "pump",
    "valve",
    "crew",
    "ferry",
    "tide",
    "gate",
    "Ada",
    "Bruno",
    "leaks",
    "opens",
    "repairs",
    "night",
]
QUESTIONS = "Who repairs the harbour crane?", "Does Ada know which pump leaks at night?"
ABOUT_THE_NODE = "cursor", "final", "freshness_age_ms", "warnings"
SEARCHES = {"list", "search", "recall", "context", "taxonomy", "key_prefixes", "find_paths"}
SEARCHES |= {"kg_links", "kg_query", "kg_match", "kg_timeline", "kg_contradictions"}


class History:
    """Writes random memories, versions, links and evidence."""

    def __init__(self, world, seed):
        self.world = world
        self.random = Stream(seed.to_bytes(4), "history")
        self.memories = []
        self.links = []
        self.statements = []

    def pick(self, options):
        return options[self.random.below(len(options))]

    def text(self):
        return " ".join(self.pick(WORDS) for _ in range(3 + self.random.below(6)))

    def expiry(self):
        return {"ttl_s": DAY_S // 2} if self.random.below(100) < 45 else {}

    async def call(self, operation, **arguments):
        return (await self.world.call(NODE, operation, **arguments))["id"]

    async def write(self, count):
        steps = [self.remember] * 4 + [self.put, self.update, self.edit, self.cite, self.cite]
        steps += [self.link, self.link, self.invalidate, self.dispute]
        await self.remember()
        for _ in range(count):
            await self.world.advance(0.01)
            await self.pick(steps)()

    async def remember(self, namespace=None, **fields):
        fields |= self.expiry() | {"priority": self.pick([0, 0, 1])}
        fields["source"] = self.pick(["", f"talk:{len(self.memories)}"])
        namespace = namespace or self.pick([KEPT, CHAT])
        id = await self.call("remember", text=self.text(), namespace=namespace, **fields)
        self.memories.append((id, namespace))

    async def put(self):
        await self.remember(key=f"{self.pick('abcd')}/{self.pick('xy')}")

    async def cite(self):
        id, namespace = self.pick(self.memories[:4])
        await self.remember(namespace, parents=[id])

    async def update(self):
        await self.change(text=self.text(), **self.expiry())

    async def edit(self):
        expiry = self.pick([{}, {"expires_at_ms": 0}, self.expiry()])
        await self.change(tags=[self.pick(WORDS)], **expiry)

    async def change(self, **fields):
        id, namespace = self.pick(self.memories)
        self.memories.append((await self.call("update", id=id, **fields), namespace))

    async def link(self):
        id, namespace = self.pick(self.memories)
        subject, object = self.random.sample(["Ada", "Bruno", "crane", "pump", id], 2)
        fact = {"subject": subject, "relation": "repairs", "object": object}
        self.links.append((await self.call("link", namespace=namespace, **fact), namespace))

    async def invalidate(self):
        id, _ = self.pick(self.memories + self.links)
        self.statements.append(await self.call("kg_invalidate", id=id))

    async def dispute(self):
        id, _ = self.pick(self.memories)
        self.statements.append(await self.call("dispute", id=id, because=self.text()))

    def reads(self, as_of_ms):
        views = [{}, {"include_superseded": True}, {"as_of": as_of_ms}, {"valid_at": "now"}]
        for view in views:
            yield "list", {"count": 5, **view}
            yield "list", {"count": 200, "offset": 3, **view}
            yield "search", {"text": "crane", "count": 4, **view}
            for text in QUESTIONS:
                yield "recall", {"text": text, "count": 5, **view}
        for text in QUESTIONS:
            yield "recall", {"text": text, "exact": True, "prefix": CHAT}
            yield "context", {"prompt": text}
            yield "changes", {"from_start": True, "query": text, "count": 10}
        yield "context", {"count": 4}
        yield "taxonomy", {}
        yield "log", {"count": 200}
        yield "changes", {"from_start": True, "count": 200}
        yield "changes", {"from_start": True, "key_prefix": "a/"}
        yield "kg_links", {"count": 4}
        yield "kg_contradictions", {}
        yield "kg_match", {"match": ["?who repairs+ ?what"], "proof": True}
        yield "find_paths", {"source": "Ada", "target": "pump"}
        for namespace in (KEPT, CHAT):
            yield "key_prefixes", {"namespace": namespace, "delimiter": "/", "count": 2}
            yield "authored", {"namespace": namespace}
            yield "remembered", {"namespace": namespace}
            yield "get", {"namespace": namespace, "key": "a/x"}
            yield "get_many", {"namespace": namespace, "keys": ["a/x", "b/x", "c/y"]}
        for entity in ("Ada", "crane", "ada"):
            yield "kg_query", {"entity": entity, "depth": 2}
            yield "kg_timeline", {"entity": entity}
        for id, _ in self.memories[:4] + self.memories[4::5]:
            for operation in ("get", "show", "history", "lineage", "dependents"):
                yield operation, {"id": id}
            yield "kg_query", {"entity": id}


async def answers(world, reads):
    found = []
    for operation, arguments in reads:
        try:
            answer = await world.call(NODE, operation, **arguments)
        except HiveError as error:
            answer = {"error": str(error)}
        found.append({key: answer[key] for key in answer if key not in ABOUT_THE_NODE})
    return found


def differences(before, after, path):
    if isinstance(before, dict) and isinstance(after, dict):
        for key in sorted({*before, *after}):
            yield from differences(before.get(key), after.get(key), f"{path}.{key}")
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for at, pair in enumerate(zip(before, after, strict=True)):
            yield from differences(*pair, f"{path}[{at}]")
    elif before != after:
        yield f"{path}: {before!r:.200} != {after!r:.200}"


def assert_same(reads, before, after):
    compared = zip(reads, before, after, strict=True)
    found = [line for read, *pair in compared for line in differences(*pair, str(read))]
    assert not found, "\n".join(found)


def body_count(world):
    return sum(bool(held.delta.body) for held in world.node(NODE).store.rows_after(Row(0), 10_000))


async def aged_store(world, seed):
    """Returns the reads to compare. In another day, half of the entries will have ended."""
    source = f'namespace = "{CHAT}"\nretention_days = 2'
    await world.call(NODE, "policy_propose", source=source, approve=True)
    await world.settle()
    history = History(world, seed)
    await history.write(40)
    await world.jump(0.25)
    await world.settle()
    as_of_ms = world.now_ms
    await history.write(50)
    return list(history.reads(as_of_ms))


@pytest.mark.parametrize("seed", range(3))
def test_every_read_is_the_same_before_and_after_the_sweep(in_world, seed):
    async def scenario(world):
        reads = await aged_store(world, seed)
        stored_count = body_count(world)
        await world.machines[NODE].set_clock(1.9, restart=seed % 2 == 1)
        await world.advance(5)
        before = await answers(world, reads)
        assert body_count(world) == stored_count
        await world.call(NODE, "confirm_clock")
        await world.advance(70)
        assert body_count(world) < stored_count - 20
        assert_same(reads, before, await answers(world, reads))

    in_world(scenario, names=(NODE,))


@pytest.mark.parametrize("restart", [False, True])
def test_what_a_wrong_clock_hid_is_readable_when_the_clock_is_right(in_world, restart):
    async def scenario(world):
        reads = await aged_store(world, seed=10)
        stored_count = body_count(world)
        before = await answers(world, reads)
        await world.machines[NODE].set_clock(3 * 365, restart=restart)
        await world.advance(70)
        assert (await world.call(NODE, "list", prefix=CHAT))["memories"] == []
        await answers(world, reads)
        await world.call(NODE, "compact")
        await world.machines[NODE].set_clock(0, restart=restart)
        await world.settle()
        assert body_count(world) == stored_count
        assert_same(reads, before, await answers(world, reads))

    in_world(scenario, names=(NODE,))


@pytest.mark.parametrize("seed", range(2))
def test_a_hidden_entry_changes_an_answer_no_more_than_a_forgotten_one(in_world, seed):
    async def scenario(world):
        history = History(world, seed)
        await history.write(80)
        # The reads of single entries and of the log also report the forget itself.
        reads = [each for each in history.reads(world.now_ms) if each[0] in SEARCHES]
        await world.advance(1)  # so that the forget is later than `as_of`
        named = [id for id, _ in history.memories[4::2] + history.links[::2]]
        named += history.statements[::2]
        targets = (await world.call(NODE, "forget", ids=named, dry_run=True))["targets"]
        hidden = world.node(NODE).peer.core.hidden
        for target in targets:
            hidden.add(bytes.fromhex(target["id"]))
        before = await answers(world, reads)
        for target in targets:
            hidden.remove(bytes.fromhex(target["id"]))
        await world.call(NODE, "forget", ids=named)
        assert_same(reads, before, await answers(world, reads))

    in_world(scenario, names=(NODE,))


def test_many_expired_memories_take_no_place_and_are_not_loaded(in_world, monkeypatch):
    question = "Who services the harbour crane?"
    lasting = [f"The harbour crane {x} is serviced by crew {x}" for x in ("one", "two", "three")]

    async def scenario(world):
        await world.call(NODE, "remember_many", items=[{"text": text} for text in lasting])
        notes = [{"text": f"{question} ticket {x}", "ttl_s": DAY_S} for x in range(5_000)]
        for start in range(0, len(notes), 1_000):
            await world.call(NODE, "remember_many", items=notes[start : start + 1_000])
        await world.machines[NODE].set_clock(3, restart=True)
        await world.call(NODE, "recall", text=question)
        rankings, rank = [], SearchIndex.query
        monkeypatch.setattr(SearchIndex, "query", lambda *x: rankings.append(x) or rank(*x))

        hits = (await world.call(NODE, "recall", text=question))["hits"]

        assert sorted(hit["text"] for hit in hits) == sorted(lasting)
        assert len(rankings) == 1
        shown = await world.call(NODE, "context", prompt="Who services the harbour crane two?")
        assert lasting[1] in str(shown)
        assert body_count(world) > len(notes)

    in_world(scenario, names=(NODE,))


def test_a_recall_during_a_bulk_removal_has_the_scores_that_it_has_afterwards(in_world):
    async def scenario(world):
        notes = [{"text": f"The crane needs part {x}", "ttl_s": 3} for x in range(600)]
        await world.call(NODE, "remember_many", items=notes)
        for text in ("The crane leaks", "The pump needs a part"):
            await world.call(NODE, "remember", text=text)
        reads = [("recall", {"text": "Which part does the crane need?"})]
        await answers(world, reads)
        while body_count(world) > 2:
            await world.advance(0.05)
        during = await answers(world, reads)
        assert world.node(NODE).indexer.projection.counts(["acme"], NO_FILTER)["acme"] > 2
        await world.advance(10)
        assert_same(reads, during, await answers(world, reads))

    in_world(scenario, names=(NODE,))


def test_a_node_that_is_not_fresh_hides_what_is_past_retention_and_keeps_it(in_world):
    async def scenario(world):
        source = 'namespace = "commons/chat"\nretention_days = 1'
        await world.call(NODE, "policy_propose", source=source, approve=True)
        for action in (await world.call("bell-1", "policy_pending"))["actions"]:
            await world.call("bell-1", "policy_approve", id=action["id"])
        await world.settle()
        id = (await world.call(NODE, "remember", text="Gate two", namespace="commons/chat"))["id"]
        await world.settle()
        world.partition("acme-2")
        await world.jump(1.5)
        await world.advance(70)

        assert (await world.call("acme-2", "recall", text="Gate two"))["hits"] == []
        assert (await world.call("acme-2", "list"))["memories"] == []
        assert "Gate two" not in str(await world.call("acme-2", "log"))
        assert world.node("acme-2").store.delta(bytes.fromhex(id)).delta.body

    in_world(scenario, names=(NODE, "acme-2", "bell-1"))


def test_a_forget_by_filter_erases_what_a_wrong_clock_hides(in_world):
    async def scenario(world):
        await world.call(NODE, "remember", text="Gate two", tags=["gate"], ttl_s=DAY_S // 4)
        await world.machines[NODE].set_clock(0.3, restart=True)
        assert (await world.call(NODE, "list"))["memories"] == []
        await world.call(NODE, "forget_matching", prefix="acme", tags=["gate"])
        await world.machines[NODE].set_clock(0, restart=True)
        assert (await world.call(NODE, "list"))["memories"] == []

    in_world(scenario, names=(NODE,))


def test_links_past_their_retention_take_no_place_in_a_recall(in_world):
    async def scenario(world):
        source = f'namespace = "{CHAT}"\nretention_days = 2'
        await world.call(NODE, "policy_propose", source=source, approve=True)
        await world.settle()
        old = [(f"crane {number}", "lifts", "cargo") for number in range(20)]
        old += [("Ada", f"visited_{number}", "Bruno") for number in range(300)]
        links = [dict(zip(("subject", "relation", "object"), x, strict=True)) for x in old]
        await world.call(NODE, "link_many", namespace=CHAT, links=links)
        await world.jump(0.25)
        await world.settle()
        for subject in ("the old harbour crane", "Ada"):
            fact = {"subject": subject, "relation": "works_at", "object": "Pier Nine"}
            await world.call(NODE, "link", namespace=CHAT, **fact)
        await world.machines[NODE].set_clock(1.9)
        questions = "Where does the old harbour crane work?", "What about Ada?"
        reads = [("recall", {"text": text}) for text in questions]

        before = await answers(world, reads)

        assert all(answer["links"] for answer in before)
        await world.call(NODE, "confirm_clock")
        await world.advance(70)
        assert body_count(world) < 20
        assert_same(reads, before, await answers(world, reads))

    in_world(scenario, names=(NODE,))
