"""A forget and a small import do the same work, however much the namespace has or had."""

from collections import Counter
from types import SimpleNamespace

import pytest
import trio

from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.writing import Importer
from hive.memory.erasure.passages import Passages
from hive.store.erased_passages import Digests
from hive.store.import_log import Block, ImportLog

pytestmark = pytest.mark.integration
NODE = "acme-1"
SPACE = "acme/notes"
CLOSING = "Do write again if you have further questions."


@pytest.fixture
def work(monkeypatch):
    """Counts the texts that are split, the digests, and the blocks of the history that are read."""
    counts = Counter()

    def counted(name, function):
        def call(*arguments):
            counts[name] += 1
            return function(*arguments)

        return call

    monkeypatch.setattr(Passages, "__init__", counted("texts", Passages.__init__))
    monkeypatch.setattr(Digests, "of", counted("digests", Digests.of))
    monkeypatch.setattr(Block, "digest", property(counted("blocks", Block.digest.fget)))
    return counts


async def fill(world, numbers):
    items = [{"text": f"Case {number} was opened today. {CLOSING}"} for number in numbers]
    return (await world.call(NODE, "remember_many", items=items, namespace=SPACE))["ids"]


async def age(world, numbers):
    """Adds memories, and forgets half of them in many calls."""
    ids = await fill(world, numbers)
    for start in range(0, len(ids) // 2, 10):
        await world.call(NODE, "forget", ids=ids[start : start + 10])


@pytest.mark.parametrize("text", ["1", f"The lock is held by the night job. {CLOSING}"])
def test_a_delete_by_key_reads_no_other_memory(in_world, work, text):
    async def scenario(world):
        costs = []
        for numbers in (range(20), range(20, 320)):
            await age(world, numbers)
            await world.call(NODE, "remember", text=text, key="lock", namespace=SPACE)
            await world.call(NODE, "forget", key="lock", namespace=SPACE, dry_run=True)
            work.clear()
            await world.call(NODE, "forget", key="lock", namespace=SPACE)
            costs.append(dict(work))
        assert costs[0] == costs[1]

    in_world(scenario, names=(NODE,))


def test_a_small_import_looks_up_only_its_own_digests(in_world, work, tmp_path):
    async def scenario(world):
        def call(verb, **arguments):
            return trio.from_thread.run(world.machines[NODE].call, verb, None, arguments)

        def load(name):
            (path := tmp_path / f"{name}.md").write_text(f"The {name} pump leaks. {CLOSING}")
            documents = [read(path, path.name)]
            Importer(SimpleNamespace(call=call), Marks(None), documents, namespace=SPACE).run()

        costs = []
        for name, numbers in (("red", range(20)), ("blue", range(20, 620))):
            await age(world, numbers)
            await world.call(NODE, "import_erased", namespace=SPACE)
            work.clear()
            await trio.to_thread.run_sync(load, name)
            costs.append(work.copy())
        assert costs[0]["digests"] == costs[1]["digests"] > 0
        assert costs[1]["blocks"] < costs[0]["blocks"] + 20  # it reads the first import's too

    in_world(scenario, names=(NODE,))


def test_a_forgotten_memory_leaves_a_few_bytes_of_digests(in_world):
    async def scenario(world):
        await world.call(NODE, "forget", ids=await fill(world, range(200)))
        assert 0 < ImportLog(world.node(NODE).home.path).size_bytes() < 200 * 40

    in_world(scenario, names=(NODE,))
