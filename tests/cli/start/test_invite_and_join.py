"""Writing nodes, advertised addresses, and bad options of `init`, `invite` and `join`."""

import socket
from dataclasses import replace
from pathlib import Path

import pytest
import trio

from hive.errors import ConfigError
from hive.federation.invites import ORG, OrgInvite, read_token, write_token
from hive.node.home import Home
from hive.node.network.reachability import isolation
from hive.transport.addresses import parse_advertised
from tests.support.node.node_world import address, eventually, found, free_port

FOUNDER = "--founder acme-founder --federation federation"
BAD_EVERYWHERE = [
    "--advertise http://x",
    "--advertise 0.0.0.0",
    "--advertise host:0",
    "--agent a.b",
    "--custody nonsense",
    f"--name {'x' * 60}/{'y' * 60}",
    "--zone 'a b'",
    "--region A!",
]


@pytest.mark.parametrize(
    ("text", "parsed"),
    [
        ("192.0.2.1", ("192.0.2.1", 0)),
        ("192.0.2.1:80", ("192.0.2.1", 80)),
        ("2001:db8::1:80", ("2001:db8::1:80", 0)),
        ("[::1]", ("::1", 0)),
        ("[::1]:80", ("::1", 80)),
        ("Hive.example", ("hive.example", 0)),
        ("hive.example:80", ("hive.example", 80)),
    ],
)
def test_advertised_forms(text, parsed):
    assert parse_advertised(text) == parsed


@pytest.mark.parametrize("text", ["a:", ":80", "1.2.3", "a b", "a:65536", "[::1]:0", "[a]", "é"])
def test_invalid_advertised_forms(text):
    with pytest.raises(ConfigError, match="to advertise"):
        parse_advertised(text)


@pytest.mark.parametrize("mode", ["", FOUNDER])
def test_init_writes_nothing_on_bad_options_and_keeps_good_ones(world, tmp_path, mode):
    found(tmp_path)
    many = " ".join(f"-n n{number}" for number in range(17))
    for options in (*BAD_EVERYWHERE, many):
        world.fails("new/home", f"init {mode} {options}", 2, "")
        assert not Path("new").exists(), options
    world.ask("new/home", f"init {mode} --org acme --advertise localhost --bootstrap localhost:9")
    settings = Home(Path("new/home")).settings()
    assert (settings.advertise, settings.bootstrap) == ("localhost", ("localhost:9",))


@pytest.mark.parametrize("options", ["--founder-passphrase-fd 9", f"{FOUNDER} --org bell"])
def test_init_warns_of_the_flags_that_the_first_release_ignored(world, tmp_path, options):
    found(tmp_path)
    done = world.type("home", f"init {options}")
    assert done.exit_code == 0
    assert f"warning: {options.split()[-2]} has no effect" in done.stderr


def test_an_interrupted_init_removes_only_what_it_made(world, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    Path("home").mkdir()
    Path("home/notes").touch()
    with monkeypatch.context() as patch:
        patch.setattr("hive.node.config.write", interrupt)
        assert world.type("home", "init").exit_code
    assert [each.name for each in Path("home").iterdir()] == ["notes"]
    world.ask("home", "init")


def test_the_invite_overrides_the_name_with_a_warning(world):
    world.start()
    world.ask("acme", "invite two -o plain")
    done = world.type("two", "join plain --name three --no-wait --listen 127.0.0.1:0")
    assert done.exit_code == 0, done.stderr
    assert "--name has no effect because the invite names the node two" in done.stderr
    assert "--no-wait has no effect" in done.stderr


def test_bad_options_leave_invites_usable(world):
    world.start()
    world.ask("acme", "invite two -o plain")
    world.ask("acme", "invite bell --kind org -o org")
    for options in (
        "two --share commons",
        "two --nodes 64",
        "two -o missing/file",
        "two --kind agent --allow acme=all --writer",
        "a.b --kind agent --allow acme=all",
        "bell --kind org --allow acme=all",
        "bell --kind org --zone a",
        "bell --kind org --share commons --share-nothing",
    ):
        world.fails("acme", f"invite {options}", 2, "")
    bad = [f"{invite} {options}" for invite in ("plain", "org") for options in BAD_EVERYWHERE]
    for options in (
        *(each for each in bad if not each.startswith("plain --name")),  # it is ignored
        "plain --agent me",
        "plain --custody file",
        "''",
    ):
        world.fails("two", f"join {options}", 2, "")
        assert not Path("two").exists(), options
    pending = world.type("bell", "join org --no-wait --region eu")
    assert (pending.exit_code, "repeat --region next time" in pending.stderr) == (0, True)

    world.down("acme")
    world.fails("two", "join plain --zone a", 4, "responded")
    world.up("acme")
    world.fails("two", "join plain --zone b", 2, "already tried with --zone a")
    assert world.ask("two", "join plain --zone a")["agent"] == ""


@pytest.mark.parametrize(
    ("listen", "peers", "reason"),
    [
        (["127.0.0.1"], ["127.0.0.2"], ""),
        (["127.0.0.1"], ["localhost"], ""),
        (["127.0.0.1"], [], ""),
        (["0.0.0.0"], ["2001:db8::1", "192.0.2.1"], ""),
        (["::"], ["hive.test"], ""),
        (["127.0.0.1", "::"], ["2001:db8::1"], ""),
        (["127.0.0.1"], ["192.0.2.1"], "it listens only on loopback"),
        (["127.0.0.1"], ["hive.test"], "it listens only on loopback"),
        (["::"], ["192.0.2.1"], "it listens only on IPv6"),
        (["0.0.0.0"], ["::1"], "it listens only on IPv4"),
    ],
)
def test_which_listen_addresses_reach_which_peers(listen, peers, reason):
    assert isolation(listen, peers) == reason


@pytest.mark.parametrize("kind", [socket.SOCK_DGRAM, socket.SOCK_STREAM])
def test_init_up_writes_nothing_if_the_port_is_in_use(world, kind):
    with socket.socket(socket.AF_INET, kind) as holder:
        holder.bind(parse_advertised(taken := address()))
        world.fails("home", f"init --listen {taken} --up", 2, "in use")
    assert not Path("home").exists()


def test_up_reuses_the_passphrase_that_was_just_typed(world, monkeypatch):
    monkeypatch.setattr("cli.common.session._is_person", lambda: True)
    done = world.type("home", f"init --listen {address()} --up", "otter\notter\n")
    stopped = world.type("home", "down")
    assert (done.exit_code, stopped.exit_code) == (0, 0), done.output
    assert "file-sealed" in done.stdout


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
