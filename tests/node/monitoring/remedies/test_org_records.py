"""The remedies for trust records that expire, lack a right, are incomplete or are in doubt."""

import json
import shutil

import pytest

from hive.node.reporting.findings import Code
from hive.node.trust import seals
from hive.protocol.commands import AdmitRecords
from hive.trust.records import RevocationRecord
from tests.support.node.remedies import Remedy, remedy_of, type_command

ACME = "acme-1"
WRITER = "acme-2"
BELL = "bell-1"
CORA = "cora-1"


async def share_the_root(world, threshold):
    for node in (BELL, ACME):
        await world.call(node, "org_holders", holders=["acme", "bell"], threshold=threshold)
    await world.settle()


async def take_offline(world, node, key):
    """Returns a copy of the node's keyring, which alone still has this key."""
    await world.stop(node)
    safe = shutil.copytree(world.machines[node].home.keys, f"{node}-safe")
    (world.machines[node].home.keys / f"{key}.key").unlink()
    return safe


@remedy_of(Code.ORG_ENDING, Code.PARTNER_EXPIRING, names=(ACME, BELL))
async def test_an_offline_root_key_extends_a_partner(world):
    safe = await take_offline(world, ACME, "root")
    await world.jump(61)
    await world.settle()
    own = await Remedy.of(world, BELL, Code.ORG_ENDING)
    holders = await Remedy.of(world, ACME, Code.PARTNER_EXPIRING)
    assert own.printed("hive org extend") == holders.printed("hive org extend")
    fingerprint = json.loads(await holders.run("hive org extend", "--json"))["fingerprint"]
    await holders.run("hive org approve", FINGERPRINT=fingerprint, DIR=safe)
    await holders.clears(namespace="commons")
    await own.clears(namespace="commons")


@remedy_of(Code.ROOT_ENDING, names=(ACME, BELL))
async def test_a_holder_signs_the_next_root_while_the_other_is_away(world):
    await share_the_root(world, threshold=1)
    await world.stop(BELL)
    await world.jump(370)
    await world.advance(70)
    remedy = await Remedy.of(world, ACME, Code.ROOT_ENDING)
    await remedy.run("hive org holders")
    await world.settle()
    await remedy.clears(namespace="commons")


@remedy_of(Code.RIGHTS_NOT_ISSUED, names=(ACME, BELL))
async def test_an_offline_organisation_key_issues_a_granted_right(world):
    safe = await take_offline(world, BELL, "org")
    await world.settle()
    await world.call(ACME, "org_grant", name="bell", assertions=["audited=true"])
    remedy = await Remedy.of(world, BELL, Code.RIGHTS_NOT_ISSUED)
    await remedy.run("hive org renew", DIR=safe)
    await remedy.clears()
    line = "hive agent issue auditor --allow bell=recall --assertion audited=true"
    assert (await type_command(world, BELL, line)).exit_code == 0


@remedy_of(Code.VOID_RECORD, names=(ACME, BELL, CORA), is_governed=False)
async def test_the_root_holders_repeat_a_void_grant(world):
    await share_the_root(world, threshold=1)
    for node in (BELL, CORA):
        await world.stop(node)
    await world.call(ACME, "org_holders", holders=["acme"], threshold=1)
    await world.stop(ACME)
    await world.jump(2)
    for node in (BELL, CORA):
        await world.restart(node)
    await world.advance(20)
    await world.call(BELL, "org_grant", name="cora", assertions=["audited=true"])
    await world.advance(70)
    await world.restart(ACME)
    remedy = await Remedy.of(world, CORA, Code.VOID_RECORD)
    await remedy.run("hive org grant", on=ACME)
    await remedy.clears(namespace="commons")


@remedy_of(Code.OFFLINE_WINDOW_ENDED, names=(ACME, BELL))
async def test_a_node_that_was_off_for_months_reads_its_partners_memories_again(world):
    written = await world.call(ACME, "remember", text="Pump seven leaks", namespace="commons")
    await world.settle()
    await world.stop(BELL)
    await world.jump(92)
    await world.advance(70)
    remedy = await Remedy.of(world, BELL, Code.OFFLINE_WINDOW_ENDED)
    await remedy.run("hive up")
    await world.settle()
    await remedy.clears(namespace="commons")
    assert (await world.call(BELL, "get", id=written["id"]))["text"] == "Pump seven leaks"


@remedy_of(Code.NOT_FRESH, names=(ACME, WRITER))
async def test_a_stopped_writer_becomes_fresh_when_it_is_started(world):
    await world.stop(WRITER)
    await world.advance(120)
    remedy = await Remedy.of(world, WRITER, Code.NOT_FRESH)
    await remedy.run("hive up")
    await remedy.clears(namespace="commons")


@remedy_of(
    Code.RENEWAL_DECLINED, Code.REVOCATIONS_UNCONFIRMED, names=(ACME, WRITER), is_governed=False
)
async def test_a_reverted_issuer_renews_its_writer_after_the_confirmation(world):
    await world.snapshot(ACME)
    await world.call(ACME, "remember", text="Pump seven leaks")
    await world.settle()
    await world.revert(ACME)
    await world.settle()
    await world.jump(0.6)
    writers = await Remedy.of(world, WRITER, Code.RENEWAL_DECLINED)
    issuers = await Remedy.of(world, ACME, Code.REVOCATIONS_UNCONFIRMED)
    command = "hive confirm-revocations"
    assert writers.printed(command) == issuers.printed(command)
    await issuers.run(command, "--yes")
    await issuers.clears()
    await writers.clears()


@remedy_of(Code.SEAL_UNKNOWN, names=(ACME, BELL))
async def test_a_revocations_file_brings_the_pages_of_its_seal(world):
    await world.call(ACME, "agent_issue", name="scribe")
    for namespace in ("commons/a", "commons/b"):
        await world.call(ACME, "remember", "scribe", text="Pump seven leaks", namespace=namespace)
    await world.settle()
    safe = shutil.copytree(world.machines[ACME].home.keys, "safe")
    world.partition(BELL)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(seals, "SEAL_ENTRY_COUNT_MAX", 1)
        for line in (
            "hive org revoke scribe --wait 1 -o proposal",
            f"hive org sign proposal --dir {safe} -o signature",
            "hive org combine proposal signature -o revocation",
            "hive org admit revocation",
        ):
            result = await type_command(world, ACME, line)
            assert result.exit_code == 0, result.output
    (signed,) = world.node(ACME).trust.records_of(RevocationRecord)
    await world.node(BELL).driver.ask(AdmitRecords((signed.to_bytes(),)))
    remedy = await Remedy.of(world, BELL, Code.SEAL_UNKNOWN)
    await remedy.run("hive org admit", FILE="revocation")
    await remedy.clears()
