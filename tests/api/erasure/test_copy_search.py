"""The search for a forget's copies finds what reading everything would, and blocks no edit."""

import pytest

from hive.api.erasure.passages import ROUND_COUNT_MAX, ErasedPassages
from hive.memory.deltas.bodies import REMOVED
from hive.memory.deltas.log import State
from hive.memory.erasure.passages import Census, PassageFinder, whole_text
from hive.node.presentation import views
from hive.wire.randomness import Stream
from tests.support.tiers import first_by_default

SPACE = "acme/notes"
SECRET = "Zoë Weller is treated for diabetes since May."
NAMES = ["Zoë Weller", "Ida Lind", "Søren Müller", "Bo Tanaka", "安娜", "ann@example.org"]
SENTENCES = [
    SECRET,
    "This message is confidential and only for its recipient.",
    "Ida takes the train.",
    "安娜患有糖尿病。",
    "Call +43 660 1234567",
]
RESPELLINGS = [str, str, str.upper, lambda text: text.replace(" ", "", 1), "\x1b[32m{}".format]


def read_everything(node, key, erased, logs, gone):
    """The passages and their holders, without any shortcut."""
    census = Census(key, erased.values())
    stored = (held for head in logs for held in views.log_of(node.store, head))
    live = {x.delta.id: node.retention.content(x) for x in stored if x.state is State.LIVE}
    live = {id: content for id, content in live.items() if content}
    versions = {id: content for id, content in live.items() if not content.is_removal}
    replaced = {content.supersedes for content in versions.values()}
    ended = {content.supersedes for content in live.values() if content.is_removal}
    for id, content in versions.items():
        if id not in replaced:
            remains = not (id in ended or id in gone)
            census.count(content, census.digests_in(whole_text(content)), remains=remains)
    passages = census.passages()
    finder = PassageFinder(key, passages)
    holders = [id for id, content in versions.items() if finder.find(content)]
    return key, dict(zip(erased, passages, strict=True)), holders


def random_memory(random, number):
    def pick(choices):
        """The first ones are common, and the last ones rare."""
        return choices[min(random.below(len(choices)) for _ in range(3))]

    name = pick(NAMES) if random.below(3) == 0 else f"Patron {number}"
    sentence = pick(RESPELLINGS)(pick(SENTENCES)) if random.below(2) else f"Ticket {number} is due."
    cells = {"name": name, "state": pick(["Active", "On leave", "Left", 7]), "note": sentence}
    row = "\n".join(f"{column}: {value}" for column, value in cells.items())
    shapes = [
        {"text": row, "metadata": cells, "source": f"{pick('abc')}.csv:{number}"},
        {"text": f"{name}, {cells['state']}"},
        {"text": f"{name} wrote. {sentence}"},
        {"text": f"Staff > {name}\n\n{sentence}", "source": f"{pick('abc')}.md:{number}"},
        {"text": f"Note {number}", "title": pick([sentence, name, name])},
        {"text": f"Note {number}", "metadata": {"deep": [{"er": sentence}]}, "indexed": False},
    ]
    return shapes[random.below(len(shapes))]


@pytest.mark.parametrize("seed", first_by_default(1, range(3)))
def test_the_search_finds_what_reading_everything_finds(in_world, monkeypatch, seed):
    random = Stream(bytes([seed]), "copies")
    search = ErasedPassages._search
    holder_counts = []

    def compared(self, key, erased, logs):
        found = search(self, key, erased, logs)
        assert found == read_everything(self._call.node, key, erased, logs, self._gone)
        holder_counts.append(len(found.holders))
        return found

    monkeypatch.setattr(ErasedPassages, "_search", compared)
    monkeypatch.setattr("hive.api.erasure.passages.PAGE_COUNT", 1 + random.below(40))
    if seed % 3 == 2:
        monkeypatch.setattr("hive.memory.erasure.passages._FILTERED_COUNT_MAX", 0)

    async def scenario(world):
        def call(verb, **arguments):
            return world.call("acme-1", verb, **arguments)

        items = [random_memory(random, number) for number in range(400)]
        ids = (await call("remember_many", items=items, namespace=SPACE))["ids"]
        for number, id in enumerate(random.sample(ids, 30)):
            text = random_memory(random, number)["text"] if number % 3 else REMOVED
            await call("update", id=id, text=text)
        for count in (1, 1, 1, 1, 1, 1, 1, 1, 3, 20):
            await call("forget", ids=random.sample(ids, count))

    in_world(scenario, names=("acme-1",))
    assert len(holder_counts) >= 8
    assert any(holder_counts)


@pytest.fixture
def searches(monkeypatch):
    """Every namespace counts as large. Lists for each search whether the lock was held."""
    monkeypatch.setattr("hive.api.erasure.passages.LOCKED_COUNT_MAX", 0)
    search = ErasedPassages._search
    were_locked = []

    def noted(self, *arguments):
        were_locked.append(self._call.shared.editing.locked())
        return search(self, *arguments)

    monkeypatch.setattr(ErasedPassages, "_search", noted)
    return were_locked


def after_each_search(monkeypatch, edit):
    search = ErasedPassages.search

    async def followed(self):
        await search(self)
        if not self._call.shared.editing.locked():
            await edit()

    monkeypatch.setattr(ErasedPassages, "search", followed)


async def remember(world, text, **more):
    return (await world.call("acme-1", "remember", text=text, namespace=SPACE, **more))["id"]


def test_every_kind_of_forget_searches_without_the_lock(in_world, searches):
    async def scenario(world):
        copy = await remember(world, "A note", metadata={"about": SECRET})
        by_id = {"ids": [await remember(world, SECRET)]}
        done = [await world.call("acme-1", "forget", **by_id)]
        await remember(world, SECRET, key="zoe")
        done.append(await world.call("acme-1", "forget", key="zoe", namespace=SPACE))
        await remember(world, SECRET, tags=["health"])
        done.append(await world.call("acme-1", "forget_matching", tags=["health"]))
        for result in done:
            assert [entry["id"] for entry in result["copies"]] == [copy]
            assert len(result["warnings"]) == 1

    in_world(scenario, names=("acme-1",))
    assert searches == [False] * 3


def test_versions_written_during_the_search_are_erased_and_searched(
    in_world, searches, monkeypatch
):
    async def scenario(world):
        await remember(world, "Nothing yet", key="zoe")
        copy = await remember(world, f"I heard: {SECRET}")
        after_each_search(monkeypatch, lambda: remember(world, f"{SECRET} {searches}", key="zoe"))
        done = await world.call("acme-1", "forget", key="zoe", namespace=SPACE)
        assert len(done["targets"]) == 1 + ROUND_COUNT_MAX
        assert [entry["id"] for entry in done["copies"]] == [copy]

    in_world(scenario, names=("acme-1",))
    assert searches == [*[False] * ROUND_COUNT_MAX, True]


def test_a_copy_that_is_forgotten_during_the_search_is_not_shown(in_world, searches, monkeypatch):
    async def scenario(world):
        target = await remember(world, SECRET)
        waiting = [await remember(world, f"I heard: {SECRET}")]

        async def forget_copy():
            if waiting:
                await world.call("acme-1", "forget", ids=[waiting.pop()])

        after_each_search(monkeypatch, forget_copy)
        assert "copies" not in await world.call("acme-1", "forget", ids=[target])
        assert not waiting

    in_world(scenario, names=("acme-1",))
