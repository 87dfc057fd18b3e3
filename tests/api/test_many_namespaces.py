"""A call reads only the namespaces that it needs, and still gives the complete answer."""

from contextvars import ContextVar
from functools import partial

import pytest

from hive.api.calls import readable
from hive.api.calls.call import CallScope
from hive.api.calls.readable import FEW_COUNT
from hive.errors import NotFound
from hive.graph.query import view
from hive.node.home import Home, initialise
from tests.support.api.work import WorkCounter, describe
from tests.support.node.node_world import living, run

COUNT = 4 * FEW_COUNT
NODE = "acme-1"
USERS = "acme/users"


@pytest.mark.virtual_time
def test_a_recall_in_one_namespace_finds_evidence_in_others_without_listing_all(tmp_path):
    initialise(tmp_path / "home")

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as one:

            async def write(name, text, *parents):
                made = await one.call("remember", text=text, namespace=name, parents=parents)
                return made["id"]

            for number in range(COUNT):
                await write(f"home/users/u{number}", "a note")
            source = await write("home/zsource", "the bridge is closed")
            claim = await write("home/users/u1", "take the ferry", source)
            reply = await write("home/zreplies", "the ferry is slow", claim)
            await one.call("forget", ids=[source])
            narrow = [{"prefix": "home/users/u1", "actions": ["recall"]}]
            await one.call("agent_issue", name="narrow", capabilities=narrow)
            await one.call("recall", text="ferry", prefix="home/users/u1")

            listed, namespaces = [], one.node.store.namespaces
            is_own_call = ContextVar("is_own_call", default=False)
            is_own_call.set(True)  # the node's background tasks list namespaces too

            def counted(*arguments):
                found = namespaces(*arguments)
                listed.extend(found if is_own_call.get() else ())
                return found

            one.node.store.namespaces = counted
            asked = {"text": "take the ferry", "prefix": "home/users/u1", "count": 1}
            (hit,) = (await one.call("recall", **asked, agent="narrow"))["hits"]
            assert set(listed) == {"home/users/u1"}
            assert not hit.get("cited_by")
            assert not hit.get("rests_on")
            (hit,) = (await one.call("recall", **asked))["hits"]
            assert len(listed) < COUNT
            assert [each["id"] for each in hit["cited_by"]] == [reply]
            assert [each["id"] for each in hit["rests_on"]] == [source]

    run(main)


async def fill_scopes(world, draw):
    """Memories and links that cite each other across scopes. Some scopes have their own rules."""

    def choice(options):
        return options[draw.below(len(options))]

    call, ids = partial(world.call, NODE), []
    places = [f"{USERS}/u{number}" for number in range(view.MANY_SPACE_COUNT + 10)]
    places += ["acme", USERS, f"{USERS}/u1/chat", f"{USERS}-old", "acme/pumps", "commons/notes"]
    for number, namespace in enumerate(places + [choice(places) for _ in range(60)]):
        memory = {
            "text": f"The user checked pump {number}",
            "key": choice([None, "state"]),
            "priority": choice([0, 0, 0, 3, 7]),
            "kind": choice(["", "", "message"]),
            "parents": draw.sample(ids, draw.below(2)),
        }
        ids.append((await call("remember", namespace=namespace, **memory))["id"])
        fact = {"subject": "user", "relation": "checked", "object": f"pump {number % 9}"}
        await call("link", namespace=namespace, **fact)
        if number % 7 == 0:
            await call("dispute", id=ids[-1], because="It was a valve")
        if number % 11 == 0:
            await call("forget", ids=[ids.pop()])
        if number == 40:
            await world.jump(days=1.5)
            await world.settle()
    forbidden = """rules = '''@id("no") forbid (principal, action, resource);'''"""
    for name, rules in (("u2", forbidden), ("u70", forbidden), ("u3", "retention_days = 1")):
        source = f'namespace = "{USERS}/{name}"\n{rules}'
        await call("policy_propose", source=source, approve=True, wait_s=60)
    for name, prefixes in (("users", [USERS]), ("some", places[:16])):
        grants = [{"prefix": prefix, "actions": ["recall"]} for prefix in prefixes]
        await call("agent_issue", name=name, capabilities=grants)
    await world.settle()
    return ids


def reads(ids):
    places = ({}, {"namespace": USERS}, {"namespace": USERS, "scope_id": "u1"})
    for place in (*places, {"project": "pumps"}):
        for count in (2, 30):
            yield "context", {"count": count, **place}
            yield "list", {"count": count, **place}
            yield "log", {"count": count, **place}
            yield "kg_links", {"count": count, **place}
        yield "list", {"count": 3, "offset": 20, "kinds": ["message"], **place}
        yield "kg_query", {"entity": "user", "count": 20, **place}
        yield "kg_query", {"entity": "pumps", **place}
        yield "kg_query", place
        yield "find_paths", {"source": "pump 1", "target": "pump 2", **place}
        yield "recall", {"text": "Which pump has the user checked?", **place}
    for id in ids:
        yield "lineage", {"id": id}
        yield "dependents", {"id": id}


@pytest.mark.integration
def test_reads_that_visit_few_namespaces_answer_as_if_they_had_listed_all(in_world, monkeypatch):
    async def two_pages(world, agent, operation, arguments):
        pages = []
        try:
            pages.append(await world.call(NODE, operation, agent, **arguments))
            if cursor := pages[0].get("cursor"):
                arguments = arguments | {"cursor": cursor}
                pages.append(await world.call(NODE, operation, agent, **arguments))
        except NotFound as error:
            return str(error)
        return [
            page | {"cursor": bool(page.get("cursor")), "freshness_age_ms": 0} for page in pages
        ]

    async def scenario(world):
        draw = world.stream("scopes")
        ids = draw.sample(await fill_scopes(world, draw), 6)
        answered = set()
        for agent in (None, "users", "some"):
            for operation, arguments in reads(ids):
                actual = await two_pages(world, agent, operation, arguments)
                with monkeypatch.context() as patch:
                    patch.setattr(readable, "FEW_COUNT", 1_000)
                    patch.setattr(view, "FEW_LANE_COUNT", 0)
                    patch.setattr(CallScope, "branches", lambda scope, prefix: [(prefix, ())])
                    expected = await two_pages(world, agent, operation, arguments)
                assert actual == expected, (agent, operation, arguments)
                if isinstance(actual, list) and len(actual) == 2:
                    answered.add(operation)
        assert answered >= {"list", "kg_links", "kg_query"}

    in_world(scenario, names=(NODE,))


@pytest.mark.integration
def test_context_costs_the_same_with_ten_times_the_scopes_and_sees_each_change(in_world):
    async def scenario(world):
        call, ids, work = partial(world.call, NODE), [], []
        for scope_count in (60, 600):
            while len(ids) < scope_count:
                made = await call("remember", text=f"Note {len(ids)}", scope_id=f"chat{len(ids)}")
                ids.append(made["id"])
            await call("context")
            await world.advance(10)  # the graph indexes plain memories in the background
            await call("context")
            with counter.counting() as counted:
                memories = (await call("context"))["memories"]
            assert [memory["id"] for memory in memories] == ids[:-51:-1]
            work.append(counted)
        assert work[1].total() < 1.2 * work[0].total(), describe(work[1] - work[0])

        urgent = await call("remember", text="Urgent", priority=9, scope_id="chat0")
        newest = await call("remember", text="Newest", scope_id="chat1")
        await call("forget", ids=ids[-2:])
        memories = (await call("context", count=3))["memories"]
        assert [memory["id"] for memory in memories] == [urgent["id"], newest["id"], ids[-3]]

    with WorkCounter().installed() as counter:
        in_world(scenario, names=(NODE,))
