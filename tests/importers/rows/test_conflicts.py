"""Two standbys import one source while they are apart, or just after a restart."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio

from hive.errors import StateError
from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.links import LinkFile
from hive.importers.scope import Scope
from hive.importers.writing import Importer
from hive.store.import_history import named_location
from tests.support.node.shared_agents_world import FIRST, STANDBY, with_standby

pytestmark = pytest.mark.integration
FORMS = {
    "rows": ("parts.csv", "id,text\n", "{0},{0} {0}s {1}\n"),
    "links": ("links.csv", "subject,relation,object,valid_until\n", "pump,has,{0},210{1}\n"),
    "named": ("named.md", "", "{0} {0}s {1}\n\n"),
    "unnamed": ("unnamed.md", "", "{0} {0}s {1}\n\n"),
}


class Source:
    """A state is written as `a1 b2`: the entry `a` with the value 1, and `b` with 2."""

    def __init__(self, world, folder, form):
        self.world = world
        self.folder = folder
        self.form = form

    def document(self, state):
        name, header, line = FORMS[self.form]
        path = self.folder / name
        path.write_text(header + "".join(line.format(*entry) for entry in state.split()))
        if self.form == "links":
            document = LinkFile(name, path.read_bytes()).document(path, name)
        else:
            document = read(path, name)
        is_named = self.form != "unnamed"
        return replace(document, named_location=named_location(name)) if is_named else document

    async def sync(self, node, state):
        """Returns the operations that it called."""
        verbs = set()

        def call(verb, **arguments):
            verbs.add(verb)
            return trio.from_thread.run(self.world.machines[node].call, verb, None, arguments)

        def work():
            scope = Scope(has_only_links=self.form == "links")
            options = {"namespace": "commons", "agent": "loader", "sync": True, "scope": scope}
            Importer(
                SimpleNamespace(call=call), Marks(None), [self.document(state)], **options
            ).run()

        await trio.to_thread.run_sync(work)
        await self.world.advance(1)
        return verbs

    async def start(self, state):
        await self.world.call(FIRST, "agent_issue", name="loader")
        await self.sync(FIRST, state)
        await self.meet()

    async def sync_apart(self, first, second):
        self.world.partition(STANDBY)
        await self.sync(FIRST, first)
        await self.sync(STANDBY, second)
        await self.meet()

    async def meet(self):
        await self.world.settle()
        await self.world.advance(10)

    async def memories(self, node=FIRST, **filters):
        page = await self.world.call(node, "list", prefix="commons", count=100, **filters)
        return page["memories"]

    async def state(self, node=FIRST, **filters):
        links = (await self.world.call(node, "kg_links", prefix="commons", **filters))["links"]
        texts = [memory["text"] for memory in await self.memories(node, **filters)]
        entries = [link["object"] + link["valid_until"][3] for link in links]
        return " ".join(sorted(entries + [text[0] + text[-1] for text in texts]))

    async def assert_settled(self, state, listed=None):
        await self.meet()
        for node in (FIRST, STANDBY):
            assert await self.state(node) == (listed or state)
            writes = {"update", "remember_many", "link_many", "kg_invalidate", "import_history_add"}
            writes |= {"import_updates", "import_invalidations"}
            assert not writes & await self.sync(node, state)


@pytest.mark.parametrize("form", FORMS)
def test_the_next_sync_ends_what_two_standbys_wrote_twice(tmp_path, form):
    @with_standby
    async def scenario(world):
        source = Source(world, tmp_path, form)
        await source.start("a1 b1 c1 d1 e1 f1 g1 h1 i1 j1")
        await source.sync_apart("x1 y1 z1 a2 b2 c2 d2 e2 f2 g2 h2", "x1 y1 z1 a2 b2 c2 d3 e3 f3 i2")
        yesterday_ms = world.now_ms
        yesterday = await source.state()
        assert "a2 a2" in yesterday
        await world.advance(1)
        for state in ("a2 b3 d2 e3 g2 i2 x1 y2", "a4 b4 c4 d4 f4 h4 j4 x4"):
            await source.sync(FIRST, state)
            await source.assert_settled(state)
            for memory in await source.memories():
                current = await world.call(STANDBY, "get", id=memory["id"])
                assert current["text"] == memory["text"]
                assert ("conflicts" in current) == (memory["text"] == "i is 2")  # with a removal
        assert await source.state(as_of=yesterday_ms) == yesterday


def test_two_standbys_also_end_the_surplus_version_while_apart(tmp_path):
    @with_standby
    async def scenario(world):
        source = Source(world, tmp_path, "rows")
        await source.start("a1")
        await source.sync_apart("a2", "a2")
        await source.sync_apart("a2", "a2")
        await source.sync(STANDBY, "a2")
        await source.assert_settled("a2")


@pytest.mark.parametrize("form", ["rows", "links"])
@pytest.mark.parametrize("restarted", [FIRST, STANDBY])
def test_a_sync_at_the_start_of_a_standby_waits_for_the_rows_it_missed(tmp_path, restarted, form):
    other = STANDBY if restarted == FIRST else FIRST

    @with_standby
    async def scenario(world):
        source = Source(world, tmp_path, form)
        await source.start("a1 b1 c1")
        await world.crash(restarted)
        await source.sync(other, "a2 b1 d1")
        await world.restart(restarted)
        await source.sync(restarted, "a2 b1 d1")
        await source.assert_settled("a2 b1 d1")


def test_a_sync_keeps_the_edits_of_agents(tmp_path):
    @with_standby
    async def scenario(world):
        source = Source(world, tmp_path, "rows")
        await source.start("a1 b1 c1")
        ids = {memory["text"][0]: memory["id"] for memory in await source.memories()}
        world.partition(STANDBY)
        await world.call(STANDBY, "update", id=ids["a"], text="a 7")
        await world.advance(1)
        await source.sync(FIRST, "a2 b2 c2")
        await source.sync(STANDBY, "a1 b1 c2")
        await world.call(STANDBY, "update", id=ids["b"], text="b 8")
        await source.meet()
        await world.call(FIRST, "update", id=ids["c"], text="c 9")
        await source.sync(FIRST, "a2 b2 c2")
        await source.assert_settled("a2 b2 c2", listed="a2 a7 b2 b8 c9")
        with pytest.raises(StateError, match="superseded"):
            await world.call(FIRST, "update", id=ids["a"], text="late", branch=True)


def test_a_row_stays_if_both_standbys_have_adopted_it(tmp_path):
    @with_standby
    async def scenario(world):
        source = Source(world, tmp_path, "rows")
        await world.call(FIRST, "agent_issue", name="loader")
        items = [item.as_argument() for item in source.document("a1 b1").items]
        arguments = {"items": items, "namespace": "commons", "agent": "loader"}
        await world.machines[FIRST].call("remember_many", None, arguments)
        await source.meet()
        await source.sync_apart("a1 b1", "a1 b1")
        await source.sync(FIRST, "a1 b2")
        await source.assert_settled("a1 b2")


@pytest.mark.parametrize("folder", ["first", "second"])
def test_a_standby_continues_an_unnamed_table_and_its_erasures(tmp_path, folder):
    @with_standby
    async def scenario(world):
        async def load(node, folder, *rows):
            def call(verb, **arguments):
                return trio.from_thread.run(world.machines[node].call, verb, None, arguments)

            def work():
                documents = [read(path, path.name)]
                Importer(
                    SimpleNamespace(call=call), Marks(None), documents, namespace="commons"
                ).run()

            path = tmp_path / folder / "parts.csv"
            path.parent.mkdir(exist_ok=True)
            path.write_text("\n".join(["id,text", *(f"{row[0]},{row}" for row in rows)]))
            await trio.to_thread.run_sync(work)
            await source.meet()

        source = Source(world, tmp_path, "rows")
        await load(FIRST, "first", "a1", "b1", "c1")
        await load(STANDBY, folder, "a1", "b1", "c2")
        assert await source.state() == "a1 b1 c2"
        await world.call(FIRST, "forget_matching", prefix="commons", contains="a1")
        await load(FIRST, "first", "a3", "b3", "c3")
        await load(STANDBY, folder, "a4", "b4", "c4")
        assert await source.state() == "b4 c4"
