"""An operator's commands work with 100 organisations, most of which run no node here."""

from pathlib import Path

import pytest

from hive.custody.memory import MemoryKeyring
from hive.federation.cards import make_card, make_keys
from hive.federation.ceremony import combine_ceremony, propose_enrolment, sign_ceremony
from hive.federation.file import read_federation, write_federation
from hive.node import clocks
from hive.node.clocks import now_ms

NAMES = [f"org{number}" for number in range(2, 101)]


def read(path):
    return read_federation(Path(path).read_bytes(), now_ms())


def run(world, *lines):
    for line in lines:
        done = world.type("acme", line)
        assert done.exit_code == 0, f"{line}: {done.output}"


@pytest.fixture
def hundred(world):
    world.start()
    world.ask("acme", "org export -o one.root")
    founded, records = read("one.root"), []
    for name in NAMES:
        make_keys(keyring := MemoryKeyring(), clocks.entropy)
        card = make_card(keyring, name=name, namespaces=(name, "commons"))
        proposal = propose_enrolment(card, founded, now_ms())
        signed = [sign_ceremony(proposal, x) for x in (keyring, world.nodes["acme"].keyring)]
        made = read_federation(combine_ceremony(proposal, signed, now_ms(), founded), now_ms())
        records += [each for each in made.envelopes if each not in founded.envelopes]
    Path("all.root").write_bytes(write_federation(founded, records, now_ms()))
    run(world, "org admit all.root", "org export -o federation.root")
    return world


def test_the_federation_file_serves_auditors_and_ceremonies(hundred):
    assert len(read("federation.root").issuers) == 100
    everyone = " ".join(f"--renew {name}" for name in NAMES)
    run(
        hundred,
        "remember hello",
        "export --namespace acme -o acme.bundle",
        "verify acme.bundle --federation federation.root",
        "found show federation.root",
        f"org propose {everyone} --federation federation.root -o renewal",
        "org sign renewal --dir acme/keys -o acme.sig --yes",
        "org combine renewal acme.sig --federation federation.root -o renewed.root",
        "org admit renewed.root",
        "org renew --dir acme/keys --federation renewed.root -o issuer.root",
    )
    before, after = ({x.id for x in read(y).current_orgs} for y in ("all.root", "renewed.root"))
    assert len(after - before) == len(NAMES)


def test_membership_governance_and_maintenance_commands_work(hundred):
    hundred.enrol("late")
    hundred.ask("acme", "invite second --writer -o second.invite")
    hundred.ask("second", "join second.invite")
    Path("commons.toml").write_text('namespace = "commons/shared"\n')
    run(
        hundred,
        "status",
        "doctor",
        "peers",
        "metrics --prometheus",
        "org requests --all",
        "org extend org7",
        "org grant org8 --nodes 100",
        "org expel org9 --yes --wait 1",
        "org revoke org10 --kind org --by holders --wait 1 -o org10.proposal",
        "org holders acme --threshold 1 --renew",
        "org rotate issuer",
        "revoke second --reason retired --wait 1",
        "governance enable",
        "governance probe",
        "governance status",
        "governance verify",
        "upgrade --dry-run --wait 1",
        "policy diff commons.toml",
        "policy propose commons.toml --approve",
        "policy pending",
        "backup saved",
        "repair",
        "compact",
        "org export -o last.root",
    )
    assert len(hundred.ask("acme", "org list")["organisations"]) == 101
