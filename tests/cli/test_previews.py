"""What commands say when they only preview a change, or run without their node."""

import socket
from pathlib import Path

import pytest

from hive.api.read_gate import NOT_RUNNING
from hive.trust.identity.invite import require_unexpired
from tests.cli.test_hints import commands, flags_of
from tests.support.cli.shell import Laptop
from tests.support.hosts.people import Person

pytestmark = pytest.mark.integration

RULE = '@id("hold") forbid (principal, action, resource) when { action != Hive::Action::"recall" };'
INVITED = {"desk": ["--writer"], "bell": ["--kind", "org"]}


@pytest.fixture
def ann(tmp_path, forked_nodes):
    yield (person := Person(tmp_path / "ann"))
    person.type("down")


LINES = """
apply notes.jsonl => line 1
forget {held} => policy
forget -n home/hold => policy
forget -n home/free =>
subject erase contract --allow-broad => policy
subject erase Quillfeather =>
import notes.jsonl -n home/hold => policy
import notes.jsonl =>
kg import links.csv -n home/hold => policy
kg import links.csv =>
cut-off restore abcdef12 => abcdef12
cut-off drop abcdef12 => abcdef12
policy retire bell => bell
policy retire home/unused =>
org forget bell => no organisation named 'bell'
retire desk => its nodes are
upgrade =>
repair --from . => contains no backup
repair =>
upgrade =>
init --move => a federation of its own
join nonsense --move => cannot be read
mcp install cursor --approve => omit --approve
mcp install codex =>
mcp share bob --as ann --listen 192.0.2.1:{port} => cannot listen
mcp share bob --as ann --listen 127.0.0.1:{port} =>
mcp share cy --listen 192.0.2.1:{port} => cannot listen
resume-writes =>
purge =>
restore . => contains no backup
restore saved =>
"""
"""Each line, and part of its refusal if it has one. The last `mcp share` names the node's port."""
NEEDING_NO_NODE = ("resume-writes", "purge", "restore")
ROWS = [[part.strip() for part in row.split("=>")] for row in LINES.strip().splitlines()]


def command_of(line):
    return max((name for name in commands() if f"hive {line} ".startswith(f"{name} ")), key=len)


def compared(person, line):
    """The dry run, after checking that it changed nothing and ended like the real command."""

    def state():
        return person.ask("log")["entries"], (person.home / "config.toml").read_text()

    words, before = line.split(), state()
    preview = person.type(*words, "--dry-run")
    assert state() == before, line
    asks = "--yes" in flags_of(commands()[command_of(line)])
    real = person.type(*words, *["--yes"] * asks)
    assert preview.exit_code == real.exit_code, (line, preview.output, real.output)
    return preview


def test_every_command_with_a_dry_run_is_compared():
    previewing = {name for name, found in commands().items() if "--dry-run" in flags_of(found)}
    assert {command_of(line) for line, _ in ROWS} == previewing


def test_a_dry_run_ends_like_its_command(ann, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("CODEX_HOME", raising=False)
    monkeypatch.chdir(ann.clone("shop"))
    Path("notes.jsonl").write_text('{"text": "The second offer"}\n')
    Path("links.csv").write_text("subject,relation,object\na,b,c\n")
    held = ann.call("remember", text="The signed contract", namespace="home/hold")["id"]
    ann.call("remember", text="A draft", namespace="home/free")
    ann.call("remember", text="Quillfeather called")
    source = f"namespace = 'home/hold'\nrules = '''{RULE}'''"
    ann.call("policy_propose", source=source, approve=True, wait_s=60)
    port = ann.address.rpartition(":")[2]
    ann.ask("backup", "saved")
    for line, refusal in ROWS:
        if line.startswith(NEEDING_NO_NODE):
            ann.type("down")
        preview = compared(ann, line.format(held=held, port=port))
        assert bool(preview.exit_code) == bool(refusal), (line, preview.output)
        assert refusal in preview.stderr, (line, preview.output)


def test_the_preview_of_a_share_warns_of_a_policy_that_keeps_the_memories_out(ann):
    ann.store("shop", "Prices are in cents")
    words = "share", "bob", "--as", "ann", "--listen", ann.address
    assert "refuses or holds" not in ann.mcp("shop", *words, "--dry-run").stderr
    source = f"namespace = 'home'\nrules = '''{RULE}'''"
    ann.call("policy_propose", source=source, approve=True, wait_s=60)
    assert "refuses or holds" in ann.mcp("shop", *words, "--dry-run").stderr
    assert "not in the new namespace yet" in ann.mcp("shop", *words, "--yes").stderr


def test_the_dry_run_of_a_move_checks_the_invite_and_the_address(ann, tmp_path, monkeypatch):
    bob = Laptop(tmp_path / "bob")
    bob.ask("init")
    invites = [ann.ask("invite", name, *flags)["invite"] for name, flags in INVITED.items()]
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = f"127.0.0.1:{other.getsockname()[1]}"
        refused = bob.type("join", invites[0], "--move", "--listen", taken, "--dry-run")
    assert (refused.exit_code, "cannot listen" in refused.stderr) == (2, True)
    with monkeypatch.context() as patch:
        for module in ("issuer.enrolment", "orgs.joining"):
            patch.setattr(f"hive.node.{module}.require_unexpired", two_days_later)
        for invite in invites:
            assert "the invite expired" in compared(bob, f"join {invite} --move").stderr
    elsewhere = f"join {invites[0]} --move --listen 192.0.2.1:7440"
    assert "cannot listen" in compared(bob, elsewhere).stderr


def two_days_later(not_after_ms, now_ms):
    require_unexpired(not_after_ms, now_ms + 2 * 86_400_000)


def test_a_stopped_node_says_what_it_cannot_know(ann, tmp_path):
    ann.type("down")
    assert "No peers are known" in ann.type("peers").stderr
    ann.ask("up", "--detach")
    bob = Person(tmp_path / "bob")
    try:
        bob.join("shop", ann.invite("shop", "bob", "--as", "ann"), ann)
        bob.store("shop", "Prices are in cents")
        ann.gets("shop", "Prices are in cents")
    finally:
        bob.type("down")
    assert NOT_RUNNING not in ann.ask("peers").get("warnings", ())
    ann.type("down")

    peers = ann.type("peers")
    assert "No peers" not in peers.output
    assert {"bob", "unknown"} <= set(peers.stdout.splitlines()[1].split())
    for line in (
        "peers",
        "peers --tree",
        "doctor",
        "governance status",
        "policy pending",
        "subject requests",
        "org requests",
        "recall zebra --reach federation",
        "recall zebra -n home/diary",
        "list -n home/diary",
        "log -n home/diary",
        "namespaces -n home/diary",
        "export -n home/diary -o diary.jsonl",
        "get --key zebra",
        "history --key zebra",
        "forget --contains zebra --dry-run",
        "policy show",
        "policy history",
        "budget",
    ):
        assert "This node is not running" in ann.type(*line.split()).stderr, line
