"""No operation escapes the scope, the durability class, the policy or the read log.

The requests are generated from the registry and run on whole nodes. Each test also plants an
operation that escapes its rule, and expects to find exactly that one.
"""

from contextlib import suppress
from itertools import count, product

import pytest

from hive.api import registry
from hive.api.calls.call import Call
from hive.api.calls.drafts import memory_draft
from hive.api.calls.operation import DECLARED, Operation
from hive.errors import ConfigError, HiveError
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.expiry import expires_at_ms
from hive.node.presentation.views import View, text_of
from hive.protocol.commands import Author
from hive.trust.capability import RECALL
from tests.support.node.guarded import BASE, NAMES, NODE, forbid, set_policy

SECRET = "zqsecret"
"""In everything that is stored, and in no request."""
USERS = count()
VALUES = {
    **dict.fromkeys(("name", "alias", "entity", "subject", "source"), "patient"),
    **dict.fromkeys(("text", "term", "because", "relation", "object", "target", "into"), "ward"),
    "items": [{"text": "ward"}],
    "links": [{"subject": "a", "relation": "in", "object": "b"}],
    "entities": [{"name": "a"}],
}
"""Values for required arguments, by name."""
EDITS = {
    "import_updates": lambda id: [{"id": id, "text": "ward"}],
    "import_invalidations": lambda id: [{"id": id}],
}
"""The `items` of the operations whose items name a memory."""
OPTIONS = (
    {"reach": "federation"},
    {"once": True},
    {"from_start": True},
    {"tags": ["new"], "if_current": False},
    {"name": "other", "aliases": ["patient"]},
    {"name": "other", "aliases": ["another"]},
    {"ttl_s": 3_600},
)
"""Each is tried on every operation that accepts it."""


@pytest.fixture
def plant(monkeypatch):
    def add(handler, **options):
        monkeypatch.setitem(DECLARED, "planted", Operation("planted", handler, True, **options))

    return add


def shapes(wanted):
    """Each wanted operation with each combination of an option and a way to name a memory."""
    for operation in filter(wanted, registry.operations().values()):
        fields = operation.request_schema["properties"].keys()
        selectors = [None, *(x for x in ("id", "ids", "key") if x in fields)]
        options = [{}, *(each for each in OPTIONS if each.keys() <= fields)]
        for selector, option in product(selectors, options):
            if selector not in operation.request_schema["required"]:
                yield operation, selector, option


def request(operation, selector, option, id, user=None):
    schema, values = operation.request_schema, VALUES | {"id": id, "ids": [id], "key": "k"}
    values["items"] = EDITS.get(operation.name, lambda id: VALUES["items"])(id)
    names = filter(None, (*schema["required"], selector))
    found = {name: values.get(name, BASE) for name in names} | option
    if user and "scope_id" in schema["properties"]:
        found |= {"namespace": BASE, "scope_id": user}
    return found


async def attempt(world, operation, arguments, agent=None):
    """The result, or else the text of the error."""
    try:
        return await world.call(NODE, operation.name, agent, **arguments)
    except HiveError as error:
        return f"{error} {error.hint}"


async def new_user(world, parents=(), *, with_links=False):
    """Fills a new scope. Returns the id of its memory, and the scope id."""
    place = {"namespace": BASE, "scope_id": f"user{next(USERS)}"}
    text = f"ward {SECRET}"
    made = await world.call(NODE, "remember", text=text, key="k", parents=parents, **place)
    await world.call(NODE, "entity_register", name=SECRET, aliases=["patient"], **place)
    for object in ("ward", SECRET) if with_links else ():
        await world.call(NODE, "link", subject="patient", relation="in", object=object, **place)
    return made["id"], place["scope_id"]


async def written_by(world, operation, arguments):
    """The outcome of a call, and the headers of what it stored."""
    store = world.node(NODE).store
    before = store.last_row()
    outcome = await attempt(world, operation, arguments)
    return outcome, [each.delta.header for each in store.rows_after(before, 99)]


async def writes(world):
    """Runs every request of an agent in a new scope, and returns those that stored something."""
    found, user = [], await new_user(world)
    for operation, *shape in shapes(lambda each: each.agents and not each.read_only):
        arguments = request(operation, *shape, *user)
        outcome, headers = await written_by(world, operation, arguments)
        if headers:
            found.append((operation, arguments, outcome, headers))
            user = await new_user(world)
    return found


def assert_all_writes_ran(found):
    declared = {name for name, each in DECLARED.items() if each.is_write}
    assert declared <= {each[0].name for each in found}, "extend VALUES or OPTIONS"


async def reads_the_store(call: Call, id: str, namespace: str = "") -> View:
    text = text_of(call.node.store.delta(bytes.fromhex(id)).delta)
    raise ConfigError(f"unexpected {text}")


async def writes_to_the_peer(call: Call, namespace: str = "") -> View:
    draft = memory_draft(Content("planted", expires_at_ms=call.now_ms + 10**6))
    await call.node.driver.ask(Author(call.agent, namespace, (draft,)))
    return {}


async def remembers_its_answer(call: Call, namespace: str = "") -> View:
    with suppress(HiveError):
        await call.write(namespace, [memory_draft(Content("planted"))])
    return {"id": call.node.store.heads(namespace)[0].delta.hex()}


def test_no_operation_reads_or_changes_another_scope(in_world, plant):
    async def scenario(world):
        bob, escaped = {"namespace": BASE, "scope_id": "bob"}, set()
        own = (await world.call(NODE, "remember", text="ward", **bob))["id"]
        await world.call(NODE, "link", subject="patient", relation="in", object="ward", **bob)
        other, _ = await new_user(world, [own], with_links=True)
        reads_first = sorted(
            shapes(lambda x: x.agents), key=lambda x: (x[0].destructive, not x[0].read_only)
        )
        for (operation, *shape), id in product(reads_first, (other, own)):
            arguments = request(operation, *shape, id, "bob")
            outcome, headers = await written_by(world, operation, arguments)
            if SECRET in str(outcome) or any(x.namespace != f"{BASE}/bob" for x in headers):
                escaped.add(operation.name)
        return escaped

    plant(reads_the_store, read_only=True, needs=RECALL)
    assert in_world(scenario, names=NAMES) == {"planted"}


def test_no_write_or_retry_is_acknowledged_without_receipts(in_world, plant):
    async def scenario(world):
        await set_policy(world, 'durability = "quorum:2"')
        assert_all_writes_ran(found := await writes(world))
        return [
            (operation.name, outcome)
            for operation, arguments, first, _ in found
            for outcome in (first, await attempt(world, operation, arguments))
        ]

    plant(writes_to_the_peer)
    outcomes = in_world(scenario, names=NAMES)
    assert {n for n, x in outcomes if isinstance(x, dict) and "durability" not in x} == {"planted"}


def test_no_retry_is_acknowledged_against_the_policy(in_world, plant):
    async def scenario(world):
        escaped = set()
        assert_all_writes_ran(found := await writes(world))
        await set_policy(world, forbid("write", "forget"))
        for operation, arguments, _, _ in found:
            outcome, headers = await written_by(world, operation, arguments)
            ids = map(outcome.get, ("id", "ids", "forgets")) if isinstance(outcome, dict) else ()
            if headers or any(ids):
                escaped.add(operation.name)
        return escaped

    plant(remembers_its_answer)
    assert in_world(scenario, names=NAMES) == {"planted"}


def test_no_operation_forgets_or_sets_an_expiry_against_the_policy(in_world, plant):
    async def scenario(world):
        await set_policy(world, forbid("forget"))
        return {
            operation.name
            for operation, _, _, headers in await writes(world)
            if operation.destructive or any(map(expires_at_ms, headers))
        }

    plant(writes_to_the_peer)
    assert in_world(scenario, names=NAMES) == {"planted"}


def is_harmless(operation):
    """Leaves out the operator's operations that would change the federation."""
    return operation.agents or operation.read_only or is_previewed(operation)


def is_previewed(operation):
    return "dry_run" in operation.request_schema["properties"]


def test_no_answer_error_or_denial_is_missing_from_the_read_log(in_world, plant):
    async def scenario(world):
        async def logged(operation, arguments, agent=None):
            await world.advance(0.002)
            since = world.now_ms
            outcome = await attempt(world, operation, arguments, agent)
            reads = (await world.call(NODE, "audit_log", count=4))["reads"]
            return SECRET in str(outcome), {x["outcome"] for x in reads if x["at_ms"] >= since}

        id, user = await new_user(world)
        fact = {"subject": "patient", "relation": "in", "namespace": "acme/beds"}
        for object in ("ward", "hall"):  # not audited, but shown with an audited name
            await world.call(NODE, "link", object=object, **fact)
        grants = [{"prefix": "acme/billing", "actions": ["recall", "forget_own"]}]
        await world.call(NODE, "agent_issue", name="clerk", capabilities=grants)
        await set_policy(world, "audit_reads = true")
        disclosing, escaped = set(), set()
        changes_last = sorted(
            shapes(is_harmless), key=lambda x: not (x[0].read_only or is_previewed(x[0]))
        )
        for operation, selector, option in changes_last:
            preview = {"dry_run": True} if is_previewed(operation) else {}
            if operation.is_write and not preview:
                id, user = await new_user(world)
            for scope in (None, user) if operation.agents else (None,):
                arguments = request(operation, selector, option | preview, id, scope)
                is_disclosed, outcomes = await logged(operation, arguments)
                if not is_disclosed:
                    continue
                disclosing.add(operation.name)
                if "read" not in outcomes:
                    escaped.add((operation.name, "read"))
                if scope and await logged(operation, arguments, "clerk") != (False, {"denied"}):
                    escaped.add((operation.name, "denied"))
        assert disclosing >= {"get", "forget", "kg_links", "find_paths", "entity_register"}
        return escaped

    plant(reads_the_store, read_only=True, needs=RECALL)
    assert in_world(scenario, names=NAMES) == {("planted", "read"), ("planted", "denied")}
