"""Starting, stopping and killing real node processes."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cli.shell import Laptop

HIVE = (sys.executable, "-P", "-m", "hive.cli")
TIMEOUT_S = 60


def typed(home: Path, *words: str, folder: Path | None = None) -> subprocess.CompletedProcess[str]:
    environment = {name: text for name, text in os.environ.items() if not name.startswith("HIVE_")}
    return subprocess.run(
        [*HIVE, *words],
        env={**environment, "HIVE_HOME": str(home)},
        cwd=folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Path]:
    home = tmp_path / "home"
    Laptop(home).ask("init", "--listen", "127.0.0.1:0")
    yield home
    Laptop(home).type("down")


def process_of(home: Path) -> int:
    return int((home / "node.pid").read_text(encoding="ascii"))


def test_a_detached_node_serves_survives_a_second_start_and_stops(home: Path) -> None:
    up = json.loads(typed(home, "up", "--detach", "--json").stdout)
    assert (up["pid"], up["node"]) == (process_of(home), "laptop")
    told = typed(home, "remember", "Otters hold hands")
    assert told.returncode == 0, told.stderr
    assert json.loads(typed(home, "up", "--detach", "--json").stdout)["changed"] is False
    second = typed(home, "up")
    assert (second.returncode, "in use by process" in second.stderr) == (5, True)
    assert "running already" in second.stderr
    assert process_of(home) == up["pid"]
    assert "Otters" in typed(home, "recall", "otters").stdout
    assert "running" in typed(home, "restore", str(home)).stderr
    assert typed(home, "down").returncode == 0
    assert not (home / "node.pid").exists()
    assert typed(home, "down").returncode == 4


def test_what_was_acknowledged_is_there_after_kill_9(home: Path) -> None:
    assert typed(home, "up", "--detach").returncode == 0
    told = typed(home, "remember", "Otters hold hands").stdout.strip()
    os.kill(process_of(home), signal.SIGKILL)
    for _ in range(200):
        shown = typed(home, "show", told[:10])
        if shown.returncode == 0:
            break
    assert told in shown.stdout


def test_a_foreground_node_prints_its_addresses_and_exits_on_sigterm(home: Path) -> None:
    with subprocess.Popen(
        [*HIVE, "up", "--json", "--home", str(home)],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        assert process.stdout is not None
        lines = [process.stdout.readline()]
        while lines[-1].rstrip() != "}":
            lines.append(process.stdout.readline())
        assert json.loads("".join(lines))["pid"] == process.pid
        process.send_signal(signal.SIGTERM)
        assert process.wait(TIMEOUT_S) == 0


@pytest.mark.slow
def test_a_port_in_use_is_reported_and_leaves_nothing_behind(home: Path, tmp_path: Path) -> None:
    up = json.loads(typed(home, "up", "--detach", "--json").stdout)
    other = tmp_path / "other"
    assert typed(other, "init", "--listen", up["udp"]).returncode == 0
    failed = typed(other, "up", "--detach")
    assert failed.returncode != 0
    assert failed.stderr.startswith("error: ")
    assert "hint: " in failed.stderr
    assert "Traceback" not in failed.stderr
    assert typed(other, "remember", "The store is free").returncode == 0


def test_a_node_starts_even_if_its_pid_file_cannot_be_written(home: Path) -> None:
    (home / "node.pid").symlink_to(home / "no such folder" / "node.pid")
    up = typed(home, "up", "--detach")
    assert up.returncode == 0, up.stderr
    assert typed(home, "remember", "Otters hold hands").returncode == 0


@pytest.mark.slow
def test_a_corrupt_pid_file_does_not_mask_the_real_error(home: Path) -> None:
    assert typed(home, "up", "--detach").returncode == 0
    (home / "node.pid").write_bytes(b"\xff\x00")
    second = typed(home, "up")
    assert (second.returncode, "in use by process" in second.stderr) == (5, True), second.stderr


def test_a_hive_package_in_the_working_directory_is_not_imported(
    home: Path, tmp_path: Path
) -> None:
    decoy = tmp_path / "checkout" / "hive"
    decoy.mkdir(parents=True)
    (decoy / "__init__.py").write_text("", encoding="utf-8")
    up = typed(home, "up", "--detach", folder=decoy.parent)
    assert up.returncode == 0, up.stderr


@pytest.mark.slow
def test_a_detached_node_fails_as_it_does_in_the_foreground(home: Path) -> None:
    unlock = home / "keys" / "keyring.unlock"
    unlock.rename(home / "elsewhere")
    failed = [typed(home, "up", *words) for words in ([], ["--detach"])]
    assert [each.returncode for each in failed] == [6, 6]
    assert all("passphrase" in each.stderr and "hint: " in each.stderr for each in failed)


@pytest.mark.slow
def test_a_detached_node_reports_a_startup_error_despite_an_unwritable_log(home: Path) -> None:
    (home / "node.log").symlink_to("/dev/full")
    (home / "store" / "data.mdb").write_bytes(b"noise")
    failed = typed(home, "up", "--detach")
    assert failed.returncode == 5
    assert "data.mdb" in failed.stderr


def test_an_os_error_is_reported_with_a_hint(home: Path) -> None:
    (home / "node.log").mkdir()
    failed = typed(home, "up", "--detach")
    assert failed.returncode == 5
    assert "node.log: Is a directory" in failed.stderr
    assert "hint: " in failed.stderr
    assert "Traceback" not in failed.stderr


@pytest.mark.slow
@pytest.mark.release
def test_a_restore_with_unwritable_output_leaves_a_working_home(home: Path, tmp_path: Path) -> None:
    assert typed(home, "remember", "Otters hold hands").returncode == 0
    assert typed(home, "backup", str(tmp_path / "monday")).returncode == 0
    with Path("/dev/full").open("w", encoding="ascii") as full:
        words = [*HIVE, "restore", str(tmp_path / "monday"), "--home", str(home)]
        subprocess.run(words, stderr=full, stdout=full, timeout=TIMEOUT_S, check=False)
    assert "Otters" in typed(home, "recall", "otters").stdout


@pytest.mark.slow
def test_a_non_local_listen_address_names_the_settings_to_change(home: Path) -> None:
    settings = home / "config.toml"
    settings.write_text(settings.read_text("utf-8") + 'listen = "192.0.2.9"\n', "utf-8")
    failed = typed(home, "up", "--detach")
    assert failed.returncode == 4
    assert "`listen`" in failed.stderr


def test_a_clone_waiting_for_its_issuer_is_reported_as_offline(home: Path, tmp_path: Path) -> None:
    copy = tmp_path / "copy"
    shutil.copytree(home, copy)
    (copy / "keys" / "issuer.key").unlink()
    assert "currently offline" in typed(copy, "up", "--detach").stdout
    told = typed(copy, "doctor")
    assert (told.returncode, "copied_store" in told.stdout) == (3, True)
    assert typed(copy, "down").returncode == 0


def test_a_command_works_with_stdin_and_stderr_closed(tmp_path: Path) -> None:
    """Some supervisors close them. A data file must not take over stderr's descriptor."""
    home = tmp_path / "home"
    words = [
        "sh",
        "-c",
        'exec "$@" <&- 2>&-',
        "sh",
        *HIVE,
        "init",
        "--home",
        str(home),
    ]
    made = subprocess.run(words, stdout=subprocess.PIPE, timeout=TIMEOUT_S, check=False)
    assert (made.returncode, b"the node laptop" in made.stdout) == (0, True)
