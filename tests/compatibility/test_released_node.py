"""A released node and a current one run in one federation."""

import contextlib

import pytest

from hive import HiveError, StateError, connect
from hive.testbed.loopback import free_addresses
from hive.wire.version import OWN
from simulations.benchmarks.fixtures.homes import found_homes
from tests.compatibility.release import (
    CURRENT,
    PROTOCOL_6,
    PROTOCOL_7,
    RELEASES,
    Federation,
    eventually,
    since,
)
from tests.support.cli.shell import done

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("release", "protocol"), RELEASES.items(), indirect=["release"])
def test_rolling_upgrade_replicates_both_ways(release, protocol, released_federation):
    nodes = released_federation

    def remember(node, text):
        return nodes.hive(node, f"remember '{text}' --namespace commons")["id"]

    def expect(*texts):
        def recalled(node):
            return {hit["text"] for hit in nodes.hive(node, "recall ferry")["hits"]}

        eventually(lambda: all(recalled(node) == set(texts) for node in nodes.running))

    def wait_until_connected():
        def is_ready(node):
            status = nodes.hive(node, "status")
            return status["peers"]["connected"] and status["freshness"]["is_fresh"]

        eventually(lambda: all(map(is_ready, nodes.running)))

    nodes.start("acme", release)
    nodes.start("bell", release)
    wait_until_connected()
    before = remember("bell", "ferry one")
    expect("ferry one")
    peer = nodes.hive("bell", "status")["node"]["peer"]

    # Each side writes while they are apart, so these travel by reconciliation.
    nodes.stop("bell")
    apart = remember("acme", "ferry two")
    remember("bell", "ferry three")
    nodes.start("bell", CURRENT)
    assert nodes.hive("bell", "status")["node"]["peer"] == peer
    expect("ferry one", "ferry two", "ferry three")

    wait_until_connected()
    assert [each["version"] for each in nodes.hive("bell", "peers")["peers"]] == [protocol]
    advice = str(nodes.hive("bell", "doctor")["advice"])
    assert (f"(protocol {protocol})" in advice) == (protocol < OWN.newest)
    nodes.hive("bell", "agent issue scribe")
    revoked = nodes.hive("bell", "revoke scribe --reason retired --yes --wait 60")
    unanswered = [each["state"] for each in revoked["holders_unanswered"]]
    assert unanswered == (["old_protocol"] if protocol < 7 else [])
    remember("acme", "ferry four")
    remember("bell", "ferry five")
    nodes.hive("acme", f"forget {apart}")
    nodes.hive("bell", f"forget {before}")
    expect("ferry three", "ferry four", "ferry five")
    eventually(lambda: len({nodes.hive(n, "status")["replica_digest"] for n in nodes.running}) == 1)

    for node, verifier in (("acme", CURRENT), ("bell", release)):
        nodes.hive(node, f"export --namespace commons -o {node}.bundle")
        line = f"verify {node}.bundle --federation federation.root"
        assert verifier.hive(line, cwd=nodes.folder)["is_valid"]

    for node, joiner in (("acme", CURRENT), ("bell", release)):
        nodes.hive(node, f"invite {node}-2 -o {node}.invite")
        joined = joiner.hive(f"join {node}.invite --home {node}-2", cwd=nodes.folder)
        assert joined["org"] == node


@pytest.mark.parametrize(
    ("release", "protocol"),
    [(each, RELEASES[each]) for each in since(PROTOCOL_6)],
    indirect=["release"],
)
def test_a_released_node_votes_signs_receipts_and_answers_queries(
    release, protocol, tmp_path, monkeypatch
):
    def call(org, operation, **arguments):
        with connect(org, opens_store=False) as client:
            return client.call(operation, **arguments)

    monkeypatch.chdir(tmp_path)
    found_homes(tmp_path, ("acme", "bell"))
    with Federation(tmp_path, {}) as nodes:
        nodes.start("acme")
        nodes.start("bell", release)
        eventually(lambda: call("acme", "status")["peers"]["connected"])
        done("governance enable --voter acme --voter bell --dir acme-founder --home acme")
        eventually(lambda: call("bell", "governance_status")["nodes"] == 2)
        for org, other in (("acme", "bell"), ("bell", "acme")):
            source = f'namespace = "{org}/open"\nreaders = ["{other}"]'
            assert call(org, "policy_propose", source=source, approve=True)["state"] == "active"
            call(org, "remember", text=f"the otter of {org}", namespace=f"{org}/open")
            call(org, "remember", text="held twice", namespace="commons", durability="quorum:2")
            query = {"text": "otter", "reach": "federation", "prefix": org}
            eventually(lambda asker=other, query=query: call(asker, "recall", **query)["hits"])
        # Copies on a released holder and on this node fold into one hit.
        for org in ("bell", "bell", "acme"):
            call(org, "remember", text="The heron is back", namespace=f"{org}/open")
        best = call("acme", "recall", text="is the heron back?", reach="federation")["hits"][0]
        assert (best["copy_count"], best["corroboration"], best["match"]) == (2, 2, "strong")
        # A holder of protocol 6 serves disputes, as plain links, but no other evidence.
        far = {"text": "otter", "reach": "federation", "prefix": "bell"}
        (otter,) = call("acme", "recall", **far)["hits"]
        dispute = {"subject": "a mink", "relation": "contradicts", "object": otter["id"]}
        call("bell", "link", namespace="bell/open", **dispute)
        answer = call("acme", "recall", **far)
        assert [each["reason"] for each in answer["hits"][0]["disputed_by"]] == ["a mink"]
        assert ("older holder" in answer.get("evidence_incomplete", "")) == (protocol < 7)
        # The release's command line and client, against the current node.
        assert release.hive("recall otter --home acme")["hits"]
        if protocol >= 7:
            return

        # The upgrade goes through the log, once the released voter runs this release too.
        with pytest.raises(StateError, match="bell/bell runs an older release"):
            call("acme", "upgrade")
        assert "hive upgrade" not in str(call("acme", "doctor")["advice"])
        nodes.stop("bell")
        nodes.start("bell")
        eventually(lambda: call("acme", "governance_status")["available"])
        eventually(lambda: "hive upgrade" in str(call("acme", "doctor")["advice"]))
        assert call("acme", "upgrade", wait_s=90)["upgraded"]
        eventually(lambda: call("bell", "governance_status")["protocol"] == 7)
        call("bell", "remember", text="a later otter", namespace="bell/open")
        nodes.stop("bell")
        with pytest.raises(AssertionError, match="needs protocol 7"):
            release.hive("recall otter --home bell")


@pytest.mark.parametrize("release", [PROTOCOL_6], indirect=True)
@pytest.mark.release
def test_a_released_node_carries_keys_and_expires_memories_once_upgraded(
    release, released_federation
):
    nodes = released_federation

    def state(node, id):
        return nodes.hive(node, f"show {id}")["state"]

    def are_equal():
        return len({nodes.hive(n, "status")["replica_digest"] for n in nodes.running}) == 1

    nodes.start("acme", CURRENT)
    nodes.start("bell", release)
    eventually(lambda: nodes.hive("acme", "status")["freshness"]["is_fresh"])
    eventually(lambda: nodes.hive("acme", "status")["peers"]["connected"])
    nodes.hive("acme", "remember ferry -n commons --key boat")
    brief = nodes.hive("acme", "remember 'brief ferry' -n commons --ttl 4")["id"]
    eventually(lambda: are_equal() and state("acme", brief) == "expired")
    assert nodes.hive("bell", "list")["memories"] == []

    nodes.stop("bell")
    nodes.start("bell", CURRENT)
    eventually(lambda: state("bell", brief) == "expired")
    assert nodes.hive("bell", "get -n commons --key boat --org acme")["text"] == "ferry"
    assert state("acme", brief) == "expired"

    # Without a log the root's holders sign the upgrade. Only bell knows its stopped, older node.
    nodes.hive("bell", "invite spare -o spare.invite")
    release.hive(
        f"join spare.invite --home spare --listen {free_addresses(1)[0]}", cwd=nodes.folder
    )
    nodes.hive("bell", "invite late -o late.invite")
    with contextlib.chdir(nodes.folder):
        done("upgrade --dir acme-founder -o upgrade.charter --home acme")
        done("governance sign upgrade.charter --dir bell-founder -o signed.charter --yes")
    signed = (nodes.folder / "signed.charter").read_text()
    with connect(nodes.home("acme"), opens_store=False) as acme:

        def refusal(**options):
            try:
                acme.call("upgrade", charter=signed, wait_s=2, **options)
            except HiveError as error:
                return str(error)
            return ""

        eventually(lambda: refusal().endswith("nodes: bell/spare did not answer"))
        assert not acme.call("upgrade_status", wait_s=1)["upgraded"]
        eventually(lambda: not refusal(without=["bell/spare"]))
    with connect(nodes.home("bell"), opens_store=False) as bell:
        eventually(lambda: bell.call("upgrade_status", wait_s=1)["upgraded"])

    with pytest.raises(AssertionError, match="upgrade hive"):
        release.hive("join late.invite --home late", cwd=nodes.folder)
    nodes.start("spare", release)
    with connect(nodes.home("spare"), opens_store=False) as spare:
        newer = f"supports protocol versions 7 to {OWN.newest},"
        eventually(lambda: newer in str(spare.call("doctor")))
        assert not spare.call("status")["peers"]["connected"]
    nodes.stop("bell")
    with pytest.raises(AssertionError, match="needs protocol 7"):
        release.hive("list --home bell", cwd=nodes.folder)


@pytest.mark.parametrize("release", since(PROTOCOL_7), indirect=True)
def test_a_released_node_stays_a_full_member_after_hive_upgrade(release, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    found_homes(tmp_path, ("acme", "bell"))
    with Federation(tmp_path, {}) as nodes:
        nodes.start("acme")
        nodes.start("bell", release)
        with connect("acme") as acme, connect("bell") as bell:
            eventually(lambda: acme.status()["peers"]["connected"])
            done("governance enable --voter acme --voter bell --dir acme-founder --home acme")
            eventually(lambda: bell.governance_status()["nodes"] == 2)
            assert acme.upgrade(wait_s=90)["upgraded"]
            eventually(lambda: bell.governance_status()["protocol"] == 7)
            assert_versions_and_erasures_replicate(acme, bell)
            assert_versions_and_erasures_replicate(bell, acme)


def assert_versions_and_erasures_replicate(writer, reader):
    def seen():
        return [(each["text"], each["tags"]) for each in reader.memories(prefix="commons")]

    key = {"key": "gate", "namespace": "commons"}
    first = writer.remember("gate code 1111", **key)["id"]
    writer.update(writer.remember("gate code 2222", **key)["id"], tags=["gates"])
    eventually(lambda: seen() == [("gate code 2222", ["gates"])])
    assert reader.get(first)["text"] == "gate code 2222"
    writer.forget([first])
    eventually(lambda: not reader.subject_find(term="gate code")["entries"] and not seen())
    for node in (writer, reader):
        node.compact()
    eventually(lambda: len(writer.forget_status(id=first)["confirmed"]) == 2)

    writer.remember("gate code 3333", **key)
    eventually(seen)
    writer.remember("gate code 4444", ttl_s=1, **key)
    eventually(lambda: not seen())
