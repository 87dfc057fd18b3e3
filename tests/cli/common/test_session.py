from __future__ import annotations

import json
import os
import socket
import threading
from contextlib import closing
from pathlib import Path

import pytest

from hive.client import remote
from tests.support.cli.shell import Laptop


def test_without_a_home_the_hint_says_init(empty: Laptop) -> None:
    done = empty.type("recall", "anything")
    assert (done.exit_code, "hive init" in done.stderr) == (2, True)


def test_what_needs_a_running_node_says_so(laptop: Laptop) -> None:
    for command, hint in (("down", "nothing to stop"), ("invite berlin", "hive up")):
        done = laptop.type(*command.split())
        assert (done.exit_code, hint in done.stderr) == (4, True)


def test_keys_that_others_may_read_are_not_used(laptop: Laptop) -> None:
    (laptop.home / "keys" / "keyring.mark").chmod(0o644)
    done = laptop.type("remember", "Hello")
    assert (done.exit_code, "chmod 600" in done.stderr) == (6, True)


def test_a_wrong_passphrase_is_distinguished_from_corruption(empty: Laptop, tmp_path: Path) -> None:
    import os

    right, wrong = tmp_path / "right", tmp_path / "wrong"
    right.write_text("right", encoding="ascii")
    wrong.write_text("wrong", encoding="ascii")

    def descriptor(path: Path) -> str:
        return str(os.open(path, os.O_RDONLY))

    assert empty.type("init", "--passphrase-fd", descriptor(right)).exit_code == 0
    told = ("remember", "Sealed", "--passphrase-fd")
    assert empty.type(*told, descriptor(right)).exit_code == 0
    done = empty.type(*told, descriptor(wrong))
    assert (done.exit_code, "wrong passphrase" in done.stderr) == (6, True)
    assert empty.type("remember", "Sealed").exit_code == 6


def test_a_call_to_a_hung_node_reports_an_error(
    laptop: Laptop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote, "SILENCE_S", 0.2)
    with socket.socket(socket.AF_UNIX) as hung:
        hung.bind(str(laptop.home / "control.sock"))
        hung.listen()
        told = laptop.type("status")
    assert (told.exit_code, "is not responding" in told.stderr) == (4, True)


def test_a_slow_call_waits_while_the_node_answers_liveness_probes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote, "SILENCE_S", 1)  # also the time in which a probe must be answered
    refusal = {"error": {"type": "ConfigError", "message": "unknown operation", "hint": ""}}
    path = tmp_path / "control.sock"

    def serve(listening: socket.socket) -> None:
        """Answers the first request only after answering two liveness probes."""
        first, _ = listening.accept()
        for _ in range(2):
            other, _ = listening.accept()
            with other:
                other.recv(1_024)
                other.sendall(json.dumps(refusal).encode() + b"\n")
        with first:
            first.sendall(b'{"ok": {"is": "do')
            first.sendall(b'ne"}}\n')

    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(path))
        listening.listen()
        server = threading.Thread(target=serve, args=(listening,))
        server.start()
        with closing(remote.Remote(path)) as link:
            assert link.call("compact", {}) == {"is": "done"}
        server.join()


def test_an_unreadable_home_is_reported(laptop: Laptop) -> None:
    assert laptop.type("status").exit_code == 0
    is_root = os.geteuid() == 0
    laptop.home.chmod(0)
    if is_root:
        os.seteuid(65_534)
    try:
        told = laptop.type("status")
    finally:
        if is_root:
            os.seteuid(0)
        laptop.home.chmod(0o700)
    assert (told.exit_code, "permission denied" in told.stderr) == (5, True)
