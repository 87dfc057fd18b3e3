"""`hive governance` on a laptop, and its files."""

import base64
import shutil
from dataclasses import replace

from hive.client.client import connect
from hive.node import clocks
from hive.protocol.authoring import Authoring
from hive.protocol.certified_log.entries import Certified
from tests.compatibility.release import eventually
from tests.support.cli.shell import Laptop


def test_a_laptop_is_its_own_voter_and_its_log_verifies_offline(laptop, tmp_path):
    assert "not enabled" in laptop.type("governance", "status").stdout
    assert laptop.ask("governance", "enable") == {"generation": 1, "index": 1, "changed": True}
    assert "already" in laptop.type("governance", "enable").stdout
    index = laptop.ask("governance", "probe")["index"]
    status = laptop.ask("governance", "status")
    assert (status["available"], status["role"], status["quorum"]) == (True, "leader", 1)
    assert "sent probe" in laptop.type("governance", "log").stdout
    file, auditor = tmp_path / "log", Laptop(tmp_path / "no home")
    laptop.ask("governance", "log", "-o", str(file))
    *lines, last = file.read_bytes().splitlines()
    file.write_bytes(b"\xef\xbb\xbf" + b"\r\n".join([*lines, last, b"", b""]))
    assert auditor.ask("governance", "verify", str(file))["entries"] >= index

    unsigned = replace(Certified.from_body_untrusted(base64.b64decode(last)), certificate=())
    for content, reason in (
        ([*lines, base64.b64encode(unsigned.to_body())], "short certificate"),
        ([*lines, last[:-9]], f"line {len(lines) + 1} is damaged"),
        ([*lines, last, last], "does not follow"),
        (lines, "incomplete"),
        ([], "not an exported"),
    ):
        file.write_bytes(b"\n".join(content))
        result = auditor.type("governance", "verify", str(file))
        assert result.exit_code == 1
        assert reason in result.stderr


def test_a_voter_keeps_voting_through_key_rotations(laptop):
    laptop.ask("governance", "enable")
    for _ in range(3):
        laptop.ask("keys", "rotate", "node")
    index = laptop.ask("governance", "probe")["index"]
    assert laptop.ask("governance", "verify")["entries"] >= index


def test_a_cloned_laptop_does_not_vote_until_it_is_reset(laptop, tmp_path):
    laptop.ask("governance", "enable")
    copy = Laptop(shutil.copytree(laptop.home, tmp_path / "copy"))
    assert not copy.ask("governance", "status")["available"]
    assert copy.type("governance", "reset").exit_code == 1, "it needs a confirmation"
    assert copy.ask("governance", "reset", "--yes")["generation"] == 2
    index = copy.ask("governance", "probe")["index"]
    assert copy.ask("governance", "verify")["entries"] >= index


def test_as_of_answers_become_final_and_leave_out_a_backdated_write(laptop, monkeypatch):
    def shift_clock(seconds):
        def read():
            now = real()
            return replace(now, wall_us=now.wall_us + seconds * 10**6)

        monkeypatch.setattr(clocks, "read", read)

    real = clocks.read
    with connect(laptop.home) as hive:
        on_time = hive.remember("an otter")
        hive.call("link", subject="otter", relation="eats", object="fish")
        as_of = real().wall_us // 1_000 + 1
        assert not hive.call("list", as_of=as_of)["final"]
    laptop.ask("governance", "enable")
    shift_clock(15)
    with connect(laptop.home) as hive:
        eventually(lambda: hive.call("list", as_of=as_of)["final"])
        links, late = hive.call("kg_links", as_of=as_of), f"{on_time['namespace']}/late"
        monkeypatch.setattr(Authoring, "_time", lambda *_: (0, (as_of - 1) * 1_000))
        hive.remember("a backdated otter", namespace=late)
        hive.call("link", subject="otter", relation="eats", object="figs", namespace=late)
        assert len(hive.call("list", until=as_of)["memories"]) == 2
        assert hive.call("kg_links", as_of=as_of) == {**links, "final": True}
        page, found = hive.call("list", as_of=as_of), hive.recall("otter", as_of=as_of)
        assert [each["id"] for each in page["memories"] + found["hits"]] == [on_time["id"]] * 2
        assert (page["final"], found["final"], found["exact"]) == (True, True, True)


def test_the_anchors_of_idle_agents_still_count_after_a_restart(laptop, monkeypatch):
    real, items = clocks.read, [{"name": "ada"}]
    with connect(laptop.home) as hive:
        hive.call("agent_issue_many", items=items)
        hive.call("remember", text="an otter", agent="ada")
        assert hive.call("status")["replication"][0]["at_risk"] == 1
    as_of = real().wall_us // 1_000 + 1
    laptop.ask("governance", "enable")
    monkeypatch.setattr(
        clocks, "read", lambda: replace(now := real(), wall_us=now.wall_us + 15 * 10**6)
    )
    for _ in range(2):
        with connect(laptop.home) as hive:
            eventually(lambda: hive.call("list", as_of=as_of)["final"])
            assert hive.call("status")["replication"][0]["at_risk"] == 1
