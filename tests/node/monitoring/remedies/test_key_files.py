"""The remedies for key files that are lost or outdated, and for their backup."""

import os
import re
import shutil
from pathlib import Path

import pytest

from hive.node.reporting.findings import Code
from tests.cli.threaded_nodes import world as nodes  # noqa: F401
from tests.support.node.remedies import HomeRemedy, Remedy, remedy_of, type_command
from tests.support.node.shared_agents_world import FIRST, STANDBY

pytestmark = pytest.mark.integration


def passphrase():
    Path("secret").write_text("a long backup passphrase")
    return f"--backup-passphrase-fd {os.open('secret', os.O_RDONLY)}"


@pytest.mark.remedy(Code.KEY_BACKUP_OUTDATED)
def test_a_new_backup_has_the_rotated_key(nodes):  # noqa: F811
    nodes.start()
    nodes.ask("acme", f"keys backup old.keys {passphrase()}")
    nodes.ask("acme", "keys rotate me")
    remedy = HomeRemedy("acme", Code.KEY_BACKUP_OUTDATED)
    remedy.run("hive keys backup", passphrase(), FILE="new.keys")
    remedy.run("hive backup", DIRECTORY="monday")
    remedy.clears()


@pytest.mark.remedy(Code.KEY_FILE_UNUSABLE)
def test_a_damaged_and_a_missing_key_are_recovered(nodes):  # noqa: F811
    nodes.start()
    nodes.ask("acme", f"keys backup acme.keys {passphrase()}")

    def recover(remedy):
        remedy.run("hive keys recover", passphrase(), BACKUP="acme.keys")
        nodes.down("acme")
        nodes.up("acme")
        remedy.clears()

    damaged = Path("acme/keys/node.key")
    damaged.write_bytes(damaged.read_bytes()[:20])
    remedy = HomeRemedy("acme", Code.KEY_FILE_UNUSABLE)
    assert remedy.text.startswith("Move this file elsewhere")
    damaged.rename("damaged.key")
    recover(remedy)

    Path("acme/keys/issuer.key").unlink()
    recover(HomeRemedy("acme", Code.KEY_FILE_UNUSABLE))
    nodes.ask("acme", "agent issue scribe")


@pytest.mark.remedy(Code.ORG_KEY_OUTDATED, Code.ROOT_KEY_OUTDATED)
def test_a_restored_node_takes_its_rotated_keys_from_a_newer_backup(nodes):  # noqa: F811
    nodes.start()
    nodes.ask("acme", f"keys backup old.keys {passphrase()}")
    nodes.ask("acme", "org rotate org")
    nodes.ask("acme", "org holders acme --threshold 1 --renew")
    nodes.ask("acme", f"keys backup new.keys {passphrase()}")
    nodes.ask("acme", "backup monday")
    nodes.down("acme")
    shutil.rmtree("acme")
    nodes.ask("acme", f"keys recover old.keys {passphrase()}")
    nodes.ask("acme", "restore monday")
    nodes.up("acme")

    nodes.fails("acme", "org holders acme --threshold 1", 1, "--threshold 1 --renew")
    for code in (Code.ORG_KEY_OUTDATED, Code.ROOT_KEY_OUTDATED):
        remedy = HomeRemedy("acme", code)
        nodes.down("acme")
        Path("acme", re.search(r"move (\S+)", remedy.text)[1]).rename(code.label)
        remedy.run("hive keys recover", passphrase(), BACKUP="new.keys")
        nodes.up("acme")
        remedy.clears()
    nodes.ask("acme", "org rotate org")
    nodes.ask("acme", "org holders acme --threshold 1 --renew")


@remedy_of(Code.STANDBY_KEY_MISSING, names=(FIRST, STANDBY))
async def test_a_standby_takes_its_lost_issuer_key_from_the_founders_keyring(world):
    safe = shutil.copytree(world.machines[FIRST].home.keys, "safe")
    await type_command(world, STANDBY, f"hive org standby --dir {safe}")
    (world.machines[STANDBY].home.keys / "issuer.key").unlink()
    remedy = await Remedy.of(world, STANDBY, Code.STANDBY_KEY_MISSING)
    await remedy.run("hive org standby", DIR=safe)
    await remedy.clears()
