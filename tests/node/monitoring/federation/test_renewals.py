import re
import shutil

from hive.federation.renewal import postdated_issuers, renewed_issuer
from tests.node.monitoring.federation.helpers import NAMES, warnings


def test_both_sides_are_warned_30_days_ahead_if_the_root_key_is_offline(in_world, tmp_path):
    async def scenario(world):
        key = world.machines["acme-1"].home.keys / "root.key"
        await world.stop("acme-1")
        shutil.move(key, tmp_path / "safe")
        await world.jump(59.9)
        await world.settle()
        assert await warnings(world, "acme-1") == {False}
        assert "org_ending" not in str(await world.call("bell-1", "doctor"))
        await world.jump(0.2)
        await world.settle()
        assert await warnings(world, "acme-1") == {True}
        assert await warnings(world, "bell-1") == {False}
        assert "`hive org extend bell`" in str(await world.call("bell-1", "doctor"))
        shutil.move(tmp_path / "safe", key)
        await world.advance(10)
        assert await warnings(world, "acme-1") == {False}

    in_world(scenario, names=NAMES)


def test_the_doctor_names_the_absent_root_holder_and_the_command(in_world):
    async def scenario(world):
        for node in NAMES[::-1]:
            await world.call(node, "org_holders", holders=["acme", "bell"], threshold=1)
        await world.settle()
        await world.stop("bell-1")
        await world.jump(370)
        await world.advance(70)
        findings = (await world.call("acme-1", "doctor"))["findings"]
        (found,) = (each for each in findings if each["code"] == "root_ending")
        assert "no node with the root key of bell answers" in found["cause"]
        command = "`hive org holders acme bell --threshold 1 --renew`"
        assert command in found["remedy"]
        assert command in str(await world.call("acme-1", "dashboard_expiries"))
        await world.call("acme-1", "org_holders", holders=["acme", "bell"], threshold=1)
        assert "root_ending" not in str(await world.call("acme-1", "doctor"))

    in_world(scenario, names=(*NAMES, "cora-1"))


def test_an_issuer_without_the_organisations_key_is_told_when_to_renew(in_world):
    async def is_warned(world):
        command = "hive org renew --unattended"
        rows = (await world.call("bell-1", "dashboard_expiries"))["expiries"]
        metrics = (await world.call("bell-1", "exposition"))["text"]
        return {
            command in str(await world.call("bell-1", "doctor")),
            any(row["is_near"] and command in row["remedy"] for row in rows),
            int(re.search(r'"issuer_schedule"} (\d+)', metrics)[1]) < 30 * 86_400,
        }

    async def scenario(world):
        node = world.node("bell-1")
        founded = node.identity.org_requests.ledger.founded
        current = renewed_issuer(founded, node.keyring, world.now_ms)
        records = [each.to_bytes() for each in postdated_issuers(founded, node.keyring, current)]
        assert "hive org renew" not in str(await world.call("bell-1", "doctor"))
        (node.home.keys / "org.key").unlink()
        assert "expires at 2027-01-31" in str(await world.call("bell-1", "doctor"))
        node.store.apply([node.identity.renewal.check_issuer_schedule(records)])
        for days, expected in ((59.9, False), (0.2, True)):
            await world.jump(days)
            await world.settle()
            assert await is_warned(world) == {expected}

    in_world(scenario, names=NAMES)
