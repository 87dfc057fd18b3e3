"""The remedies for an issuer that expires, is lost or has a new key."""

import shutil

from hive.node.reporting.findings import Code
from tests.support.node.remedies import Remedy, remedy_of, type_command

ACME = "acme-1"
WRITER = "acme-2"


def founders_keyring(world):
    """A copy of the first node's keys, as an operator keeps it in a safe."""
    return shutil.copytree(world.machines[ACME].home.keys, "safe", dirs_exist_ok=True)


@remedy_of(Code.ISSUER_ENDING, Code.ISSUER_SCHEDULE_EXPIRING, names=(ACME, "bell-1"))
async def test_an_offline_key_renews_the_issuer_now_and_in_advance(world):
    keys = world.machines["bell-1"].home.keys
    safe = shutil.copytree(keys, "safe")
    await world.stop("bell-1")
    (keys / "org.key").unlink()
    await world.jump(24)
    await world.settle()
    remedy = await Remedy.of(world, "bell-1", Code.ISSUER_ENDING)
    await remedy.run("hive org renew", "--unattended", DIR=safe)
    await remedy.clears()

    await world.jump(50)
    await world.settle()
    remedy = await Remedy.of(world, "bell-1", Code.ISSUER_SCHEDULE_EXPIRING)
    await remedy.run("hive org renew", DIR=safe)
    await remedy.clears()


@remedy_of(Code.ISSUER_UNREACHABLE, names=(ACME, WRITER), is_governed=False)
async def test_a_writer_replaces_its_lost_issuer(world):
    await world.remove(ACME)
    remedy = await Remedy.of(world, WRITER, Code.ISSUER_UNREACHABLE)
    await remedy.run("hive org standby", DIR=founders_keyring(world))
    await world.jump(2)
    await remedy.clears()


@remedy_of(Code.ISSUER_ROTATED, names=(ACME, WRITER))
async def test_a_node_with_an_old_issuer_key_gets_the_new_one(world):
    await type_command(world, WRITER, f"hive org standby --dir {founders_keyring(world)}")
    await world.settle()
    await world.call(ACME, "org_rotate", key="issuer")
    remedy = await Remedy.of(world, WRITER, Code.ISSUER_ROTATED)
    await remedy.run("hive org standby", DIR=founders_keyring(world))
    await remedy.clears()
