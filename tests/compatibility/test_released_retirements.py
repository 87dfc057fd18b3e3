"""Retirements with real commands: of release 0.9's nodes, and the repairs of what it dropped."""

import pytest

from hive import connect
from hive.testbed.loopback import free_addresses
from tests.compatibility.release import CURRENT, PROTOCOL_13, Federation, eventually

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("release", [PROTOCOL_13], indirect=True)]

NAMES = "acme-1", "acme-2", "acme-3"
NIGHTLY = "import crm.csv --source crm --sync -n acme/eu/customers"


@pytest.fixture
def nodes(tmp_path):
    with Federation(tmp_path, dict(zip(NAMES, free_addresses(3), strict=True))) as made:
        yield made


def call(nodes, home, operation, **arguments):
    with connect(nodes.home(home), opens_store=False) as client:
        return client.call(operation, **arguments)


def begin(nodes, name, build, command):
    build.hive(f"{command} --home {name} --listen {nodes.addresses[name]}", cwd=nodes.folder)
    start(nodes, name, build)


def start(nodes, name, build):
    nodes.start(name, build)
    eventually(lambda: call(nodes, name, "capabilities")["can_write"])


def found(nodes, build):
    formats = "" if build is CURRENT else "--upgraded"
    begin(nodes, "acme-1", build, f"init {formats} --org acme --name acme-1 --region us-east")


def add(nodes, name, build, flags="--standby --region eu-west", inviter="acme-1"):
    begin(nodes, name, build, f"join {nodes.hive(inviter, f'invite {name} {flags}')['invite']}")


def upgrade(nodes):
    names = list(nodes.running)
    for name in names:
        nodes.stop(name)
    for name in names:
        start(nodes, name, CURRENT)


def has(nodes, name, word):
    return word in str(call(nodes, name, "list", prefix="acme")["memories"])


@pytest.mark.parametrize("is_repair", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_lost_standbys_backup_revives_no_erased_person(release, nodes, is_repair):
    build = release if is_repair else CURRENT
    found(nodes, build)
    add(nodes, "acme-2", build)
    policy = 'namespace = "acme/eu"\nregions = ["eu-*"]'
    action = call(nodes, "acme-1", "policy_propose", source=policy, approve=True)["id"]
    eventually(lambda: call(nodes, "acme-1", "policy_action", id=action)["state"] == "active")
    rows = "id,text\n1,Emil Roth lives in Graz\n2,Fritz Kern lives in Wels\n"
    (nodes.folder / "crm.csv").write_text(rows)
    nodes.hive("acme-2", NIGHTLY)
    case = nodes.hive("acme-2", "subject erase 'Fritz Kern' --yes")["case"]
    nodes.hive("acme-2", "backup monday")
    nodes.stop("acme-2")
    add(nodes, "acme-3", build)
    done = nodes.hive("acme-3", "retire acme-2 --to acme-3 --from monday --yes")
    if is_repair:
        nodes.hive("acme-3", NIGHTLY)
        assert has(nodes, "acme-3", "Fritz")
        upgrade(nodes)
        done = nodes.hive("acme-3", "retire acme-2 --from monday")
        nodes.hive("acme-3", "subject erase 'Fritz Kern' --yes")
    assert "Repeat those forgets" in str(done["warnings"])
    nodes.hive("acme-3", NIGHTLY)
    memories = call(nodes, "acme-3", "list", prefix="acme/eu")["memories"]
    assert [memory["text"] for memory in memories] == ["Emil Roth lives in Graz"]
    assert case in str(nodes.hive("acme-3", "subject cases"))


@pytest.mark.release
def test_a_hidden_write_returns_and_a_writer_hands_over(release, nodes):
    found(nodes, release)
    for name in NAMES[1:]:
        add(nodes, name, release, "--writer")
    nodes.hive("acme-3", "agent issue clerk")
    nodes.stop("acme-1")
    nodes.hive("acme-2", "remember 'Sold 40 lots' --durability quorum:2")
    for name in NAMES[1:]:
        nodes.stop(name)
    nodes.start("acme-1", release)
    nodes.hive("acme-1", "revoke acme-2 --reason retired --yes --wait 1")
    nodes.start("acme-3", release)
    eventually(lambda: call(nodes, "acme-1", "cut_off_list")["entries"])
    upgrade(nodes)
    eventually(lambda: all(has(nodes, name, "Sold 40 lots") for name in nodes.running))

    assert nodes.hive("acme-1", "retire acme-3 --yes")["is_running"]
    nodes.hive("acme-1", "remember 'Bought 7 lots' --agent clerk")


@pytest.mark.release
def test_a_standby_whose_inviter_was_retired_is_invited_again(release, nodes):
    def lacks_key():
        return "issuer_rotated" in str(call(nodes, "acme-3", "doctor")["findings"])

    found(nodes, release)
    add(nodes, "acme-2", release)
    add(nodes, "acme-3", release, inviter="acme-2")
    nodes.hive("acme-1", "retire acme-2 --to acme-1 --yes")
    nodes.stop("acme-2")
    call(nodes, "acme-1", "org_rotate", key="issuer")
    upgrade(nodes)
    eventually(lacks_key)
    nodes.hive("acme-3", f"join {nodes.hive('acme-1', 'invite acme-3 --standby')['invite']}")
    eventually(lambda: not lacks_key())
