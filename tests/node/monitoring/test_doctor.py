"""Each hint about a damaged or lost file works when an operator follows it."""

from __future__ import annotations

import errno
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from hive.node.home import Home
from hive.store.errors import fault_of
from hive.store.lmdb.schema import meta_key
from hive.store.lmdb.store import DATA_FILE
from tests.node.node_damage import disk_of
from tests.support.node.node_operator import ask, findings, founded, joined, remember, shows, typed
from tests.support.node.node_processes import FailedToStart, Process
from tests.support.node.node_world import eventually
from tests.support.ssh_agents import ssh_agent

Start = Callable[..., Process]
TEXT = "the boiler is serviced in March"


def follow(home: Home, said: str, start: str, **values: object) -> None:
    """Runs the command that a message names, with its placeholders filled in."""
    found = re.search(f"`hive ({start}[^`]*)`", " ".join(said.split()))
    assert found, said
    words = [word for each in found[1].split() for word in str(values.get(each, each)).split()]
    done = typed(home, *words)
    assert done.exit_code == 0, done.output


def failure(home: Home, *words: object) -> str:
    done = typed(home, *words)
    assert done.exit_code != 0, done.output
    return done.stderr


def passphrase() -> str:
    reading, writing = os.pipe()
    os.write(writing, b"correct horse battery staple")
    os.close(writing)
    return f"--backup-passphrase-fd {reading}"


def back_up_keys(home: Home) -> Path:
    ask(home, "keys", "backup", file := home.path.with_suffix(".keys"), *passphrase().split())
    return file


def require_working(home: Home) -> None:
    assert TEXT in typed(home, "recall", "boiler").stdout
    assert shows(home, remember(home, "written afterwards"), "written afterwards")


@pytest.fixture
def laptop(tmp_path: Path) -> Home:
    home = founded(tmp_path)
    remember(home, TEXT)
    return home


# With peers.


def _emptied(home: Home) -> None:
    (home.store / DATA_FILE).write_bytes(b"")


def _truncated(home: Home) -> None:
    os.truncate(home.store / DATA_FILE, 5 * 4_096)


def _gone(home: Home) -> None:
    shutil.rmtree(home.store)


def _own_record_damaged(home: Home) -> None:
    with disk_of(home) as disk:
        for key in disk.keys("records"):
            disk.flip("records", key, -3)


@pytest.mark.slow
@pytest.mark.parametrize("mishap", [_emptied, _truncated, _gone, _own_record_damaged])
def test_a_store_that_does_not_open_is_refilled_by_a_peer(
    laptop: Home, start: Start, mishap: Callable[[Home], None]
) -> None:
    start(laptop)
    b = joined(laptop, "b")
    node = start(b)
    own = remember(b, "written on b", "--durability", "quorum:2")
    identity = ask(b, "status")["node"]["peer"]
    node.stop()
    mishap(b)
    with pytest.raises(FailedToStart) as failed:
        start(b)
    follow(b, failed.value.hint, "repair")

    assert shows(b, own, "written on b")
    start(b)
    require_working(b)
    after = remember(b, "on both again", "--durability", "quorum:2")
    assert shows(laptop, after, "on both again")
    assert [ask(home, "status")["forks"] for home in (laptop, b)] == [0, 0]
    assert (ask(b, "status")["node"]["peer"] == identity) == (mishap is _own_record_damaged)


@pytest.mark.slow
@pytest.mark.parametrize("has_backup", [True, False])
def test_the_founder_recovers_from_a_lost_disk(
    laptop: Home, start: Start, has_backup: bool
) -> None:
    founder, listen = start(laptop), f"127.0.0.1:{laptop.settings().udp_port}"
    keys, backup = back_up_keys(laptop), laptop.path.with_name("backup")
    secret = remember(laptop, "forgotten after the backup")
    ask(laptop, "backup", backup)
    b = joined(laptop, "b")
    start(b)
    ask(laptop, "forget", secret)
    late = remember(laptop, "written after the backup", "--durability", "quorum:2")
    founder.kill()
    shutil.rmtree(laptop.path)

    ask(laptop, "keys", "recover", keys, *passphrase().split())
    values = {"BACKUP": backup, "HOST:PORT": f"127.0.0.1:{b.settings().udp_port} --listen {listen}"}
    follow(laptop, failure(laptop, "init"), "restore" if has_backup else "repair", **values)
    start(laptop)
    eventually(lambda: shows(laptop, late, "after the backup"), "the founder catches up")
    assert ask(laptop, "show", secret)["state"] == "forgotten"
    remedy = findings(laptop)["enrolled_from_copy"]["remedy"]
    follow(laptop, remedy, "retire", retire="retire --yes")
    require_working(laptop)
    assert shows(b, late, "after the backup")
    assert shows(laptop, remember(b, "b still writes", "--durability", "quorum:2"), "b still")
    joined(laptop, "c")


@pytest.mark.slow
def test_a_store_rebuild_lists_the_agents_that_it_could_not_recover_from_peers(
    laptop: Home, start: Start
) -> None:
    founder = start(laptop)
    b = joined(laptop, "b")
    peer = start(b)
    eventually(lambda: TEXT in typed(b, "list").stdout, "the peer catches up")
    peer.stop(), founder.stop()
    ask(laptop, "agent", "issue", "scribe")
    _emptied(laptop)
    start(b)
    steps = ask(laptop, "repair")["next_steps"]
    (step,) = (each for each in steps if "agent issue" in each)
    assert step in ask(laptop, "repair")["next_steps"], "a repeated repair names it again"
    start(laptop)
    follow(laptop, step, "agent issue scribe")
    assert shows(
        b, remember(laptop, "noted", "--agent", "scribe", "--durability", "quorum:2"), "noted"
    )


@pytest.mark.slow
def test_another_node_recovers_from_a_lost_disk(laptop: Home, start: Start) -> None:
    start(laptop)
    b = joined(laptop, "b")
    node = start(b)
    own = remember(b, "written on b", "--durability", "quorum:2")
    node.kill()
    shutil.rmtree(b.path)
    ask(laptop, "revoke", "b", "--reason", "retired", "--yes")
    start(joined(laptop, "b"))
    eventually(lambda: shows(b, own, "written on b"), "the new node catches up")
    require_working(b)
    assert ask(b, "status")["node"]["label"][2:] in ask(laptop, "revoke", "b", "--yes")["subject"]


# Without peers.


def test_an_emptied_store_without_peers_is_restored_from_a_backup(laptop: Home) -> None:
    ask(laptop, "backup", backup := laptop.path.with_name("backup"))
    _emptied(laptop)
    assert "`hive repair`" in failure(laptop, "list")
    follow(laptop, failure(laptop, "repair"), "restore", BACKUP=backup)
    require_working(laptop)


def test_without_peers_a_damaged_entry_is_restored_from_a_backup_or_forgotten(laptop: Home) -> None:
    ask(laptop, "backup", backup := laptop.path.with_name("backup"))
    lost = remember(laptop, "only here")
    with disk_of(laptop) as disk:
        for row in disk.keys("bodies"):
            disk.flip("bodies", row, -1)
    assert findings(laptop)["inconsistent"]["remedy"] == "Run `hive repair`."
    assert "`hive repair`" in failure(laptop, "backup", backup.with_name("refused"))
    said = failure(laptop, "repair")
    follow(laptop, said, "forget", ID=lost)
    follow(laptop, said, "repair --from", BACKUP=backup)
    require_working(laptop)
    ask(laptop, "backup", backup.with_name("verified"))


def test_a_damaged_backup_points_to_another(laptop: Home) -> None:
    ask(laptop, "backup", backup := laptop.path.with_name("backup"))
    os.truncate(backup / DATA_FILE, 3 * 4_096)
    follow(laptop, failure(laptop, "restore", backup), "repair")
    require_working(laptop)


@pytest.mark.parametrize("name", ["invites", "governance/position"])
def test_damaged_metadata_is_discarded(laptop: Home, name: str) -> None:
    with disk_of(laptop) as disk:
        disk.put("meta", meta_key(name), b"\xc1")
    follow(laptop, failure(laptop, "list"), "repair --discard")
    require_working(laptop)


def test_a_store_with_damaged_pages_keeps_what_can_be_read(laptop: Home) -> None:
    ask(laptop, "forget", secret := remember(laptop, "forgotten before"))
    remember(laptop, "a" * 9_000)
    data = laptop.store / DATA_FILE
    content = bytearray(data.read_bytes())
    page = content.rindex(b"a" * 8_000) // 4_096 * 4_096
    page -= 4_096 * (content[page] == ord("a"))
    content[page : page + 16] = bytes(16)
    data.write_bytes(content)
    assert "`hive repair`" in failure(laptop, "list")
    assert ask(laptop, "repair")["rebuilt"]
    require_working(laptop)
    assert ask(laptop, "show", secret)["state"] == "forgotten"
    shutil.rmtree(findings(laptop)["replaced_stores"]["detail"])
    assert "replaced_stores" not in findings(laptop)


@pytest.mark.parametrize("content", [b"garbage", None])
@pytest.mark.parametrize("name", ["node.key", "keyring.unlock", "."])
def test_damaged_or_missing_keys_are_recovered(
    laptop: Home, name: str, content: bytes | None
) -> None:
    keys, file = back_up_keys(laptop), laptop.keys / name
    for each in laptop.keys.iterdir() if name == "." else [file]:
        each.unlink() if content is None else each.write_bytes(content)
    said = " ".join(failure(laptop, "list").split())
    if moved := re.search(r"move (this file|\S+) elsewhere", said):
        (file if moved[1] == "this file" else Path(moved[1])).rename(laptop.path / "aside")
    follow(laptop, said, "keys recover", BACKUP=f"{keys} {passphrase()}")
    require_working(laptop)


def test_a_header_that_is_lost_everywhere_does_not_prevent_backups(laptop: Home) -> None:
    lost = remember(laptop, "the head of the log")
    with disk_of(laptop) as disk:
        disk.put("log", disk.row(lost), b"\x01garbage")
    assert "`hive backup --allow-damage`" in " ".join(failure(laptop, "repair").split())
    backup = laptop.path.with_name("backup")
    assert "`--allow-damage`" in failure(laptop, "backup", backup)
    made = ask(laptop, "backup", backup, "--allow-damage")
    assert (made["verified"], bool(made["damage"])) == (False, True)

    assert "`--allow-damage`" in failure(laptop, "restore", backup)
    ask(laptop, "restore", backup, "--allow-damage")
    require_working(laptop)
    assert ask(laptop, "remember", "second in a new log")["sequence"] == 2


def test_a_home_on_a_failing_disk_is_copied_and_repaired(laptop: Home) -> None:
    hint = fault_of(OSError(errno.EIO, os.strerror(errno.EIO))).hint
    assert "copy the home to another disk" in hint
    moved = Home(shutil.copytree(laptop.path, laptop.path.with_name("new disk")))
    with disk_of(moved) as disk:
        disk.delete("ids", disk.keys("ids")[0])
    shutil.rmtree(laptop.path)
    follow(moved, hint, "repair")
    require_working(moved)


@pytest.fixture
def ssh_keys(laptop: Home, monkeypatch: pytest.MonkeyPatch) -> Iterator[dict[str, str]]:
    """Gives the laptop the agent `scribe`, whose keys are in an ssh-agent."""
    (folder := laptop.path.with_name("ssh")).mkdir()
    with ssh_agent(folder, {"first": b"1" * 32, "second": b"2" * 32}) as socket:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(socket))
        options = ("--custody", "ssh-agent", "--ssh-key", "first", "--ssh-key", "second")
        ask(laptop, "agent", "issue", "scribe", *options, "--allow", "acme=remember,recall")
        yield {"KEY": "first", "NEXT": "second"}


def test_a_damaged_ssh_agent_key_file_is_written_again(
    laptop: Home, ssh_keys: dict[str, str]
) -> None:
    before = ask(laptop, "agent", "list")
    (file := laptop.keys / "agent-scribe.outside").write_bytes(b"garbage")
    said = failure(laptop, "list")
    assert "move this file elsewhere" in said
    file.rename(laptop.path / "aside")
    follow(laptop, said, "agent issue", **ssh_keys)
    assert ask(laptop, "agent", "list") == before, "it keeps its identity and its capabilities"
    assert shows(laptop, remember(laptop, "by the scribe", "--agent", "scribe"), "by the scribe")


@pytest.mark.usefixtures("ssh_keys")
def test_errors_say_how_to_fix_renamed_and_duplicated_key_files(laptop: Home) -> None:
    for name in ("node.key", "agent-me.key", "agent-scribe.outside"):
        file = laptop.keys / name
        wrong = file.rename(file.with_stem("old"))
        said = failure(laptop, "list")
        assert f"rename this file to {name}" in said
        shutil.copy(wrong, file)
        assert "move this file out of its directory" in failure(laptop, "list")
        wrong.rename(laptop.path / "aside")
        require_working(laptop)


def test_lost_settings_come_from_a_backup(laptop: Home) -> None:
    ask(laptop, "backup", backup := laptop.path.with_name("backup"))
    laptop.config_file.write_bytes(b"\xff")
    assert "restore it from a backup" in failure(laptop, "list")
    shutil.copyfile(backup / "config.toml", laptop.config_file)
    require_working(laptop)

    laptop.config_file.unlink()
    assert "create an empty file" in " ".join(failure(laptop, "list").split())
    laptop.config_file.touch()
    laptop.config_file.write_text(re.search(r'federation = "\w+"', failure(laptop, "list"))[0])
    assert TEXT in typed(laptop, "list").stdout


def test_damaged_indexes_and_tokens_can_be_deleted(laptop: Home) -> None:
    ask(laptop, "kg", "link", "boiler", "is_in", "cellar")
    ask(laptop, "kg", "query", "boiler")
    ask(laptop, "token", "create", "--agent", "me")
    require_working(laptop)
    for file in (*laptop.recall.rglob("*"), *laptop.graph.iterdir()):
        if file.is_file():
            file.write_bytes(b"garbage" * 999)
    require_working(laptop)
    assert "cellar" in typed(laptop, "kg", "query", "boiler").stdout

    (index := laptop.graph / "graph.sqlite3").unlink()
    index.mkdir()
    shutil.rmtree(re.search(r"delete\s+(\S+)", failure(laptop, "kg", "query", "boiler"))[1])
    assert "cellar" in typed(laptop, "kg", "query", "boiler").stdout

    for file in laptop.path.glob("tokens.sqlite*"):  # SQLite's side files may remain
        file.unlink()
    (tokens := laptop.path / "tokens.sqlite").write_bytes(b"garbage")
    assert f"delete {tokens.name}" in failure(laptop, "token", "list")
    tokens.unlink()
    ask(laptop, "token", "create", "--agent", "me")


# A disk that cannot be written.

_READER = """
import json, sys
from tests.support.cli.shell import Laptop
results = [Laptop(sys.argv[1]).type(*words) for words in json.loads(sys.argv[2])]
print(json.dumps([(each.exit_code, each.output) for each in results]))
"""
_MOUNT = 'mount --bind "$0" "$0" && mount -o remount,ro,bind "$0" && exec "$@"'


@pytest.mark.slow
@pytest.mark.parametrize("is_mounted", [True, False])
def test_a_read_only_home_is_read_exported_and_backed_up(laptop: Home, is_mounted: bool) -> None:
    # In a user namespace without a mapping, root too is bound by permissions.
    prefix = (
        ["unshare", "-rm", "sh", "-c", _MOUNT, laptop.path] if is_mounted else ["unshare", "-U"]
    )
    if not shutil.which("unshare") or subprocess.run([*prefix, "true"], check=False).returncode:
        pytest.skip("needs user namespaces")
    id, folder = remember(laptop, "second memory"), laptop.path.parent
    ask(laptop, "kg", "link", "boiler", "is_in", "cellar")
    ask(laptop, "recall", "boiler")
    files = [laptop.path, *laptop.path.rglob("*")]
    before = [each.read_bytes() for each in files if each.is_file()]
    for each in files if not is_mounted else ():
        each.chmod(each.stat().st_mode & 0o555)
    expected = {
        ("recall", "boiler"): TEXT,
        ("list",): TEXT,
        ("show", id): "second memory",
        ("kg", "query", "boiler"): "cellar",
        ("export", "-o", "-", "--format", "jsonl"): TEXT,
        ("export", "--namespace", "acme", "-o", str(folder / "bundle")): "bundle",
        ("status",): "acme",
        ("backup", str(folder / "backup")): "verified",
        ("remember", "refused"): "read-only",
        ("forget", id): "read-only",
        ("revoke", "me", "--yes"): "read-only",
    }
    command = [*prefix, sys.executable, "-c", _READER, laptop.path, json.dumps([*expected])]
    done = subprocess.run(command, capture_output=True, check=True, cwd=Path(__file__).parents[3])
    for text, (code, output) in zip(expected.values(), json.loads(done.stdout), strict=True):
        assert (text in output, code != 0) == (True, text == "read-only"), output
    assert [each.read_bytes() for each in files if each.is_file()] == before

    for each in files:
        each.chmod(each.stat().st_mode | 0o200)
    require_working(laptop)
    ask(laptop, "restore", folder / "backup")
    require_working(laptop)
