"""A released node and a current one run in one federation."""

import pytest

from tests.compatibility.release import CURRENT, eventually

pytestmark = pytest.mark.slow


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
