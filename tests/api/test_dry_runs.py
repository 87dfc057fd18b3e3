"""Every operation that has a dry run gives the outcome of its real call, and changes nothing."""

from functools import partial

import pytest

from hive.api.registry import operations
from hive.errors import HiveError, Refused
from hive.protocol.refusals import APPROVAL_REQUIRED
from tests.support.api import valid_calls
from tests.support.api.valid_calls import NAMES, NODE, VALID_CALLS
from tests.support.cli.shell import Laptop

pytestmark = pytest.mark.integration

RULE = '@id("hold") forbid (principal, action, resource) when { action != Hive::Action::"recall" };'
FORBIDDING = f"rules = '''{RULE}'''"
APPROVING = '[approval]\napprovers = ["acme"]\nthreshold = 1\nactions = ["write", "forget"]'
WRITING = (
    "forget",
    "forget_matching",
    "link_many",
    "subject_erase",
    "cut_off_restore",
    "cut_off_drop",
)
"""The operations whose effect is a write, which a policy can refuse."""


def has_dry_run(operation):
    return any(parameter.name == "dry_run" for parameter in operation.parameters)


async def outcome(samples, request, *, dry_run):
    """A refusal, "approval" or "done"."""
    arguments = request.arguments | {"dry_run": dry_run}
    try:
        result = await samples.send(request._replace(arguments=arguments))
    except HiveError as error:
        is_held = isinstance(error, Refused) and error.reason == APPROVAL_REQUIRED.code
        return "approval" if is_held else f"{type(error).__name__}: {error}"
    if result.get("problems"):
        return f"problems: {result['problems']}"
    is_held = any(row.get("outcome") == "awaiting_approval" for row in result.get("entries", ()))
    is_held |= any("approval" in row["reason"] for row in _skipped_entries(result))
    return "approval" if is_held else "done"


def _skipped_entries(result):
    return result["skipped"] if isinstance(result.get("skipped"), list) else []


async def compared(samples, request):
    """The real call's outcome, which the dry run before it must have had too."""
    await samples.world.settle()
    store = samples.world.node(request.node).store
    written = ("acme/users", "commons")
    before = [store.replica_digest(store.namespaces(prefix)) for prefix in written]
    preview = await outcome(samples, request, dry_run=True)
    assert [store.replica_digest(store.namespaces(prefix)) for prefix in written] == before
    real = await outcome(samples, request, dry_run=False)
    assert preview == real, request.operation
    return real


def test_every_dry_run_has_the_outcome_of_its_real_call(in_world):
    names = [name for name in VALID_CALLS if has_dry_run(operations()[name])]
    assert {name for name, found in operations().items() if has_dry_run(found)} == set(names)
    names.remove("org_leave")  # it would end the member that `org_expel` needs

    async def scenario(world):
        samples = await valid_calls.furnish(world)
        for name in names:
            assert await compared(samples, await valid_calls.prepare(samples, name)) == "done"

    async def leaving(world):
        samples = await valid_calls.furnish(world)
        request = await valid_calls.prepare(samples, "org_leave")
        assert await compared(samples, request._replace(node=NODE)) != "done"  # it has the root
        assert await compared(samples, request) == "done"

    in_world(scenario, names=NAMES)
    in_world(leaving, names=NAMES)


@pytest.mark.parametrize("policy", [FORBIDDING, APPROVING], ids=["forbidding", "approving"])
def test_a_dry_run_meets_the_policy_of_its_real_call(in_world, policy):
    async def scenario(world):
        samples = await valid_calls.furnish(world)
        requests = [await valid_calls.prepare(samples, name) for name in WRITING]
        by_key = {"key": "sample", **valid_calls.HERE}
        requests.append(valid_calls.Request("forget", by_key))
        source = f'namespace = "{valid_calls.BASE}"\n{policy}'
        await samples.call("policy_propose", source=source, approve=True, wait_s=60)
        for request in requests:
            real = await compared(samples, request)
            assert real == "approval" if policy == APPROVING else "hold" in real, real

    in_world(scenario, names=NAMES)


def test_a_dry_run_fails_in_an_outage_unless_the_write_is_queued(in_world):
    async def scenario(world):
        call = partial(world.call, "bell-1")
        id = (await call("remember", text="Erika Beispiel", namespace="commons"))["id"]
        await world.settle()
        world.partition("bell-1")
        await world.advance(120)  # the node is no longer fresh
        for dry_run in (True, False):
            with pytest.raises(Refused) as raised:
                await call("forget", ids=[id], queue=False, dry_run=dry_run)
            assert raised.value.is_retryable
        with pytest.raises(Refused):
            await call("destination", namespace="commons", kinds=["memory"])
        assert (await call("subject_erase", term="Erika Beispiel", dry_run=True))["problems"]
        for option in ({"queue": True}, {"queue": False, "allow_blocked": True}):
            assert (await call("forget", ids=[id], dry_run=True, **option))["targets"]

    in_world(scenario)


def test_a_command_shows_its_plan_and_exits_like_a_call_that_needs_approval(served, tmp_path):
    laptop, place = Laptop(served.home), ("-n", "home/hold")
    laptop.ask("remember", "The signed contract", "--tag", "signed", *place)
    policy = f'namespace = "home/hold"\n{APPROVING}'.replace("acme", "home")
    served.operator.policy_propose(source=policy, approve=True, wait_s=60)
    (rows := tmp_path / "rows.csv").write_text("id,text\nfan,The signed order\n")
    for words in (("forget", "--tag", "signed", "--yes"), ("import", str(rows))):
        pending = served.operator.policy_pending()
        dry = laptop.type(*words, *place, "--dry-run")
        assert "The signed" in dry.stdout
        assert served.operator.policy_pending() == pending
        assert dry.exit_code == laptop.type(*words, *place).exit_code != 0
        assert served.operator.policy_pending() != pending
