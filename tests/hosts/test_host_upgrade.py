"""A node that outlives an upgrade."""

import json
import os
from contextlib import closing

import pytest

from cli.common import builds
from cli.common.session import Session
from cli.mcp.connection import LocalNode
from tests.cli.shell import Laptop


def test_only_a_node_that_mcp_started_is_replaced(tmp_path):
    def age(**fields):
        """Makes the running node look like another release, and returns its process id."""
        build = builds.Build(*json.loads((laptop.home / builds.FILE).read_text()))
        builds.record(laptop.home, build._replace(**{"checksum": 1, "installed_ns": 1} | fields))
        return build.pid

    def hook():
        assert "make ship" in laptop.type("mcp", "context").stdout
        codes = [each["code"] for each in laptop.ask("doctor")["findings"]]
        return int((laptop.home / builds.PID_FILE).read_text()), "restart_needed" in codes

    laptop = Laptop(tmp_path / "home")
    laptop.ask("init", "--upgraded", "--listen", "127.0.0.1:0", "--outbox")
    laptop.ask("remember", "Deploy with make ship")
    try:
        assert hook() == hook()
        assert (age(installed_ns=2**63), True) == hook()  # of a later installation
        assert (age(for_mcp=False), True) == hook()
        old = age(for_mcp=True)
        new, is_advised = hook()
        assert (new != old, is_advised) == (True, False)
    finally:
        laptop.type("down")


@pytest.mark.integration
def test_a_node_that_recorded_no_build_is_replaced_in_a_home_of_hive_mcp(tmp_path):
    laptop = Laptop(tmp_path / "home")
    with closing(LocalNode(Session(laptop.home, False, None))) as node:
        node._create("me")
    old = laptop.ask("up", "--detach")["pid"]
    try:
        (laptop.home / builds.FILE).unlink()
        laptop.ask("mcp", "context")
        assert int((laptop.home / builds.PID_FILE).read_text()) != old
    finally:
        laptop.type("down")


def test_a_node_without_a_recorded_build_is_outdated(tmp_path):
    assert builds.outdated(tmp_path) is None
    (tmp_path / "config.toml").touch()
    (tmp_path / builds.PID_FILE).write_text(f"{os.getpid()}\n")
    assert builds.outdated(tmp_path) == (os.getpid(), 0, 0, False)
    builds.record(tmp_path, builds.installed())
    assert builds.outdated(tmp_path) is None
