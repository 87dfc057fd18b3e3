"""An organisation's nodes keep working together after its exit."""

import pytest

from hive.errors import Refused
from hive.memory.proofs.evidence import header_fault
from tests.node.orgs.helpers import OPTIONS


def test_a_former_member_still_makes_durable_private_writes(in_world):
    async def scenario(world):
        await world.call("bell-1", "org_leave")
        await world.advance(15)
        made = await world.call(
            "bell-1", "remember", text="Sold 40 lots", namespace="bell", durability="quorum:2"
        )
        assert (await world.call("bell-2", "get", id=made["id"]))["text"] == "Sold 40 lots"

        await world.call("bell-1", "revoke", name="bell-2", reason="retired")
        await world.advance(2)
        with pytest.raises(Refused, match="durability_not_met"):
            await world.call(
                "bell-1", "remember", text="Alone", namespace="bell", durability="quorum:2"
            )

    in_world(scenario, **OPTIONS)


def test_a_former_member_asks_its_own_nodes_before_it_seals_a_revocation(in_world):
    async def scenario(world):
        await world.call("bell-1", "agent_issue", name="clerk")
        await world.call("bell-1", "remember", text="Filed", namespace="bell", agent="clerk")
        await world.call("bell-1", "org_leave")
        await world.advance(15)
        made = await world.call("bell-2", "remember", text="After the exit", namespace="bell")
        await world.advance(2)
        head = world.node("bell-2").store.delta(bytes.fromhex(made["id"])).delta
        assert header_fault(world.node("bell-1").trust, head, world.now_ms) == ""

        await world.crash("bell-2")
        revoked = await world.call("bell-1", "revoke", name="clerk")
        assert "bell-2" in [holder["name"] for holder in revoked["holders_unanswered"]]

    in_world(scenario, **OPTIONS)


def test_a_former_members_reports_cover_its_own_nodes(in_world):
    async def scenario(world):
        await world.call("bell-1", "org_leave")
        await world.advance(15)
        review = await world.call("bell-1", "audit_access", namespace="bell")
        assert [row["node_name"] for row in review["nodes"]] == ["bell-1", "bell-2"]
        findings = (await world.call("bell-2", "doctor"))["findings"]
        assert [found["code"] for found in findings if found["severity"] != "info"] == ["departed"]

        await world.call("bell-2", "remember", text="Bruno", namespace="bell")
        await world.crash("bell-1")
        await world.advance(20)
        assert "issuer_unreachable" in str(await world.call("bell-2", "doctor"))
        erased = await world.call("bell-2", "subject_erase", term="Bruno")
        assert "bell-1" in str(erased["warnings"])
        issued = await world.call("bell-2", "subject_certificate", case=erased["case"])
        assert "no longer a member" in str(issued["warnings"])

    in_world(scenario, **OPTIONS)
