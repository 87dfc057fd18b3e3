"""Organisations join, are renewed and come to hold the root, without exchanging files."""

import signal
import sys
from dataclasses import replace
from pathlib import Path
from subprocess import PIPE, Popen

import pytest
import trio

from hive.errors import NotPermitted, TransportError
from hive.federation.cards import Card
from hive.federation.invites import ORG, OrgInvite, read_token, write_token
from hive.node.clocks import now_ms
from hive.node.home import Home, first_settings
from hive.node.issuer.client import exchange
from hive.node.orgs.joining import OrgJoin
from hive.trust.identity.issuing import NodePlace
from hive.trust.records import DAY_MS
from tests.support.node.node_world import address, eventually, found


def states(world, home="acme"):
    return {r["name"]: r["state"] for r in world.ask(home, "org requests --all")["requests"]}


def invite_for(world, name):
    token = world.ask("acme", f"invite {name} --kind org")["invite"]
    return OrgInvite.from_body_untrusted(read_token(token)[1])


def attempt(invite):
    settings = first_settings("one", "me", address(), "", invite.addresses)
    return OrgJoin(
        Path(invite.name),
        invite,
        settings,
        NodePlace("local", "zone-1", "cell-1"),
        checkpoint=b"",
        passphrase=None,
        custody="",
    )


def test_two_organisations_share_only_what_the_invite_names(world):
    world.start()
    world.ask("acme", "remember 'our bid'")
    world.ask("acme", "remember 'early news' -n commons")
    world.enrol("bell", "--share commons --share acme/ferry")
    world.share("acme", "bell", "acme/ferry")
    world.share("bell", "acme", "acme/ferry")
    world.share("bell", "acme", "commons")
    eventually(lambda: "early news" in world.type("bell", "log --json").stdout, "it catches up")
    assert "our bid" not in world.type("bell", "log --json").stdout

    for options, message in [
        ("bell", "named 'bell' already exists"),
        ("corp -n bell/x", "taken by bell"),
        ("commons", "taken by acme, bell"),
        ("corp --share bell", "does not own"),
    ]:
        world.fails("acme", f"invite --kind org {options}", 2, message)

    _, fingerprint = world.apply("corp")
    world.fails("bell", f"org approve corp --fingerprint {fingerprint}", 3, "holders are acme")
    world.fails("bell", "org reject corp", 3, "only acme and the root's holders")
    assert states(world) == {"bell": "approved", "corp": "pending"}


def test_wrong_fingerprint_rejection_and_a_second_invite(world):
    """Threat (unauthenticated sender): Stealing an organisation's invite.
    Defence: It only opens a request; root holders compare a 120-bit fingerprint.
    """
    world.start()
    join, fingerprint = world.apply("bell")
    assert fingerprint in world.type("acme", "org requests").stdout
    world.fails("other", join, 3, "already used with other keys")
    world.fails("acme", "invite bell --kind org", 1, "pending request")
    world.fails("acme", "org approve bell", 2, "--fingerprint")
    for wrong in ("aaaa-aaaa-aaaa-aaaa-aaaa-aaaa", fingerprint[:4], "' '"):
        world.fails("acme", f"org approve bell --fingerprint {wrong}", 3, "different fingerprint")
    assert world.ask("bell", join) == {
        "state": "pending",
        "org": "bell",
        "fingerprint": fingerprint,
    }

    world.ask("acme", "org reject bell --reason 'call us'")
    world.fails("bell", join, 3, "rejected by acme: call us")
    world.fails("acme", f"org approve bell --fingerprint {fingerprint}", 1, "no request")

    join, second = world.apply("bell", "--share-nothing --region eu")
    assert second != fingerprint
    world.ask("acme", f"org approve bell --fingerprint '{second.upper().replace('-', ' ')}'")
    world.fails("bell", f"{join} --region us", 2, "one of: eu")
    made = world.ask("bell", join)
    assert (made["namespaces"], made["region"], made["node"]) == (["bell"], "eu", "bell-1")
    world.fails("other", join, 3, "already used")


def test_replaced_withdrawn_damaged_and_edited_invites(world):
    world.start()
    first, second = (world.ask("acme", "invite bell --kind org")["invite"] for _ in range(2))
    world.fails("bell", f"join {second[:-9]}", 1, "truncated")
    assert not Path("bell").exists()
    world.fails("bell", f"join {first}", 3, "replaced")
    assert states(world) == {"bell": "invited"}
    assert world.ask("acme", "org reject bell")["state"] == "withdrawn"
    world.fails("bell", f"join {second}", 3, "withdrawn")

    invite = invite_for(world, "bell")
    edited = write_token(ORG, replace(invite, node_quota=999).to_body())
    world.fails("bell", f"join {edited}", 3, "does not match the invite")
    unsigned = attempt(invite)
    unsigned.request = replace(unsigned.request, possession=bytes(64))
    with pytest.raises(NotPermitted, match="not signed"):
        trio.run(unsigned.ask)


def test_a_request_outlives_its_invite_and_expires_after_a_week(skew, world):
    world.start()
    join, _ = world.apply("bell")
    unused = invite_for(world, "corp")
    world.down("acme")
    skew.ms = 2 * DAY_MS
    world.up("acme")
    assert world.ask("bell", join)["state"] == "pending"
    world.fails("corp", f"join {write_token(ORG, unused.to_body())}", 1, "expired")
    assert not Path("corp").exists()
    with pytest.raises(NotPermitted, match="expired"):
        trio.run(attempt(replace(unused, not_after_ms=2**50)).ask)
    world.down("acme")
    skew.ms = 8 * DAY_MS
    world.up("acme")
    world.fails("bell", join, 3, "request expired")
    assert states(world) == {"bell": "expired", "corp": "expired"}


def test_a_wrong_clock_stops_a_join_before_it_dates_the_first_records(world, monkeypatch):
    world.start()
    join, fingerprint = world.apply("bell")
    world.ask("acme", f"org approve bell --fingerprint {fingerprint}")
    for offset_ms in (60 * DAY_MS, -7_200_000):
        with monkeypatch.context() as patch:
            patch.setattr("hive.node.orgs.joining.now_ms", lambda ms=offset_ms: now_ms() + ms)
            world.fails("bell", join, 1, "synchronise both clocks")
        assert not Home(Path("bell")).exists
    assert world.ask("bell", join)["state"] == "approved"
    waits_for = "the root names (its holders: acme); peer addresses: 127.0.0.1:"
    world.fails("bell", "remember early -n commons", 3, waits_for)


def test_a_joiner_waits_through_a_restart_and_keeps_its_keys(world):
    world.start()
    invite, reports = invite_for(world, "bell"), []
    joining = attempt(invite)

    async def wait():
        with trio.fail_after(120):
            return await joining.wait(await joining.ask(), reports.append)

    waiting = world.pool.submit(trio.run, wait)
    eventually(lambda: reports, "the request arrives")
    world.down("acme")
    eventually(lambda: "still trying" in reports[-1], "the outage is reported")
    world.ask("acme", f"org approve bell --fingerprint {joining.fingerprint}")
    world.up("acme")
    joining.finish(waiting.result())

    Path("bell/config.toml").unlink()  # as after a crash before the last write
    assert attempt(invite).finish(waiting.result()).org == "bell"
    assert world.ask("bell", "agent list")["agents"][0]["valid"]

    keys, stored = Home(Path("bell")).open_keyring(None), Path("acme/store/data.mdb").read_bytes()
    assert Card.from_body_untrusted(joining.request.card).issuer_key.octets in stored
    for name in keys.names():
        assert keys.signer(name).key.seed not in stored + joining.request.to_body()


def test_only_a_recent_signature_of_a_member_lists_requests(world, monkeypatch):
    """Threat (unauthenticated sender): Listing or rejecting join requests.
    Defence: Needs a member node's recent signature.
    """
    world.start()
    orgs, (at,) = (
        world.nodes["acme"].identity.org_requests,
        world.nodes["acme"].networking.addresses.invite_addresses,
    )
    signed = orgs._signed(b"")
    assert trio.run(exchange, at, signed.to_body())
    with monkeypatch.context() as patch:
        patch.setattr("hive.node.orgs.exchange.now_ms", lambda: signed.at_ms - DAY_MS)
        old = orgs._signed(b"")
    for bad in (old, replace(signed, signature=bytes(64)), replace(signed, chain=())):
        with pytest.raises(TransportError):
            trio.run(exchange, at, bad.to_body())


@pytest.mark.slow
def test_holders_at_different_nodes_decide_together(world):
    world.start()
    world.enrol("bell")
    join, fingerprint = world.apply("corp", sponsor="bell")

    change = "org holders acme bell --threshold 2"
    assert world.ask("acme", change)["waiting_for"] == ["bell"]
    world.fails("acme", "org holders acme bell --threshold 1", 1, "another change")
    mistyped = world.ask("bell", "org holders acme bell --threshold 1")
    assert [(r["sponsor"], r["threshold"]) for r in mistyped["competes_with"]] == [("acme", 2)]
    world.ask("bell", f"org reject root --fingerprint {mistyped['fingerprint']}")
    agreed = world.ask("bell", change)
    assert (agreed["round"], "competes_with" in agreed) == (2, False)
    world.ask("acme", "org extend bell")  # the new root must not void this record
    assert world.ask("acme", change)["state"] == "approved"
    world.settle()

    approve = f"org approve corp --fingerprint {fingerprint}"
    for _ in range(2):
        assert world.ask("acme", approve)["approved_by"] == ["acme"]
    world.down("bell")
    world.up("bell")
    assert world.ask("corp", join)["state"] == "pending"
    assert world.ask("bell", approve)["state"] == "approved"
    world.ask("corp", join)
    world.up("corp")
    world.settle()
    world.share("corp", "acme", "commons")

    world.fails("acme", "org holders acme corp --threshold 2", 2, "must stay")
    for home in ("corp", "acme", "bell", "acme"):
        done = world.ask(home, "org holders acme bell corp --threshold 2")
    assert done["state"] == "approved"
    world.settle()

    join, _ = world.apply("dora")
    assert world.ask("bell", "org reject dora")["state"] == "pending"
    assert world.ask("corp", "org reject dora")["state"] == "rejected"
    world.fails("dora", join, 3, "rejected by bell, corp")

    for home in ("bell", "corp", "bell"):
        done = world.ask(home, "org holders bell corp --threshold 1")
    assert done["state"] == "approved"
    world.settle()
    assert world.ask("acme", "org extend acme")["approved_by"] == []
    assert world.ask("corp", "org extend acme")["state"] == "approved"
    world.down("acme")
    world.share("bell", "corp", "commons")


@pytest.mark.slow
@pytest.mark.parametrize("age_days", [80, 100])
def test_an_organisation_is_extended_while_its_node_is_down(skew, world, age_days):
    skew.ms = -age_days * DAY_MS  # OpenSSL checks certificates against the real clock
    world.start()
    join, fingerprint = world.apply("bell")
    world.ask("acme", f"org approve bell --fingerprint {fingerprint}")
    world.ask("bell", join)
    world.down("acme")
    skew.ms = 0
    assert world.ask("acme", "org extend bell")["state"] == "approved"
    if age_days > 90:
        world.ask("acme", "org export -o renewed")
        world.ask("bell", "org admit renewed")
    world.up("acme")
    world.up("bell")
    world.settle()
    eventually(lambda: "org_ending" not in world.type("bell", "doctor").output, "it is renewed")
    world.share("bell", "acme", "commons")
    world.down("acme", "bell")
    skew.ms = 60 * DAY_MS
    world.ask("bell", "remember 'still a member'")


@pytest.mark.slow
def test_governance_and_policies_bind_those_who_join_later(world):
    world.start("--region eu")
    world.ask("acme", "governance enable")
    Path("eu.toml").write_text('namespace = "commons/eu"\nregions = ["eu"]\n')
    world.ask("acme", "policy propose eu.toml --approve")
    world.enrol("bell", "--region us")
    invite = world.ask("acme", "invite acme-2 --writer")["invite"]
    world.ask("acme-2", f"join {invite} --listen {address()}")
    world.up("acme-2")
    for home, namespace in (("bell", "commons"), ("acme-2", "commons/eu")):
        line = f"remember hello -n {namespace}"
        eventually(lambda h=home, line=line: not world.type(h, line).exit_code, "it writes", 90)
    world.fails("bell", "remember hello -n commons/eu", 3, "region")
    Path("bell.toml").write_text('namespace = "bell"\nretention_days = 30\n')
    world.ask("bell", "policy propose bell.toml --approve")
    eventually(lambda: "active" in world.type("bell", "policy show bell").stdout, "it applies", 90)


def test_offline_holders_approve_with_a_keyring_or_a_signature_file(world, tmp_path):
    found(tmp_path).member("acme", "acme")
    world.up("acme")
    join, fingerprint = world.apply("dora")
    _, other = world.apply("emil")
    approve = f"org approve dora --fingerprint {fingerprint}"
    world.fails("acme", approve, 3, "--dir")
    assert world.ask("acme", f"{approve} --dir acme-founder")["waiting_for"] == ["bell", "corp"]
    world.ask("acme", "org requests dora -o proposal")
    assert fingerprint in world.type("-", "org sign proposal --dir corp-founder -o sig").stderr
    world.fails("acme", f"org approve emil --fingerprint {other} --signature sig", 3, "proposal")
    assert world.ask("acme", f"{approve} --signature sig")["state"] == "approved"
    assert world.ask("dora", join)["node"] == "dora-1"

    fingerprint = world.ask("acme", "org holders acme bell dora --threshold 3")["fingerprint"]
    for keys in ("dora/keys", "acme-founder", "bell-founder", "acme-founder"):
        world.ask("acme", f"org approve root --fingerprint {fingerprint} --dir {keys}")
    listed = world.ask("acme", "org list")
    assert (listed["holders"], listed["threshold"]) == (["acme", "bell", "dora"], 3)


def test_offline_ceremonies_work_in_a_federation_started_with_init(world):
    world.start()
    join, _ = world.apply("bell")
    for line in (
        "org export -o first",
        "found card --org bell -n bell -n commons --dir founder -o bell.card",
        "org propose bell.card --federation first -o proposal",
        "org sign proposal --dir acme/keys -o sig",
        "org combine proposal sig --federation first -o second",
        "found succeed --dir acme/keys --federation second -o acme.next",
        "found renew acme.next --add bell.card --threshold 2 --federation second -o root",
        "org sign root --dir acme/keys -o root.sig",
        "org combine root root.sig --federation second -o third",
        "org admit third",
    ):
        world.ask("acme", line)
    assert world.ask("acme", "org list")["holders"] == ["acme", "bell"]
    world.fails("bell", join, 3, "named 'bell' already exists")


@pytest.mark.slow
def test_join_continues_after_ctrl_c(world):
    world.start()
    world.ask("acme", "invite bell --kind org -o invite")
    program = (  # a background job inherits an ignored SIGINT
        "import signal; signal.signal(signal.SIGINT, signal.default_int_handler);"
        "from hive.cli.main import main; main('join invite --home bell'.split())"
    )
    with Popen([sys.executable, "-c", program], stdout=PIPE, stderr=PIPE, text=True) as process:
        fingerprint = process.stdout.readline()
        process.send_signal(signal.SIGINT)
        assert "Traceback" not in process.communicate(timeout=90)[1]
    assert process.returncode
    world.ask("acme", f"org approve bell --fingerprint {fingerprint}")
    assert world.ask("bell", "join invite")["state"] == "approved"
