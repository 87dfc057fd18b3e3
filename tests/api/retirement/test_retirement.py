"""`retire`, and `revoke` with the reason `retired`, on whole nodes."""

import base64
from contextlib import suppress
from dataclasses import replace

import pytest
import trio

from hive.errors import ConfigError, HiveError, NotFound, StateError, Unauthenticated
from hive.node.monitoring.currency import is_ready_for_reads
from hive.node.retirement.keys import held_keys
from hive.node.retirement.messages import Action, KeyTransfer, Progress, Step, WantRows
from hive.wire.ids import digest
from simulations.nodes import homes, operators
from simulations.nodes.pools.templates import POOL, await_ready, form_pool, primary_of
from simulations.nodes.retirements.templates import set_policy, share_root_and_votes
from tests.support.ssh_agents import ssh_agent

pytestmark = pytest.mark.integration

FIRST, STANDBY, WRITER = NAMES = ("acme-1", "acme-2", "acme-3")


async def with_standby(world):
    await operators.promote(world.machines[FIRST], world.machines[STANDBY])


@pytest.fixture
def in_acme(in_world):
    """The first node is the only voter."""
    return lambda scenario: in_world(scenario, names=NAMES, setup=with_standby)


async def texts(world, node, prefix="acme"):
    page = await world.call(node, "list", prefix=prefix, count=1000)
    return {memory["text"] for memory in page["memories"]}


async def refusal(world, at, name, **terms):
    with pytest.raises(StateError) as caught:
        await world.call(at, "retire", name=name, **terms)
    return f"{caught.value}: {caught.value.hint}"


async def dangers(world, name):
    """The obstacles that stop `revoke --reason retired`."""
    with pytest.raises(StateError) as caught:
        await world.call(FIRST, "revoke", name=name, reason="retired")
    return str(caught.value)


def step_for(world, name):
    running = (world.node(FIRST).own.inception,)
    return Step(attempt=b"1", subject=world.node(name).own.inception, running=running)


@pytest.mark.parametrize(("verb", "terms"), [("retire", {}), ("revoke", {"reason": "retired"})])
def test_a_busy_node_keeps_every_acknowledged_write(in_acme, verb, terms):
    @in_acme
    async def scenario(world):
        acknowledged = set()

        async def write(durability):
            while True:
                with suppress(HiveError):
                    text = f"Order {durability} {world.now_ms}"
                    await world.call(WRITER, "remember", text=text, durability=durability)
                    acknowledged.add(text)
                await trio.sleep(0.06)

        world.set_line(WRITER, delay_ms=50)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(write, "local")
            nursery.start_soon(write, "quorum:2")
            done = await world.call(FIRST, verb, name=WRITER, **terms)
            await world.advance(1)
            nursery.cancel_scope.cancel()
        assert len(acknowledged) > 5
        assert acknowledged <= await texts(world, FIRST)
        assert not done.get("warnings")
        assert WRITER not in world.members


def test_the_last_holder_stays_until_another_has_its_data(in_world):
    async def scenario(world):
        first = world.machines[FIRST]
        await operators.enrol_node(first, world.add("acme-2"), "", "eu-west")
        await world.settle()
        await set_policy(world, "acme/eu", 'regions = ["eu-*"]\ncoordinated = true')
        where = {"namespace": "acme/eu/dora", "key": "home"}
        await world.call("acme-2", "remember", text="Lives in Linz", **where)
        assert "copy of acme/eu:" in await refusal(world, FIRST, "acme-2", accept_losses=True)
        assert "copy of acme/eu:" in await dangers(world, "acme-2")
        await world.stop("acme-2")
        plan = await world.call(FIRST, "retire", name="acme-2", plan_only=True)
        assert "no running node of this organisation holds acme/eu" in plan["losses"]

        await world.settle()
        await operators.enrol_node(first, world.add("acme-3"), "", "eu-west")
        await world.call(FIRST, "retire", name="acme-2")
        await world.remove("acme-2")
        assert await texts(world, "acme-3", "acme/eu") == {"Lives in Linz"}
        await world.call("acme-3", "remember", text="Lives in Graz", **where)
        assert not world.node("acme-3").governance.orderer_lease("acme/eu").emptied_ms
        assert not world.files_containing(FIRST, "Linz")

    in_world(scenario, names=(FIRST,))


def test_a_quorum_or_a_durability_class_stops_it(in_acme):
    @in_acme
    async def scenario(world):
        drafted = await world.call(FIRST, "governance_draft", action="voters", voters=NAMES)
        await world.call(FIRST, "governance_apply", charter=drafted["charter"])
        await set_policy(world, "acme/trades", 'durability = "quorum:2"')
        await world.stop(WRITER)
        for said in (await refusal(world, FIRST, STANDBY), await dangers(world, STANDBY)):
            assert "voters would be no quorum without acme-2: start acme-3" in said
            assert "acme/trades cannot meet its durability class" in said
        await world.settle()
        await world.call(FIRST, "retire", name=STANDBY)
        await world.call(FIRST, "governance_probe")
        assert len(world.node(FIRST).governance.status().voters) == 2


def test_a_first_node_hands_over_only_at_its_own_command(in_acme):
    @in_acme
    async def scenario(world):
        keys = held_keys(world.node(FIRST))
        assert "`hive retire acme-1 --to acme-2` there" in await refusal(world, STANDBY, FIRST)
        assert "--standby" in await refusal(world, FIRST, FIRST, to=WRITER)
        assert held_keys(world.node(STANDBY)) == ("issuer",)
        assert (await world.call(FIRST, "retire", name=FIRST))["successor"] == STANDBY
        for at in (FIRST, STANDBY):
            assert (await world.call(at, "retire", name=FIRST))["state"] == "already_retired"
        await world.remove(FIRST)
        assert held_keys(world.node(STANDBY)) == keys
        await world.jump(100)
        await world.settle()
        await world.call(WRITER, "remember", text="Still renewed", durability="quorum:2")
        await world.call(STANDBY, "governance_probe")


def test_a_lost_first_node_is_replaced_from_its_backups(in_acme, tmp_path):
    @in_acme
    async def scenario(world):
        world.partition(FIRST)
        await world.call(FIRST, "remember", text="Only on its disk")
        world.node(FIRST).keyring.backup(tmp_path / "keys", b"a long backup passphrase")
        await world.remove(FIRST)
        await world.advance(20)
        plan = await world.call(STANDBY, "retire", name=FIRST, plan_only=True)
        assert "next issuer, org, root" in plan["losses"][0]
        sources = [str(tmp_path / "keys"), str(world.machines[FIRST].home.store)]
        passphrase = base64.b64encode(b"a long backup passphrase").decode()
        terms = {"sources": sources, "passphrase": passphrase}
        plan = await world.call(STANDBY, "retire", name=FIRST, plan_only=True, **terms)
        assert plan["needs_keys"]
        assert "these keys" not in str(plan["losses"])
        assert "`hive governance reset`" in await refusal(world, STANDBY, FIRST, **terms)
        assert held_keys(world.node(STANDBY)) == ("issuer",)
        said = await refusal(world, STANDBY, FIRST, accept_losses=True, **terms)
        assert "`hive governance reset`" in said
        drafted = await world.call(STANDBY, "governance_draft", action="reset")
        await world.call(STANDBY, "governance_apply", charter=drafted["charter"])
        assert "does not answer" in await refusal(world, STANDBY, FIRST)
        await world.call(STANDBY, "retire", name=FIRST, accept_losses=True, **terms)
        await world.settle()
        assert await texts(world, WRITER) == {"Only on its disk"}


def test_a_repeat_leaves_the_replacement_alone(in_acme):
    @in_acme
    async def scenario(world):
        await operators.enrol_node(world.machines[FIRST], world.add("acme-4"), WRITER)
        await world.call(FIRST, "retire", name=WRITER)
        assert "already retired" in await refusal(world, FIRST, WRITER, accept_losses=True)
        shown = await world.call(FIRST, "revoke", name=WRITER, reason="retired", dry_run=True)
        assert "already retired" in str(shown["warnings"])
        assert world.members == (FIRST, STANDBY, "acme-4")
        with pytest.raises(NotFound, match="no node named 'me'"):
            await world.call(FIRST, "retire", name="me")
        with pytest.raises(ConfigError, match="succeed itself"):
            await world.call(FIRST, "retire", name=STANDBY, to=STANDBY)


def test_a_writer_hands_over_only_its_own_agents_tokens(in_acme):
    @in_acme
    async def scenario(world):
        await world.call(WRITER, "agent_issue", name="clerk")
        issued = await world.call(WRITER, "agent_issue_many", items=[{"name": "bot"}], tokens=True)
        clerk = await world.machines[WRITER].call("token_create", None, {"agent": "clerk"})
        tokens = [issued["agents"][0]["token"], clerk["token"]]
        written = [await world.call(WRITER, "remember", None, one, text="Mine") for one in tokens]
        table = world.node(WRITER).tokens
        other = world.node(FIRST).agents.find("me").hex()
        await table.add({**table.all()[0], "sha256": "ab" * 32, "inception": other})

        await world.call(FIRST, "retire", name=WRITER)
        await world.remove(WRITER)
        for at, token, memory in zip((FIRST, STANDBY), tokens, written, strict=True):
            await world.call(at, "forget", None, token, ids=[memory["id"]])
        with pytest.raises(Unauthenticated):
            world.node(FIRST).tokens.require("ab" * 32)


def test_a_drain_outlasts_a_restart_but_not_its_lease(in_acme):
    @in_acme
    async def scenario(world):
        step = step_for(world, WRITER)
        await world.node(FIRST).retirement.run(step.subject, Action.DRAIN, step)
        await world.crash(WRITER)
        await world.restart(WRITER)
        await world.advance(3)
        assert not is_ready_for_reads(world.node(WRITER))
        with pytest.raises(HiveError, match="being retired") as caught:
            await world.call(WRITER, "remember", text="Refused", queue=True)
        assert caught.value.is_retryable
        await world.jump(61 / 86_400)
        await world.settle()
        await world.call(WRITER, "remember", text="Accepted")


def test_requests_without_the_right_key_are_refused(in_acme):
    @in_acme
    async def scenario(world):
        async def ask(sender, receiver, make):
            node = world.node(sender)
            session = await node.holdings.connect(world.node(receiver).own.inception)
            return await node.standbys.channel.ask(session, make(session))

        key = world.node(STANDBY).keyring.signer("issuer")
        step = replace(step_for(world, FIRST), action="drain", at_ms=world.now_ms)

        def old_step(session):
            signature = key.sign(Step.LABEL, digest(Step.LABEL, session.key))
            return replace(step, at_ms=1, signature=signature)

        def transfer(session):
            signature = key.sign(KeyTransfer.LABEL, digest(KeyTransfer.LABEL, session.key))
            empty = {"keys": (), "recipients": (), "root_promise": b""}
            return KeyTransfer(**empty, signer=key.public, signature=signature)

        for sender, make, error in (
            (WRITER, lambda _: replace(step, signature=bytes(64)), "issuer key"),
            (STANDBY, old_step, "too old"),
            (STANDBY, transfer, "first node"),
        ):
            assert error in Progress.from_body_untrusted(await ask(sender, FIRST, make)).error
        assert not world.node(FIRST).retirement.gate.is_closed
        with pytest.raises(HiveError):
            await ask(STANDBY, WRITER, lambda _: WantRows("agent-keys", b""))


def test_a_voter_serves_until_the_roots_holders_approve(in_world):
    async def scenario(world):
        await with_standby(world)
        waiting = await world.call(FIRST, "retire", name=FIRST)
        assert waiting["waiting_for"] == ["bell", "cora"]
        assert await world.call(FIRST, "retire", name=FIRST) == waiting
        await world.call(FIRST, "remember", text="Meanwhile")
        for holder in ("bell-1", "cora-1"):
            await world.call(holder, "org_reject", name="voters")
        assert "rejected" in await refusal(world, FIRST, FIRST, fingerprint=waiting["fingerprint"])

        await world.call(FIRST, "retire", name=FIRST)
        [request] = (await world.call("bell-1", "org_requests"))["requests"]
        assert [voter[:11] for voter in request["adds_voters"]] == ["acme/acme-2"]
        await world.call("bell-1", "org_approve", name="voters", fingerprint=request["fingerprint"])
        assert (await world.call(FIRST, "retire", name=FIRST))["state"] == "retired"
        await world.remove(FIRST)
        assert (await world.call(STANDBY, "org_extend", name="bell"))["approved_by"] == ["acme"]
        assert await texts(world, STANDBY) == {"Meanwhile"}

    in_world(scenario, setup=share_root_and_votes)


def test_a_pool_keeps_its_majority_and_fails_no_call(in_world):
    async def scenario(world):
        await await_ready(world)
        await world.stop("acme-3")
        assert "pool web would have no quorum" in await refusal(world, FIRST, "acme-2")
        await world.restart("acme-3")
        await await_ready(world)
        step = step_for(world, "acme-2")
        for action in (Action.DRAIN, Action.RELEASE):
            await world.node(FIRST).retirement.run(step.subject, action, step)
        await await_ready(world)

        primary = primary_of(world)
        other, third = (name for name in POOL if name != primary)
        written = set()

        async def write():
            for number in range(10):
                await world.call(other, "remember", text=f"Order {number}")
                written.add(f"Order {number}")
                await trio.sleep(0.3)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(write)
            await world.call(FIRST, "retire", name=primary)
        assert await texts(world, third) == written

    in_world(scenario, names=POOL, setup=form_pool)


def test_a_restored_voter_succeeds_its_revoked_former_identity(in_acme):
    @in_acme
    async def scenario(world):
        drafted = await world.call(FIRST, "governance_draft", action="voters", voters=NAMES)
        await world.call(FIRST, "governance_apply", charter=drafted["charter"])
        await world.advance(3)
        former = world.node(WRITER).own.inception.hex()
        await homes.back_up(world.machines[WRITER])
        await homes.lose_disk(world.machines[WRITER])
        await world.settle()
        restored = world.node(WRITER).own.inception
        await world.call(FIRST, "revoke", name=former, reason="retired", keep=[restored.hex()])
        await world.call(FIRST, "retire", name=WRITER)
        assert restored in [voter.node for voter in world.node(FIRST).governance.status().voters]
        assert world.members == NAMES


@pytest.mark.parametrize(
    ("verb", "terms"), [("retire", {"accept_losses": True}), ("revoke", {"reason": "retired"})]
)
def test_a_restored_sole_voter_ends_its_former_identity_before_its_vote(in_acme, verb, terms):
    @in_acme
    async def scenario(world):
        former = world.node(FIRST).own.inception
        await homes.back_up(world.machines[FIRST])
        await world.stop(FIRST)
        await world.advance(20)
        with pytest.raises(StateError, match="the voters have no quorum"):
            await world.call(STANDBY, verb, name=former.hex(), **terms)
        await homes.lose_disk(world.machines[FIRST])
        await world.restart(FIRST)
        await world.advance(20)
        done = await world.call(FIRST, verb, name=former.hex(), **terms)
        assert "stays a voter" in str(done["warnings"])
        assert world.node(FIRST).roster.find(former).is_retired
        with pytest.raises(StateError, match="`hive governance reset`"):
            await world.call(FIRST, "retire", name=former.hex())


def test_a_drained_node_serves_no_read_that_it_would_have_to_log(in_acme):
    @in_acme
    async def scenario(world):
        await set_policy(world, "acme/hr", "audit_reads = true")
        await world.call(WRITER, "remember", text="On leave", namespace="acme/hr")
        assert await texts(world, WRITER, "acme/hr")
        step = step_for(world, WRITER)
        drained = await world.node(FIRST).retirement.run(step.subject, Action.DRAIN, step)
        assert not drained.notes
        with pytest.raises(HiveError):
            await texts(world, WRITER, "acme/hr")


def test_a_node_that_misses_one_handshake_counts_as_running(in_acme):
    @in_acme
    async def scenario(world):
        channel = world.node(WRITER).standbys.channel
        accept = channel._accept
        busy_until_s = trio.current_time() + 6

        async def accept_late(request):
            await trio.sleep_until(busy_until_s)
            return await accept(request)

        channel._accept = accept_late
        assert (await world.call(FIRST, "retire", name=WRITER, plan_only=True))["is_running"]


def test_a_writer_without_tokens_hands_over_its_subject_cases(in_acme):
    @in_acme
    async def scenario(world):
        await world.call(WRITER, "remember", text="Olaf Nyberg has gout")
        erased = await world.call(WRITER, "subject_erase", term="Olaf Nyberg", allow_broad=True)
        await world.call(FIRST, "retire", name=WRITER)
        assert await world.call(STANDBY, "subject_certificate", case=erased["case"])


def test_cut_off_writes_stop_it_until_they_are_restored(in_acme):
    @in_acme
    async def scenario(world):
        world.partition(STANDBY, WRITER)
        await world.call(WRITER, "remember", text="Late", durability="quorum:2")
        await world.remove(WRITER)
        await world.call(FIRST, "revoke", name=WRITER, wait_s=1)
        await world.settle()
        assert "cut-off writes" in await refusal(world, FIRST, STANDBY)
        await world.call(STANDBY, "cut_off_restore", prefix="acme")
        await world.call(FIRST, "retire", name=STANDBY)
        assert await texts(world, FIRST) == {"Late"}


def test_a_backup_that_this_region_may_not_hold_stops_it(in_world):
    async def scenario(world):
        first = world.machines[FIRST]
        await operators.enrol_node(first, world.add("acme-2"), "", "eu-west")
        await world.settle()
        await set_policy(world, "acme/eu", 'regions = ["eu-*"]')
        await world.call("acme-2", "remember", text="Lives in Linz", namespace="acme/eu")
        await world.remove("acme-2")
        await world.advance(20)
        terms = {"sources": [str(world.machines["acme-2"].home.store)], "accept_losses": True}
        assert "may not hold acme/eu" in await refusal(world, FIRST, "acme-2", **terms)
        await operators.enrol_standby(first, world.add("acme-3"), "", "eu-west")
        await world.call("acme-3", "retire", name="acme-2", **terms)
        assert await texts(world, "acme-3", "acme/eu") == {"Lives in Linz"}

    in_world(scenario, names=(FIRST,))


def test_the_successor_of_a_lost_first_node_supplies_its_standbys_with_keys(in_acme, tmp_path):
    @in_acme
    async def scenario(world):
        await operators.promote(world.machines[FIRST], world.machines["acme-3"])
        drafted = await world.call(FIRST, "governance_draft", action="voters", voters=[STANDBY])
        await world.call(FIRST, "governance_apply", charter=drafted["charter"])
        await world.advance(3)
        await world.call(FIRST, "backup", path=str(tmp_path / "data"))
        world.node(FIRST).keyring.backup(tmp_path / "keys", b"a long backup passphrase")
        await world.remove(FIRST)
        await world.advance(20)
        terms = {
            "name": FIRST,
            "to": STANDBY,
            "sources": [str(tmp_path / "data"), str(tmp_path / "keys")],
            "passphrase": base64.b64encode(b"a long backup passphrase").decode(),
            "accept_losses": True,
        }
        with pytest.raises(ConfigError, match="not on acme-2"):
            await world.call("acme-3", "retire", **terms)
        await world.call(STANDBY, "retire", **terms)
        await world.call(STANDBY, "org_rotate", key="issuer")
        await world.advance(40)
        assert held_keys(world.node("acme-3")) == ("issuer",)


def test_a_first_node_stays_until_a_standby_has_the_rotated_issuer_key(in_acme):
    @in_acme
    async def scenario(world):
        await world.call(FIRST, "org_rotate", key="issuer")
        assert "try again in a minute" in await refusal(world, FIRST, FIRST)
        await world.advance(40)
        assert (await world.call(FIRST, "retire", name=FIRST))["state"] == "retired"


def test_the_last_two_holders_cannot_retire_at_once(in_world):
    async def scenario(world):
        holders = ("acme-2", "acme-3")
        for name in holders:
            await operators.enrol_node(world.machines[FIRST], world.add(name), "", "eu-west")
        await world.settle()
        await set_policy(world, "acme/eu", 'regions = ["eu-*"]')
        await world.call("acme-2", "remember", text="Lives in Linz", namespace="acme/eu")
        await world.advance(2)

        async def retire(name):
            with suppress(StateError):
                await world.call(FIRST, "retire", name=name)

        async with trio.open_nursery() as nursery:
            for name in holders:
                nursery.start_soon(retire, name)
        assert set(holders) & set(world.members)

    in_world(scenario, names=(FIRST,))


def test_a_silent_node_is_gone_only_once_it_fails_its_probes(in_acme):
    @in_acme
    async def scenario(world):
        async def never_accept(request):
            await trio.sleep_forever()

        world.node(WRITER).standbys.channel._accept = never_accept
        assert "is connected" in await refusal(world, FIRST, WRITER, accept_losses=True)
        world.set_line(WRITER, delay_ms=600_000)  # its streams stay open
        await world.call(FIRST, "retire", name=WRITER, accept_losses=True)


def test_a_writers_agent_in_an_ssh_agent_stops_it(in_acme, tmp_path, monkeypatch):
    async def scenario(world):
        await world.call(WRITER, "agent_issue", name="clerk", ssh_keys=["first", "second"])
        assert "ssh-agent: clerk" in await refusal(world, FIRST, WRITER)
        assert "ssh-agent: clerk" in await dangers(world, WRITER)
        await world.call(WRITER, "revoke", name="clerk", reason="retired")
        assert not (await world.call(FIRST, "retire", name=WRITER)).get("warnings")

    with ssh_agent(tmp_path, {"first": b"1" * 32, "second": b"2" * 32}) as socket:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(socket))
        in_acme(scenario)


def test_a_partners_key_backup_is_refused(in_world, tmp_path):
    async def scenario(world):
        world.node("bell-1").keyring.backup(tmp_path / "keys", b"a long backup passphrase")
        passphrase = base64.b64encode(b"a long backup passphrase").decode()
        terms = {"sources": [str(tmp_path / "keys")], "passphrase": passphrase}
        await world.stop(STANDBY)
        with pytest.raises(ConfigError, match="another organisation"):
            await world.call(FIRST, "retire", name=STANDBY, accept_losses=True, **terms)

    in_world(scenario, setup=share_root_and_votes)
