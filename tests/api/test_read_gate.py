"""What changes while an answer is being prepared still applies to that answer."""

import base64
import json
from contextlib import suppress
from functools import partial
from unittest.mock import patch

import pytest
import trio

from hive.api import service
from hive.api.admin.own_entries import read_own_entries
from hive.api.calls.call import Call
from hive.api.change_stream import ChangeStream
from hive.api.read_gate import ATTEMPT_COUNT, NAMES_LEFT_OUT
from hive.errors import ConfigError, HiveError, NotFound, Refused, ResourceError, Unauthenticated
from simulations.nodes import homes
from simulations.nodes.retirements.templates import set_policy
from tests.node.storage.helpers import ACME, BELL, has_text, until

SHARED = "commons/people"
SECRET = "Linz"
DORA = "Dora Vogel"
READER = "reader"
FORBID_READS = """rules = '''
@id("closed")
forbid (principal, action == Hive::Action::"recall", resource);
'''"""
SEARCHES = {
    "recall": {"text": DORA},
    "search": {"text": DORA},
    "context": {"topic": DORA},
    "list": {},
    "log": {},
    "changes": {"from_start": True},
    "kg_query": {"entity": DORA},
    "kg_match": {"match": ["?who in ?town"]},
    "key_prefixes": {},
    "get_many": {"keys": [f"{SECRET}/home"]},
    "forget": {"key": f"{SECRET}/home", "dry_run": True},
}
LOOKUPS = ["get", "history", "show", "lineage_bundle"]
EXPORTS = {"bundle": {"namespace": SHARED}, "subject_export": {"term": DORA}}


@pytest.fixture
def meanwhile(monkeypatch):
    """`meanwhile[operation]` lists actions. Each attempt runs one, after its handler has ended."""
    actions = {}
    conclude = service.conclude_write

    async def delayed(call, operation, result):
        if actions.get(operation.name):
            async with trio.open_nursery() as nursery:  # another task, as another client has
                with service.turns.waiting():
                    done = trio.Event()
                    nursery.start_soon(run, actions[operation.name].pop(0), done)
                    await done.wait()
        return await conclude(call, operation, result)

    async def run(action, done):
        await action()
        done.set()

    monkeypatch.setattr(service, "conclude_write", delayed)
    return actions


async def new_reader(world, name=READER):
    await world.call(ACME, "agent_issue", name=name)
    return (await world.machines[ACME].call("token_create", None, {"agent": name}))["token"]


async def remember(world, text, node=ACME, namespace=SHARED, **arguments):
    return (await world.call(node, "remember", text=text, namespace=namespace, **arguments))["id"]


async def write_secrets(world, **writer):
    memory = await remember(world, f"{DORA} lives in {SECRET}", key=f"{SECRET}/home", **writer)
    link = {"subject": DORA, "relation": "in", "object": SECRET, "namespace": SHARED}
    return [memory, (await world.call(ACME, "link", **link, **writer))["id"]]


async def shown(world, name, id, **caller):
    """The whole answer, or the error, as text."""
    arguments = {"id": id} if name in LOOKUPS else EXPORTS.get(name)
    arguments = arguments or {"namespace": SHARED, **SEARCHES[name]}
    try:
        answer = await world.call(ACME, name, **arguments, **caller)
    except NotFound:
        return ""
    return str(base64.b64decode(answer.pop("bundle", ""))) + json.dumps(answer)


def test_an_agent_that_is_revoked_while_its_recall_waits_gets_nothing(in_world):
    async def scenario(world):
        token = await new_reader(world)
        await write_secrets(world)
        vectoriser = world.node(ACME).storage.vectoriser
        prepare = vectoriser.prepare
        revoked = trio.Event()

        async def slow_model(query):
            with service.turns.waiting():
                await revoked.wait()
            return await prepare(query)

        async def recall():
            with pytest.raises(Refused, match="revoked"):
                await world.call(ACME, "recall", bearer=token, text=DORA)

        vectoriser.prepare = slow_model
        async with trio.open_nursery() as nursery:
            nursery.start_soon(recall)
            await world.advance(1)
            await world.revoke_agent(ACME, READER)
            revoked.set()

    in_world(scenario, names=(ACME,))


@pytest.mark.integration
@pytest.mark.parametrize("ended", ["agent", "token"])
def test_no_read_answers_a_caller_that_was_revoked_meanwhile(in_world, meanwhile, ended):
    async def scenario(world):
        for number, name in enumerate([*SEARCHES, *LOOKUPS]):
            agent = f"{READER}-{number}"
            token = await new_reader(world, agent)
            id, _ = await write_secrets(world, bearer=token)
            assert SECRET in await shown(world, name, id, bearer=token)

            async def revoke(agent=agent, token=token):
                if ended == "agent":
                    return await world.revoke_agent(ACME, agent)
                return await world.call(ACME, "token_revoke", id=token)

            meanwhile[name] = [revoke]
            with pytest.raises(Refused if ended == "agent" else Unauthenticated):
                await shown(world, name, id, bearer=token)
            await world.call(ACME, "forget", ids=[id])

    in_world(scenario, names=(ACME,))


@pytest.mark.integration
@pytest.mark.parametrize("how", ["forgotten", "hidden"])
def test_no_read_shows_a_text_that_was_forgotten_meanwhile(in_world, meanwhile, how):
    async def scenario(world):
        hidden = world.node(ACME).peer.core.hidden
        await remember(world, f"{DORA} keeps bees")
        for name in (*SEARCHES, *LOOKUPS, *EXPORTS):
            ids = await write_secrets(world)
            assert SECRET in await shown(world, name, ids[0]), name

            async def forget(ids=ids):
                await world.call(ACME, "forget", ids=ids)

            async def hide(ids=ids):
                for id in ids:
                    hidden.add(bytes.fromhex(id))

            meanwhile[name] = [forget if how == "forgotten" else hide]
            assert SECRET not in await shown(world, name, ids[0]), name
            assert not meanwhile[name]
            await forget()

    in_world(scenario, names=(ACME,))


@pytest.mark.integration
@pytest.mark.parametrize("name", ["recall", "changes", "get"])
def test_a_policy_that_starts_during_a_read_applies_to_it(in_world, meanwhile, name):
    async def scenario(world):
        token = await new_reader(world)
        await remember(world, f"{DORA} keeps bees", namespace="acme/other")
        id = await remember(world, f"{DORA} left Graz", namespace="acme/people")
        arguments = {"id": id} if name == "get" else SEARCHES[name]
        meanwhile[name] = [lambda: set_policy(world, "acme/people", FORBID_READS)]
        answer = ""
        with suppress(NotFound):
            answer = json.dumps(await world.call(ACME, name, bearer=token, **arguments))
        assert "Graz" not in answer
        assert ("bees" in answer) == (name != "get")

    in_world(scenario, names=(ACME,))


def test_a_stream_of_forgets_does_not_starve_a_reader(in_world, meanwhile):
    async def scenario(world):
        kept = await remember(world, "Pump seven leaks")
        for name, arguments in (("list", {}), ("bundle", {"namespace": SHARED})):
            ids = [await remember(world, f"{SECRET} {n}") for n in range(ATTEMPT_COUNT)]
            meanwhile[name] = [lambda id=id: world.call(ACME, "forget", ids=[id]) for id in ids]
            if name == "list":
                assert [x["id"] for x in (await world.call(ACME, name))["memories"]] == [kept]
                continue
            with pytest.raises(ResourceError) as raised:  # a signed bundle cannot be edited
                await world.call(ACME, name, **arguments)
            assert raised.value.is_retryable

    in_world(scenario, names=(ACME,))


async def forget_in_every_attempt(world, meanwhile, name, ids):
    """Each attempt of the next call sees a forget. The last one erases `ids`."""
    others = [[await remember(world, f"Note {n}")] for n in range(ATTEMPT_COUNT - 1)]
    meanwhile[name] = [partial(world.call, ACME, "forget", ids=x) for x in (*others, ids)]


@pytest.mark.integration
@pytest.mark.parametrize("arguments", [{"entity": "Vogel"}, {"entity": DORA, "relation": "x"}, {}])
def test_the_last_attempt_names_nothing_that_was_just_forgotten(in_world, meanwhile, arguments):
    async def scenario(world):
        link = {"subject": f"Vogel {SECRET}", "relation": f"near {SECRET}", "object": DORA}
        id = (await world.call(ACME, "link", **link, namespace=SHARED))["id"]
        assert SECRET in json.dumps(await world.call(ACME, "kg_query", **arguments))
        await forget_in_every_attempt(world, meanwhile, "kg_query", [id])
        answer = await world.call(ACME, "kg_query", **arguments)
        assert not meanwhile["kg_query"]
        assert SECRET not in json.dumps(answer)
        assert answer["warnings"] == [NAMES_LEFT_OUT]

    in_world(scenario, names=(ACME,))


def test_the_last_attempt_drops_only_the_key_prefix_that_was_forgotten(in_world, meanwhile):
    async def scenario(world):
        await remember(world, "Pump seven leaks", key="pumps/seven")
        id = await remember(world, DORA, key=f"{SECRET}/home")
        await forget_in_every_attempt(world, meanwhile, "key_prefixes", [id])
        assert await world.call(ACME, "key_prefixes", namespace=SHARED) == {"prefixes": ["pumps/"]}
        assert not meanwhile["key_prefixes"]

    in_world(scenario, names=(ACME,))


def test_the_last_attempt_keeps_a_link_without_its_forgotten_canonical_name(in_world, meanwhile):
    async def scenario(world):
        here = {"namespace": SHARED}
        named = await world.call(ACME, "entity_register", name=SECRET, aliases=["home"], **here)
        await world.call(ACME, "link", subject=DORA, relation="in", object="home", **here)
        meanwhile["kg_links"] = [partial(world.call, ACME, "forget", ids=[named["id"]])]
        with patch.object(service, "ATTEMPT_COUNT", 1):
            (link,) = (await world.call(ACME, "kg_links"))["links"]
        assert (link["object"], link["object_entity"]) == ("home", "")

    in_world(scenario, names=(ACME,))


def test_an_error_does_not_name_an_entity_that_was_forgotten_meanwhile(in_world):
    async def scenario(world):
        register = partial(world.call, ACME, "entity_register", aliases=["home"], namespace=SHARED)
        id = bytes.fromhex((await register(name=SECRET))["id"])
        with pytest.raises(ConfigError, match=SECRET):
            await register(name="Graz")
        graph = world.node(ACME).graph
        read = graph.read_always

        async def slow_read(*arguments, **options):
            try:
                return await read(*arguments, **options)
            finally:
                world.node(ACME).peer.core.hidden.add(id)

        with patch.object(graph, "read_always", slow_read), pytest.raises(ResourceError) as raised:
            await register(name="Graz")
        assert raised.value.is_retryable
        assert SECRET not in str(raised.value)

    in_world(scenario, names=(ACME,))


def test_an_unrelated_forget_does_not_repeat_a_read(in_world, meanwhile):
    async def scenario(world):
        kept = await remember(world, "Pump seven leaks")
        others = [await remember(world, text) for text in ("one", "two")]
        meanwhile["get"] = [lambda id=id: world.call(ACME, "forget", ids=[id]) for id in others]
        assert (await world.call(ACME, "get", id=kept))["id"] == kept
        assert len(meanwhile["get"]) == 1

    in_world(scenario, names=(ACME,))


def test_a_forget_is_acknowledged_without_its_text_to_a_revoked_caller(in_world, meanwhile):
    async def scenario(world):
        token = await new_reader(world)
        id = await remember(world, f"{DORA} lives in {SECRET}", key="home", bearer=token)
        meanwhile["forget"] = [lambda: world.call(ACME, "token_revoke", id=token)]
        answer = await world.call(ACME, "forget", bearer=token, key="home", namespace=SHARED)
        assert [target["id"] for target in answer["targets"]] == [id]
        assert answer["forgets"]
        assert SECRET not in json.dumps(answer)

    in_world(scenario, names=(ACME,))


def test_an_error_is_withheld_from_a_caller_that_was_revoked_meanwhile(in_world):
    async def scenario(world):
        token = await new_reader(world)
        lives = world.node(ACME).lives
        keyed = lives.keyed

        async def slow_index(*arguments, **options):
            await world.call(ACME, "token_revoke", id=token)
            return await keyed(*arguments, **options)

        lives.keyed = slow_index
        with pytest.raises(Unauthenticated):
            await world.call(ACME, "get", bearer=token, key="absent", namespace=SHARED)

    in_world(scenario, names=(ACME,))


def test_a_stream_sends_no_text_that_was_forgotten_while_its_page_was_read(in_world):
    async def scenario(world):
        pages = []

        async def follow(api):
            stream, _ = await ChangeStream.open(api, {"prefix": SHARED}, service.OPERATOR)
            id = await remember(world, SECRET, key=SECRET)
            epochs = api.node.storage.row_epochs
            epoch_of = epochs.epoch_of

            async def slow_cursor(row):
                epochs.epoch_of = epoch_of
                await world.call(ACME, "forget", ids=[id])
                return await epoch_of(row)

            async def send(page):
                pages.append(page)

            epochs.epoch_of = slow_cursor
            with trio.move_on_after(2):
                await stream.follow(send)

        await world.machines[ACME].serve("changes", follow)
        changes = [change for page in pages for change in page["changes"]]
        assert [(x["kind"], x["state"]) for x in changes] == [
            ("memory", "forgotten"),
            ("forget", "live"),
        ]
        assert SECRET not in json.dumps(pages)

    in_world(scenario, names=(ACME,))


@pytest.mark.integration
def test_the_read_log_does_not_list_what_the_gate_withheld(in_world):
    async def scenario(world):
        await set_policy(world, "acme/people", "audit_reads = true")
        token = await new_reader(world)
        id = await remember(world, SECRET, namespace="acme/people")
        lives = world.node(ACME).lives
        life_of = lives.of

        async def slow_index(*arguments, **options):
            lives.of = life_of
            await world.revoke_agent(ACME, READER)
            return await life_of(*arguments, **options)

        lives.of = slow_index
        with pytest.raises(HiveError):
            await world.call(ACME, "get", bearer=token, id=id)
        entries = (await world.call(ACME, "audit_reads", id=id))["reads"]
        assert [x["outcome"] for x in entries if x["agent_name"] == READER] == ["denied"]

    in_world(scenario, names=(ACME,))


@pytest.mark.integration
def test_a_new_backup_lacks_hidden_text_which_a_restored_node_can_fetch(in_world):
    async def scenario(world):
        items = [{"text": f"{DORA} lives in {SECRET}"}, {"text": "Pump seven leaks"}]
        id, _ = (await world.call(BELL, "remember_many", namespace=SHARED, items=items))["ids"]
        await until(world, lambda: has_text(world, id))
        machine = world.machines[ACME]
        world.node(ACME).peer.core.hidden.add(bytes.fromhex(id))
        await homes.back_up(machine)
        files = [x for x in (homes.backup_folder(machine) / "data").rglob("*") if x.is_file()]
        stored = b"".join(file.read_bytes() for file in files)
        assert b"Pump seven" in stored
        assert SECRET.encode() not in stored

        await homes.restore_original(machine)
        await world.restart(ACME)
        await until(world, lambda: has_text(world, id), 120)

    in_world(scenario, names=(ACME, BELL))


def test_a_lineage_bundle_reports_that_a_hidden_ancestor_is_unavailable(in_world):
    async def scenario(world):
        parent = (await world.call(ACME, "remember", text=SECRET))["id"]
        child = (await world.call(ACME, "remember", text=DORA, parents=[parent]))["id"]
        world.node(ACME).peer.core.hidden.add(bytes.fromhex(parent))
        made = await world.call(ACME, "lineage_bundle", id=child)
        assert SECRET.encode() not in base64.b64decode(made["bundle"])
        assert made["unavailable"] == [parent]

    in_world(scenario, names=(ACME,))


def test_a_move_leaves_a_hidden_memory_behind(in_world):
    async def scenario(world):
        id = bytes.fromhex(await remember(world, SECRET))
        node = world.node(ACME)
        call = Call(node, node.api_state.calls, service.OPERATOR, None, read_only=True)
        assert (await read_own_entries(call)).erased == set()
        node.peer.core.hidden.add(id)
        assert (await read_own_entries(call)).erased == {id}

    in_world(scenario, names=(ACME,))
