import json

import pytest
from click.testing import CliRunner

from cli.memory.verify import verify
from hive.api.erasure.certificates import FORMAT, FORMAT_WITH_RETIRED, verify_certificate
from hive.errors import MalformedFrame
from simulations.nodes.operators import enrol_node
from tests.api.erasure.helpers import certify, erase, named, retire, write


@pytest.mark.parametrize("has_log", [True, False])
def test_a_partner_names_a_retired_node_only_for_earlier_memories(in_world, has_log):
    async def scenario(world):
        id = await write(world, "bell-1")
        await retire(world)
        await world.advance(60)
        await write(world, "bell-1", "Bert")
        await world.stop("bell-1")
        await world.settle()
        issued, report = await certify(world, await erase(world, "bell-1", "Bert"), "bell-1")
        assert (named(report), issued["format"]) == ([], FORMAT)
        assert "retired_nodes" not in issued
        _, report = await certify(world, await erase(world, "bell-1"), "bell-1")
        assert named(report) == [("acme-2", "retired", 0)]
        status = await world.call("bell-1", "forget_status", id=id)
        assert (status["unconfirmed"], [x["name"] for x in status["retired"]]) == ([], ["acme-2"])

    in_world(scenario, is_governed=has_log)


def test_a_node_that_was_retired_behind_a_partition_is_named_for_later_memories(in_world):
    async def scenario(world):
        await enrol_node(world.machines["bell-1"], world.add("bell-2"))
        await world.settle()
        world.partition("bell-1")
        await world.call("bell-1", "revoke", name="bell-2", reason="retired", wait_s=1)
        await world.advance(70)
        await write(world)
        await world.advance(10)
        assert world.files_containing("bell-2", "Call Anna")
        await world.remove("bell-2")
        await world.settle()
        _, report = await certify(world, await erase(world))
        assert named(report) == [("bell-2", "retired", 0)]

    in_world(scenario)


def test_a_retired_node_is_named_after_the_roster_has_dropped_it(in_world, tmp_path):
    async def scenario(world):
        await write(world, "bell-1")
        await retire(world)
        await world.advance(10)
        await world.jump(40)
        await world.stop("bell-1")
        await world.settle()
        await world.advance(10)
        assert "acme-2" not in [x.member.name for x in world.node("bell-1").roster.entries()]
        issued, report = await certify(world, await erase(world, "bell-1"), "bell-1")
        assert named(report) == [("acme-2", "retired", 0)]
        (file := tmp_path / "certificate.json").write_text(json.dumps(issued))
        return issued, world.now_ms, CliRunner().invoke(verify, [str(file)])

    issued, now_ms, shown = in_world(scenario)
    assert (issued["format"], shown.exit_code) == (FORMAT_WITH_RETIRED, 0)
    assert "Not covered: node acme-2 of acme, retired on " in shown.stdout
    hidden = {name: value for name, value in issued.items() if name != "retired_nodes"}
    assert not verify_certificate(hidden | {"format": FORMAT}, None, now_ms)["is_valid"]
    for damaged in (hidden, issued | {"retired_nodes": []}, issued | {"format": FORMAT}):
        with pytest.raises(MalformedFrame):
            verify_certificate(damaged, None, now_ms)


def test_holders_are_asked_again_after_a_rotation_and_named_after_a_compromise(in_world):
    @in_world
    async def scenario(world):
        await write(world)
        case = await erase(world)
        before, _ = await certify(world, case)
        for node in ("acme-1", "acme-2", "bell-1"):
            await world.call(node, "rotate", name="node")
            await world.settle()
        after, report = await certify(world, case)
        assert named(report) == []
        old, new = (
            {x["node_record"] for x in y["entries"][0]["receipts"]} for y in (before, after)
        )
        assert (len(new), len(new - old)) == (4, 3)
        await retire(world, "compromised")
        _, report = await certify(world, case)
        assert report["outstanding"] == ["acme-2 of acme: revoked (1 of 1 entries)"]
        await world.advance(1)
        await retire(world)
        assert named((await certify(world, case))[1]) == [("acme-2", "compromised", 1)]


def test_a_lost_node_is_awaited_only_for_memories_from_before_its_record_expired(in_world):
    @in_world
    async def scenario(world):
        await write(world, "bell-1")
        await world.remove("acme-2")
        await world.jump(2)
        await world.settle()
        await write(world, "bell-1", "Bert")
        earlier, later = await erase(world, "bell-1"), await erase(world, "bell-1", "Bert")
        waiting = ["acme-2 of acme: no_answer (1 of 1 entries)"]
        assert (await certify(world, earlier, "bell-1"))[1]["outstanding"] == waiting
        assert named((await certify(world, later, "bell-1"))[1]) == []
        world.partition("bell-1")  # it can no longer rule out a renewal
        assert (await certify(world, later, "bell-1"))[1]["outstanding"] == waiting
        await world.jump(40)
        await world.stop("bell-1")
        await world.settle()
        await world.advance(10)
        assert named((await certify(world, earlier, "bell-1"))[1]) == [("acme-2", "expired", 0)]
