from types import SimpleNamespace

import pytest
import trio

from hive.node.home import AGENT_PREFIX, NODE, Home, initialise
from hive.node.identity import restore, rotation
from hive.node.issuer.cosigning import end_of
from tests.support.node.node_world import living, run


def own_node(node, made):
    """Fills `made` with only the members that the released protocols had."""
    shared = "peer store desk driver signers sessions upkeep log kin_addresses admit admits"
    for name in f"{shared} home keyring stop is_reborn".split():
        setattr(made, name, getattr(node, name))
    return made


class OwnCopy(restore.Copy):
    pass


@pytest.mark.parametrize("cls", [SimpleNamespace, OwnCopy])
def test_a_programs_own_node_rotates_a_key_and_takes_a_new_identity(cls, tmp_path, monkeypatch):
    initialise(tmp_path / "home")
    monkeypatch.setattr(restore, "RETRY_S", 0)

    async def unsealed(node, collected):
        return ()

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            own, trust = own_node(one.node, cls()), one.node.trust
            (name,) = own.upkeep.agents()
            assert rotation.member(own, AGENT_PREFIX + name).record.name == name
            with monkeypatch.context() as patch:
                patch.setattr("hive.api.admin.identities.end_former_generations", unsealed)
                await one.call("rotate", name="node")
            rotated = rotation.member(own, NODE).record
            assert end_of(trust, rotated) is None
            assert await rotation.end_former_generations(own) == ()
            assert end_of(trust, rotated) is not None
            await one.call("remember", text="the agent can still write")

            own.stop, key = trio.Event(), own.keyring.signer(NODE).public
            await restore.await_rebirth(own)
            assert (own.is_reborn, own.stop.is_set()) == (True, True)
            assert own.keyring.signer(NODE).public != key

    run(main)


def test_rotation_finds_an_agent_through_a_programs_own_upkeep():
    own = SimpleNamespace(upkeep=SimpleNamespace(agents=lambda: {"ann": "her record"}))
    assert rotation.member(own, AGENT_PREFIX + "ann") == "her record"
