"""Rolling upgrades: two protocol versions coexist, and a node below the minimum is refused with a
hint. Each build is a copy of the source with a different version constant."""

from __future__ import annotations

import io
import json
import re
import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import cache
from pathlib import Path

import pytest

import hive
from hive.client.client import Client
from hive.errors import StateError
from hive.node.reporting.logs import Log
from hive.transport.datagrams.events import VersionsApart
from hive.wire.version import OWN, Versions
from tests.support.node.node_processes import Launcher, Process, processes
from tests.support.node.node_world import Realm, Skew, eventually, found

OLD = OWN
NEW = Versions(OWN.floor, OWN.newest + 1)
BEYOND = Versions(OWN.newest + 2, OWN.newest + 2)
"""A build that shares no version with the others."""

Start = Callable[[Versions, str], Process]


def build(folder: Path, versions: Versions) -> Path:
    """A copy of this source that speaks these versions."""
    source = Path(hive.__file__).parent
    shutil.copytree(source, folder / "hive")  # with bytecode, so only the edited file is compiled
    module = folder / "hive" / "wire" / "version.py"
    said = f"OWN: Final = Versions({versions.floor}, {versions.newest})"
    text, count = re.subn(r"^OWN: Final = .*$", said, module.read_text(), flags=re.MULTILINE)
    assert count == 1
    module.write_text(text)
    return folder


@pytest.fixture
def realm(tmp_path: Path) -> Realm:
    return found(tmp_path)


@pytest.fixture(scope="module")
def launcher_of(tmp_path_factory) -> Iterator[Callable[[Versions], Launcher]]:
    with ExitStack() as stack:

        def launcher(versions: Versions) -> Launcher:
            folder = build(tmp_path_factory.mktemp("build"), versions)
            return stack.enter_context(closing(Launcher(folder)))

        yield cache(launcher)


@pytest.fixture
def start(realm: Realm, launcher_of) -> Iterator[Start]:
    """Starts the first node of an organisation in the build that speaks these versions."""
    with ExitStack() as stack:
        starting = {}

        def run(versions: Versions, org: str) -> Process:
            if versions not in starting:
                starting[versions] = stack.enter_context(processes(launcher_of(versions)))
            return starting[versions](realm.homes[f"{org}-1"])

        for org in ("acme", "bell", "corp"):
            realm.member(org)
        yield run


def spoken(client: Client) -> dict[str, int]:
    """The version spoken with each peer that has a stream."""
    peers = client.call("peers")["peers"]
    return {peer["name"]: peer["version"] for peer in peers if peer["stream"]}


def is_held(client: Client, id: str) -> bool:
    try:
        return bool(client.call("show", id=id)["state"] == "live")
    except StateError:
        return False


def logged(process: Process, event: str) -> list[dict[str, str]]:
    lines = [json.loads(line) for line in process.stderr.splitlines() if line.startswith("{")]
    return [line for line in lines if line["event"] == event]


def test_nodes_of_two_versions_replicate_in_both_directions(start: Start) -> None:
    old, new, newer = start(OLD, "acme"), start(NEW, "bell"), start(NEW, "corp")
    with old.client() as one, new.client() as other, newer.client() as third:
        clients = (one, other, third)
        for client in clients:
            eventually(lambda c=client: len(spoken(c)) == 2, "streams to everybody")
        assert spoken(one) == {"bell-1": OLD.newest, "corp-1": OLD.newest}
        assert spoken(other) == {"acme-1": OLD.newest, "corp-1": NEW.newest}
        for client in clients:
            eventually(lambda c=client: c.call("status")["freshness"]["is_fresh"], "fresh")
        for number, writer in enumerate(clients):
            id = writer.remember(f"otters {number}", namespace="commons/notes")["id"]
            for client in clients:
                eventually(lambda c=client, id=id: is_held(c, id), "everywhere")
        digests = [client.call("status")["replica_digest"] for client in clients]
        assert len(set(digests)) == 1
        for client in clients:
            assert "versions_apart" not in [f["code"] for f in client.call("doctor")["findings"]]


def test_a_node_restarted_with_a_newer_build_continues_where_it_stopped(
    start: Start, realm: Realm
) -> None:
    one, other = start(OLD, "acme"), start(OLD, "bell")
    with one.client() as client:
        eventually(lambda: client.call("status")["freshness"]["is_fresh"], "fresh")
        before = client.remember("written by the old build", namespace="commons/notes")["id"]
    assert one.stop() == 0
    one = start(NEW, "acme")
    with one.client() as client, other.client() as reader:
        eventually(lambda: spoken(client) == {"bell-1": OLD.newest}, "the old one is met again")
        eventually(lambda: client.call("status")["freshness"]["is_fresh"], "fresh")
        after = client.remember("written by the new build", namespace="commons/notes")["id"]
        for id in (before, after):
            eventually(lambda id=id: is_held(reader, id), "everything is at the old one")
        assert client.call("show", id=after)["sequence"] == 2


def test_a_node_that_needs_an_upgrade_is_logged_once_an_hour(skew: Skew) -> None:
    """It may be contacted every few seconds for weeks."""
    lines = io.StringIO()
    log, apart = Log(lines), VersionsApart(("192.0.2.1", 7_440), OLD, BEYOND, is_our_call=True)
    for _ in range(600):
        skew.ms += 10_000
        log.version_mismatch(apart)
    assert 2 <= lines.getvalue().count("versions_apart") <= 3


def test_a_node_below_the_minimum_version_is_refused_and_both_sides_log_it(start: Start) -> None:
    first, old = start(NEW, "acme"), start(OLD, "bell")
    beyond = start(BEYOND, "corp")
    with first.client() as one, old.client() as other, beyond.client() as refused:
        eventually(lambda: logged(beyond, "versions_apart"), "the caller hears why")
        eventually(lambda: logged(first, "versions_apart"), "the called one says so too")
        (line, *_) = logged(beyond, "versions_apart")
        said = f"this node supports version {BEYOND.newest}"
        assert line["reason"] == "our call"
        assert line["detail"].endswith(
            f"supports protocol versions {NEW.floor} to {NEW.newest}, {said}"
        )
        assert "upgrade the older" in line["hint"]
        findings = {f["code"]: f for f in refused.call("doctor")["findings"]}
        assert said in findings["versions_apart"]["detail"]
        assert refused.call("peers")["peers"] == []
        assert not refused.call("status")["freshness"]["is_fresh"]
        eventually(lambda: spoken(one) == {"bell-1": OLD.newest}, "the others go on")
        eventually(lambda: spoken(other) == {"acme-1": OLD.newest}, "at both ends")
        eventually(lambda: one.call("status")["freshness"]["is_fresh"], "fresh without it")
        id = one.remember("without the third", namespace="commons/notes")["id"]
        eventually(lambda: is_held(other, id), "deltas cross between the other two")
