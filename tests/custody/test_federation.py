"""Federations whose keys are in devices, or move there. No device call may block a node's loop."""

import json
import shutil
import signal
import subprocess
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
import trio

from hive.client.client import connect
from hive.errors import CustodyUnavailable, NotPermitted, Refused, StateError
from hive.federation.ceremony import read_ceremony, sign_ceremony, write_proposal
from hive.federation.file import read_federation
from hive.node import clocks
from hive.node.first_node import open_founder
from hive.node.home import Home, initialise
from hive.node.issuer.enrolment import join
from hive.node.monitoring.prometheus import exposition
from hive.node.reporting.findings import Code
from hive.node.trust import signing
from simulations.benchmarks.fixtures.softhsm import PIN, URI
from tests.support.cli.shell import done, typed
from tests.support.custody.key_stores import secret_file
from tests.support.node.node_world import HOUR_MS, Skew, address, federation, living, settled, until
from tests.support.node.remedies import HomeRemedy

slow = pytest.mark.slow


@pytest.fixture(autouse=True)
def skew(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HIVE_HOME", str(tmp_path / "home"))
    monkeypatch.setattr(clocks, "read", (skew := Skew()).read)
    return skew


@pytest.fixture(params=["file", pytest.param("pkcs11", marks=slow)])
def target(request):
    """A `--custody` value and the class that it gives."""
    if request.param == "file":
        return "file", "file-unlock"
    return request.getfixturevalue("softhsm") + "&algorithm=p256", "pkcs11"


def ask(line):
    return json.loads(done(f"{line} --json").stdout)


def classes(name, where=""):
    return [k["custody_class"] for k in ask(f"keys list {where}")["keys"] if k["name"] == name]


def ceremony(proposal, signers, base=""):
    for name in signers:
        done(f"org sign {proposal} --dir {name} -o {proposal}.{name}")
    signatures = " ".join(f"{proposal}.{name}" for name in signers)
    done(f"org combine {proposal} {signatures} -o {proposal}.fed {base and '--federation'} {base}")
    return f"{proposal}.fed"


def found(keepers=(), **options):
    for org, more in options.items():
        done(f"found card --org {org} -n {org} -n commons --dir {org} -o {org}.card {more}")
    cards = " ".join(f"{org}.card" for org in options)
    done(f"found propose {cards} --name world --threshold {len(options)} -o first")
    return ceremony("first", [*options, *keepers])


def first_node(org, file, more=""):
    done(f"init --founder {org} --federation {file} --home {org}-1 --name {org}-1 {more}")
    return Home(Path(f"{org}-1"))


async def enrolled(issuer, name):
    invite = (await issuer.call("invite", name=name))["invite"]
    await trio.to_thread.run_sync(partial(join, Path(name), invite, listen=address()))
    return Home(Path(name))


async def replicates(writer, reader, **more):
    id = (await writer.call("remember", text="otter", namespace="commons", **more))["id"]
    await until(lambda: reader.holds(id), "replication")


@slow
@pytest.mark.parametrize("algorithm", ["ed25519", "p256"])
def test_a_federation_runs_with_root_and_issuer_keys_in_softhsm(softhsm, algorithm, skew):
    uri, seed = f"{softhsm}&algorithm={algorithm}", address()
    file = found(acme=f"--custody {uri}", bell=f"--custody {softhsm}")
    assert {key["custody_class"] for key in ask("keys list --dir acme")["keys"]} == {"pkcs11"}
    one = first_node("acme", file, f"--listen {seed} --custody {uri}")
    two = first_node("bell", file, f"--listen {address()} --bootstrap {seed}")

    async def run():
        async with federation(one, two) as (acme, bell):
            await replicates(acme, bell)
            async with living(await enrolled(acme, "acme-2")) as second:
                await settled([acme, bell, second])
                rights = [{"prefix": "commons", "actions": ["remember"]}]
                for name, custody in (("scout", uri), ("clerk", "")):
                    made = await acme.call("invite", name=name, kind="agent", capabilities=rights)
                    await second.call("agent_join", invite=made["invite"], custody=custody)
                    assert (await second.call("rotate", name=name, custody=uri))["is_old_key_ended"]
                    assert (await second.call("agent_renew", name=name))[
                        "custody_class"
                    ] == "pkcs11"
                    await replicates(second, bell, agent=name)
                for node in (second, acme):
                    await node.call("rotate", name="node")
                    assert node.node.identity.certificate.kept_or_made()
                count = acme.node.peer.core.trust.revocation_index
                await acme.call("revoke", name="scout")
                await until(lambda: bell.node.peer.core.trust.revocation_index > count, "revoked")

    trio.run(run)
    done("org renew --dir acme --home acme-1 --unattended")
    assert ask("org standby --dir acme --home acme-2")["issues"]
    skew.ms += 30 * HOUR_MS
    done("remember renewed-by-the-standby --home acme-2 --agent clerk -n commons")


@slow
@pytest.mark.parametrize("store", ["softhsm", "swtpm", "vault"])
def test_a_single_home_renews_approves_and_is_restored(store, request, skew):
    uri = request.getfixturevalue(store)
    done(f"init --custody {uri}")
    skew.ms += 250 * 24 * HOUR_MS
    assert ask("status")["federation"]["root"] == 1
    shutil.copytree("home", "copy")
    done("remember otter --home copy")
    wanted = classes("root")[0]
    Path("policy.toml").write_text(f'namespace = "home"\ncustody = "{wanted}"')
    done("policy propose policy.toml --approve")
    done("remember otter")
    done("agent issue clerk")
    assert f"custody must be {wanted}" in typed("remember otter --agent clerk").stderr


def test_every_identity_of_a_home_moves_by_rotation(target, skew):
    custody, wanted = target
    done("init")
    id, before = ask("remember otter")["id"], ask("agent list")["agents"][0]
    old = {k["name"]: k["key"] for k in ask("keys list")["keys"] if k["role"] == "current"}
    done(f"keys rotate me --custody {custody}")
    for key in ("root", "org", "issuer"):
        done(f"org rotate {key} --custody {custody}")
    for key in ("root", "org", "issuer", "agent-me"):
        assert classes(key) == [wanted, wanted]
        assert old[key] not in done("keys list --json").stdout
    assert "still depend" in typed("org revoke home --kind previous-issuer -o early").stderr
    skew.ms += 13 * HOUR_MS
    shutil.copytree("home/keys", "keys")
    for kind in ("previous-issuer", "previous-org"):
        done(f"org revoke home --kind {kind} -o {kind}")
        assert "the earlier " in done(f"org sign {kind} --dir keys -o {kind}.read").stderr
        done(f"org admit {ceremony(kind, ['keys'])}")
    done("remember beaver")
    skew.ms += 250 * 24 * HOUR_MS
    done("remember heron")
    assert "otter" in done(f"show {id}").stdout
    after = ask("agent list")["agents"][0]
    assert (after["inception"], after["custody_class"]) == (before["inception"], wanted)


def test_founders_and_keepers_move_by_ceremony(target, skew):
    custody, wanted = target
    skew.ms = -13 * HOUR_MS  # TLS uses the real clock
    done("found card --org acme -n acme -n commons --dir kim -o kim.card")
    file, seed = found(["kim"], acme="--keeper kim.card --keys-needed 2", bell=""), address()
    one = first_node("acme", file, f"--listen {seed}")
    two = first_node("bell", file, f"--listen {address()} --bootstrap {seed}")
    early = ask("remember early -n commons --home acme-1")["id"]
    for root in ("r1", "r2"):
        for org, place in (("acme", custody), ("bell", "file")):
            done(f"found succeed --dir {org} --federation {file} --custody {place} -o {org}.{root}")
        done(f"found renew acme.{root} bell.{root} --federation {file} -o {root}")
        file = ceremony(root, ["acme", "bell"], file)
    done(f"org rotate org --dir acme --federation {file} --custody {custody} -o half")
    done(f"org rotate org --dir kim --federation {file} --extend half -o org")
    file = ceremony("org", ["acme", "kim", "bell"], file)
    done(f"org rotate issuer --dir acme --federation {file} --custody {custody} -o issuer")
    file = ceremony("issuer", ["acme", "kim"], file)
    done(f"org admit {file} --home acme-1")
    done("org standby --dir acme --home acme-1")
    for key in ("root", "org", "issuer"):
        assert classes(key, "--dir acme") == [wanted, wanted]
    assert classes("issuer", "--home acme-1")[0] == wanted
    done(f"org propose --renew acme --federation {file} -o renewal")
    done(f"org admit {ceremony('renewal', ['acme', 'kim', 'bell'], file)} --home acme-1")

    async def run():
        async with federation(one, two) as (acme, bell):
            await replicates(acme, bell)
            await until(lambda: bell.holds(early), "what the old keys vouched for")
            async with living(await enrolled(acme, "acme-2")) as late:
                await until(lambda: late.holds(early), "the same on a new node")

    skew.ms += 13 * HOUR_MS
    done("org revoke acme --kind previous-org --home acme-1 -o end")
    shown = done("org sign end --dir kim -o read.sig").stderr
    assert "the earlier organisation key of acme" in shown
    done(f"org admit {ceremony('end', ['acme', 'kim'])} --home acme-1")
    trio.run(run)


def test_a_rotation_that_commits_to_a_foreign_key_is_not_signed():
    file = found(acme="")
    done(f"org rotate issuer --dir acme --federation {file} -o proposal")
    (record,) = read_ceremony(Path("proposal").read_bytes())
    root = read_federation(Path(file).read_bytes(), signing.record_time_ms()).root.record
    changed = write_proposal(root, [replace(record, next_key_digest=bytes(32))], [record.key])
    with pytest.raises(StateError, match="not yours"):
        sign_ceremony(changed, open_founder(Path("acme"), None))


def test_rotation_stops_before_the_chain_outgrows_a_handshake(monkeypatch):
    monkeypatch.setattr("hive.federation.rotation.CHAIN_COUNT_MAX", 4)
    done("init")
    done("org rotate issuer")
    for key in ("root", "org", "issuer"):
        assert "too long" in typed(f"org rotate {key}").stderr


def test_a_bearer_token_cannot_name_a_module(tmp_path):
    done("init")
    with (
        connect("home", token=ask("token create")["token"]) as client,
        pytest.raises(NotPermitted),
    ):
        client.call("agent_issue", name="a", custody=f"pkcs11:token=a?module-path={tmp_path}/a.so")


@slow
def test_a_node_serves_without_its_token_and_recovers(softhsm, skew):
    initialise("home", custody=softhsm, listen=address())
    (token,) = Path("tokens").iterdir()

    async def run():
        async with living(Home(Path("home"))) as home:
            invite = (await home.call("invite", name="second"))["invite"]
            enrol = partial(trio.to_thread.run_sync, join, Path("second"), invite)
            shutil.move(token, "removed")
            with pytest.raises(CustodyUnavailable, match="not present"):
                await home.call("agent_issue", name="clerk")
            with pytest.raises(NotPermitted, match="device"):
                await enrol()
            id = (await home.call("remember", text="signed by the session key"))["id"]
            assert "custody_unavailable" in str(await home.call("doctor"))
            assert f'hive_custody_up{{device="{URI}"}} 0' in exposition(home.node)
            skew.ms += 2 * HOUR_MS
            with pytest.raises(Refused) as caught:
                await home.call("remember", text="the session has expired")
            assert "not present" in caught.value.hint
            assert "session key" in str(await home.call("show", id=id))
            await until(lambda: home.logged("custody_unavailable"), "the log entry")
            shutil.move("removed", token)
            await until(lambda: home.logged("custody_recovered"), "recovery")
            await home.call("remember", text="back")
            await enrol()
            assert (await home.call("status"))["custody"][0]["state"] == "ready"

    trio.run(run)


@slow
def test_a_node_writes_while_vault_hangs(vault_server):
    initialise("home", custody=vault_server.uri + "&timeout=5")

    async def issue(home):
        with pytest.raises(CustodyUnavailable, match=r"no response within 5 s|busy"):
            await home.call("agent_issue", name="clerk")

    async def run():
        async with living(Home(Path("home")), is_online=False) as home:
            vault_server.process.send_signal(signal.SIGSTOP)
            try:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(issue, home)
                    await home.call("remember", text="otter")
            finally:
                vault_server.process.send_signal(signal.SIGCONT)
            await until(lambda: not home.node.identity.devices.failure_of("issuer"), "recovery")
            await home.call("agent_issue", name="clerk")

    trio.run(run)


@slow
@pytest.mark.remedy(Code.CUSTODY_LOCKED)
def test_a_detached_node_takes_its_pin_from_a_descriptor(softhsm):
    def hive(line, pin):
        with secret_file(Path("given"), pin).open() as file:
            command = ["env", "HIVE_PIN_FD=0", sys.executable, "-m", "hive.cli", *line.split()]
            return subprocess.run(command, stdin=file, capture_output=True, text=True, timeout=120)

    assert "wrong PIN" in hive(f"init --custody {URI}", "wrong").stderr
    assert not Path("home").exists()
    try:
        assert hive(f"init --custody {URI} --listen {address()} --up", PIN).returncode == 0
        done("remember otter")
        done("down")
        assert "wrong PIN" in hive("up --detach", "wrong").stderr
        remedy = HomeRemedy("home", Code.CUSTODY_LOCKED)
        assert hive(remedy.printed("hive keys unlock").removeprefix("hive "), PIN).returncode == 0
        remedy.clears()
    finally:
        typed("down")
    assert hive("remember heron", PIN).returncode == 0
    assert PIN not in Path("home/node.log").read_text()


def test_a_standby_gets_only_the_location_of_a_key_in_a_device(softhsm):
    done(f"init --org acme --custody {softhsm} --listen {address()}")

    async def run():
        async with living(Home(Path("home"))) as first:
            made = await first.call("invite", name="acme-2", standby=True)
            assert "stay in their devices: agent-me, issuer" in made["warnings"][1]
            await trio.to_thread.run_sync(join, Path("acme-2"), made["invite"])
            return first.node.keyring.material("issuer")

    current, successor = trio.run(run)
    held = Home(Path("acme-2")).open_keyring(None).material("issuer")
    assert (held[0], held[0].uri) == (current, softhsm)
    assert successor not in held
    done("agent issue clerk --home acme-2")
    done("remember signed-in-the-device --home acme-2")
