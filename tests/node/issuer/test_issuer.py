"""An organisation keeps working while issuers are down. Real nodes, with an adjustable clock."""

import re
from base64 import b64encode
from dataclasses import replace
from functools import partial

import pytest
import trio
from click.testing import CliRunner

from cli.federation.org import org
from hive.custody.file import create_keyring
from hive.custody.passphrase import make_unlock_file
from hive.errors import ConfigError, NotPermitted, Refused
from hive.federation.cards import make_card, make_keys
from hive.federation.ceremony import combine_ceremony, propose_enrolment, sign_ceremony
from hive.federation.file import read_federation
from hive.node import clocks
from hive.node.first_node import open_founder
from hive.node.home import Home
from hive.node.issuer.enrolment import join
from hive.node.monitoring.prometheus import exposition
from hive.trust.envelope import sign_record
from tests.support.node.node_world import (
    HOUR_MS,
    address,
    federation,
    found,
    free_port,
    living,
    run,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time

DAY_MS = 24 * HOUR_MS


async def hive_org(command, founder, home, *flags):
    arguments = [command, "--dir", str(founder), "--home", str(home.path), *flags]
    return await trio.to_thread.run_sync(CliRunner().invoke, org, arguments)


async def enrol(issuer, name):
    """A node without the issuer key, and its default agent `NAME-agent`."""
    path = issuer.node.home.path.parent / name
    grants = [{"prefix": issuer.node.settings.namespace, "actions": ["remember", "recall"]}]
    invite = await issuer.call("invite", name=name, capabilities=grants)
    await trio.to_thread.run_sync(partial(join, path, invite["invite"], listen=address()))
    async with living(Home(path)) as node:
        invite = await issuer.call(
            "invite", kind="agent", name=f"{name}-agent", capabilities=grants
        )
        await node.call("agent_join", invite=invite["invite"])
    return Home(path)


async def pair(tmp_path):
    """The homes of an issuer node and of a second node with one memory."""
    first = found(tmp_path, ("acme",)).member("acme")
    async with federation(first) as (one,):
        second = await enrol(one, "two")
        async with living(second) as two:
            await settled([one, two])
            await two.call("remember", text="otters", namespace="acme")
    return first, second


def seconds_left(node):
    rows = re.findall(r'trust_left_seconds{record="(\w+)"} (-?\d+)', exposition(node.node))
    return {record: int(value) for record, value in rows}


async def refused(node, code, operation, **arguments):
    with pytest.raises(Refused, match=code):
        await node.call(operation, **arguments)


@pytest.mark.real_time  # runs a command
def test_a_standby_renews_nodes_and_agents_and_keeps_them_fresh(tmp_path, skew):
    skew.ms = -3 * DAY_MS  # TLS uses the real clock, so the outage must end at the real time
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    first = realm.member("acme")

    async def main():
        async with federation(first) as (one,):
            worker, standby = await enrol(one, "worker"), await enrol(one, "standby")
        assert (await hive_org("standby", realm.founder("bell"), standby)).exit_code
        assert "issuer" not in standby.open_keyring(None).names()
        for _ in range(2):
            assert not (await hive_org("standby", realm.founder("acme"), standby)).exit_code
        async with living(first), living(standby), living(worker) as three:
            known = three.node.peer.handshakes.known
            await until(lambda: sum(bool(each.record) for _, each in known.items()) == 2, "peers")
        skew.ms = 0
        async with federation(standby, worker) as (two, three):
            await three.node.renewer.renew_what_is_due()
            written = await three.call("remember", text="otters", namespace="acme")
            await until(lambda: two.holds(written["id"]), "replication")
            plan = await two.call("revoke", name="worker", dry_run=True)
            assert "not reached this standby" in plan["stops_here"][0]
            async with living(first) as one:
                await until(lambda: one.holds(written["id"]), "the first node catches up")

    run(main)


def test_an_expired_record_allows_local_reads_for_a_grace_period_but_no_writes(tmp_path, skew):
    async def main():
        _, second = await pair(tmp_path)
        skew.ms = 3 * DAY_MS
        async with living(second) as two:
            assert (await two.call("recall", text="otters"))["hits"][0]["text"] == "otters"
            assert "overdue" in (await two.call("capabilities"))["write_blocked_by"]
            assert seconds_left(two)["agent"] < 0
            await refused(two, "leaf_not_valid", "remember", text="no", namespace="acme")
            skew.ms = 90 * DAY_MS
            assert (await two.call("recall", text="otters"))["hits"]
            skew.ms = 91 * DAY_MS + HOUR_MS
            await refused(two, "leaf_not_valid", "recall", text="otters")

    run(main)


@pytest.mark.parametrize("name", ["two", "two-agent"])
def test_a_revocation_issued_while_the_node_was_offline_ends_its_grace_period(tmp_path, skew, name):
    async def main():
        first, second = await pair(tmp_path)
        skew.ms = 3 * DAY_MS
        async with federation(first) as (one,):
            await one.call("revoke", name=name)
            async with living(second) as two:
                await until(lambda: two.node.peer.core.trust.revocation_index, "the revocation")
                await refused(two, "revoked|leaf_not_valid", "list", agent="two-agent")
                await two.node.renewer.renew_what_is_due()
                await refused(two, "revoked|leaf_not_valid", "list", agent="two-agent")

    run(main)


def test_a_short_lived_agent_gets_no_grace_period(tmp_path, skew):
    home = found(tmp_path, ("acme",)).member("acme")

    async def main():
        skew.ms = 27 * DAY_MS
        async with living(home, is_online=False) as node:  # renews only at start
            await node.call("agent_issue", name="brief", hours=1)
            skew.ms = 29 * DAY_MS
            await node.call("list", agent="me")
            await refused(node, "leaf_not_valid", "list", agent="brief")
            skew.ms = 31 * DAY_MS
            await node.call("list", agent="me")

    run(main)


def enrol_bell(realm):
    folder, now_ms = realm.founder("bell"), clocks.read().wall_us // 1_000
    folder.mkdir(mode=0o700)
    keys = create_keyring(folder, make_unlock_file(folder, clocks.entropy), clocks.entropy)
    make_keys(keys, clocks.entropy)
    card = make_card(keys, name="bell", namespaces=("bell", "commons", "acme/joint"), node_quota=8)
    founded = read_federation(realm.file.read_bytes(), now_ms)
    proposal = propose_enrolment(card, founded, now_ms)
    signature = sign_ceremony(proposal, open_founder(realm.founder("acme"), None))
    realm.file.write_bytes(combine_ceremony(proposal, [signature], now_ms, founded))
    return realm.member("bell")


def test_without_freshness_an_organisation_writes_only_private_data(tmp_path, skew):
    realm = found(tmp_path, ("acme",))
    acme, bell = realm.member("acme"), enrol_bell(realm)

    async def main():
        async with federation(acme, bell) as (_, one):
            second = await enrol(one, "two")
        skew.ms = 60_000
        async with living(bell) as one, living(second) as two:
            written = await one.call("remember", text="ours", namespace="bell/notes")
            await until(lambda: two.holds(written["id"]), "replication")
            writes = (await one.call("dashboard_summary"))["writes"]
            assert (writes["accepted_in"], writes["refused"][0]["reason"]) == (
                ["bell"],
                "not_fresh",
            )
            assert not (await one.call("doctor"))["refuses_writes"]
            for shared in ("commons", "acme/joint"):
                await refused(one, "not_fresh", "remember", text="no", namespace=shared)
            await one.call("revoke", name="me")
            await refused(one, "revoked", "remember", text="no", namespace="bell/notes")

    run(main)


@pytest.mark.parametrize("moved", ["port", "host"])
def test_an_expired_node_finds_its_issuer_at_a_new_address(tmp_path, skew, moved):
    async def main():
        first, second = await pair(tmp_path)
        skew.ms, port = 3 * DAY_MS, free_port()
        flags = {"tls_port": port} if moved == "port" else {"listen": "127.0.0.2"}
        flags["bootstrap"] = (f"127.0.0.1:{second.settings().udp_port}",)
        async with living(second) as two, living(first, udp_port=port, **flags):
            await until(lambda: len(two.node.peer.handshakes.known), "a greeting")
            await two.node.renewer.renew_what_is_due()
            assert min(seconds_left(two).values()) > 23 * 3_600

    run(main)


@pytest.mark.real_time  # runs a command
def test_the_issuer_renews_unattended_until_the_organisation_expires(tmp_path, skew):
    realm = found(tmp_path, ("acme",))
    home = realm.member("acme")

    async def main():
        assert not (await hive_org("renew", realm.founder("acme"), home, "--unattended")).exit_code
        assert "org" not in home.open_keyring(None).names()
        async with living(home, is_online=False) as node:
            issuer, key = node.node.identity.issuer_service.issuer()
            forged = sign_record(
                replace(issuer.record, not_after_ms=issuer.record.not_after_ms - 1), key
            )
            with pytest.raises(NotPermitted, match="does not verify"):
                await node.call("issuer_schedule", records=[b64encode(forged.to_bytes()).decode()])
            with pytest.raises(ConfigError, match="base64"):
                await node.call("issuer_schedule", records=["?"])
        for day, days_left in ((16, 29), (59, 16), (88, 2)):
            skew.ms = day * DAY_MS
            async with federation(home) as (node,):
                await node.call("remember", text=f"day {day}", namespace="acme")
                left = seconds_left(node)
                assert set(left) == {"root", "org", "issuer", "issuer_schedule", "node", "agent"}
                assert round(left["issuer"] / 86_400) == days_left
        skew.ms = 91 * DAY_MS
        async with living(home, is_online=False) as node:
            assert not node.node.identity.issuer_service.is_open

    run(main)
