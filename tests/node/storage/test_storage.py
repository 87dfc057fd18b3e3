"""A full, read-only or damaged disk gives an error with a hint, and loses no acknowledged write."""

from __future__ import annotations

import resource
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import lmdb
import pytest

from hive.client.client import Client, connect
from hive.custody.folder import SUFFIX
from hive.custody.passphrase import from_text
from hive.errors import ConfigError, HiveError, Refused, StoreError, Unauthenticated
from hive.node.config import write
from hive.node.credentials.tokens import TABLE_FILE, StoredToken, TokenTable
from hive.node.home import NODE, Home, initialise
from hive.node.reporting.findings import Code
from hive.protocol.ports import PutMeta
from hive.store.errors import DiskFull
from hive.store.lmdb.schema import meta_key
from hive.store.lmdb.store import DATA_FILE, LmdbStore
from tests.support.node.node_processes import FailedToStart, Process
from tests.support.node.node_world import eventually, living, run, until
from tests.support.node.remedies import HomeRemedy

Start = Callable[..., Process]
PAGE = "otter " * 5_000


@pytest.fixture
def home(tmp_path: Path) -> Home:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return Home(tmp_path / "home")


def fill(client: Client) -> tuple[list[str], HiveError]:
    """Writes until it is refused."""
    kept: list[str] = []
    for number in range(4_000):
        try:
            kept.append(client.remember(f"page {number}: {PAGE}")["id"])
        except HiveError as error:
            return kept, error
    raise AssertionError("it never filled")


def test_a_full_store_refuses_writes_but_reads_and_forgets_until_its_cap_is_raised(
    home: Home,
) -> None:
    write(home.config_file, home.settings(map_mib_max=8))
    with connect(home.path) as hive:
        kept, error = fill(hive)
        assert isinstance(error, Refused)
        assert error.reason == "store_full"
        assert error.hint
        assert hive.recall("page")["hits"]
        assert all(hive.call("show", id=each)["state"] == "live" for each in kept)
        assert hive.forget(kept[:1])["forgets"]
        assert "store_full" in [f["code"] for f in hive.call("doctor")["findings"]]
    write(home.config_file, home.settings(map_mib_max=64))
    with connect(home.path) as hive:
        assert hive.remember("room again")["id"]


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of 12 MiB; skips where this user may not mount one."""
    folder = tmp_path / "disk"
    folder.mkdir()
    words = ["-t", "tmpfs", "-o", "size=12m,mode=700", "hive-test", str(folder)]
    mount, umount = shutil.which("mount"), shutil.which("umount")
    if mount is None or umount is None or subprocess.run([mount, *words], check=False).returncode:
        pytest.skip("mounting a file system needs root")
    yield folder
    subprocess.run([umount, "-l", str(folder)], check=True)


def goes_on(client: Client, kept: list[str]) -> None:
    """Checks that the same process writes again, has lost nothing and recalls the new memory."""
    told = eventually(lambda: accepted(client, "room again"), "it writes by itself")
    assert told["sequence"] >= len(kept) + 1
    assert all(client.call("show", id=each)["state"] == "live" for each in kept)
    eventually(lambda: found(client, "room again", told["id"]), "recall follows")


def disk_errors(client: Client) -> list[str]:
    """The remedies that `doctor` gives for writes that the disk refuses."""
    told = client.call("doctor")
    return [
        finding["remedy"]
        for finding in told["findings"]
        if told["refuses_writes"] and finding["code"] == "store_failed"
        if finding["severity"] == "error" and "free space" in finding["remedy"].lower()
    ]


def accepted(client: Client, text: str) -> dict[str, Any] | None:
    try:
        return client.remember(text)
    except Refused:
        return None


def found(client: Client, text: str, id: str) -> bool:
    try:
        return id in [hit["id"] for hit in client.recall(text)["hits"]]
    except HiveError:
        return False


@pytest.mark.integration
def test_a_disk_quota_refuses_writes_and_the_node_resumes_once_there_is_space(
    home: Home, start: Start
) -> None:
    process = start(home, file_bytes_max=4 << 20)
    with process.client() as client:
        kept, error = fill(client)
        assert isinstance(error, Refused)
        assert error.reason in ("store_full", "store_failed")
        assert "disk" in error.hint
        assert disk_errors(client)
        assert all(client.call("show", id=each)["state"] == "live" for each in kept)
        assert client.status()["store"]["last_row"] == len(kept)
        no_limit = (resource.RLIM_INFINITY, resource.RLIM_INFINITY)
        resource.prlimit(process.pid, resource.RLIMIT_FSIZE, no_limit)
        goes_on(client, kept)
    assert process.stop() == 0
    assert "Traceback" not in process.stderr


@pytest.mark.integration
@pytest.mark.remedy(Code.STORE_FAILED)
def test_a_home_whose_disk_keeps_failing_is_repaired_on_another_disk(
    home: Home, start: Start, tmp_path: Path
) -> None:
    process = start(home, file_bytes_max=4 << 20)
    with process.client() as client:
        kept, _ = fill(client)
    remedy = HomeRemedy(home.path, Code.STORE_FAILED)
    process.stop()
    copy = shutil.copytree(home.path, tmp_path / "other-disk")
    remedy.run("hive repair", on=copy)
    remedy.clears(on=copy)
    with connect(copy) as client:
        assert all(client.call("show", id=each)["state"] == "live" for each in kept)


def leave_free(disk: Path, free_bytes: int) -> Path:
    ballast = disk / "ballast"
    ballast.write_bytes(bytes(shutil.disk_usage(disk).free - free_bytes))
    return ballast


def test_a_commit_that_fills_the_disk_reports_a_full_disk(small_disk: Path) -> None:
    with LmdbStore(small_disk / "store") as store:
        leave_free(small_disk, 100_000)
        with pytest.raises(DiskFull):
            store.apply([PutMeta("note", bytes(500_000))])
        assert isinstance(store.write_failure, DiskFull)


@pytest.mark.parametrize("was_killed", [False, True])
def test_tokens_are_read_and_revoked_on_a_disk_too_full_to_open_their_file(
    small_disk: Path, tmp_path: Path, was_killed: bool
) -> None:
    kept, revoked = (
        StoredToken(
            sha256=digit * 64, agent="a", inception="", label="", created_at_ms=0, expires_at_ms=0
        )
        for digit in "ab"
    )

    async def main() -> None:
        with closing(TokenTable(tmp_path)) as table:
            await table.add(kept, revoked)
            if not was_killed:
                table.close()
            for name in (TABLE_FILE, f"{TABLE_FILE}-wal") if was_killed else (TABLE_FILE,):
                shutil.copy(tmp_path / name, small_disk)
        ballast = leave_free(small_disk, 0)
        with closing(TokenTable(small_disk)) as table:
            assert table.require(revoked["sha256"]) == revoked
            with pytest.raises(DiskFull) as raised:
                await table.revoke([revoked["sha256"]])
            assert "delete" not in raised.value.hint
            with pytest.raises(Unauthenticated):
                table.require(revoked["sha256"])
            assert table.require(kept["sha256"]) == kept
            ballast.unlink()
            await table.save()
            assert table.all() == [kept]

    run(main)


def test_a_full_file_system_refuses_writes_and_the_node_resumes_once_there_is_space(
    small_disk: Path, start: Start
) -> None:
    initialise(small_disk / "home", listen="127.0.0.1:0")
    home, ballast = Home(small_disk / "home"), small_disk / "ballast"
    ballast.write_bytes(bytes(6 << 20))
    process = start(home)
    with process.client() as client:
        client.recall("the index is open before the disk is full")
        kept, error = fill(client)
        assert isinstance(error, Refused)
        assert error.reason == "store_failed"
        assert disk_errors(client)
        assert all(client.call("show", id=each)["state"] == "live" for each in kept)
        ballast.unlink()
        goes_on(client, kept)
        assert not disk_errors(client)
    assert process.stop() == 0
    assert "Traceback" not in process.stderr
    with connect(home.path) as client:
        assert all(client.call("show", id=each)["state"] == "live" for each in kept)


@pytest.mark.integration
def test_a_full_map_accepts_writes_again_after_a_forget(home: Home, start: Start) -> None:
    write(home.config_file, home.settings(map_mib_max=8))
    process = start(home)
    with process.client() as client:
        kept, error = fill(client)
        assert isinstance(error, Refused)
        assert error.reason == "store_full"
        client.forget(kept[: len(kept) // 2])
        told = eventually(lambda: accepted(client, "room again"), "it writes by itself")
        assert client.call("show", id=told["id"])["state"] == "live"
        assert all(
            client.call("show", id=each)["state"] == "live" for each in kept[len(kept) // 2 :]
        )


def test_a_store_that_cannot_be_created_is_reported_with_a_hint(home: Home) -> None:
    home.store.rename(home.path / "elsewhere")
    home.store.write_text("in the way")
    with pytest.raises(StoreError) as caught:
        connect(home.path)
    assert caught.value.hint


def test_a_read_only_file_system_is_reported_with_a_hint(small_disk: Path) -> None:
    initialise(small_disk / "home", listen="127.0.0.1:0")
    subprocess.run(["mount", "-o", "remount,ro", str(small_disk)], check=True)
    with pytest.raises(StoreError) as caught, connect(small_disk / "home") as hive:
        hive.remember("otters hold hands")
    assert "read-only" in caught.value.hint


@pytest.mark.parametrize("damage", ["cut", "noise", "gone"])
def test_a_damaged_store_is_reported_and_never_partly_loaded(home: Home, damage: str) -> None:
    with connect(home.path) as hive:
        hive.remember("otters hold hands")
    data = home.store / "data.mdb"
    if damage == "gone":
        data.unlink()
    else:
        content = data.read_bytes()
        data.write_bytes(content[: len(content) // 2] if damage == "cut" else b"x" * len(content))
    with pytest.raises(StoreError) as caught:
        connect(home.path)
    assert "data.mdb" in str(caught.value)
    assert caught.value.hint


@pytest.mark.parametrize("content", [b"\xff", b"name = ", b"colour = 1", b"udp_port = 'x'"])
def test_damaged_settings_are_reported(home: Home, content: bytes) -> None:
    home.config_file.write_bytes(content)
    with pytest.raises(ConfigError) as caught:
        connect(home.path)
    assert "config.toml" in str(caught.value)
    assert caught.value.hint


def test_settings_without_a_federation_are_refused(home: Home) -> None:
    home.config_file.write_bytes(b'name = "laptop"\n')
    with pytest.raises(HiveError) as caught:
        connect(home.path)
    assert caught.value.hint


def test_a_damaged_search_index_is_rebuilt_automatically(home: Home) -> None:
    with connect(home.path) as hive:
        written = hive.remember("otters hold hands")["id"]
    for path in (p for p in home.recall.rglob("*") if p.is_file()):
        path.write_bytes(b"noise")
    with connect(home.path) as hive:
        assert hive.recall("otters")["hits"][0]["id"] == written


def test_a_damaged_tls_certificate_is_reissued(home: Home, start: Start) -> None:
    assert start(home).stop() == 0
    good = home.leaf.read_bytes()
    home.leaf.write_bytes(b"noise")
    process = start(home)
    assert process.stop() == 0
    assert home.leaf.read_bytes() == good
    assert "leaf_unusable" in process.stderr


def test_a_sealed_keyring_opens_unattended_through_a_descriptor_only(
    tmp_path: Path, start: Start
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0", passphrase=from_text("open sesame"))
    home = Home(tmp_path / "home")
    process = start(home, passphrase="open sesame\n")
    with process.client() as client:
        assert client.status()["node"]["custody_class"] == "file-sealed"
    process.stop()
    for suffered, words in (({"passphrase": "wrong"}, "passphrase"), ({}, "passphrase")):
        with pytest.raises(FailedToStart) as caught:
            start(home, **suffered)
        assert words in caught.value.message
        assert caught.value.hint


def test_a_key_file_that_others_may_read_is_refused(home: Home) -> None:
    key = home.keys / "node.key"
    key.chmod(0o644)
    with pytest.raises(HiveError) as caught:
        connect(home.path)
    assert "node.key" in str(caught.value)
    assert "chmod 600" in caught.value.hint


@pytest.mark.parametrize("name", ["node.key", "keyring.mark"])
def test_a_missing_or_damaged_key_file_is_reported(home: Home, name: str) -> None:
    path = home.keys / name
    path.write_bytes(path.read_bytes()[:100])
    with pytest.raises(HiveError) as damaged:
        connect(home.path)
    assert name in str(damaged.value)
    path.unlink()
    if name == "keyring.mark":  # it is rebuilt from any key file
        connect(home.path).close()
        return
    with pytest.raises(HiveError) as missing:
        connect(home.path)
    assert missing.value.hint


@pytest.mark.integration
def test_a_briefly_unreadable_key_does_not_stop_a_running_node(home: Home) -> None:
    """A running node reads its key every two seconds, and whenever an issuer record arrives."""

    async def main() -> None:
        async with living(home) as one:
            key = home.keys / f"{NODE}{SUFFIX}"
            hidden = key.rename(key.with_suffix(".away"))
            one.node.driver.issuers_changed()
            assert one.logged("identity_not_shown")
            await until(lambda: one.logged("address_not_followed"), "it looked for its address")
            hidden.rename(key)
            assert (await one.call("remember", text="the node lives on"))["id"]

    run(main)


def test_a_missing_home_is_reported_with_a_hint(tmp_path: Path) -> None:
    with pytest.raises(ConfigError) as caught:
        connect(tmp_path)
    assert "hive init" in caught.value.hint


def test_recall_works_on_a_full_disk_and_the_node_keeps_running(
    small_disk: Path, start: Start
) -> None:
    initialise(small_disk / "home", listen="127.0.0.1:0")
    process = start(Home(small_disk / "home"))
    with process.client() as client:
        client.remember("badgers dig")
        client.recall("the index is open before the disk is full")
        written = client.remember("otters hold hands")["id"]
        with pytest.raises(OSError, match="No space left"):
            (small_disk / "ballast").write_bytes(bytes(12 << 20))
        assert client.recall("otters")["hits"][0]["id"] == written
        assert disk_errors(client)
    assert process.stop() == 0
    assert "Traceback" not in process.stderr


def test_a_corrupted_memory_of_a_batch_is_not_recalled(home: Home) -> None:
    """A batch is stored without its body hashes, which are recomputed from the bodies."""
    with connect(home.path) as hive:
        hive.remember_many([{"text": f"otter {number} pays 100"} for number in range(9)])
    data = home.store / DATA_FILE
    data.write_bytes(data.read_bytes().replace(b"otter 4 pays 100", b"otter 4 pays 900"))
    with connect(home.path) as hive:
        texts = [hit["text"] for hit in hive.recall("otter pays", count=20)["hits"]]
    assert sorted(texts) == [f"otter {number} pays 100" for number in range(9) if number != 4]


@pytest.mark.parametrize("count", [1, 3])
def test_a_corrupted_memory_is_shown_as_damaged_without_its_text(home: Home, count: int) -> None:
    with connect(home.path) as hive:
        (*_, id) = hive.remember_many([{"text": f"{n} pays 100"} for n in range(count)])
        assert hive.call("show", id=id)["state"] == "live"
    data = home.store / DATA_FILE
    data.write_bytes(data.read_bytes().replace(b"pays 100", b"pays 900"))
    with connect(home.path) as hive:
        shown, listed = hive.call("show", id=id), hive.call("log", count=1)["entries"][0]
    assert (shown["state"], shown["body"]) == ("damaged", {})
    assert (listed["state"], listed["text"]) == ("damaged", "")


def change_entry(home: Home, row: int) -> None:
    """Corrupts the entry in a row so that it no longer decodes."""
    with lmdb.open(str(home.store), map_size=1 << 37, max_dbs=32) as env:
        log = env.open_db(b"log")
        with env.begin(write=True) as txn:
            txn.put(row.to_bytes(8), b"\x01\xc1", db=log)


@pytest.mark.parametrize("was_recalled", [False, True])
def test_one_corrupted_entry_does_not_hide_other_memories_from_recall(
    home: Home, was_recalled: bool
) -> None:
    with connect(home.path) as hive:
        for number in range(3):
            hive.remember(f"otter {number}")
        if was_recalled:
            hive.recall("otter")
    change_entry(home, 2)
    with connect(home.path) as hive:
        hive.remember("otter 3")
        texts = [hit["text"] for hit in hive.recall("otter")["hits"]]
        assert sorted(texts) == ["otter 0", "otter 2", "otter 3"]
        assert hive.status()["store"]["damaged_entries"] == 1
        told = hive.call("doctor")
        assert [finding["code"] for finding in told["findings"]] == ["damaged_entries"]
        assert not told["refuses_writes"]


def test_forgetting_a_corrupted_entry_does_not_stop_the_node(home: Home, tmp_path: Path) -> None:
    other = Home(shutil.copytree(home.path, tmp_path / "other"))
    with connect(home.path) as hive:
        id = hive.remember("the code is 4711")["id"]
        memory = hive.call("bundle", ids=[id])["bundle"]
        forget = hive.call("bundle", ids=[hive.forget([id])["forgets"][0]["id"]])["bundle"]
    with connect(other.path) as hive:
        assert hive.call("take_bundle", bundle=memory)["admitted"] == 1
    change_entry(other, 1)
    with connect(other.path) as hive:
        assert hive.call("take_bundle", bundle=forget)["admitted"] == 1
        assert not hive.recall("code")["hits"]


@pytest.mark.parametrize("name", ["boot", "cuts", "invites", "rotated", "signed-regions"])
def test_corrupted_store_metadata_is_reported_and_never_partly_read(home: Home, name: str) -> None:
    with connect(home.path) as hive:
        hive.remember("otters hold hands")
    with lmdb.open(str(home.store), map_size=1 << 37, max_dbs=32) as env:
        notes = env.open_db(b"meta")
        with env.begin(write=True) as txn:
            txn.put(meta_key(name), b"\xff\x00damage", db=notes)
    with pytest.raises(StoreError, match=f"{name}.* is damaged") as damaged, connect(home.path):
        pass
    assert "hive repair" in damaged.value.hint
