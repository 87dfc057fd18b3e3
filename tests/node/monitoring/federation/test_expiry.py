from __future__ import annotations

from pathlib import Path

import pytest

from hive.node.home import Home, initialise
from tests.node.identity.helpers import DAY_MS, renew
from tests.support.node.node_world import Living, Skew, found, living, run

pytestmark = pytest.mark.virtual_time


async def endings(node: Living) -> list[str]:
    findings = (await node.call("doctor"))["findings"]
    return [each["code"] for each in findings if each["code"].endswith("_ending")]


def test_doctor_warns_of_an_expiring_issuer_and_renewing_it_takes_effect_at_once(
    tmp_path: Path, skew: Skew
) -> None:
    realm = found(tmp_path, ("acme",))
    home = realm.member("acme")

    async def warned() -> None:
        async with living(home, is_online=False) as node:
            assert await endings(node) == ["issuer_ending"]

    async def renewed() -> None:
        async with living(home, is_online=False) as node:
            assert not node.node.identity.issuer_service.is_open
            first = (await node.call("doctor"))["findings"][0]
            assert (first["code"], first["severity"]) == ("issuer_ending", "error")
            await renew(node, realm)
            assert await endings(node) == []
            assert (await node.call("status"))["node"]["issues"]

    async def written() -> None:
        async with living(home, is_online=False) as node:
            assert (await node.call("remember", text="on", namespace="acme"))["sequence"] == 1

    skew.ms = 23 * DAY_MS
    run(warned)
    skew.ms = 31 * DAY_MS
    run(renewed)
    run(written)


def test_doctor_reports_an_expiring_org_and_root(tmp_path: Path, skew: Skew) -> None:
    realm = found(tmp_path, ("acme",))
    home = realm.member("acme")

    async def late() -> None:
        async with living(home, is_online=False) as node:
            assert await endings(node) == ["org_ending", "issuer_ending", "root_ending"]

    skew.ms = 301 * DAY_MS
    run(late)


def test_a_laptop_that_cannot_renew_its_root_says_why(tmp_path: Path, skew: Skew) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")
    (home.keys / ".root.key.new").mkdir()  # where the next key would be written

    async def late() -> None:
        async with living(home, is_online=False) as node:
            (line,) = node.logged("household_not_renewed")
            assert "root.key cannot be written" in line["reason"]

    skew.ms = 201 * DAY_MS
    run(late)
