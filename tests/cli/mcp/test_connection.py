"""A node that outlives an upgrade."""

import json
from contextlib import closing
from unittest.mock import Mock

import pytest

from cli.common import builds
from cli.common.new_node import start_node
from cli.common.session import Session
from cli.mcp.connection import LocalNode
from hive.errors import HiveError
from tests.support.cli.shell import Laptop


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
    laptop.ask("init", "--listen", "127.0.0.1:0", "--outbox")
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


@pytest.mark.integration
def test_the_node_that_a_move_started_is_replaced_even_if_it_cannot_answer(tmp_path, monkeypatch):
    laptop = Laptop(tmp_path / "home")
    session = Session(laptop.home, False, None)
    with closing(LocalNode(session)) as node:
        node._create("me")
    old = start_node(session, None)["pid"]
    try:
        builds.record(laptop.home, builds.Build(old, 1, 1, for_mcp=False))
        with monkeypatch.context() as patch:
            patch.setattr(Session, "call_node", Mock(side_effect=HiveError("ImportError", hint="")))
            laptop.ask("mcp", "context")
        assert int((laptop.home / builds.PID_FILE).read_text()) != old
    finally:
        laptop.type("down")


MEMBER = 'namespace = "bob/home"\noutbox = true\ntls_port = 7440'
COMPANY = 'namespace = "acme"\noutbox = true\ntls_port = 7440'


@pytest.mark.parametrize(
    ("settings", "has_hosts", "options", "is_replaced"),
    [
        (MEMBER, False, "--ready-fd 4", True),
        (COMPANY, True, "--ready-fd 4", True),
        (COMPANY, False, "--ready-fd 4", False),
        (MEMBER, True, "--ready-fd 4 --http 127.0.0.1:80", False),
        (MEMBER, True, "", False),
    ],
)
def test_hosts_replace_a_plain_detached_node_of_their_home(
    tmp_path, monkeypatch, settings, has_hosts, options, is_replaced
):
    (tmp_path / "config.toml").write_text(settings)
    (tmp_path / "keys").mkdir()
    (tmp_path / "keys" / builds.UNLOCK_FILE).touch()
    if has_hosts:
        (tmp_path / "mcp").mkdir()
    monkeypatch.setattr(builds, "outdated", lambda _: builds.Build(7, 1, 1, for_mcp=False))
    monkeypatch.setattr(builds, "_command_line", lambda _: f"hive up --home /h {options}".encode())
    assert builds.is_replaceable(tmp_path) == is_replaced
    assert builds.detached_pid(tmp_path) is None  # that process has another home
