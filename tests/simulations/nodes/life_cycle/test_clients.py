"""The whole-node check: its scripts, its model, planted defects, and faults that it has found."""

import json
from collections import Counter
from dataclasses import replace
from itertools import chain

import pytest
from click.testing import CliRunner

from cli.main import main
from hive.errors import ConfigError
from hive.memory.life_cycle import Life
from hive.memory.reissue import reissue_draft
from hive.protocol.state.confirmed_clock import ConfirmedClock
from simulations.nodes.features import (
    CANNOT_MEET,
    FEATURES,
    LONG_SWEEP_RUN_COUNT,
    pairs_of,
    pairs_report,
)
from simulations.nodes.life_cycle import rare_pairs
from simulations.nodes.life_cycle.reads import Reader
from simulations.nodes.reference.model import Holdings, Model, Write
from simulations.nodes.script import EXITS, REVOCATION_VERBS, VERBS, parse_script, without
from simulations.nodes.world import World
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.sweep import Summary
from simulations.sweeps.trial import case_of, parse_case, run

SCENARIO = load("life-cycle")


def scripted(text):
    return replace(case_of(SCENARIO, 0), script=parse_script(text.strip().splitlines()))


def test_drawn_scripts_use_every_verb_and_survive_a_case_file():
    cases = [case_of(SCENARIO, seed) for seed in range(120)]
    others = {*EXITS, *REVOCATION_VERBS, "line", "bulk", "capture", "share"}
    others |= {"project-store", "project-share", "project-stop"}
    others |= {"limit-volume", "limit-index", "flood", "forget-flood", "relayed"}
    others |= {"disturb", "destroy"}
    assert {step.verb for case in cases for step in case.script} == set(VERBS) - others
    assert [parse_case(case.to_json()) for case in cases] == cases


def test_a_feature_can_be_left_out():
    scenario = with_settings(SCENARIO, {"clients.without": '["ttl", "policy"]'})
    steps = [step for seed in range(10) for step in case_of(scenario, seed).script]
    assert not [step for step in steps if step.verb == "policy" or "ttl" in step.options]


@pytest.mark.parametrize(
    "setting", [{"nodes": "5"}, {"faults.crash": "1"}, {"length": "501"}, {"without": '["x"]'}]
)
def test_a_setting_that_whole_nodes_cannot_honour_is_refused(setting):
    with pytest.raises(ConfigError):
        with_settings(SCENARIO, setting)


@pytest.mark.parametrize(
    "script",
    [
        [""],
        [7],
        None,
        ["1 nobody read"],
        ["1 acme-1 fly"],
        ["1 acme-1 leave"],
        ["1 acme-1 host-store", "2 acme-1 rotate"],
        ["1 acme-1 forget"],
        ["1 acme-1 forget of=-1"],
        ["1 acme-1 remember in=elsewhere"],
        ["1 acme-1 read", "1 acme-2 read"],
    ],
)
def test_a_damaged_script_is_refused(script):
    with pytest.raises(ConfigError):
        parse_case(json.dumps(json.loads(case_of(SCENARIO, 0).to_json()) | {"script": script}))


def test_a_step_that_names_a_removed_update_keeps_its_memory():
    steps = parse_script(["2 acme-1 update of=1", "3 acme-1 remove of=2", "4 acme-1 forget of=3"])
    assert list(map(str, without(steps, steps[:2]))) == ["4 acme-1 forget of=1"]


def test_the_report_shows_the_pairs_that_met():
    _, title, *rows = pairs_report(dict.fromkeys(pairs_of(["scope", "put"]), 7))
    assert title.startswith(f"1 of {len(pairs_of(FEATURES))} pairs")
    assert rows[2].split() == ["3", "scope", "7", "."]
    assert pairs_report({"crash": 1}) == []


def test_a_long_sweep_must_meet_every_possible_pair_of_the_required_rows():
    required = ["ttl + outbox", "claim + pool"]
    met = dict.fromkeys(set(pairs_of(FEATURES)) - {*required, "put + ttl", *CANNOT_MEET}, 1)
    assert set(CANNOT_MEET) < set(pairs_of(FEATURES))
    for row_count, missed in ((8, []), (LONG_SWEEP_RUN_COUNT, required)):
        summary = Summary(row_count=row_count, sometimes=met)
        assert [each for each in summary.unexercised(SCENARIO) if " + " in each] == missed
        assert ("new-disk" in summary.unexercised(SCENARIO)) == bool(missed)


def test_in_a_long_sweep_each_rare_verb_follows_a_queued_put_that_becomes_coordinated():
    verbs = Counter()
    for seed in range(LONG_SWEEP_RUN_COUNT):
        steps = case_of(SCENARIO, seed).script
        script = " ".join(step.verb for step in steps if step.verb != "move-org")
        before, _, after = script.partition("offline put settle coordinate")
        if "coordinate" not in before:
            verbs.update(set(after.split()))
    lines = (*rare_pairs.CALLS, *rare_pairs.ERASURES, *chain(*rare_pairs.FAULTS))
    assert [line for line in lines if verbs[line.split()[0]] < 3] == []


def write(number, kind="version", **fields):
    return Write(stamp=number, id=str(number), kind=kind, org="acme", namespace="acme", **fields)


def test_in_the_model_an_expiry_erases_earlier_versions():
    first, second = write(1, text="a"), write(2, text="b", targets=("1",), expires_at_ms=9)
    held = Holdings(frozenset({first, second}))
    assert (Model(held, 8).listed(), Model(held, 8).kept_texts()) == ([second], {"a", "b"})
    assert (Model(held, 9).listed(), Model(held, 9).kept_texts()) == ([], set())


def test_in_the_model_a_concurrent_new_text_needs_a_second_forget():
    tagged = write(2, text="a", targets=("1",), text_from=("1",))
    rewritten, forget = write(3, text="b", targets=("1",)), write(4, "forget", targets=("1",))
    held = Holdings(frozenset({write(1, text="a"), tagged, rewritten, forget}))
    assert (Model(held, 0).listed(), Model(held, 0).late_edits()) == ([rewritten], [])
    ending = write(5, "forget", targets=("1",), is_ending=True)
    assert Model(Holdings(held.logged | {ending}), 0).late_edits() == [rewritten]


def test_in_the_model_a_queued_version_is_its_authors_and_a_queued_forget_is_everyones():
    first, other = write(1, text="a"), write(2, text="b")
    edit = write(3, text="c", targets=("1",), author="ann", is_provisional=True)
    forget = write(4, "forget", targets=("2",), author="ann", is_provisional=True)
    model = Model(Holdings(frozenset({first, other}), queued=frozenset({edit, forget})), 0)
    assert (model.seen_by("ann").listed(), model.seen_by("bo").listed()) == ([edit], [first])
    assert model.kept_texts() >= {"a", "b", "c"}


def test_a_planted_defect_is_found_shrunk_and_replayed(tmp_path, monkeypatch):
    def simulate(*words):
        done = CliRunner().invoke(main, ["simulate", *map(str, words), "--json"])
        return done.exit_code, json.loads(done.stdout)

    case = scripted("""
        1 acme-1 remember in=commons/notes
        2 acme-2 update of=1
        3 acme-1 invalidate of=2
        4 bell-1 crash""")
    (path := tmp_path / "case.json").write_text(case.to_json())
    monkeypatch.setattr(Life, "invalidation", lambda *_: None)
    _, small = simulate("shrink", path)
    assert small["script"] == ["1 acme-1 remember in=commons/notes", "3 acme-1 invalidate of=1"]
    code, replayed = simulate("replay", small["case"])
    assert code == 1
    assert [(x["promise"], x["text"]) for x in replayed["violations"]] == [
        ("L1", small["violation"])
    ]


def test_text_that_an_erasure_pass_leaves_in_a_file_is_found(monkeypatch):
    call = World.call

    async def without_passes(world, node, operation, **arguments):
        return {} if operation == "compact" else await call(world, node, operation, **arguments)

    monkeypatch.setattr(World, "call", without_passes)
    (found,) = run(scripted("1 acme-1 remember in=commons/notes\n2 acme-1 forget of=1")).violations
    assert found.promise == "P11"
    assert "zq0001qz in " in found.text


def test_replicas_agree_on_a_cut_off_forget_without_an_operator(monkeypatch):
    monkeypatch.setattr("simulations.nodes.world.SETTLE_S_MAX", 20)
    case = scripted("""
        1 acme-2 remember in=commons/notes by=temp
        2 acme-2 partition
        3 acme-2 revoke
        4 acme-2 forget of=1 by=temp""")
    outcome = run(case)
    assert outcome.violations == ()
    assert "cut-off forgets repeated" not in outcome.sometimes


@pytest.mark.integration
@pytest.mark.release
def test_a_node_that_trusts_its_wrong_clock_is_found(monkeypatch):
    case = scripted("1 acme-1 remember in=commons/notes ttl=2592000\n2 acme-1 skew clock=+45")
    assert run(case).violations == ()
    monkeypatch.setattr(ConfirmedClock, "jump_us", lambda self, now: 0)
    assert [each.node for each in run(case).violations] == ["acme-1"]


async def discard_instead_of_sending(sender, batch):
    await sender._outbox.discard(each.id for each in batch)
    return ""


def reissue_without_tags(*arguments):
    draft = reissue_draft(*arguments)
    return replace(draft, body=replace(draft.body, tags=()))


QUEUED = "1 acme-2 offline at=start\n2 acme-2 remember in=acme/shared tag=red queue=yes"
MUTANTS = {
    "retired nodes in a certificate": (
        "hive.api.erasure.holders.Holders.left_before",
        lambda *_: True,
        "1 acme-2 remember in=acme/shared\n2 acme-2 replace\n3 acme-1 forget of=1",
    ),
    "list after a refusal": (
        "hive.node.facades.writes.Writes.exceeded_quota",
        lambda *_: "",
        "1 acme-1 remember in=acme/shared size=over-quota",
    ),
    "export and list": (
        "hive.importers.exporting._is_removal",
        lambda _: True,
        "1 acme-1 remember in=acme/shared\n2 acme-1 export",
    ),
    "denial is logged": (
        "hive.api.audit.recording._denials",
        lambda *_: [],
        """
        1 acme-1 remember in=acme/shared
        2 acme-1 policy in=acme/shared audit=reads
        3 acme-1 snoop of=1""",
    ),
    "history once it is sent": (
        "hive.node.outbox.sender.reissue_draft",
        reissue_without_tags,
        QUEUED,
    ),
    "queued write is sent or reported": (
        "hive.node.outbox.sender.OutboxSender._send",
        discard_instead_of_sending,
        QUEUED,
    ),
}


@pytest.mark.parametrize("check", MUTANTS)
def test_a_mutant_fails_the_check(monkeypatch, check):
    target, mutant, script = MUTANTS[check]
    monkeypatch.setattr(target, mutant)
    (found,) = run(scripted(script)).violations
    assert found.text.startswith(f"{check}: ")


FOUND = {
    "a first node is lost before its successor has finished its first catch-up": """
        0 acme-1 deploy shape=lone
        1 acme-1 residency
        2 acme-1 hand-over post=first kill=disk ms=0
        3 acme-1 backup
        4 acme-1 restore-backup""",
    "a lone node is restored to a time before a policy and a forget": """
        0 acme-1 deploy shape=lone
        1 acme-1 remember in=acme/shared
        2 acme-1 residency
        3 acme-1 backup
        4 acme-1 policy in=acme/shared approval=supersede
        5 acme-1 forget of=1
        6 acme-1 restore-backup""",
    "an organisation moves a namespace that only its second node's region may hold": """
        0 acme-1 deploy shape=remote
        1 acme-1 remember in=acme/shared
        2 acme-2 remember in=acme/eu/notes
        3 acme-1 settle
        4 acme-1 move-org""",
    "a node joins without a governance log, after the node that it replaces was retired": """
        0 acme-1 deploy shape=standby writer=yes
        1 acme-1 remember in=acme/shared
        2 acme-4 replace
        3 acme-4 forget of=1""",
    "a node joins and is retired before the log can list it": """
        1 acme-1 remember in=commons/notes
        2 bell-1 partition
        3 bell-1 join
        4 bell-1 wait seconds=4
        5 bell-1 retire-node
        6 acme-1 forget of=1""",
    "a reverted issuer must retire a lost node that it does not know": """
        1 bell-1 join
        2 bell-1 wait seconds=8
        3 bell-1 partition
        4 bell-1 revert
        5 bell-1 retire-node""",
    "an agent writes just before and after its node's former identity is retired": """
        1 acme-2 backup
        2 acme-2 restore-backup
        3 acme-2 wait seconds=2
        4 acme-2 remember in=acme/shared by=temp
        5 acme-2 settle
        6 acme-2 remember in=acme/shared by=temp
        7 bell-1 join""",
    "nodes join, rotate, and are replaced and retired before an erasure": """
        1 acme-2 remember in=acme/shared
        2 bell-1 join
        3 acme-1 rotate
        4 acme-2 replace
        5 bell-1 retire-node
        6 acme-1 forget of=1""",
    "a node is restored after the revert of an issuer that has no partner": """
        0 acme-1 deploy shape=lone writer=yes
        1 acme-1 remember in=acme/shared
        2 acme-1 revert
        3 acme-2 backup
        4 acme-2 restore-backup""",
    "a backup has a queued write that was sent since": """
        1 acme-2 offline at=start
        2 acme-2 remember in=acme/shared queue=yes
        3 acme-2 backup
        4 acme-2 settle
        5 acme-2 restore-backup""",
    "an update names the displaced version of a coordinated key": """
        1 acme-1 coordinate in=commons/notes
        2 bell-1 put in=commons/notes key=door
        3 cora-1 put in=commons/notes key=door
        4 cora-1 update of=2""",
    "a queued put builds on one that expires before they are sent": """
        1 acme-2 offline at=start
        2 acme-1 put in=commons/notes key=gate
        3 acme-2 put in=commons/notes key=gate ttl=1 queue=yes
        4 acme-2 put in=commons/notes key=gate queue=yes""",
    "a key is put again after its forget was queued": """
        1 bell-1 put in=commons/notes key=door
        2 bell-1 offline at=start
        3 bell-1 forget-key in=commons/notes key=door queue=yes
        4 bell-1 put in=commons/notes key=door if=absent queue=yes""",
    "a key gets a new text while its invalidation is queued": """
        1 acme-2 put in=commons/notes key=door
        2 acme-2 offline at=start
        3 acme-1 put in=commons/notes key=door
        4 acme-2 invalidate of=1 queue=yes""",
    "a write to a retired namespace could be queued": """
        1 acme-1 retire in=acme/shared scope=bo
        2 acme-2 offline at=start
        3 acme-2 remember in=acme/shared scope=bo queue=yes""",
    "a memory is disputed after its forget was queued": """
        1 acme-2 remember in=acme/shared
        2 acme-2 offline at=start
        3 acme-2 forget of=1 queue=yes
        4 acme-2 dispute of=1 queue=yes""",
    "an update is approved while its restarted node still fetches a forget": """
        1 acme-2 policy in=acme/shared approval=supersede
        2 acme-2 put in=acme/shared key=door
        3 acme-1 update of=2
        4 acme-1 crash
        5 acme-2 forget of=2
        6 acme-2 wait seconds=8
        7 acme-2 partition
        8 acme-1 restart
        9 acme-1 approve""",
    "a remote reader needs the dispute of an expired version": """
        1 acme-1 remember in=acme/shared
        2 acme-1 update of=1
        3 acme-1 update of=2
        4 acme-1 dispute of=3
        5 acme-1 update of=3 ttl=1
        6 acme-1 update of=5 ttl=0
        7 acme-1 update of=6""",
    "a tag is added while a subject erasure waits": """
        1 acme-2 remember in=commons/notes about=Ivor
        2 acme-1 policy in=commons/notes approval=forget
        3 acme-1 erase-subject about=Ivor
        4 acme-1 tag of=1 tag=blue""",
    "two updates of one version wait for approval": """
        1 acme-2 remember in=acme/shared
        2 acme-1 policy in=acme/shared approval=supersede
        3 acme-1 update of=1
        4 acme-1 update of=1""",
    "an agent is revoked while its write waits": """
        1 acme-1 policy in=acme/shared approval=write
        2 acme-1 remember in=acme/shared by=temp
        3 acme-1 revoke""",
    "a revert loses the draft of a pending write": """
        1 cora-1 policy in=commons/notes approval=write
        2 cora-1 remember in=commons/notes
        3 cora-1 revert""",
    "a remote reader names an expired version": """
        1 acme-2 put in=acme/shared key=door ttl=1
        2 acme-1 put in=acme/shared key=door
        3 acme-1 update of=2""",
    "a remote reader names a version that was forgotten during its update": """
        1 acme-1 remember in=acme/shared
        2 acme-1 partition
        3 acme-2 update of=1
        4 acme-1 forget of=1""",
}


@pytest.mark.parametrize("name", FOUND)
def test_the_nodes_agree_with_the_model_when(name):
    outcome = run(scripted(FOUND[name]))
    assert outcome.violations == ()
    assert "steps skipped" not in outcome.sometimes


def test_the_nodes_forget_the_updates_that_were_concurrent_with_a_forget():
    script = """
        1 acme-1 remember in=acme/shared
        2 acme-1 remember in=acme/shared
        3 acme-1 put in=acme/shared key=door
        4 acme-1 settle
        5 acme-2 partition
        6 acme-2 update of=1
        7 acme-2 update of=3
        8 acme-1 forget of=1
        9 acme-1 forget of=3
        10 acme-1 settle
        11 acme-2 offline at=start
        12 acme-2 update of=2 queue=yes
        13 acme-1 forget of=2"""
    outcome = run(scripted(script))
    assert outcome.violations == ()
    assert outcome.sometimes["late edits forgotten"]


def test_a_forget_by_tag_holds_a_late_update_and_spares_a_late_put():
    script = """
        1 acme-1 remember in=acme/shared tag=red
        2 acme-1 put in=acme/shared key=door tag=red
        3 acme-1 put in=acme/shared key=gate tag=red
        4 acme-1 settle
        5 acme-2 partition
        6 acme-2 update of=1
        7 acme-2 update of=2
        8 acme-2 put in=acme/shared key=gate
        9 acme-2 update of=3
        10 acme-1 forget-tag in=acme/shared tag=red
        11 acme-1 put in=acme/shared key=door
        12 acme-1 settle"""
    outcome = run(scripted(script))
    assert outcome.violations == ()
    assert outcome.sometimes["held edits dropped"] >= 2


def test_a_forget_that_awaits_approval_during_a_restore_is_requested_again(monkeypatch):
    erased, check = [], Reader.check_all

    async def record_and_check(reader):
        erased.append(len(reader._session.observer.model(reader._node).forgotten))
        await check(reader)

    monkeypatch.setattr(Reader, "check_all", record_and_check)
    script = """
        1 acme-2 remember in=acme/shared
        2 acme-1 policy in=acme/shared approval=forget
        3 acme-2 forget of=1
        4 acme-2 backup
        5 acme-2 restore-backup"""
    assert run(scripted(script)).violations == ()
    assert erased[-4:-1] == [1, 1, 1]  # on acme's nodes, and on bell's replica
