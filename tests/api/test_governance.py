"""The governance log on node processes with real sockets and disks."""

import time

import pytest

from hive.client.client import connect
from hive.errors import QuorumNotMet
from tests.compatibility.release import eventually, federation
from tests.support.cli.shell import done, typed

ORGS = ("acme", "bell", "corp")


@pytest.mark.slow
@pytest.mark.release
def test_a_federation_from_an_earlier_release_enables_governance_and_restarts_each_voter(
    release, tmp_path, monkeypatch
):
    def call(org, operation, **arguments):
        with connect(tmp_path / org, opens_store=False) as client:
            return client.call(operation, **arguments)

    def commits(org):
        try:
            return call(org, "governance_probe")
        except QuorumNotMet:
            return None

    def is_whole(org):
        status = call(org, "governance_status")
        is_linked = [each["connected"] for each in status["voters"]] == [True] * 3
        return status["available"] and is_linked and not status["changing"]

    monkeypatch.chdir(tmp_path)
    with federation(release, tmp_path, ORGS) as nodes:
        old = release.hive("remember 'an old otter' --namespace commons --home corp", cwd=tmp_path)
        before_ms = time.time_ns() // 10**6  # noqa: TID251
        nodes.start("acme")
        nodes.start("bell")
        nodes.start("corp")

        # Two of three root holders enable the log.
        enable = "governance enable --home acme --voter"
        done(f"{enable} acme-1 -o draft")
        for org in ORGS[:2]:
            done(f"governance sign draft --dir {org}-founder --yes -o {org}.charter")
        assert "1 of 2" in typed("governance apply acme.charter --home bell").stderr
        done("governance apply acme.charter bell.charter --home bell")
        eventually(lambda: commits("bell"))
        call("acme", "remember", text="a new heron", namespace="commons")
        eventually(lambda: "heron" in str(call("corp", "log")))

        eventually(lambda: call("corp", "governance_status")["available"])
        voters = " ".join(f"--voter {org}/{org}-1" for org in ORGS)
        done(f"governance voters {voters} --dir acme-founder --dir corp-founder --home acme")
        eventually(lambda: all(map(is_whole, ORGS)))
        (leader,) = (org for org in ORGS if call(org, "governance_status")["role"] == "leader")
        done(f"governance transfer {'corp' if leader == 'bell' else 'bell'}-1 --home {leader}")

        for org, other in zip(ORGS, (*ORGS[1:], ORGS[0]), strict=True):
            nodes.stop(org)
            index = eventually(lambda other=other: commits(other))["index"]
            nodes.start(org)
            eventually(lambda: all(map(is_whole, ORGS)))
            assert call(org, "governance_status")["index"] >= index

        past = {"prefix": "commons", "as_of": before_ms}
        eventually(lambda: all(call(org, "list", **past)["final"] for org in ORGS))
        assert call("bell", "kg_links", **past)["final"]
        assert call("bell", "recall", text="otter", **past)["final"]
        assert [each["id"] for each in call("bell", "list", **past)["memories"]] == [old["id"]]

        nodes.stop("acme")
        nodes.stop("bell")
        assert not call("corp", "governance_status")["available"]
        call("corp", "remember", text="needs no quorum", namespace="commons")
        done(
            "governance reset --yes --issuer corp --dir bell-founder --dir corp-founder --home corp"
        )
        assert commits("corp")["generation"] == 2
        done("governance log -o audit.log --home corp")
    assert (
        "The log verifies"
        in done("governance verify audit.log --federation federation.root").stdout
    )
