"""The sharing scripts of `life-cycle`: their model, planted defects, and faults that they found."""

import pytest

from simulations.nodes.script import is_sharing, parse_script
from simulations.nodes.sharing.model import PRIVATE, Memory, SharingModel
from simulations.nodes.sharing.runner import run_sharing
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of


def run(script):
    lines = [f"{number} {line}" for number, line in enumerate(script.strip().splitlines(), 1)]
    return run_sharing(0, parse_script(lines))


def test_sharing_can_be_left_out():
    scenario = load("life-cycle")
    assert any(is_sharing(case_of(scenario, seed).script) for seed in range(20))
    scenario = with_settings(scenario, {"clients.without": '["sharing"]'})
    assert not any(is_sharing(case_of(scenario, seed).script) for seed in range(20))


@pytest.fixture
def model():
    return SharingModel({"laptop": "ann", "desktop": "ann"}, ["shop"])


@pytest.fixture
def memory():
    return Memory(person="ann", project="shop", subject="nobody")


def test_in_the_model_a_partner_may_hold_only_the_values_from_a_start_to_a_stop(model, memory):
    laptop, desktop = model.replicas.values()
    model.audiences["bob/shop"] = {"ann", "bob"}
    model.write(laptop, memory, "replaced")
    model.write(laptop, memory, "current")
    model.write(desktop, Memory(person="ann", project="shop", subject="nobody"), "unsent")
    model.share(laptop, "shop", "bob/shop", held=memory.values)
    assert not model.may_hold("bob", "unsent")
    model.decide(laptop, "shop", PRIVATE)
    model.write(laptop, memory, "stopped")
    model.write(desktop, memory, "unaware")
    model.replicate()
    model.write(desktop, memory, "aware")
    assert [text for text in memory.values if model.may_hold("bob", text)] == ["current", "unaware"]


@pytest.mark.parametrize(("keeps_forgets", "possible"), [(True, []), (False, ["saved", "later"])])
def test_in_the_model_only_a_lost_disk_loses_a_forget(model, memory, keeps_forgets, possible):
    laptop = model.replicas["laptop"]
    model.write(laptop, memory, "replaced")
    model.write(laptop, memory, "saved")
    laptop.backup = dict(laptop.memories)
    model.write(laptop, memory, "later")
    model.forget(laptop, memory)
    model.restore(laptop, keeps_forgets=keeps_forgets)
    assert laptop.possible_values(memory) == possible


SHARED = """
    bell-1 host-store project=shop
    acme-1 project-offer project=shop to=bell
    bell-1 project-accept project=shop"""
STOPPED_AND_RESTORED = f"""{SHARED}
    bell-1 backup
    bell-1 project-undo project=shop
    bell-1 partition
    bell-1 new-disk
    bell-1 host-store project=shop"""
WITHDRAWN = f"""{SHARED}
    acme-1 host-dispute of=1
    acme-1 project-withdraw project=shop
    acme-1 project-offer project=shop to=bell
    bell-1 project-accept project=shop
    bell-1 host-update of=1
    bell-1 host-update of=1
    bell-1 project-withdraw project=shop"""
MUTANTS = {
    "versions after a withdrawal": (
        "hive.memory.relocation.Relocated.earlier_only_in",
        lambda *_: [],
        WITHDRAWN,
    ),
    "newest value once in list": (
        "hive.node.projects.relocator.Relocator.hidden_in",
        lambda *_, **__: frozenset(),
        SHARED,
    ),
    "where a project is shared": (
        "hive.memory.sharing._pause",
        lambda *_: None,
        STOPPED_AND_RESTORED,
    ),
    "captured messages": (
        "hive.api.hosts.capture.said_while_off",
        lambda entry, times_ms, now_ms: [False] * len(times_ms),
        """
        bell-1 project-off project=shop
        bell-1 host-capture project=shop
        bell-1 project-on project=shop
        bell-1 host-capture project=shop""",
    ),
}


@pytest.mark.parametrize("check", MUTANTS)
def test_a_defect_in_sharing_fails_the_check(monkeypatch, check):
    target, mutant, script = MUTANTS[check]
    monkeypatch.setattr(target, mutant)
    (found,) = run(script).violations
    assert found.text.startswith(f"{check}: ")


FOUND = {
    "both people withdraw what they shared": WITHDRAWN,
    "a writer and the first machine each share their own imports": """
        acme-1 host-import project=shop about=Mara
        acme-2 host-import project=shop about=Mara
        acme-1 settle
        acme-2 project-publish project=shop
        acme-1 project-publish project=shop""",
    "a partner's disputed memory is shared in a new namespace": f"""{SHARED}
        acme-1 host-dispute of=1
        acme-1 project-undo project=shop
        acme-1 project-offer project=shop to=bell
        bell-1 project-accept project=shop""",
    "a shared memory is forgotten by its first id": f"""{SHARED}
        bell-1 host-forget of=1 id=first proof=yes""",
    "a backup is restored before a partner has the shared memories": """
        bell-1 host-store project=shop
        bell-1 backup
        acme-1 project-offer project=shop to=bell
        bell-1 partition
        bell-1 project-accept project=shop
        bell-1 restore-backup""",
    "a shared memory is forgotten after an exit": f"""{SHARED}
        bell-1 person-leaves
        bell-1 host-forget of=1""",
    "one machine stops a transferred project, and the other has the old origin": """
        acme-1 host-store project=shop
        acme-1 project-offer project=shop to=bell
        acme-1 project-transfer project=shop
        acme-1 project-undo project=shop
        acme-2 host-store project=shop
        acme-2 project-resume project=shop
        acme-1 host-update of=5""",
    "a backup predates two stops, and the restored node cannot write copies": """
        acme-1 host-store project=shop
        acme-1 backup
        acme-1 project-offer project=shop to=bell
        acme-2 project-undo project=shop
        acme-1 project-offer project=shop to=bell
        acme-1 project-publish project=shop
        acme-1 partition
        acme-1 restore-backup""",
    "decisions travel through a server, and an expelled member's write is restored": """
        acme-1 host-store project=shop
        acme-1 project-publish project=shop
        acme-1 server-undo project=shop
        acme-2 host-store project=shop
        acme-1 server-resume project=shop
        bell-1 project-publish project=shop
        bell-1 person-cut-off project=shop""",
    "an expulsion cuts off a project that the founder does not hold": """
        bell-1 host-store project=diary
        bell-1 project-offer project=diary to=cora
        cora-1 project-accept project=diary
        cora-1 host-store project=diary
        bell-1 host-dispute of=4
        acme-2 project-publish project=shop
        bell-1 project-publish project=shop
        bell-1 person-cut-off project=shop""",
    "a write arrives after its project has changed partners and stopped": """
        acme-1 project-offer project=shop to=bell
        acme-2 partition
        acme-2 host-store project=shop
        acme-1 project-publish project=shop
        acme-1 project-undo project=shop""",
    "a memory that the sharing machine lacked is updated, and stays private": """
        acme-2 partition
        acme-2 host-store project=shop
        acme-1 project-publish project=shop
        acme-1 settle
        acme-2 host-update of=2""",
    "a stop is lost with the disk": STOPPED_AND_RESTORED,
    "a restored machine stops a project that was shared in two namespaces": """
        acme-1 host-store project=shop
        acme-1 project-offer project=shop to=bell
        bell-1 project-accept project=shop
        acme-1 project-publish project=shop
        acme-1 backup
        acme-1 new-disk
        acme-1 project-undo project=shop""",
}


@pytest.mark.parametrize("name", FOUND)
def test_hosts_agree_with_the_model_when(name):
    report = run(FOUND[name])
    assert report.violations == []
    assert "steps skipped" not in report.counts
