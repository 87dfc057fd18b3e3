"""The remedies that concern a home's store or its process."""

import json
import shutil
from pathlib import Path

import pytest

from cli.common import builds
from hive.node.home import Home
from hive.node.monitoring.federation import fleet
from hive.node.reporting.findings import Code
from hive.protocol import refusals
from tests.cli.threaded_nodes import world as nodes  # noqa: F401
from tests.support.node.node_operator import ask, findings, founded, joined, remember, typed
from tests.support.node.node_world import address, eventually
from tests.support.node.remedies import HomeRemedy

pytestmark = pytest.mark.integration

TEXT = "Pump seven leaks"


@pytest.mark.remedy(Code.REPLACED_STORES)
def test_a_replaced_store_gives_back_its_last_write(tmp_path):
    home = founded(tmp_path)
    ask(home, "backup", tmp_path / "monday")
    remember(home, TEXT)
    ask(home, "restore", tmp_path / "monday")
    remedy = HomeRemedy(home.path, Code.REPLACED_STORES)
    previous = findings(home)["replaced_stores"]["detail"]
    remedy.run("hive repair", PATH=previous)
    shutil.rmtree(previous)
    remedy.clears()
    assert TEXT in typed(home, "list").stdout


@pytest.mark.remedy(Code.RESTART_NEEDED)
@pytest.mark.usefixtures("forked_nodes")
def test_a_node_of_another_release_is_restarted(tmp_path):
    home = founded(tmp_path)
    ask(home, "up", "--detach")
    try:
        build = builds.Build(*json.loads((home.path / builds.FILE).read_text()))
        builds.record(home.path, build._replace(checksum=1))
        remedy = HomeRemedy(home.path, Code.RESTART_NEEDED)
        remedy.run("hive down")
        remedy.run("hive up")
        remedy.clears()
    finally:
        typed(home, "down")


@pytest.mark.remedy(Code.NODE_REMOVED)
def test_a_retired_node_returns_in_a_new_home_with_its_last_write(nodes):  # noqa: F811
    nodes.start()
    writer = joined(Home(Path("acme").absolute()), "writer")
    nodes.up("writer")
    nodes.settle()
    nodes.down("acme")
    remember(writer, TEXT)
    nodes.down("writer")
    nodes.up("acme")
    nodes.ask("acme", "revoke writer --reason retired --yes --wait 1")
    nodes.up("writer")
    remedy = HomeRemedy("writer", refusals.REVOKED)  # `doctor` shows it in place of the outage
    (outage,) = fleet.outage_findings(nodes.nodes["writer"])
    assert outage["code"] == Code.NODE_REMOVED.label
    assert outage["remedy"] in remedy.text
    nodes.down("writer")
    invite = nodes.ask("acme", "invite returned --writer")["invite"]
    remedy.run("hive join", invite, "--listen", address(), on="returned")
    nodes.up("returned")
    nodes.settle()
    remedy.run("hive retire", "--yes", on="acme", NAME="writer", HOME="writer")
    remedy.clears(on="returned")
    eventually(lambda: TEXT in nodes.type("returned", "list").stdout, "the write has arrived")
