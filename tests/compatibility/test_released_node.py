"""A released node and a current one run in one federation."""

import pytest

from hive import connect
from hive.wire.version import OWN, UPGRADE_HINT
from simulations.benchmarks.fixtures.homes import found_homes
from tests.compatibility.release import (
    CURRENT,
    RELEASE_0_11,
    RELEASE_0_12,
    Federation,
    eventually,
    since,
)
from tests.support.cli.shell import done

pytestmark = pytest.mark.slow

with_each_peer = pytest.mark.parametrize("release", since(RELEASE_0_12), indirect=True)


@with_each_peer
def test_rolling_upgrade_replicates_both_ways(release, released_federation):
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
    assert [each["version"] for each in nodes.hive("bell", "peers")["peers"]] == [OWN.floor]
    nodes.hive("bell", "agent issue scribe")
    revoked = nodes.hive("bell", "revoke scribe --reason retired --yes --wait 60")
    assert revoked["holders_unanswered"] == []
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


@pytest.mark.parametrize("release", [RELEASE_0_11], indirect=True)
def test_an_older_node_is_refused_with_advice_and_catches_up_once_upgraded(
    release, released_federation
):
    nodes = released_federation

    def finding(node, code="versions_apart"):
        with connect(nodes.home(node), opens_store=False) as client:
            findings = client.call("doctor")["findings"]
        return next((each for each in findings if each["code"] == code), None)

    nodes.hive("bell", "remember 'ferry one' --namespace commons")
    nodes.start("acme", CURRENT)
    nodes.start("bell", release)
    ours = eventually(lambda: finding("acme"))
    assert "versions 4 to 14, this node supports version 15" in ours["detail"]
    assert UPGRADE_HINT in ours["remedy"].lower()
    assert UPGRADE_HINT in eventually(lambda: finding("acme", "alone"))["remedy"]
    eventually(lambda: "versions_apart" in (nodes.home("bell") / "node.log").read_text())
    theirs = nodes.hive("bell", "doctor")["findings"]
    assert "Upgrade the older of the two nodes" in str(theirs)
    assert nodes.hive("acme", "peers")["peers"] == []

    for node, joiner in (("acme", release), ("bell", CURRENT)):
        nodes.hive(node, f"invite {node}-2 -o {node}.invite")
        with pytest.raises(AssertionError, match=r"no\s+protocol\s+version\s+in\s+common"):
            joiner.hive(f"join {node}.invite --home {node}-2", cwd=nodes.folder)

    nodes.stop("bell")
    nodes.start("bell", CURRENT)
    eventually(lambda: nodes.hive("acme", "recall ferry")["hits"])
    assert finding("acme") is None
    assert CURRENT.hive("join acme.invite --home acme-2", cwd=nodes.folder)["org"] == "acme"


@with_each_peer
def test_a_released_node_votes_signs_receipts_and_answers_queries(release, tmp_path, monkeypatch):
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
        far = {"text": "otter", "reach": "federation", "prefix": "bell"}
        (otter,) = call("acme", "recall", **far)["hits"]
        dispute = {"subject": "a mink", "relation": "contradicts", "object": otter["id"]}
        call("bell", "link", namespace="bell/open", **dispute)
        answer = call("acme", "recall", **far)
        assert [each["reason"] for each in answer["hits"][0]["disputed_by"]] == ["a mink"]
        assert "evidence_incomplete" not in answer
        # The release's command line and client, against the current node.
        assert release.hive("recall otter --home acme")["hits"]


@with_each_peer
def test_a_released_node_stays_a_member_after_the_switch(release, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    found_homes(tmp_path, ("acme", "bell"))
    with Federation(tmp_path, {}) as nodes:
        nodes.start("acme")
        nodes.start("bell", release)
        with connect("acme") as acme, connect("bell") as bell:
            eventually(lambda: acme.status()["peers"]["connected"])
            done("governance enable --voter acme --voter bell --dir acme-founder --home acme")
            eventually(lambda: bell.governance_status()["nodes"] == 2)
            eventually(lambda: bell.governance_status()["protocol"] >= 7)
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
