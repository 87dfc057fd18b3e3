"""An acknowledged forget survives its organisation's exit."""

import pytest

from hive.errors import Refused, StateError
from hive.memory.proofs.evidence import header_fault

OPTIONS = {"names": ("acme-1", "bell-1", "bell-2"), "is_upgraded": False}


async def forget_while_the_partner_is_down(world, node):
    made = await world.call(node, "remember", text="price list", namespace="commons")
    await world.settle()
    assert (await world.call("acme-1", "list"))["memories"]
    await world.crash("acme-1")
    await world.call(node, "forget", ids=[made["id"]])
    await world.advance(0.5)  # a copy within the organisation must not count


@pytest.mark.parametrize("node", ["bell-1", "bell-2"])
def test_leaving_is_refused_until_another_organisation_has_the_forget(in_world, node):
    async def scenario(world):
        await forget_while_the_partner_is_down(world, node)
        with pytest.raises(StateError, match="forgets in commons"):
            await world.call("bell-1", "org_leave", wait_s=2)
        await world.settle()
        assert (await world.call("bell-1", "org_leave"))["state"] == "left"
        await world.advance(5)
        assert not (await world.call("acme-1", "list"))["memories"]

    in_world(scenario, **OPTIONS)


def test_an_absent_holder_cannot_prevent_the_exit(in_world):
    async def scenario(world):
        await forget_while_the_partner_is_down(world, "bell-1")
        return await world.call("bell-1", "org_leave", wait_s=1, abandon_forgets=True)

    done = in_world(scenario, **OPTIONS)
    assert done["state"] == "left"
    assert "forgets in commons" in str(done["warnings"])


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
