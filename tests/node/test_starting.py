"""Clients wait for a node that is starting. The node's progress is counted in their polls."""

import errno
import socket
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from cli.common.session import Session
from cli.main import main
from hive import TransportError, connect
from hive.node import starting
from hive.node.layout import CONFIG_FILE, control_socket
from hive.node.starting import is_starting
from hive.store.lock import StoreLock


@pytest.fixture
def process(tmp_path):
    """Stands for `hive up` in `tmp_path`, before it listens."""
    (tmp_path / CONFIG_FILE).touch()
    (tmp_path / "store").mkdir()
    with ExitStack() as stack:
        stack.enter_context(starting.announce_node(tmp_path))
        yield stack


def at_third_poll(monkeypatch, action):
    polls = []

    def sleep(seconds):
        polls.append(seconds)
        if len(polls) == 3:
            action()

    monkeypatch.setattr(starting, "time", SimpleNamespace(sleep=sleep))
    return polls


@pytest.mark.parametrize("caller", ["connect", "command"])
def test_a_client_waits_until_the_node_listens(tmp_path, process, monkeypatch, caller):
    path = control_socket(tmp_path)
    path.parent.mkdir(mode=0o700, exist_ok=True)
    listener = process.enter_context(socket.socket(socket.AF_UNIX))
    listener.bind(str(path))
    polls = at_third_poll(monkeypatch, listener.listen)
    if caller == "connect":
        with connect(tmp_path) as client:
            assert not client.is_embedded
    else:
        assert Session(tmp_path, False, None).is_node_running()
    assert len(polls) == 3


def test_the_wait_ends_when_the_start_fails(tmp_path, process, monkeypatch):
    polls = at_third_poll(monkeypatch, process.close)
    with pytest.raises(TransportError, match="no node is running"):
        connect(tmp_path, opens_store=False)
    assert len(polls) == 3


def test_patience_bounds_the_wait(tmp_path, process):
    with pytest.raises(TransportError, match="still starting"):
        connect(tmp_path, patience_s=0.01)


def test_a_process_does_not_wait_for_a_node_that_waits_for_its_store(tmp_path, process):
    assert starting.is_starting(tmp_path)
    process.callback(StoreLock(tmp_path / "store").release)
    assert not starting.is_starting(tmp_path)


def test_a_node_counts_as_starting_before_it_has_imported_its_modules(tmp_path, monkeypatch):
    seen = []
    (tmp_path / "store").mkdir()
    monkeypatch.setattr("cli.start.up.run", lambda *arguments: seen.append(is_starting(tmp_path)))
    CliRunner().invoke(main, ["up", "--home", str(tmp_path)], catch_exceptions=False)
    assert seen == [True]


@pytest.mark.parametrize("denied", ["__init__", "connect"])
def test_a_client_in_a_sandbox_fails_at_once_if_a_node_runs(tmp_path, process, monkeypatch, denied):
    def deny(*_):
        raise PermissionError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(socket.socket, denied, deny)
    at_third_poll(monkeypatch, lambda: pytest.fail("it waits"))
    assert not starting.is_listening(tmp_path)
    control_socket(tmp_path).parent.mkdir(mode=0o700, exist_ok=True)
    control_socket(tmp_path).touch()
    with pytest.raises(TransportError, match="may not connect"):
        connect(tmp_path)
    for words in (["recall", "pump"], ["mcp", "context"]):
        done = CliRunner().invoke(main, [*words, "--home", str(tmp_path)])
        assert "sandbox" in done.stderr
