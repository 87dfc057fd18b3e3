"""A forget takes a whole item or scope, is never widened, and reports what it leaves."""

import itertools

import pytest
import trio

from hive import ConfigError, connect, initialise
from hive.client.adapters.collection import PART_CHARACTERS, Collection
from hive.server.mcp.lean import lean_tools
from hive.server.mcp.tools import tools
from tests.api.erasure.erasure_world import SECRET, scenario

NAME = "Pat Example"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def hive(tmp_path_factory):
    home = tmp_path_factory.mktemp("erasure") / "home"
    initialise(home, listen="127.0.0.1:0")
    with connect(home) as client:
        yield client


@pytest.fixture
def space():
    return f"home/case{next(_numbers)}"


def large(word=NAME, at=0):
    return ("." * at + word).ljust(70_000, ".")


def item(key, text, **more):
    return {"key": key, "text": text, "indexed": False, **more}


def stored_keys(hive, namespace):
    return [x["key"] for x in hive.memories(namespace=namespace, include_superseded=True)]


ROUTES = {
    "id": lambda hive, at, head: hive.forget([head["id"]]),
    "id of a part": lambda hive, at, head: hive.forget(
        [hive.list(namespace=at, key_prefix="\0doc\0")["memories"][-1]["id"]]
    ),
    "key": lambda hive, at, head: hive.forget(key="doc", namespace=at),
    "where": lambda hive, at, head: hive.forget_matching(namespace=at, where={"by": "pat"}),
    "negated": lambda hive, at, head: hive.forget_matching(
        namespace=at, where={"by": {"$ne": "bo"}}
    ),
    "contains": lambda hive, at, head: hive.forget_matching(namespace=at, contains=NAME),
    "subject": lambda hive, at, head: hive.subject_erase(term=NAME, prefix=at),
}
POSITIONS = (PART_CHARACTERS - 4, 2 * PART_CHARACTERS - 4, 69_000)


@pytest.mark.parametrize(
    ("route", "at"),
    [*((each, 0) for each in ROUTES), *itertools.product(("contains", "subject"), POSITIONS)],
)
def test_every_route_takes_all_parts_of_one_item_and_none_of_another(hive, space, route, at):
    items = Collection(hive, "test.items", space, None)
    items.put([item("doc2", large("Bo"), metadata={"by": "bo"})])
    kept = stored_keys(hive, space)
    items.put([item("doc", large("an earlier version"))])
    items.put([item("doc", large(at=at), metadata={"by": "pat"})])
    ROUTES[route](hive, items.namespace, items.get("doc"))
    assert stored_keys(hive, space) == kept


def test_a_filter_does_not_select_an_item_by_a_part_of_an_earlier_version(hive, space):
    items = Collection(hive, "test.items", space, None)
    items.put([item("doc", large(at=69_000))])
    items.put([item("doc", "short now")])
    done = hive.forget_matching(namespace=space, contains=NAME)
    assert (done["targets"], len(done["left"])) == ([], 1)


def test_items_that_lost_a_piece_are_not_read_and_can_be_erased(hive, space):
    items = Collection(hive, "test.items", space, None)
    *headless, _ = items._split(item("a", large("diagnosis", 20_000)))
    _, *partial = items._split(item("b", large()))
    hive.remember_many([*headless, *partial], namespace=items.namespace)
    items.put([item("c", "hello")])
    assert [each["key"] for each in items.whole(items.list())] == ["c"]
    assert len(hive.forget(key="a", namespace=items.namespace, dry_run=True)["targets"]) == 4
    hive.forget_matching(namespace=space, contains="diagnosis")
    hive.forget(key="b", namespace=items.namespace)
    assert stored_keys(hive, space) == ["c"]


def test_a_scope_goes_with_its_graph_and_a_namespace_reports_it(hive, space):
    for user in ("bo", "ann"):
        at = {"namespace": space, "scope_id": [user, "monday"]}
        id = hive.remember("Allergic to nuts", **at)["id"]
        link = hive.link(user, "allergic_to", "nuts", **at)["id"]
        hive.call("entity_register", name=user, aliases=[user * 2], **at)
        hive.call("kg_invalidate", id=link, reason="cured")
        hive.call("dispute", id=id, because="cured")
    narrow = hive.forget_matching(namespace=space, scope_id="bo", contains="nuts", dry_run=True)
    assert [each["kind"] for each in narrow["targets"]] == ["memory"]
    done = hive.forget_matching(namespace=space, scope_id="bo")
    assert (len(done["targets"]), done["left"]) == (5, [])
    assert not hive.subject_find(term="bo", prefix=space)["entries"]
    done = hive.forget_matching(namespace=space, links=False)
    assert sorted(x["kind"] for x in done["left"]) == ["entity", "invalidate", "link", "link"]
    assert "entities (1), links (2)" in done["warnings"][0]


def test_a_forget_by_id_or_key_reports_what_refers_to_the_memory(hive, space):
    id = hive.remember("The code is 4711", namespace=space, key="code")["id"]
    assert hive.forget([id], dry_run=True)["left"] == []
    related = {
        hive.call("dispute", id=id, because="4711 fails")["id"],
        hive.remember("Tried 4711", namespace=space, parents=[id])["id"],
    }
    for done in (hive.forget([id], dry_run=True), hive.forget(key="code", namespace=space)):
        assert {each["id"] for each in done["left"]} == related
        assert all(each[:12] in done["warnings"][0] for each in related)


def test_a_filter_tests_the_text_before_a_removal_with_or_without_a_key(hive, space):
    for key in (None, "k"):
        hive.update(hive.remember(SECRET, key=key, namespace=space)["id"], text="[removed]")
    assert len(hive.forget_matching(namespace=space, contains=SECRET)["targets"]) == 4


@pytest.mark.parametrize(
    "empty",
    [
        *(
            {name: ""}
            for name in ("key_prefix", "source", "author", "org", "contains", "namespace")
        ),
        {"prefix": ""},
        {"contains": " "},
        {"tags": []},
        {"kinds": []},
        {"where": {}},
        {"where": {"$or": [{"a": 1}, {"user": {"$nin": []}}]}},
    ],
    ids=str,
)
def test_an_empty_filter_is_refused_beside_another(hive, empty):
    with pytest.raises(ConfigError, match="is empty"):
        hive.forget_matching(since="2020-01-01", dry_run=True, **empty)


@pytest.mark.parametrize("person", ["annabel", "ann@example.org", "Mara Example", "É" * 40])
def test_a_subject_request_takes_the_scope_of_that_id_alone(hive, space, person):
    hive.remember("Drinks tea", namespace=space, scope_id=[person, "monday"])
    hive.link("she", "drinks", "tea", namespace=space, scope_id=person)
    other = hive.remember("Drinks coffee", namespace=space, scope_id=f"jo{person}")["id"]
    done = hive.subject_erase(term=person, prefix=space)
    assert [each["fields"] for each in done["entries"]] == [["scope_id"]] * 2
    assert [each["id"] for each in hive.memories(namespace=space)] == [other]


def test_another_organisation_can_carry_out_a_request_for_a_scope_or_a_split_name(hive):
    pieces = Collection(hive, "test.items", None, None)._split(item("a", large(at=POSITIONS[1])))

    @scenario
    async def _(world, one, two):
        await world.call("bell-1", "remember", text="Tea", namespace="commons", scope_id="Mara")
        await world.call("bell-1", "remember_many", items=[*pieces], namespace="commons/test.items")
        await world.settle()
        refused = await one.forget_matching(namespace="commons", scope_id="Mara")
        assert (refused["skipped"], [x["org_name"] for x in refused["left"]]) == (1, ["bell"])
        for term, count in (("Mara", 1), (NAME, 5)):
            (sent,) = (await one.subject_erase(term=term))["requests"]
            await world.settle()
            done = await world.call("bell-1", "subject_erase", request=sent["id"])
            assert [each["outcome"] for each in done["entries"]] == ["forgotten"] * count


def test_the_parts_of_an_item_expire_with_its_head(hive, space):
    def expiries():
        return {each.get("expires_at_ms") for each in hive.memories(namespace=space)}

    items = Collection(hive, "test.items", space, None)
    items.put([item("doc", large(), ttl_s=3_600)])
    assert max(expiries()) == items.get("doc")["expires_at_ms"]
    hive.update(items.get("doc")["id"], expires_at_ms=0)
    assert expiries() == {None}
    items.put([item("doc", "short now", ttl_s=3_600)])
    assert expiries() == {items.get("doc")["expires_at_ms"]}


def test_mcp_tools_refuse_an_empty_filter_and_report_what_is_left(hive, space):
    def use(tool, **given):
        async def call(operation, arguments):
            return await trio.to_thread.run_sync(lambda: hive.call(operation, **arguments)), ""

        return trio.run(tool.run, call, given, space)

    id, full = hive.remember("Likes tea", namespace=space)["id"], tools("full")
    link = hive.link(id, "about", "tea", namespace=space)["id"]
    for name in ("namespace", "pattern", "author", "tags", "kinds", "where", "key_prefix"):
        with pytest.raises(ConfigError):
            use(full["memory_forget"], since="2020-01-01", dry_run=True, **{name: ""})
    assert [x["id"] for x in use(full["memory_delete"], id=id, dry_run=True)["left"]] == [link]
    (lean,) = (each for each in lean_tools().values() if each.operation.name == "forget")
    assert link[:12] in use(lean, id=id)["warnings"][0]
