"""A real node joins a log from its invite's checkpoint, and later becomes an archive."""

import json

import pytest

from hive.client.client import connect
from hive.errors import StateError
from hive.federation.invites import checkpoint_of
from hive.node import clocks
from hive.node.issuer.enrolment import read_node_invite
from hive.protocol.consensus.history.checkpoint import TrustedCheckpoint
from hive.testbed.loopback import free_addresses
from tests.compatibility.release import eventually
from tests.support.cli.shell import done, typed


@pytest.mark.slow
def test_a_newcomer_starts_from_a_checkpoint_and_says_when_it_needs_an_archive(
    tmp_path, monkeypatch
):
    def call(home, operation, **arguments):
        with connect(tmp_path / home, opens_store=False) as client:
            return client.call(operation, **arguments)

    def texts(home, at_ms):
        found = call(home, "search", text="otter", prefix="commons", as_of=at_ms)
        return found["final"] and [each["text"] for each in found["hits"]]

    monkeypatch.chdir(tmp_path)
    done(f"init --home voter --listen {free_addresses(1)[0]}")
    try:
        done("up --detach --home voter")
        done("governance enable --home voter")
        assert not checkpoint_of(call("voter", "invite", kind="node", name="early")["invite"])
        done("remember otter --namespace commons --home voter")
        old_ms = clocks.read().wall_us // 1_000
        with connect(tmp_path / "voter", opens_store=False) as client:
            eventually(lambda: texts("voter", old_ms) == ["otter"])
            while client.call("governance_probe")["index"] < 260:
                pass
        invite = json.loads(done("invite newcomer --writer --json --home voter").stdout)["invite"]
        plain = call("voter", "invite", kind="node", name="plain")["invite"]
        assert (checkpoint_of(plain), read_node_invite(plain, tmp_path).name) == (
            checkpoint_of(invite),
            "plain",
        )
        checkpoint = TrustedCheckpoint.from_body_untrusted(checkpoint_of(invite))
        (entry,) = call("voter", "governance_log", count=1, before=checkpoint.index + 1)["entries"]
        assert entry["hash"] == checkpoint.hash.hex()
        (tmp_path / "invite").write_text(invite)
        done(f"join invite --home newcomer --listen {free_addresses(1)[0]} --up")
        eventually(lambda: call("newcomer", "governance_status")["available"])
        status = call("newcomer", "governance_status")
        assert (status["first"], status["archive"]) == (checkpoint.index, False)
        new_ms = clocks.read().wall_us // 1_000
        old = call("newcomer", "search", text="otter", prefix="commons", as_of=old_ms)
        assert not old["final"]
        assert any("needs an archive" in each for each in old["warnings"])
        eventually(lambda: texts("newcomer", new_ms) == ["otter"])

        with pytest.raises(StateError, match="need an archive"):
            call("newcomer", "governance_export")
        done("governance verify --home newcomer")
        done(f"governance log -o new --first {checkpoint.index} --home newcomer")
        done(f"governance log -o old --last {checkpoint.index - 1} --home voter")
        done("governance verify new --after old")
        assert "does not continue" in typed("governance verify old --after new").stderr

        done("down --home newcomer")
        with (tmp_path / "newcomer" / "config.toml").open("a") as settings:
            settings.write("governance_archive = true\n")
        done("up --detach --home newcomer")
        eventually(lambda: texts("newcomer", old_ms) == ["otter"])
        assert call("newcomer", "governance_status")["first"] == 1
    finally:
        typed("down --home newcomer")
        typed("down --home voter")
