"""The planner, on states that are written down."""

from dataclasses import replace

import pytest

from hive.apply.invites import pinned_invite
from hive.apply.observed import Observed
from hive.apply.planning import plan
from hive.apply.printing import as_file
from hive.apply.record import Delivery, Record
from hive.apply.steps import Status
from hive.errors import ConfigError
from hive.federation.requests import pinned_fingerprint
from tests.apply.helpers import FEDERATION, IDS, file_text, read, step_of, unsettled

ORGS = ("acme", "bell", "corp")
VOTERS = 'voters = ["acme/acme-1", "bell/bell-1", "corp/corp-1"]\n'


def org(name, **fields):
    rights = {"namespaces": [name, "commons"], "regions": [], "assertions": [], "nodes": 64}
    return {"name": name, "id": IDS[name], "is_revoked": False, "departure": None} | rights | fields


def node(name, **fields):
    place = {"region": "eu", "zone": "", "cell": "", "capabilities": []}
    named = {"id": name, "name": name, "org": name[:4]}
    return named | place | {"state": "active", "role": "node"} | fields


def voter(name, **fields):
    named = {"node": name, "name": name, "label": name, "org": name[:4]}
    return named | {"has_known_key": True} | fields


def state(*, own="acme", orgs=None, root=(ORGS, 2), log=(), keys=(), **fields):
    """By default, three members hold the root and vote."""
    return Observed(
        org_list={
            "federation": FEDERATION,
            "root": "r1",
            "holders": root[0],
            "threshold": root[1],
            "earlier_roots": [{"holders": ["acme"], "threshold": 1}],
            "organisations": orgs or [org(name) for name in ORGS],
        },
        own={
            "id": f"{own}-1",
            "org_id": IDS[own],
            "has_issuer_key": True,
            "has_root_key": True,
            "restored_ms": 0,
            "may_lack_revocations": False,
            **dict(keys),
        },
        governance={
            "enabled": True,
            "available": True,
            "changing": False,
            "generation": 1,
            "charter_index": 1,
            "faults": 0,
            "voters": [voter(f"{name}-1") for name in ORGS],
            "former_voters": [],
            "issuers": list(ORGS),
            "checkpoint": "",
            **dict(log),
        },
        **{"nodes": [node(f"{name}-1") for name in ORGS]} | fields,
    )


@pytest.fixture
def steps(tmp_path):
    def make(text, observed, record=None, allowed=(), has_secrets_folder=True):
        options = {"now_ms": 1_000, "allowed": allowed, "has_secrets_folder": has_secrets_folder}
        return plan(read(tmp_path, text), observed, record or Record(), **options)

    return make


def root(*holders, threshold):
    return f"root = {{ holders = {list(holders)}, threshold = {threshold} }}\n"


def with_policy(lines, namespace="acme/x"):
    source = f'namespace = "{namespace}"\n{lines}\n'
    return source, file_text(f"{VOTERS}[[policies]]\nsource = '''\n{source}'''")


def request(kind, name, **fields):
    named = {"kind": kind, "name": name, "state": "pending", "sponsor": "bell"}
    return named | {"fingerprint": "other", "waiting_for": list(ORGS), "round": 1} | fields


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"federation": "e" * 64}, "line 3: the file is for another federation"),
        ({"ids": IDS | {"bell": IDS["dale"]}}, "bell has another id"),
        ({"ids": IDS | {"dale": IDS["bell"]}, "acme": "", "dale": ""}, "the id of bell"),
        ({"ids": IDS | {"acme": IDS["bell"], "bell": IDS["acme"]}}, "acme has another id"),
        ({"bell": "", "corp": ""}, "no member has this home's id"),
    ],
)
def test_a_file_with_other_ids_is_refused_whole(steps, options, message):
    with pytest.raises(ConfigError, match=message):
        steps(file_text(**options), state())


def test_only_a_request_with_the_pinned_id_and_rights_is_approved(steps, tmp_path):
    def fingerprint(id=IDS["dale"], lines=""):
        desired = read(tmp_path, file_text(acme="", dale=lines))
        invite = pinned_invite(desired, desired.members["dale"])
        return pinned_fingerprint(invite, bytes.fromhex(id))

    def action(asked, **fields):
        observed = state(
            own="bell", requests=[request("join", "dale", fingerprint=asked, **fields)]
        )
        return step_of(steps(file_text(acme="", bell="", dale=""), observed), "member dale").action

    assert action(fingerprint()).arguments["fingerprint"] == fingerprint()
    assert action(fingerprint(id="e" * 64)) is None
    assert action(fingerprint(lines='shared = ["commons", "acme"]')) is None
    assert action(fingerprint(), rejected_by=["bell"]) is None
    assert action(fingerprint(), waiting_for=["corp"]) is None


@pytest.mark.parametrize(
    ("lines", "log", "status"),
    [
        ("", {}, Status.READY),
        ('shared = ["acme"]', {}, Status.GUARDED),
        ('assertions = ["hive.freshness"]', {}, Status.GUARDED),
        ("", {"checkpoint": "00"}, Status.MANUAL),
    ],
)
def test_an_invite(steps, lines, log, status):
    planned = steps(file_text(acme="", dale=lines), state(log=log))
    assert unsettled(planned) == {"member dale": status}


def test_nothing_that_names_a_departed_member_is_signed(steps):
    orgs = [org("acme"), org("bell"), org("corp", departure={"kind": "expelled"})]
    observed = state(orgs=orgs, root=(ORGS[:2], 2), log={"voters": [voter("acme-1")]})
    planned = steps(file_text(root(*ORGS, threshold=2) + VOTERS), observed)
    assert unsettled(planned) == dict.fromkeys(("member corp", "voters", "root"), Status.MANUAL)


@pytest.mark.parametrize(
    ("present", "wanted", "risk"),
    [
        ((["acme"], 1), root(*ORGS, threshold=2), None),
        ((ORGS, 2), root(*ORGS, threshold=3), None),
        ((ORGS, 2), root("acme", "bell", threshold=2), "removes the holder corp"),
        ((ORGS, 2), root(*ORGS, threshold=1), "lowers the threshold"),
        ((["acme"], 1), root("acme", "bell", threshold=1), "no majority"),
    ],
)
def test_a_change_of_the_root(steps, present, wanted, risk):
    step = step_of(steps(file_text(wanted), state(root=present)), "root")
    assert step.status == (Status.GUARDED if risk else Status.READY)
    assert [risk in text for text in step.risks] == ([True] if risk else [])


def test_a_code_allows_only_its_own_change(steps):
    text = file_text(root(*ORGS, threshold=1))
    observed = state()
    allowed = [step_of(steps(text, observed), "root").code]
    assert unsettled(steps(text, observed, allowed=allowed)) == {"root": Status.READY}
    later = replace(observed, org_list=observed.org_list | {"root": "r2"})
    restored = state(keys={"restored_ms": 5})
    for other in ((text, later), (text, restored), (text + "#", observed)):
        assert unsettled(steps(*other, allowed=allowed)) == {"root": Status.GUARDED}


def test_a_rival_request_is_shown_and_offline_keys_get_a_command(steps):
    rival = request("root", "root", holders=["bell"], threshold=1)
    equal = request("root", "root", holders=ORGS, threshold=3, fingerprint="k3vq")
    observed = state(requests=[rival, equal], keys={"has_root_key": False})
    planned = steps(file_text(root(*ORGS, threshold=3)), observed)
    assert step_of(planned, "request root").text == "bell (1), from bell"
    assert "--fingerprint k3vq --dir" in step_of(planned, "root").command


@pytest.mark.parametrize("forged", [{"node": "other"}, {"has_known_key": False}])
def test_a_partner_takes_no_root_key_while_its_voter_is_forged(steps, forged):
    voters = [voter("acme-1"), voter("bell-1", **forged), voter("corp-1")]
    observed = state(own="bell", root=(["acme"], 1), log={"voters": voters})
    planned = steps(file_text(root(*ORGS, threshold=2) + VOTERS), observed)
    assert unsettled(planned) == {"voters": Status.MANUAL, "root": Status.WAITING}
    assert step_of(planned, "voters").command == "hive governance voters"


@pytest.mark.parametrize(
    ("fields", "command"),
    [
        ({"connected": False}, "hive retire bell-1#old"),
        ({"connected": True}, ""),
        ({"connected": False, "has_known_key": False}, "hive governance voters"),
    ],
)
def test_a_restored_voter_is_told_to_retire_its_original_only_if_that_is_away(
    steps, fields, command
):
    original = voter("bell-1", node="old", label="bell-1#old", **fields)
    nodes = [node("acme-1"), node("bell-1"), node("bell-1", id="old"), node("corp-1")]
    voters = [voter("acme-1"), original, voter("corp-1")]
    planned = steps(file_text(VOTERS), state(own="bell", nodes=nodes, log={"voters": voters}))
    assert unsettled(planned) == {"voters": Status.MANUAL}
    assert step_of(planned, "voters").command == command


@pytest.mark.parametrize(
    ("lines", "observed", "status"),
    [
        ("", state(log={"voters": [voter("acme-1")]}), Status.READY),
        ("", state(log={"voters": [voter("acme-1"), voter("acme-2")]}), Status.GUARDED),
        ("", state(log={"voters": [voter("acme-1")], "former_voters": ["bell-1"]}), Status.GUARDED),
        ("faults = 0", state(log={"faults": 1}), Status.GUARDED),
        ('freshness_issuers = ["bell"]', state(), Status.GUARDED),
        ("", state(log={"enabled": False, "voters": []}), Status.MANUAL),
        ("", state(log={"enabled": False, "voters": []}, root=(["acme"], 1)), Status.READY),
        ("", state(log={"voters": [voter("acme-1")], "available": False}), Status.WAITING),
    ],
)
def test_a_change_of_the_voters(steps, lines, observed, status):
    assert unsettled(steps(file_text(VOTERS + lines), observed)) == {"voters": status}


@pytest.mark.parametrize(
    ("lines", "status"),
    [
        ('regions = ["eu-*"]\nrefuse_credentials = true', Status.READY),
        ("retention_days = 1", Status.GUARDED),
        ("retired = true", Status.GUARDED),
        ('readers = ["bell"]', Status.GUARDED),
        ("refuse_credentials = false", Status.GUARDED),
        ('approval = { approvers = ["bell"], threshold = 1 }', Status.GUARDED),
    ],
)
def test_a_new_policy_that_erases_or_grants_is_guarded(steps, lines, status):
    assert unsettled(steps(with_policy(lines)[1], state())) == {"policy acme/x": status}


def test_replacing_a_policy_is_guarded_also_when_another_owner_has_proposed_it(steps):
    source, text = with_policy("audit_reads = true", "commons")
    active = {"namespace": "commons", "state": "active", "epoch": 1}
    needs = [{"approved": 1, "threshold": 3, "approvers": ORGS}]
    proposal = {"id": "p1", "namespace": "commons", "state": "pending", "proposer": "bell"}
    proposal |= {"needs": needs, "votes": [{"by": "bell", "approves": True}]}
    observed = state(
        policies=[active | {"source": 'namespace = "commons"'}],
        policy_actions=[
            proposal | {"source": source + "#"},
            proposal | {"source": source, "id": "p2"},
        ],
    )
    step = step_of(steps(text, observed), "policy commons")
    assert (step.status, step.action.arguments["id"]) == (Status.GUARDED, "p2")


@pytest.mark.parametrize(("approves", "status"), [(True, Status.READY), (False, Status.GUARDED)])
def test_a_vote_against_a_proposal_counts_after_its_expiry(steps, approves, status):
    source, text = with_policy("audit_reads = true")
    expired = {"id": "p1", "namespace": "acme/x", "state": "expired", "source": source}
    expired["votes"] = [{"by": "acme", "approves": approves}]
    assert unsettled(steps(text, state(policy_actions=[expired]))) == {"policy acme/x": status}


def test_an_unreadable_policy_is_not_printed_and_can_be_replaced(steps):
    active = {"namespace": "acme/x", "state": "active", "epoch": 1, "source": "later syntax"}
    observed = state(policies=[active | {"settings": {"unreadable": "line 1: unknown syntax"}}])
    assert unsettled(steps(as_file(observed, 1, ""), observed)) == {}
    assert unsettled(steps(with_policy("")[1], observed)) == {"policy acme/x": Status.GUARDED}


def test_a_policy_that_replaces_a_residency_setting_is_guarded(steps):
    text = with_policy('regions = ["us-*"]')[1]
    observed = state(residencies=[("acme", ("eu-*",))])
    assert unsettled(steps(text, observed)) == {"policy acme/x": Status.GUARDED}


def test_a_policy_that_cannot_be_proposed_is_refused_before_any_step(steps):
    for arguments, message in [
        (("", "dale/x"), "line 7: no member of the file owns"),
        (('readers = ["dale"]',), "line 8: no member is named"),
        (('description = "\\x41"',), "line 8: .*TOML 1.1"),
    ]:
        with pytest.raises(ConfigError, match=message):
            steps(with_policy(*arguments)[1], state())


def test_the_hint_for_a_replaced_policy_names_a_file_that_policy_diff_reads(steps, tmp_path):
    source, inline = with_policy("audit_reads = true")
    (tmp_path / "x.toml").write_text(source)
    active = {"namespace": "acme/x", "state": "active", "epoch": 1}
    observed = state(policies=[active | {"source": 'namespace = "acme/x"'}])

    def hint(text):
        return step_of(steps(text, observed), "policy acme/x").risks[0]

    assert f"`hive policy diff {tmp_path}/x.toml`" in hint(
        file_text(f'{VOTERS}policies = ["x.toml"]\n')
    )
    assert "save its `source` to a file" in hint(inline)


def test_a_retired_node_is_shown_as_guarded_before_a_secrets_folder_is_asked_for(steps):
    text = file_text(acme='nodes.acme-2 = { role = "standby" }')
    observed = state(nodes=[node("acme-1"), node("acme-2", state="retired")])
    step = step_of(steps(text, observed, has_secrets_folder=False), "node acme-2")
    assert step.status == Status.GUARDED
    allowed = steps(text, observed, allowed=[step.code], has_secrets_folder=False)
    assert "pass --secrets" in step_of(allowed, "node acme-2").text


def test_a_node_is_compared_and_a_cancelled_invite_is_not_made_again(steps):
    text = file_text(acme='nodes.acme-2 = { role = "writer", allow = ["acme=recall"] }')

    def status(*nodes, record=None, **fields):
        observed = state(nodes=[node("acme-1"), *nodes], **fields)
        return step_of(steps(text, observed, record), "node acme-2").status

    def writer(prefix):
        right = {"prefix": prefix, "actions": ["recall", "issue_agent"], "assertions": []}
        return node("acme-2", role="writer", capabilities=[right])

    def delivered(expires_ms):
        return Record(deliveries={"node acme-2": Delivery("", str(expires_ms), is_begun=False)})

    assert status(writer("acme")) == Status.HOLDS
    assert status(writer("commons")) == status(node("acme-2", role="standby")) == Status.MANUAL
    assert status(node("acme-2", state="retired")) == Status.GUARDED
    assert status(record=Record(held={"node acme-2": ""})) == Status.GUARDED
    assert status(record=delivered(2_000)) == Status.GUARDED
    expired = [{"kind": "node", "name": "acme-2", "expires_ms": 500}]
    assert status(record=delivered(500), expired_invites=expired) == Status.READY
    assert status(record=delivered(600), expired_invites=expired) == Status.GUARDED
    assert status(invites=[{"kind": "node", "name": "acme-2", "expires_ms": 9}]) == Status.WAITING


def test_a_revoked_agent_is_not_issued_again_and_a_token_for_a_foreign_one_is_guarded(steps):
    text = file_text(acme='agents.scribe = { allow = ["acme=recall"], token = true }')
    right = {"prefix": "acme", "actions": ["recall"], "assertions": []}
    agent = {"name": "scribe", "revoked": False, "capabilities": [right]}
    assert unsettled(steps(text, state(agents=[agent]))) == {"token scribe": Status.GUARDED}
    for where in ("agents", "other_agents"):
        planned = steps(text, state(**{where: [agent | {"revoked": True}]}))
        assert unsettled(planned) == {"agent scribe": Status.MANUAL, "token scribe": Status.WAITING}
