"""What commands say when they only preview a change, or run without their node."""

import pytest

from hive.api.read_gate import NOT_RUNNING
from tests.support.hosts.people import Person

pytestmark = pytest.mark.integration

RULE = '@id("hold") forbid (principal, action, resource) when { action != Hive::Action::"recall" };'


@pytest.fixture
def ann(tmp_path, forked_nodes):
    yield (person := Person(tmp_path / "ann"))
    person.type("down")


def test_a_dry_run_fails_like_the_command_where_a_policy_forbids_it(ann, tmp_path):
    id = ann.call("remember", text="The signed contract", namespace="home/hold")["id"]
    source = f"namespace = 'home/hold'\nrules = '''{RULE}'''"
    ann.call("policy_propose", source=source, approve=True, wait_s=60)
    (notes := tmp_path / "notes.jsonl").write_text('{"text": "The second contract"}\n')
    for words in (
        ("forget", id),
        ("forget", "-n", "home/hold", "--yes"),
        ("subject", "erase", "signed contract", "--allow-broad", "--yes"),
        ("import", str(notes), "-n", "home/hold"),
    ):
        preview, real = ann.type(*words, "--dry-run"), ann.type(*words)
        assert preview.exit_code == real.exit_code != 0, (preview.output, real.output)
        assert "policy" in preview.stderr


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
    ):
        assert "This node is not running" in ann.type(*line.split()).stderr, line
