"""Every operation that reads or changes memories has a step in the `life-cycle` scenario."""

import pytest

from hive.api.registry import TOPICS, operations
from simulations.nodes.life_cycle.operations import LEFT_OUT, TOPICS_WITHOUT_MEMORIES
from simulations.nodes.runner import run_script
from simulations.nodes.script import parse_script
from simulations.nodes.sharing.runner import run_sharing

pytestmark = pytest.mark.integration

SCRIPT = """
    acme-1 remember in=acme/shared about=Mara tag=red
    acme-1 bundle of=1
    acme-1 bundle of=1
    acme-1 put in=acme/shared key=door via=batch
    acme-1 link in=acme/shared
    acme-1 link in=acme/shared via=batch
    acme-1 update of=4
    acme-1 invalidate of=4
    acme-1 dispute of=4
    acme-1 forget-tag in=acme/shared tag=blue
    acme-1 policy in=acme/shared approval=forget audit=reads
    acme-1 snoop of=1 with=task
    acme-1 forget of=1
    acme-1 survey of=4
    acme-1 reject
    bell-1 erase-subject about=Mara
    acme-1 answer-requests
    acme-1 approve
    acme-1 coordinate in=acme/shared
    acme-1 claim in=acme/shared key=door then=renew
    acme-1 claim in=acme/shared key=gate then=release
    acme-1 claim in=acme/shared key=gate then=end
    acme-1 retire in=acme/shared scope=bo
    acme-2 offline at=start
    acme-2 remember in=acme/shared queue=yes
    acme-2 outbox-retry
    acme-2 outbox-discard
    acme-2 backup
    acme-2 restore
    acme-2 drop
    acme-1 sync in=commons/notes
    acme-1 sync in=commons/notes change=edit
    acme-1 move-org"""
SHARING_SCRIPT = """
    cora-1 host-import project=shop
    cora-1 host-import project=shop
    bell-1 host-import project=shop
    bell-1 host-import project=shop
    acme-1 project-offer project=shop to=bell
    bell-1 project-accept project=shop
    bell-1 project-undo project=shop
    bell-1 project-off project=shop
    bell-1 host-capture project=shop
    cora-1 person-leaves
    bell-1 person-expelled"""


def operations_of(run, script):
    lines = [f"{number} {line}" for number, line in enumerate(script.strip().splitlines(), 1)]
    report = run(0, parse_script(lines))
    assert report.violations == []
    return report.operations


@pytest.fixture(scope="module")
def called():
    return operations_of(run_script, SCRIPT) | operations_of(run_sharing, SHARING_SCRIPT)


def is_left_out(operation):
    topic = operation.handler.__module__.removeprefix("hive.api.")
    uses_memories = operation.needs or operation.outbox
    return operation.name in LEFT_OUT or (topic in TOPICS_WITHOUT_MEMORIES and not uses_memories)


def test_every_operation_has_a_step_or_a_reason(called):
    missing = [name for name, x in operations().items() if not (name in called or is_left_out(x))]
    assert missing == [], (
        "add a step to the scenario, or a reason to simulations/nodes/life_cycle/operations.py"
    )


def test_no_reason_is_outdated(called):
    assert set(LEFT_OUT) <= set(operations()) - called
    assert set(TOPICS_WITHOUT_MEMORIES) <= set(TOPICS)
