"""Hosts on a machine without git."""

import os

import pytest
import trio

from cli.mcp.bridge import _workspace
from hive.node.projects.git import UnreadableRepository
from hive.node.projects.repositories import repository_of
from tests.node.projects.helpers import URL
from tests.support.hosts.repositories import repository


def test_without_git_the_server_starts_and_its_tools_refuse(user, monkeypatch):
    monkeypatch.setenv("PATH", str(user))
    monkeypatch.setattr(os, "defpath", str(user))
    assert repository_of(str(user)) is None
    workspace = _workspace(str(repository(user / "api", URL)))
    with pytest.raises(UnreadableRepository, match="cannot run git"):
        trio.run(workspace.find_project, None)
