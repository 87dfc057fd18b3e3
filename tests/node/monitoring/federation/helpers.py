"""Helpers that several test files of this package use."""

import pytest

from hive.errors import Refused
from hive.protocol.ports import PutMeta

NAMES = ("acme-1", "bell-1")


async def warnings(world, node):
    """Whether the doctor, the dashboard and the metrics ask for bell's renewal."""
    command = "Run `hive org extend bell`"
    rows = (await world.call(node, "dashboard_expiries"))["expiries"]
    return {
        command in str((await world.call(node, "doctor"))["findings"]),
        any(row["is_near"] and command in row["remedy"] for row in rows),
        "hive_trust_partners_expiring 1\n" in (await world.call(node, "exposition"))["text"],
    }


async def restore(world, node):
    world.node(node).store.apply([PutMeta("place", b"another disk")])
    await world.stop(node)
    await world.restart(node)
    await world.advance(15)


async def hint(world, node):
    with pytest.raises(Refused) as refused:
        await world.call(node, "remember", text="refused")
    findings = (await world.call(node, "doctor"))["findings"]
    assert refused.value.hint in [each["remedy"] for each in findings]
    return refused.value.hint


async def findings(world, node):
    return {each["code"]: each for each in (await world.call(node, "doctor"))["findings"]}
