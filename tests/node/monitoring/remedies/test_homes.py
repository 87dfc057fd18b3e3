"""The remedies whose commands open a home's store or sockets themselves."""

import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from hive.node import config
from hive.node.home import Home
from hive.node.reporting.findings import Code
from hive.protocol import refusals
from tests.cli.threaded_nodes import world as nodes  # noqa: F401
from tests.node.node_damage import disk_of
from tests.support.node.node_operator import founded, joined, remember, shows, typed
from tests.support.node.node_world import address, eventually
from tests.support.node.remedies import HomeRemedy

pytestmark = pytest.mark.integration

DAY_MS = 86_400_000


@pytest.mark.remedy(Code.INCONSISTENT)
def test_a_lost_index_row_is_repaired(tmp_path):
    home = founded(tmp_path)
    id = remember(home, "Pump seven leaks")
    with disk_of(home) as disk:
        disk.delete("ids", disk.keys("ids")[0])
    remedy = HomeRemedy(home.path, Code.INCONSISTENT)
    remedy.run("hive repair")
    remedy.clears()
    assert shows(home, id, "Pump seven leaks")


@pytest.mark.remedy(Code.DAMAGED_ENTRIES)
def test_a_damaged_entry_is_fetched_from_a_peer(nodes):  # noqa: F811
    nodes.start()
    nodes.enrol("bell")
    id = nodes.ask("acme", "remember 'Pump seven leaks' -n commons --durability quorum:2")["id"]
    nodes.down("acme")
    home = Home(Path("acme").absolute())
    with disk_of(home) as disk:
        disk.put("log", disk.row(id), b"\x01garbage")
    remedy = HomeRemedy(home.path, Code.DAMAGED_ENTRIES)
    remedy.run("hive repair")
    remedy.clears()
    assert shows(home, id, "Pump seven leaks")


@pytest.mark.remedy(Code.ERASURE_FAILED)
def test_an_erasure_is_repeated_on_a_freed_disk(nodes, monkeypatch):  # noqa: F811
    nodes.ask("acme", f"init --listen {address()}")
    config.amend(Home(Path("acme")).config_file, erase_within_s=1)
    nodes.up("acme")
    id = nodes.ask("acme", "remember 'Pump seven leaks'")["id"]
    full = shutil.disk_usage("acme")._replace(free=0)
    with monkeypatch.context() as patch:
        patch.setattr(shutil, "disk_usage", lambda _: full)
        nodes.ask("acme", f"forget {id} --yes")
        remedy = HomeRemedy("acme", Code.ERASURE_FAILED)
    remedy.run("hive compact")
    assert "erasure_failed" not in nodes.type("acme", "doctor --json").stdout
    remedy.clears()


@pytest.mark.remedy(refusals.LOG_AHEAD)
def test_writes_resume_after_the_clock_was_ahead(tmp_path, skew):
    home = founded(tmp_path)
    skew.ms = 30 * DAY_MS
    id = remember(home, "Pump seven leaks")
    skew.ms = 0
    remedy = HomeRemedy(home.path, refusals.LOG_AHEAD)
    remedy.run("hive resume-writes")
    remedy.clears()
    assert shows(home, id, "Pump seven leaks")


@pytest.mark.remedy(Code.CLOCK_BEHIND)
def test_a_home_that_was_made_under_a_wrong_clock_is_exported(tmp_path, skew, monkeypatch):
    monkeypatch.chdir(tmp_path)
    skew.ms = 400 * DAY_MS
    home = founded(tmp_path)
    remember(home, "Pump seven leaks")
    skew.ms = 0
    remedy = HomeRemedy(home.path, Code.CLOCK_BEHIND)
    remedy.run("hive export")
    new = founded(tmp_path, "new")
    remedy.run("hive import", on=new.path)
    remedy.clears(on=new.path)
    assert "Pump seven leaks" in typed(new, "recall", "pump").stdout


@pytest.mark.remedy(Code.DEPARTED)
def test_a_former_member_becomes_independent(nodes):  # noqa: F811
    nodes.start()
    nodes.enrol("bell")
    nodes.ask("bell", "remember 'Pump seven leaks'")
    nodes.ask("acme", "org expel bell --yes")
    remedy = HomeRemedy("bell", Code.DEPARTED)
    nodes.down("bell")
    remedy.run("hive init --move", "--yes")
    remedy.clears(namespace="commons")
    assert nodes.ask("bell", "recall pump")["hits"]


@pytest.mark.remedy(Code.ALONE)
@pytest.mark.usefixtures("forked_nodes")
def test_a_node_finds_its_peer_at_a_new_address(nodes):  # noqa: F811
    nodes.start()
    acme = Home(Path("acme").absolute())
    writer = joined(acme, "writer")
    nodes.down("acme")
    moved = address()
    port = int(moved.rpartition(":")[2])
    config.amend(acme.config_file, udp_port=port, tls_port=port)
    nodes.up("acme")
    nodes.up("writer")
    remedy = HomeRemedy(writer.path, Code.ALONE)
    nodes.down("writer")
    try:
        remedy.run("hive up --bootstrap", "--detach", **{"HOST:PORT": moved})
        remember(writer, "Pump seven leaks", "--durability", "quorum:2")
        remedy.clears()
    finally:
        typed(writer, "down")


@pytest.mark.remedy(Code.CELL_FULL)
def test_a_new_node_joins_beside_a_full_cell(nodes):  # noqa: F811
    """The remedy concerns new nodes, so the finding stays on the nodes of the full cell."""
    nodes.start()
    cell = nodes.nodes["acme"].network.topology.cell._cell
    cell.config = replace(cell.config, members_max=1)
    remedy = HomeRemedy("acme", Code.CELL_FULL)
    invite = nodes.ask("acme", "invite writer --writer")["invite"]
    place = {"CLUSTER/CELL": "main/second"}
    remedy.run("hive join", invite, "--listen", address(), on="writer", **place)
    nodes.up("writer")
    eventually(lambda: nodes.ask("writer", "status")["freshness"]["is_fresh"], "it is connected")
    nodes.ask("writer", "remember 'Pump seven leaks' --durability quorum:2")
    remedy.clears(on="writer")
    assert len(cell.view) == 1
