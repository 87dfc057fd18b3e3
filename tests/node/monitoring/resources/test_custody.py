"""A running node reports lost and damaged key files, before a restart or an outage needs them."""

import base64

import pytest


async def key_findings(world, name):
    findings = (await world.call(name, "doctor"))["findings"]
    return {finding["code"]: finding["remedy"] for finding in findings if "key" in finding["code"]}


@pytest.mark.integration
def test_a_standby_reports_a_lost_issuer_key_until_it_gets_it_again(in_world):
    async def scenario(world):
        key = base64.b64encode(world.node("acme-1").keyring.material("issuer")[0]).decode()
        assert not await key_findings(world, "acme-2")
        await world.call("acme-2", "issuer_standby", key=key)
        (world.machines["acme-2"].home.keys / "issuer.key").unlink()
        assert "hive org standby" in (await key_findings(world, "acme-2"))["standby_key_missing"]
        assert "standby_key_missing" in (await world.call("acme-2", "exposition"))["text"]
        await world.call("acme-2", "issuer_standby", key=key)
        assert not await key_findings(world, "acme-2")

    in_world(scenario)


@pytest.mark.integration
def test_doctor_names_the_key_to_recover(in_world):
    async def scenario(world):
        for name in ("root", "node"):
            file = world.machines["acme-1"].home.keys / f"{name}.key"
            content = file.read_bytes()
            remedy = f"`hive keys recover BACKUP --only {name}`"
            file.write_bytes(content[:20])
            assert remedy in (await key_findings(world, "acme-1"))["key_file_unusable"]
            aside = file.rename(file.with_suffix(".aside"))
            assert remedy in str(await world.call("acme-1", "doctor"))
            aside.rename(file).write_bytes(content)
            assert remedy not in str(await world.call("acme-1", "doctor"))

    in_world(scenario)


@pytest.mark.integration
def test_a_first_node_reports_its_lost_issuer_key(in_world):
    async def scenario(world):
        file = world.machines["acme-1"].home.keys / "issuer.key"
        aside = file.rename(file.with_suffix(".aside"))
        assert "--only issuer" in (await key_findings(world, "acme-1"))["key_file_unusable"]
        aside.rename(file)
        assert "key_file_unusable" not in await key_findings(world, "acme-1")

    in_world(scenario)
