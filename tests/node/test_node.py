"""Starting and stopping real node processes."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from cli.memory.recall import cut_off
from hive.client.client import connect
from hive.node import config
from hive.node.home import Home, initialise
from tests.support.node.node_processes import FailedToStart, Process
from tests.support.node.node_world import (
    Skew,
    eventually,
    federation,
    found,
    living,
    run,
    settled,
    until,
)

Start = Callable[..., Process]


@pytest.mark.integration
def test_a_stopped_node_announces_its_departure_and_peers_show_it_as_left(
    tmp_path: Path, start: Start
) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    acme, bell = start(realm.member("acme")), start(realm.member("bell"))
    with acme.client() as client:
        eventually(lambda: client.status()["peers"]["connected"] == 1, "connected")
        eventually(
            lambda: [p["state"] for p in client.call("peers")["peers"]] == ["alive"], "alive"
        )
        tree = client.call("peer_tree")
        cells = [c for r in tree["regions"] for k in r["clusters"] for c in k["cells"]]
        assert [[(m["state"], m["is_super_peer"]) for m in c["members"]] for c in cells] == [
            [("alive", True)],
            [("alive", True)],
        ]
        assert bell.stop() == 0
        states = eventually(
            lambda: [p["state"] for p in client.call("peers")["peers"] if p["state"] != "alive"],
            "the goodbye is heard",
        )
        assert states == ["left"]
    assert acme.stop() == 0


def test_the_log_is_one_json_object_a_line(tmp_path: Path, start: Start) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    process = start(Home(tmp_path / "home"))
    assert process.stop() == 0
    lines = [json.loads(line) for line in process.stderr.splitlines()]
    assert all({"at", "level", "event"} <= set(line) for line in lines)
    assert lines[0]["event"] == "listening"


def test_the_stop_operation_shuts_the_node_down_cleanly(tmp_path: Path, start: Start) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    process = start(Home(tmp_path / "home"))
    with process.client() as client:
        client.remember("otters hold hands")
        client.call("stop")
    assert process.wait() == 0
    assert not Home(tmp_path / "home").socket.exists()


def test_status_names_the_implementations_of_ingress_checks_and_time(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        named = hive.status()["implementations"]
    assert [name.split(" (")[0] for name in named] == [
        "step 7", "step 8", "step 12", "step 13", "time",
    ]  # fmt: skip
    assert all(named.values())
    assert named["time"] == "attested by admitting node"


def test_while_a_node_runs_the_client_talks_to_it_instead_of_opening_the_store(
    tmp_path: Path, start: Start
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    start(Home(tmp_path / "home"))
    with connect(tmp_path / "home") as hive:
        assert not hive.is_embedded
        written = hive.remember("otters hold hands")["id"]
    with connect(tmp_path / "home") as again:
        assert again.recall("otters")["hits"][0]["id"] == written


def test_a_second_node_on_one_home_is_refused_and_the_first_keeps_running(
    tmp_path: Path, start: Start
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    first = start(Home(tmp_path / "home"))
    with pytest.raises(FailedToStart) as caught:
        start(Home(tmp_path / "home"))
    assert caught.value.kind == "StoreInUse"
    assert str(first.pid) in caught.value.message
    assert "hive down" in caught.value.hint
    with first.client() as client:
        assert client.remember("otters hold hands")["sequence"] == 1


def test_a_port_in_use_is_reported_and_the_store_is_released(tmp_path: Path, start: Start) -> None:
    realm = found(tmp_path, ("acme",))
    first = realm.member("acme")
    start(first)
    initialise(tmp_path / "other", listen=realm.bootstrap[0])
    with pytest.raises(FailedToStart) as caught:
        start(Home(tmp_path / "other"))
    assert caught.value.kind == "TransportError"
    assert caught.value.hint
    with connect(tmp_path / "other") as hive:
        assert hive.remember("otters hold hands")["sequence"] == 1


def test_a_node_starts_though_one_of_its_interfaces_is_down(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member("acme"), realm.member("bell")]
    settings = homes[0].settings()
    absent = replace(settings, listen="192.0.2.7", also_listen=(settings.listen,))
    config.write(homes[0].config_file, absent)

    async def main() -> None:
        async with federation(*homes) as (one, _):
            (line,) = one.logged("interface_absent")
            assert line["address"] == "192.0.2.7"
            assert one.node.address == (settings.listen, settings.udp_port)

    run(main)


def test_a_command_that_only_writes_loads_no_index_and_the_next_recall_finds_it(
    tmp_path: Path,
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    heavy = "{'tantivy', 'hnswlib', 'hive.search.index', 'hive.search.embedders.static'}"
    script = (
        "import sys\nfrom pathlib import Path\nfrom hive.client.client import connect\n"
        f"with connect(Path({str(tmp_path / 'home')!r})) as hive:\n"
        "    hive.remember('otters hold hands')\n"
        f"print(sorted({heavy} & set(sys.modules)))\n"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True
    )
    assert done.stdout.strip() == "[]"
    with connect(tmp_path / "home") as hive:
        assert hive.recall("otters")["hits"][0]["text"] == "otters hold hands"


def test_status_and_peers_show_which_namespaces_are_provided_and_by_whom(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))

    async def main() -> None:
        async with federation(realm.member("acme"), realm.member("bell")) as (one, other):
            await one.call("remember", text="otters", namespace="commons/otters")
            provided = one.node.peer.directories.main.providers
            await until(lambda: provided.provided.get("commons/otters", 0) == 1, "bell keeps it")
            assert (await one.call("status"))["providers"] == {
                "provided": {"commons": 1, "commons/otters": 1},
                "sought": [],
            }
            await other.call("recall", text="otters", prefix="commons/none")
            seeking = other.node.peer.directories.main.providers
            await until(lambda: seeking.sought, "what an agent asked about is sought")
            assert (await other.call("status"))["providers"]["sought"] == ["commons/none"]
            (peer,) = (await other.call("peers"))["peers"]
            assert peer["provides"] == []

    run(main)


def test_an_interrupt_while_the_store_is_opened_closes_it_again(tmp_path, monkeypatch) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    def interrupted(home, *arguments):
        monkeypatch.undo()
        time.sleep(0.05)  # lets the caller begin to wait
        signal.pthread_kill(threading.main_thread().ident, signal.SIGALRM)
        time.sleep(0.05)
        return home.open_store(*arguments)

    monkeypatch.setattr("hive.node.home.Home.open_store", interrupted)
    before = signal.signal(signal.SIGALRM, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            connect(tmp_path / "home")
    finally:
        signal.signal(signal.SIGALRM, before)
    with connect(tmp_path / "home") as client:
        assert client.remember("the store was free")["id"]


def test_doctor_does_not_call_a_healthy_node_stale_just_after_its_start(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    for _ in range(5):
        with connect(tmp_path / "home") as client:
            doctor = client.call("doctor")
            assert (doctor["refuses_writes"], doctor["findings"]) == (False, [])


def test_an_isolated_node_recalls_and_reports_how_long_it_has_been_isolated(
    tmp_path: Path, skew: Skew
) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    acme_home, bell_home = realm.member("acme"), realm.member("bell")

    async def main() -> None:
        async with living(acme_home) as acme:
            async with living(bell_home) as bell:
                await settled([acme, bell])
                told = await bell.call("remember", text="the otters left", namespace="commons")
                await until(lambda: acme.holds(told["id"]), "acme holds it")
                assert (await acme.call("recall", text="otters"))["freshness_age_ms"] < 60_000
            skew.ms = 20 * 60_000
            found = await acme.call("recall", text="otters")
            assert [hit["id"] for hit in found["hits"]] == [told["id"]]
            assert "for 20 min" in cut_off(found["freshness_age_ms"])

    run(main)
