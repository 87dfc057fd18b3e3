"""Whole runs of `hive apply` on whole nodes in virtual time."""

import stat
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest
import trio

from hive.apply import joining
from hive.apply.invites import pinned_invite
from hive.apply.observed import observe
from hive.apply.printing import as_file
from hive.apply.steps import Status
from hive.errors import ConfigError, NotPermitted, StateError
from hive.federation.governance_files import CharterFile
from hive.federation.invites import ORG, write_token
from hive.protocol.consensus.history.checkpoint import TrustedCheckpoint
from hive.protocol.state.confirmation import unconfirmed_mark
from simulations.nodes import operators
from tests.apply.helpers import Killed, Operators, SimulatedMachine, read, step_of, unsettled

pytestmark = pytest.mark.integration

ALONE = {"names": ("acme-1",), "is_governed": False}
ORGS = dict.fromkeys(("acme", "bell", "corp"), "")
ROOT = 'root = { holders = ["acme", "bell", "corp"], threshold = 2 }\n'
VOTERS = 'voters = ["acme/acme-1", "bell/bell-1", "corp/corp-1"]\n'
POLICY = 'namespace = "commons/notes"\naudit_reads = true\n'
SHARED = f"{ROOT}{VOTERS}[[policies]]\nsource = '''\n{POLICY}'''\n"
OWN = """nodes.acme-1 = {}
nodes.acme-2 = { role = "writer", allow = ["acme=remember,recall"] }
agents.scribe = { allow = ["acme/notes=recall"], token = true }
"""


async def three_members(world):
    with tempfile.TemporaryDirectory() as folder:
        team = Operators(world, Path(folder))
        desired = await team.file(SHARED, **ORGS)
        await team.converge(desired, ["corp", "acme", "bell"])


FOUNDED = {**ALONE, "setup": three_members}


def test_three_organisations_found_a_federation_and_add_a_fourth(in_world, tmp_path):
    async def scenario(world):
        team = Operators(world, tmp_path)
        listed = await world.call("corp-1", "org_list")
        assert (listed["holders"], listed["threshold"]) == (["acme", "bell", "corp"], 2)
        assert len(listed["earlier_roots"]) == 1
        (policy,) = (await world.call("bell-1", "policy_show"))["policies"]
        assert (policy["source"], policy["state"]) == (POLICY, "active")

        top = SHARED.replace('"corp/corp-1"', '"corp/corp-1", "dale/dale-1"')
        members = ORGS | {"bell": 'assertions = ["audited"]', "dale": ""}
        desired = await team.file(top, revision=2, **members)
        await team.converge(desired, ["dale", "corp", "bell", "acme"])
        voters = (await world.call("dale-1", "governance_status"))["voters"]
        assert sorted(voter["org"] for voter in voters) == ["acme", "bell", "corp", "dale"]
        orgs = (await world.call("dale-1", "org_list"))["organisations"]
        assert [org["name"] for org in orgs if org["assertions"]] == ["bell"]

        # The file of the first revision can neither be applied, nor be passed off as a new one.
        with pytest.raises(ConfigError, match="has accepted revision 2"):
            await team.apply("acme", await team.file(SHARED, **ORGS))
        forged = await team.file(SHARED, revision=3, **ORGS)
        assert not (await team.apply("acme", forged, accepts=False)).done
        assert (await team.apply("acme", desired, accepts=False)).is_complete
        outcome = await team.apply("acme", forged)
        assert (unsettled(outcome.steps), outcome.done) == ({"voters": Status.GUARDED}, [])

    in_world(scenario, **FOUNDED)


def test_a_stale_file_does_not_undo_changes_that_were_made_by_hand(in_world, tmp_path):
    async def scenario(world):
        team = Operators(world, tmp_path)
        desired = await team.file(SHARED, **ORGS)
        for node in ("acme-1", "bell-1", "acme-1"):
            await world.call(node, "org_holders", holders=["acme", "bell"], threshold=2)
        await world.settle()
        (world.machines["acme-1"].home.path / "apply.json").unlink()
        outcome = await team.apply("acme", desired)
        guarded = step_of(outcome.steps, "root")
        assert (guarded.status, outcome.done) == (Status.GUARDED, [])
        assert guarded.risks == ("corp was removed from the holders before",)

        # The operation refuses a plan that was made under another root.
        with pytest.raises(StateError, match="root has changed"):
            await world.call(
                "acme-1", "org_holders", **{**guarded.action.arguments, "root": "0" * 64}
            )

        for node in ("acme-1", "bell-1"):
            await world.call(node, "governance_request", voters=["acme-1", "bell-1"])
        await world.settle()
        outcome = await team.apply("acme", desired, allowed=[guarded.code])
        voters = step_of(outcome.steps, "voters")
        assert (voters.risks[0], outcome.done) == ("it adds a voter that was removed before", [])
        with pytest.raises(StateError, match="voters have changed"):
            await world.call(
                "acme-1", "governance_request", **{**voters.action.arguments, "charter_index": 1}
            )
        await team.converge(desired, allows=True)

    in_world(scenario, **FOUNDED)


def test_a_printed_file_holds_without_acceptance(in_world, tmp_path):
    async def scenario(world):
        source = 'namespace = "acme/x"\ndescription = """a "quote", \\\\ and \u200d"""\n# "'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        rights = [{"prefix": "acme/x", "actions": ["recall", "link"]}]
        await world.call("acme-1", "agent_issue", name="scribe", capabilities=rights)
        call = SimulatedMachine(world.machines["acme-1"]).call
        observed = await trio.to_thread.run_sync(observe, call, None, "me")
        desired = read(tmp_path, as_file(observed, 1, ""))
        (tmp_path / "acme").mkdir()
        outcome = await Operators(world, tmp_path).apply("acme", desired, accepts=False)
        assert {step.status for step in outcome.steps} == {Status.HOLDS}
        subjects = {"voters", "root", "policy acme/x", "node acme-2", "agent scribe", "member cora"}
        assert subjects <= {step.subject for step in outcome.steps}

    in_world(scenario)


@pytest.mark.parametrize("operation", ["invite", "agent_issue", "token_create"])
def test_a_kill_loses_no_secret_and_a_revocation_stays(in_world, tmp_path, operation):
    def kill(called):
        if called == operation:
            raise Killed

    async def scenario(world):
        team = Operators(world, tmp_path)
        desired = await team.file(acme=OWN)
        assert await team.apply("acme", desired, after_call=kill) is None
        assert (await team.apply("acme", desired)).waiting_for == ["acme-2"]
        files = {path.name: path for path in (tmp_path / "acme").iterdir()}
        assert {stat.S_IMODE(path.stat().st_mode) for path in files.values()} == {0o600}
        invite, token = (files[name].read_text().strip() for name in sorted(files))
        assert not (await team.apply("acme", desired)).done
        assert (await world.call("acme-1", "capabilities", bearer=token))["agent"] == "scribe"
        await operators.join_node(world.add("acme-2"), invite)
        assert (await team.apply("acme", desired)).is_complete

        await world.revoke_node("acme-2")
        for each in (await world.call("acme-1", "token_list"))["tokens"]:
            await world.call("acme-1", "token_revoke", id=each["id"])
        outcome = await team.apply("acme", desired)
        guarded = dict.fromkeys(("node acme-2", "token scribe"), Status.GUARDED)
        assert (unsettled(outcome.steps), outcome.done) == (guarded, [])

        # A code allows one new token, however often it is passed.
        allowed = [step_of(outcome.steps, "token scribe").code]
        assert len((await team.apply("acme", desired, allowed=allowed)).done) == 1
        await world.call("acme-1", "token_revoke", id=files["scribe.token"].read_text().strip())
        assert not (await team.apply("acme", desired, allowed=allowed)).done

    in_world(scenario, **ALONE)


def test_a_reverted_home_needs_a_new_acceptance_and_allows_nothing(in_world, tmp_path):
    async def scenario(world):
        team = Operators(world, tmp_path)
        desired = await team.file(acme=OWN)

        def kill(called):
            if called == "invite":
                raise Killed

        await team.apply("acme", desired, after_call=kill)
        await world.snapshot("acme-1")
        await team.apply("acme", desired)
        await world.revoke_agent("acme-1", "scribe")
        await world.revert("acme-1")
        machine = world.machines["acme-1"]
        await machine.stop()
        with machine.home.open_store(machine.home.settings()) as store:
            store.apply([unconfirmed_mark(world.now_ms)])  # as `hive restore` does
        await machine.start()

        assert not (await team.apply("acme", desired, accepts=False)).is_accepted
        outcome = await team.apply("acme", desired)
        assert step_of(outcome.steps, "agent scribe").command == "hive confirm-revocations"
        await world.call("acme-1", "confirm_revocations")
        outcome = await team.apply("acme", desired)
        assert (step_of(outcome.steps, "agent scribe").status, outcome.done) == (Status.GUARDED, [])

        # Every later file is doubted too. One code allows all of its additions, but only once.
        agent = 'agents.{} = {{ allow = ["acme=recall"], token = true }}\n'.format
        desired = await team.file(revision=2, acme=agent("ada") + agent("bob"))
        (code,) = {step.code for step in (await team.apply("acme", desired)).steps if step.code}
        assert (await team.apply("acme", desired, allowed=[code])).is_complete
        token = (tmp_path / "acme/ada.token").read_text().strip()
        await world.call("acme-1", "token_revoke", id=token)
        assert not (await team.apply("acme", desired, allowed=[code])).done
        desired = await team.file(revision=3, acme=agent("scribe"))
        outcome = await team.apply("acme", desired, allowed=[code])
        assert (step_of(outcome.steps, "agent scribe").status, outcome.done) == (Status.GUARDED, [])

    in_world(scenario, **ALONE)


def test_a_pinned_invite_admits_only_its_id_and_stays_cancelled(in_world, tmp_path):
    async def scenario(world):
        team = Operators(world, tmp_path)
        desired = await team.file(acme="", bell="")
        assert (await team.apply("bell", desired)).waiting_for == ["acme"]
        assert (await team.apply("acme", desired)).waiting_for == ["bell"]

        stranger = world.add("stranger-1")
        joining.make_org_keys(stranger.home, None)
        invite = write_token(ORG, pinned_invite(desired, desired.members["bell"]).to_body())
        with pytest.raises(NotPermitted, match="another id"):
            await operators.org_join(stranger, invite).ask()

        await world.jump(2)
        assert len((await team.apply("acme", desired)).done) == 1  # it had expired
        await world.call("acme-1", "invite_cancel", name="bell")
        (error,) = (await team.apply("acme", desired)).errors
        assert "attempt = 2" in error.hint
        await team.converge(await team.file(revision=2, acme="", bell="attempt = 2"))

        checkpoint = TrustedCheckpoint(1, 5, bytes(32), bytes(32)).to_body().hex()
        with pytest.raises(ConfigError, match="not in this node's governance log"):
            await world.call("acme-1", "org_invite", name="x", id="0" * 64, checkpoint=checkpoint)

    in_world(scenario, **ALONE)


def test_a_charter_with_another_key_or_a_future_index_wins_no_signature(in_world):
    async def scenario(world):
        voters = ["acme-1", "bell-1"]
        drafted = await world.call("corp-1", "governance_draft", action="voters", voters=voters)
        charter = CharterFile.read(drafted["charter"].encode()).signed.charter
        first, second = charter.voters
        stolen = first, replace(second, key=world.node("corp-1").own.key)
        ledger = world.node("corp-1").identity.org_requests.ledger
        for forged in (replace(charter, voters=stolen), replace(charter, index=10**6)):
            await ledger.open(replace(ledger.draft("voters", "voters"), card=forged.to_body()))
        await world.call("acme-1", "governance_request", voters=voters)
        requests = (await world.call("bell-1", "org_requests"))["requests"]
        votes = sorted((each["sponsor"], each["approved_by"]) for each in requests)
        assert votes == [("acme", ["acme"]), ("corp", []), ("corp", [])]

    in_world(scenario, **FOUNDED)


def test_a_newcomer_to_an_old_log_needs_its_checkpoint(in_world, tmp_path):
    async def scenario(world):
        team = Operators(world, tmp_path)
        voters = 'voters = ["acme/acme-1"]\n'
        await team.converge(await team.file(voters, acme=""))
        while not (checkpoint := (await world.call("acme-1", "governance_status"))["checkpoint"]):
            for _ in range(32):
                await world.call("acme-1", "governance_probe")
        outcome = await team.apply("acme", await team.file(voters, revision=2, acme="", bell=""))
        line = f'checkpoint = "{checkpoint}"'
        assert line in step_of(outcome.steps, "member bell").text
        await team.converge(await team.file(voters + line, revision=3, acme="", bell=""))

    in_world(scenario, **ALONE)


def test_a_file_that_holds_ends_the_acceptance_of_the_earlier_one(in_world, tmp_path):
    async def scenario(world):
        team = Operators(world, tmp_path)
        earlier = await team.file(acme="", bell="")
        for org in ("acme", "bell"):
            await team.apply(org, earlier)
        without_bell = await team.file(revision=2, acme="")
        assert (await team.apply("acme", without_bell, accepts=False)).is_complete
        outcome = await team.apply("acme", earlier, accepts=False)
        assert (unsettled(outcome.steps), outcome.done) == ({"member bell": Status.READY}, [])

    in_world(scenario, **ALONE)


@pytest.mark.parametrize(
    ("top", "lines", "name", "subject"),
    [
        (SHARED, 'assertions = ["audited"]', "corp", "member corp"),
        (SHARED.replace("threshold = 2", "threshold = 3"), "", "root", "root"),
    ],
    ids=["grant", "root"],
)
def test_a_holder_does_not_sign_what_it_rejected_at_another_node(
    in_world, tmp_path, top, lines, name, subject
):
    async def scenario(world):
        team = Operators(world, tmp_path)
        desired = await team.file(top, revision=2, **ORGS | {"corp": lines})
        await team.apply("corp", desired)
        for node in ("acme-1", "bell-1"):
            await world.call(node, "org_reject", name=name)
        for org in ("acme", "bell", "corp"):
            outcome = await team.apply(org, desired)
            assert (unsettled(outcome.steps), outcome.done) == ({subject: Status.GUARDED}, [])

        # Another organisation's second request does not lift the guard.
        await team.apply("corp", desired, allowed=[step_of(outcome.steps, subject).code])
        assert not (await team.apply("acme", desired)).done
        await team.converge(desired, allows=True)

    in_world(scenario, **FOUNDED)


def test_a_holder_does_not_admit_a_newcomer_that_it_rejected(in_world, tmp_path):
    async def scenario(world):
        team = Operators(world, tmp_path)

        async def ask(attempt):
            members = ORGS | {"dale": f"attempt = {attempt}"}
            desired = await team.file(SHARED, revision=1 + attempt, **members)
            for org in ("acme", "dale"):
                await team.apply(org, desired)
            return desired

        await ask(1)
        for node in ("bell-1", "corp-1"):
            await world.call(node, "org_reject", name="dale")
        desired = await ask(2)
        step = step_of((await team.apply("bell", desired)).steps, "member dale")
        assert step.risks == ("this organisation rejected an equal request",)
        assert step.status is Status.GUARDED
        assert (await team.apply("bell", desired, allowed=[step.code])).done

    in_world(scenario, **FOUNDED)


def test_only_an_invite_that_expired_unused_is_made_again(in_world, tmp_path):
    async def scenario(world):
        team = Operators(world, tmp_path)
        desired = await team.file(acme="nodes.acme-2 = {}\nnodes.acme-3 = {}\nnodes.acme-4 = {}")
        await team.apply("acme", desired)
        await world.call("acme-1", "invite_cancel", name="acme-2")
        await world.jump(2)
        outcome = await team.apply("acme", desired)
        assert [step.subject for step in outcome.done] == ["node acme-3", "node acme-4"]
        assert step_of(outcome.steps, "node acme-2").status == Status.GUARDED

    in_world(scenario, **ALONE)
