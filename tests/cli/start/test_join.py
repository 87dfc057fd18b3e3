"""`hive join`: mistakes, writing nodes and advertised addresses."""

import socket
from dataclasses import replace
from pathlib import Path

import pytest
import trio

from hive.federation.invites import ORG, OrgInvite, read_token, write_token
from tests.cli.start.helpers import FOUNDER
from tests.support.node.node_world import address, eventually, found, free_port


def test_mistakes_at_join_cost_neither_the_invite_nor_its_secrecy(world, monkeypatch):
    world.start()
    writer = world.ask("acme", "invite two --writer")["invite"]
    org = world.ask("acme", "invite bell --kind org")["invite"]
    taken = world.ask("acme", "status")["node"]["address"]
    offer = OrgInvite.from_body_untrusted(read_token(org)[1])
    ipv6 = write_token(ORG, replace(offer, addresses=(f"[::1]:{free_port()}",)).to_body())
    with monkeypatch.context() as patch:
        patch.setattr("hive.node.issuer.inviter.exchange", lambda *_: pytest.fail("it dialled"))
        for token in (writer, org):
            world.fails("two", f"join {token} --listen {taken} --up", 2, "in use")
            for damaged in (token[1:], token.rpartition(":")[2], token.replace(":", ":x", 1)):
                done = world.type("two", f"join -- {damaged}")
                assert "truncated or altered" in done.stderr
                assert token[-20:] not in done.output
        world.fails("two", f"join {ipv6} --listen {address()} --up", 2, "pass --listen '[::]:")
        world.fails("two", "join - --passphrase-fd 0", 2, "both come from stdin")
    assert not Path("two").exists()
    assert world.ask("two", f"join {writer}")["agent"] == "two-agent"

    replica = world.type("acme", "invite three -o - --allow acme=recall --allow commons=all")
    assert "--allow has no effect on 'acme' without --writer" in replica.stderr
    assert world.ask("three", f"join '{replica.stdout}'")["node"] == "three"


def test_a_node_that_cannot_reach_its_peers_is_told_which_setting_to_change(world, tmp_path):
    found(tmp_path)
    options = f"--listen {address()} --bootstrap [::1]:{free_port()} --advertise ::1"
    told = world.type("home", f"init {FOUNDER} {options}").stderr
    assert 'Set listen = "::"' in told
    assert "advertises ::1 but listens only on IPv4" in told
    world.up("home")
    assert "because it listens only on IPv4" in world.type("home", "doctor").stdout


def test_a_writer_joins_by_name_and_writes_within_its_rights(world):
    world.start("--advertise localhost")
    made = world.ask("acme", "invite acme-2 --writer --allow commons=remember,recall")
    assert made["addresses"][0].startswith("localhost:")
    wrapped = f"{made['invite'][:70]}\r\n{made['invite'][70:]}\n"
    assert "acme-2-agent" in world.type("two", f"join - --listen {address()}", wrapped).stdout
    world.up("two")
    world.settle()
    world.share("two", "acme", "commons")
    world.fails("two", "remember secret -n acme", 3, "")
    assert world.ask("two", "agent renew acme-2-agent")["valid"]
    world.fails("three", f"join {made['invite']}", 3, "already used")
    assert not made["is_name_in_use"]
    assert "already has" in world.type("acme", "invite acme-2").stderr


def test_an_advertised_name_is_followed_and_survives_a_dns_outage(world, monkeypatch):
    hosts, lookups, real = ["127.0.0.2"], [], trio.socket.getaddrinfo

    async def resolve(name, *arguments, **options):
        if name != "hive.test":
            return await real(name, *arguments, **options)
        lookups.append(name)
        if not hosts:
            raise socket.gaierror("no such name")
        return [(0, 0, 0, "", (host, 0)) for host in hosts]

    monkeypatch.setattr(trio.socket, "getaddrinfo", resolve)
    monkeypatch.setattr("hive.node.identity.addresses.RESOLVE_INTERVAL_S", 0)
    monkeypatch.setattr("hive.node.listener.WATCH_INTERVAL_S", 0.05)
    world.start("--advertise hive.test:9000")
    assert world.ask("acme", "invite two")["addresses"] == ["hive.test:9000", "127.0.0.2:9000"]
    hosts[0], node = "127.0.0.3", world.nodes["acme"]
    eventually(lambda: node.address == node.tls_address == ("127.0.0.3", 9000), "it moves")
    assert "does not resolve" not in world.type("acme", "doctor").stdout
    hosts.clear()
    lookups.clear()
    eventually(lambda: len(lookups) > 1, "it asks again")
    assert node.address == ("127.0.0.3", 9000)
    assert "hive.test:9000: no such name" in world.type("acme", "doctor").stdout
