"""The short path with its keys in a PKCS#11 token."""

import pytest

from simulations.benchmarks.fixtures.softhsm import temporary_token
from tests.support.custody.key_stores import require
from tests.support.node.node_world import address


@pytest.fixture
def token(pytestconfig, tmp_path):
    require(pytestconfig, "softhsm2-util")
    with temporary_token(tmp_path) as uri:
        yield uri


@pytest.mark.slow
def test_joining_approving_and_sharing_the_root(token, world):
    world.start(f"--custody {token}")
    join = f"join {world.ask('acme', 'invite bell --kind org')['invite']} --listen {address()}"
    fingerprint = world.ask("bell", f"{join} --no-wait --custody {token}")["fingerprint"]
    world.ask("acme", f"org approve bell --fingerprint {fingerprint}")
    world.fails("bell", f"{join} --custody file", 6, "already exists")
    world.ask("bell", join)
    world.up("bell")
    world.settle()

    world.ask("bell", "org rotate issuer")
    for home in ("bell", "acme"):
        world.ask(home, "org holders acme bell --threshold 2")
    core = world.nodes["bell"].peer.core
    root = world.nodes["acme"].peer.core.trust.root.record
    assert core.trust.chain_of(core.own.record).issuer in root.freshness_issuers

    invite = world.ask("bell", "invite two --writer")["invite"]
    world.ask("two", f"join {invite} --listen {address()} --custody {token}")
    world.up("two")
    world.settle()
    world.share("two", "acme", "commons")
    for home, names in (("bell", "root org issuer agent-me"), ("two", "agent-two-agent")):
        for name in names.split():
            assert world.nodes[home].keyring.signer(name).custody_class.startswith("pkcs11")
