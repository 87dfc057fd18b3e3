import json

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from jwt.algorithms import ECAlgorithm

from hive.errors import HiveError, NotPermitted, StateError
from hive.moving import revocations, transfer
from hive.node.standbys.kinds.moved_agents import MissedRevocations, offer_revocation
from tests.moving.helpers import BELL, follow, move_first_node
from tests.support.node.shared_agents_world import token_of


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


@pytest.mark.parametrize("is_default", [False, True])
def test_a_follower_ends_an_agent_whose_revocation_the_first_node_missed(run, is_default):
    @run
    async def scenario(world):
        """The writer bell-2 moves first, and the issuer follows it."""
        default = world.node("bell-2").settings.agent
        agent = default if is_default else "clerk"
        tokens = {}
        for name in ("clerk", "scribe"):
            await world.call("bell-2", "agent_issue", name=name)
        for name in ("clerk", "scribe", default):
            tokens[name] = await token_of(world, "bell-2", name)
        await world.call("bell-2", "remember", text="kept", agent=agent, durability="quorum:2")
        revoked = world.node("bell-2").agents.find(agent).hex()
        await world.settle()
        await world.stop("bell-2")
        await world.revoke_agent("bell-2", revoked)
        world.swap_names(*BELL)
        await move_first_node(world)
        await world.call("bell-1", "list", bearer=tokens[agent])
        await follow(world)
        await world.advance(15)
        with pytest.raises(HiveError, match="revoked"):
            await world.call("bell-1", "list", bearer=tokens.pop(agent))
        for token in tokens.values():
            assert (await world.call("bell-1", "list", bearer=token))["memories"]
        await world.call("bell-1", "remember", text="the default agent still writes")


def test_a_writer_of_the_new_federation_cannot_make_up_a_missed_revocation(run):
    @run
    async def scenario(world):
        await world.call("bell-1", "agent_issue", name="clerk")
        token = await token_of(world, "bell-1", "clerk")
        old = world.node("bell-1").agents.find("clerk")
        await move_first_node(world)
        await follow(world)
        writer = world.node("bell-2")
        forged = writer.trust.signed(
            await revocations._sign(writer, old, 0, "retired", world.now_ms)
        )
        write = offer_revocation(forged)
        writer.store.apply([write])
        writer.standbys.digests.changed(MissedRevocations.name, [write.name.encode()])
        await world.advance(15)
        assert world.node("bell-1").trust.signed(forged.id)
        await world.call("bell-1", "list", bearer=token)
