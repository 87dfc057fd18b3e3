"""What backups lack, and what a restored node reports."""

import shutil
from copy import copy

import pytest
import trio

from cli.operate.status import status_text
from hive.custody.backup_record import record_backup
from hive.node import clocks
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from hive.node.monitoring.currency import is_ready_for_reads
from hive.protocol.erasure.receipts import ErasureQuery, Progress
from simulations.nodes import homes, operators

pytestmark = pytest.mark.integration
ALONE = ("acme-1",)
PARTNERS = ("acme-1", "bell-1")
TEXT = "Dora Vogel lives in Linz"


async def findings(world, node):
    return {found["code"]: found for found in (await world.call(node, "doctor"))["findings"]}


async def add_eu_node(world, name):
    await operators.enrol_node(world.machines["acme-1"], world.add(name), region="eu-west")
    await world.advance(10)


async def set_policy(world, rule='regions = ["eu-*"]'):
    source = f'namespace = "acme/eu"\n{rule}'
    await world.call("acme-1", "policy_propose", source=source, approve=True)
    await world.advance(15)


async def write(world, node, text=TEXT):
    written = await world.call(node, "remember", text=text, namespace="acme/eu/customers")
    await world.advance(3)
    return written["id"]


async def await_readiness(world, node):
    with trio.fail_after(90):
        while not is_ready_for_reads(world.node(node)):
            await world.advance(0.02)


async def erasure_states(world, node, id):
    status = await world.call(node, "forget_status", id=id)
    return {row["name"]: row["state"] for row in status["confirmed"] + status["unconfirmed"]}


def test_backup_doctor_and_repair_name_the_data_of_another_region(in_world, tmp_path):
    async def scenario(world):
        await add_eu_node(world, "acme-2")
        await set_policy(world)
        await write(world, "acme-2")
        done = await world.call("acme-1", "backup", path=str(tmp_path / "us"))
        assert done["warnings"] == ["this backup lacks acme/eu: run `hive backup` on acme-2"]
        done = await world.call("acme-2", "backup", path=str(tmp_path / "eu"))
        assert done["lacks"]["namespaces"] == []
        assert "root, org, issuer. Run `hive keys backup` on acme-1" in done["warnings"][0]
        keys = await world.call("acme-2", "keys", with_missing=True)
        assert keys["warnings"] == done["warnings"]
        for node in world.running:
            assert "acme-2 has acme/eu" in (await findings(world, node))["single_copy"]["detail"]

        repaired = await world.call("acme-1", "repair", backup=str(tmp_path / "eu"))
        assert repaired["not_admitted"] == 1
        assert "on a node that may hold them" in repaired["warnings"][0]

        await world.stop("acme-2")
        done = await world.call("acme-1", "backup", path=str(tmp_path / "later"))
        assert done["lacks"]["namespaces"][0]["unreached"] == ["acme-2"]
        await world.restart("acme-2")
        await add_eu_node(world, "acme-3")
        assert "single_copy" not in await findings(world, "acme-1")

    in_world(scenario, names=ALONE)


def test_a_node_that_handed_over_signs_a_receipt_once_its_files_are_clean(in_world):
    async def scenario(world):
        await add_eu_node(world, "acme-2")
        earlier = await write(world, "acme-2")
        await set_policy(world)
        later = await write(world, "acme-2", "Dora Vogel has moved")
        await world.call("acme-2", "forget", ids=[earlier, later])
        await world.call("acme-2", "compact")
        await world.call("acme-1", "compact")
        assert not world.files_containing("acme-1", TEXT)

        (old_store := world.node("acme-1").home.path / "store.before-1").mkdir()
        assert (await erasure_states(world, "acme-2", earlier))["acme-1"] == "old_store"
        old_store.rmdir()
        status = await world.call("acme-2", "forget_status", id=earlier)
        assert len(status["confirmed"]) == 2
        assert status["certificate"]["is_complete"]

        assert await erasure_states(world, "acme-2", later) == {"acme-2": "erased"}
        asker = world.node("acme-2")
        header = asker.store.delta(bytes.fromhex(later)).delta.header
        assert not asker.access.may_ask_about(world.node("acme-1").own.peer, header)

    in_world(scenario, names=ALONE)


def test_a_busy_former_partner_signs_only_for_what_it_was_allowed(in_world):
    async def scenario(world):
        async def erase_something_else():
            note = await world.call("bell-1", "remember", text="A passing note")
            await world.call("bell-1", "forget", ids=[note["id"]])

        await set_policy(world, 'holders = ["bell"]')
        earlier = await write(world, "acme-1")
        assert world.files_containing("bell-1", TEXT)
        eraser = world.node("bell-1").storage.eraser
        assert eraser.handover_progress("acme/eu/customers").name == "PENDING"
        await set_policy(world, "retention_days = 400")
        later = await write(world, "acme-1", "Dora Vogel has moved")
        await world.call("acme-1", "forget", ids=[earlier, later])
        await erase_something_else()
        assert (await erasure_states(world, "acme-1", earlier))["bell-1"] == "pending"
        await world.advance(1)
        await world.call("bell-1", "compact")
        await erase_something_else()
        assert (await erasure_states(world, "acme-1", earlier))["bell-1"] == "erased"
        assert not world.files_containing("bell-1", TEXT)
        assert "bell-1" not in await erasure_states(world, "acme-1", later)

    in_world(scenario, names=PARTNERS)


@pytest.mark.parametrize("absent", ["acme-2", "bell-1"])
def test_a_restored_node_is_ready_only_with_the_later_writes(in_world, absent):
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        later = await write(world, "acme-2")
        await world.stop(absent)
        await homes.lose_disk(world.machines["acme-1"])
        for _ in range(2):
            await world.restart("acme-1")
            await world.advance(35)
            assert "acme-2" in (await findings(world, "acme-1"))["first_catch_up"]["detail"]
            await world.stop("acme-1")
        await world.restart("acme-1")
        await world.advance(10)
        await world.restart(absent)
        await await_readiness(world, "acme-1")
        assert world.node("acme-1").store.has(bytes.fromhex(later))

    in_world(scenario, names=("acme-1", "acme-2", "bell-1"))


def test_a_restored_node_waits_for_its_own_region_until_that_node_is_retired(in_world):
    async def scenario(world):
        await add_eu_node(world, "acme-2")
        await add_eu_node(world, "acme-3")
        await set_policy(world)
        await homes.back_up(world.machines["acme-2"])
        await world.stop("acme-3")
        await homes.restore_in_place(world.machines["acme-2"])
        await world.restart("acme-2")
        await world.advance(40)
        await world.call("acme-2", "confirm_revocations")
        assert (await findings(world, "acme-2"))["first_catch_up"]["detail"] == "waits for: acme-3"
        await world.call("acme-1", "revoke", name="acme-3", reason="retired")
        await await_readiness(world, "acme-2")

    in_world(scenario, names=ALONE)


def test_a_root_change_outdates_the_key_backup_and_a_node_restored_from_it_says_so(in_world):
    async def scenario(world):
        node = world.node("acme-1")
        record_backup(node.home.keys, node.keyring, node.keyring.names())
        await homes.back_up(world.machines["acme-1"])
        assert not await findings(world, "acme-1")
        for name in reversed(PARTNERS):
            await world.call(name, "org_holders", holders=["acme", "bell"], threshold=1)
        await world.advance(30)
        assert (await findings(world, "acme-1"))["key_backup_outdated"]["detail"] == "root"

        await world.stop("bell-1")
        await homes.lose_disk(world.machines["acme-1"])
        await world.restart("acme-1")
        assert not is_ready_for_reads(world.node("acme-1"))
        await world.call("acme-1", "confirm_revocations")
        assert is_ready_for_reads(world.node("acme-1"))
        await world.restart("bell-1")
        await world.advance(30)
        assert "other holders" in (await findings(world, "acme-1"))["root_key_outdated"]["remedy"]
        assert "root key is outdated" in (await world.call("acme-1", "status"))["warnings"][0]

        await world.call("bell-1", "org_holders", holders=["bell"], threshold=1)
        await world.advance(30)
        for name in PARTNERS:
            await world.call(name, "org_holders", holders=["acme", "bell"], threshold=2)
        await world.advance(30)
        assert (await world.call("acme-1", "org_list"))["holders"] == ["bell", "acme"]
        assert "root_key_outdated" not in await findings(world, "acme-1")

    in_world(scenario, names=PARTNERS)


def test_automatic_renewals_do_not_outdate_a_key_backup(in_world):
    async def scenario(world):
        node = world.node("acme-1")
        record_backup(node.home.keys, node.keyring, node.keyring.names())
        await world.jump(340)
        await world.call("acme-1", "confirm_clock")
        await world.advance(120)
        assert node.trust.root.record.number
        assert "key_backup_outdated" not in await findings(world, "acme-1")

    in_world(scenario, names=ALONE)


def test_the_remedy_for_a_started_trial_removes_only_the_copy(in_world):
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        folder = homes.backup_folder(world.machines["acme-1"])
        spare = world.add("acme-9")
        spare.home.path.mkdir(mode=0o700, exist_ok=True)
        shutil.copytree(folder / "keys", spare.home.keys)
        hosts = (machine.listen.split(":")[0] for machine in (world.machines["acme-1"], spare))
        spare.home.config_file.write_text((folder / "config.toml").read_text().replace(*hosts))
        stage_backup(spare.home.path, folder / "data", print)
        swap_in_staged(spare.home.path)
        await spare.start()
        await world.advance(30)
        await spare.stop()

        remedy = (await findings(world, "acme-1"))["enrolled_from_copy"]["remedy"]
        _, verb, name = remedy.split("`")[1].split()
        await world.call("acme-1", verb, name=name, accept_losses=True)  # as at its prompt
        await world.advance(30)
        assert world.node("acme-2").store.has(bytes.fromhex(await write(world, "acme-1")))
        assert "enrolled_from_copy" not in await findings(world, "acme-1")

    in_world(scenario, names=("acme-1", "acme-2", "bell-1"))


def test_two_restored_nodes_wait_for_the_third_until_it_is_retired(in_world):
    async def scenario(world):
        restored = ("acme-1", "acme-2")
        await world.stop("acme-3")
        for name in restored:
            await homes.back_up(world.machines[name])
        for name in restored:
            await homes.restore_original(world.machines[name])
        for name in restored:
            await world.restart(name)
        await world.advance(40)
        for name in restored:
            assert (await findings(world, name))["first_catch_up"]["detail"] == "waits for: acme-3"
        await world.call("acme-1", "retire", name="acme-3", accept_losses=True)
        for name in restored:
            await await_readiness(world, name)

    in_world(scenario, names=("acme-1", "acme-2", "acme-3"))


def test_a_node_restored_with_an_old_organisation_key_says_so(in_world):
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        await world.call("acme-1", "org_rotate", key="org")
        await world.advance(10)
        await homes.lose_disk(world.machines["acme-1"])
        await world.restart("acme-1")
        await world.advance(30)
        assert "--only org" in (await findings(world, "acme-1"))["org_key_outdated"]["remedy"]

    in_world(scenario, names=PARTNERS)


def test_a_former_holder_answers_only_holders_and_signs_for_nothing_that_it_stores(in_world):
    async def scenario(world):
        await add_eu_node(world, "acme-4")
        handed_over = await write(world, "acme-4")
        stored = (await world.call("acme-1", "remember", text="Not regional"))["id"]
        await set_policy(world)
        await world.call("acme-1", "compact")

        def answer(asker, id):
            receipts = copy(world.node("acme-1").peer.erasure)
            receipts._report = lambda sender, target, progress, now: [progress]
            query = ErasureQuery("acme/eu/customers", bytes.fromhex(id))
            return receipts._answer(query, world.node(asker).own.peer, clocks.read())

        assert answer("acme-4", handed_over) == [Progress.ERASED]
        assert answer("acme-4", stored) == [Progress.PENDING]
        assert answer("acme-2", handed_over) == []
        await operators.enrol_node(world.machines["bell-1"], world.add("bell-2"), region="eu-west")
        await world.settle()
        assert answer("bell-2", handed_over) == []

    in_world(scenario, names=("acme-1", "acme-2", "bell-1"))


def test_a_restarted_node_counts_a_partner_whose_nodes_it_has_forgotten(in_world):
    async def scenario(world):
        for namespace in ("bell", "commons"):
            await world.call("bell-1", "remember", text=TEXT, namespace=namespace)
        await world.settle()
        assert world.files_containing("acme-1", TEXT)
        for name in PARTNERS:
            await world.stop(name)
        await world.restart("bell-1")

        advice = (await world.call("bell-1", "doctor"))["advice"]
        assert "Run `hive backup` regularly, because only bell-1 has bell." in advice
        status = await world.call("bell-1", "status")
        found = {row["namespace"]: row["orgs_without_known_nodes"] for row in status["replication"]}
        assert found == {"bell": [], "commons": ["acme"]}
        (line,) = (line for line in status_text(status).splitlines() if line.startswith("commons"))
        assert "1 of 1, and no node of acme" in line
        assert "no other holder" not in line
        assert (await world.call("bell-1", "dashboard_replication"))["without_holder"] == 1

    in_world(scenario, names=PARTNERS, is_governed=False)


def test_a_node_knows_that_a_stopped_or_retired_node_may_have_copies(in_world):
    async def may_have_other_nodes(world):
        await world.stop("acme-1")
        world.machines["acme-1"].home.peers.unlink(missing_ok=True)
        await world.restart("acme-1")
        return (await world.call("acme-1", "peers"))["may_have_other_nodes"]

    async def scenario(world):
        assert not await may_have_other_nodes(world)
        await add_eu_node(world, "acme-2")
        await world.stop("acme-2")
        assert await may_have_other_nodes(world)
        await world.call("acme-1", "revoke", name="acme-2", reason="retired", wait_s=1)
        assert await may_have_other_nodes(world)

    in_world(scenario, names=ALONE, is_governed=False)
