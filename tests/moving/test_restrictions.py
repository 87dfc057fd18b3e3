"""What limits access still does after an organisation has moved."""

import json
from functools import partial

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from jwt.algorithms import ECAlgorithm

from hive.api.calls.admission import decide
from hive.errors import HiveError, NotPermitted, StateError
from hive.memory.deltas.delta import Kind
from hive.moving import copying, transfer
from hive.node import config
from hive.policy.decisions import DENY, Decision
from simulations.nodes import homes

BELL = ("bell-1", "bell-2")


@pytest.fixture
def run(in_world):
    return partial(in_world, names=("acme-1", *BELL), is_upgraded=False)


async def configure(world, node, **settings):
    await world.stop(node)
    config.amend(world.machines[node].home.config_file, **settings)
    await world.restart(node)


async def move_first_node(world):
    for name in ("acme-1", "bell-2"):
        await world.stop(name)
    await homes.found_and_move(world.machines["bell-1"])


async def follow(world):
    await homes.follow(*(world.machines[name] for name in BELL))


def test_a_following_node_keeps_its_interest_residency_and_screening(run):
    @run
    async def scenario(world):
        rules = {"residency": ("bell/open=local",), "refuse_credentials": ("commons",)}
        await configure(world, "bell-1", **rules)
        await configure(world, "bell-2", interest=("bell/open",), strict_interest=True, **rules)
        await world.call("bell-1", "remember", text="payroll figures", namespace="bell/hr")
        await world.call("bell-1", "remember", text="hello", namespace="commons")
        note = {"text": "menu", "namespace": "bell/open", "durability": "quorum:2"}
        id = (await world.call("bell-1", "remember", **note))["id"]
        await move_first_node(world)
        await follow(world)
        await world.advance(15)
        assert (await world.call("bell-2", "show", id=id))["residency"] == ["local"]
        assert world.files_containing("bell-2", "payroll figures") == []
        token = (await world.call("bell-1", "token_create"))["token"]
        with pytest.raises(NotPermitted):
            await world.call("bell-1", "remember", text=token, namespace="commons")


def test_a_move_leaves_out_the_queued_edits_of_a_forgotten_text(run):
    @run
    async def scenario(world):
        call = partial(world.call, "bell-2", queue=True)
        ids = [(await call("remember", text=x))["id"] for x in ("gate code", "menu")]
        await world.settle()
        world.partition("bell-2")
        await world.advance(60)
        for id in ids:
            assert (await call("update", id=id, tags=["edited"]))["queued"]
        await world.stop("bell-2")
        world.heal()
        await world.call("bell-1", "forget", ids=ids[:1])
        await move_first_node(world)
        await follow(world)
        await world.advance(15)
        listed = (await world.call("bell-1", "list"))["memories"]
        assert [(x["text"], x["tags"]) for x in listed] == [("menu", ["edited"])]
        assert not any(world.files_containing(node, "gate code") for node in BELL)


def test_a_move_applies_a_queued_forget_to_another_agents_queued_edit(in_world):
    async def scenario(world):
        call = partial(world.call, "bell-2", queue=True, namespace="bell/x", agent="other")
        await world.call("bell-2", "agent_issue", name="other")
        id = (await call("remember", text="gate code", key="k"))["id"]
        await world.settle()
        world.partition("bell-2")
        await world.advance(60)
        await world.call("bell-2", "update", id=id, tags=["edited"], queue=True)
        assert (await world.call("bell-2", "move_survey"))["namespaces"] == {"bell/x": 2}
        await call("forget", key="k", if_version=id)
        assert (await world.call("bell-2", "outbox_list"))["counts"] == {"queued": 2}
        assert (await world.call("bell-2", "move_survey"))["namespaces"] == {}

    in_world(scenario, names=BELL)


def test_a_move_whose_repeated_forgets_are_refused_copies_nothing(run, monkeypatch):
    @run
    async def scenario(world):
        def forbidding_forgets(call, kind, name):
            return Decision(DENY, "a rule") if kind == Kind.FORGET else decide(call, kind, name)

        await world.call("bell-1", "remember", text="kept")
        await world.call(
            "bell-1", "forget", ids=[(await world.call("bell-1", "remember", text="x"))["id"]]
        )
        monkeypatch.setattr(copying, "decide", forbidding_forgets)
        monkeypatch.delattr(copying.Copier, "run")
        with pytest.RaisesGroup(
            pytest.RaisesExc(NotPermitted, match="do not allow a move"),
            flatten_subgroups=True,
            allow_unwrapped=True,
        ):
            await move_first_node(world)


def test_a_revoked_workload_stays_out_when_its_rule_is_added_again(run):
    @run
    async def scenario(world):
        async def sign_in(subject):
            workloads = world.node("bell-1").workloads
            return await workloads.enrolment.agent_of(workloads.rules.all[0], subject)

        public = ec.derive_private_key(7, ec.SECP256R1()).public_key()
        key = ECAlgorithm.to_jwk(public, as_dict=True) | {"kid": "1", "use": "jwt-svid"}
        (world.machines["bell-1"].home.path / "keys.json").write_text(json.dumps({"keys": [key]}))
        rights = [{"prefix": "bell", "actions": ["recall"]}]
        rule = {"issuer": "spiffe://bell.example", "audiences": ["hive"], "keys": "keys.json"}
        rule |= {"name": "ci", "subject": "spiffe://bell.example/*", "capabilities": rights}
        await world.call("bell-1", "workload_add", **rule)
        agent = await sign_in("spiffe://bell.example/leaked")
        await world.call("bell-1", "revoke", name=agent.hex(), wait_s=1)
        await move_first_node(world)
        await world.call("bell-1", "workload_add", **rule)
        assert await sign_in("spiffe://bell.example/honest")
        with pytest.raises(NotPermitted, match="was revoked"):
            await sign_in("spiffe://bell.example/leaked")


def test_a_node_does_not_follow_without_the_revocations_until_its_operator_confirms(
    run, monkeypatch
):
    @run
    async def scenario(world):
        async def as_an_earlier_release(*_):
            return []

        with monkeypatch.context() as patch:
            patch.setattr(transfer, "carry_revocations", as_an_earlier_release)
            await move_first_node(world)
        with pytest.RaisesGroup(
            pytest.RaisesExc(StateError, match="has not sent"),
            flatten_subgroups=True,
            allow_unwrapped=True,
        ):
            await follow(world)
        await world.machines["bell-2"].call_stopped("confirm_revocations", None, {})
        await follow(world)
        assert world.node("bell-2").federation == world.node("bell-1").federation


def test_a_revoked_node_that_follows_brings_neither_its_tokens_nor_its_later_writes(run):
    @run
    async def scenario(world):
        token = (await world.call("bell-2", "token_create"))["token"]
        kept = (await world.call("bell-2", "remember", text="kept", durability="quorum:2"))["id"]
        world.partition("bell-2")
        await world.call("bell-2", "remember", text="by the thief")
        await world.call("bell-2", "forget", ids=[kept])
        await world.stop("bell-2")
        await world.revoke_node("bell-2")
        world.heal()
        await move_first_node(world)
        await follow(world)
        await world.advance(15)
        for node in BELL:
            assert [x["text"] for x in (await world.call(node, "list"))["memories"]] == ["kept"]
        assert world.files_containing("bell-2", "by the thief") == ["revoked-writes.jsonl"]
        with pytest.raises(HiveError, match="unknown or revoked"):
            world.machines["bell-2"].api.identify(token, None)

        async def is_certified():
            for name in BELL:
                await world.call(name, "compact")
            made = await world.call("bell-1", "subject_certificate", case=case)
            return made["certificate"]["is_complete"]

        await world.call("bell-1", "remember", text="about the thief", durability="quorum:2")
        case = (await world.call("bell-1", "subject_erase", term="thief"))["case"]
        await world.advance(5)
        assert not await is_certified()
        world.machines["bell-2"].home.revoked_writes.unlink()
        assert await is_certified()
        assert world.files_containing("bell-2", "by the thief") == []
