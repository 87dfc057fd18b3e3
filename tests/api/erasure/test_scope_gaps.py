"""A subject request names what its node cannot see, and its certificate is incomplete."""

from functools import partial

import pytest
import trio

from hive.api.erasure import certificates
from hive.api.erasure.scope_gaps import Cause, Gap
from hive.memory.erasure.terms import Term
from hive.node import config
from hive.node.issuer.enrolment import join
from simulations.nodes.operators import first_start
from tests.api.erasure.helpers import erase_and_certify


@pytest.mark.integration
def test_a_node_names_the_namespaces_of_other_regions(in_world):
    async def scenario(world):
        invited = await world.call("acme-1", "invite", name="acme-3", writer=True, region="us-east")
        machine = world.add("acme-3")
        options = {"listen": machine.listen, "run": trio.from_thread.run}
        await trio.to_thread.run_sync(
            partial(join, machine.home.path, invited["invite"], **options)
        )
        await first_start(machine)
        await world.settle()
        for org in ("acme", "bell"):
            source = f'namespace = "{org}/near"\nregions = ["local"]'
            await world.call(f"{org}-1", "policy_propose", source=source, approve=True)
        await world.advance(15)
        for text, name in (("Bruno", "near/a"), ("Bruno", "orders"), ("Clara", "orders")):
            await world.call("acme-1", "remember", text=text, namespace=f"acme/{name}")
        await world.advance(3)
        erased, outstanding = await erase_and_certify(world, "acme-3", "Bruno")
        assert Gap("acme/near", Cause.OTHER_REGION).warning in erased["warnings"]
        assert outstanding == ["not searched: acme/near, other_region"]
        found = await world.call("acme-3", "subject_find", term="Bruno", prefix="acme/near/a")
        assert Gap("acme/near/a", Cause.OTHER_REGION).warning in found["warnings"]
        assert not (await erase_and_certify(world, "acme-3", "Clara", prefix="acme/orders"))[1]
        assert not (await erase_and_certify(world, "acme-1", "Bruno"))[1]

    in_world(scenario)


@pytest.mark.integration
def test_a_repeated_request_closes_a_temporary_gap_but_not_a_narrow_interest(in_world, monkeypatch):
    async def scenario(world):
        for text in ("Bruno", "Clara"):
            await world.call("acme-2", "remember", text=text, namespace="acme")
        with monkeypatch.context() as patch:
            patch.setattr(
                world.node("acme-2").networking.first_catch_up, "is_pending", lambda: True
            )
            first, outstanding = await erase_and_certify(world, "acme-2", "Bruno")
        assert outstanding == ["not searched: the store, catching_up"]
        again, outstanding = await erase_and_certify(world, "acme-2", "Bruno")
        assert (again["case"], outstanding) == (first["case"], [])

        config.amend(world.node("acme-2").home.config_file, interest=("acme",))
        await world.stop("acme-2")
        await world.restart("acme-2")
        await world.advance(15)
        _, outstanding = await erase_and_certify(world, "acme-2", "Clara")
        assert outstanding == ["not searched: commons, outside_interest"]

    in_world(scenario)


def test_holders_with_one_name_count_an_entry_once():
    nodes = {id: {"name": "web", "org_name": "acme"} for id in ("old", "new")}
    unconfirmed = dict.fromkeys(nodes, "no_answer")
    entry = {"state": "forgotten", "unconfirmed": unconfirmed, "orgs_without_known_nodes": []}
    lines = certificates.outstanding({"nodes": nodes, "entries": [entry]})
    assert lines == ["web of acme: no_answer (1 of 1 entries)"]


def test_a_kept_gap_does_not_contain_the_term():
    gap = Gap("acme/eu/bruno-meier/notes", Cause.OTHER_REGION)
    assert gap.without(Term("Bruno Meier")).prefix == "acme/eu"


@pytest.mark.integration
def test_a_case_remembers_an_absent_holder_until_its_entries_are_searched(in_world):
    async def scenario(world):
        await world.call("acme-1", "remember", text="Bruno ordered", namespace="acme")
        world.partition("bell-1")
        await world.call("bell-1", "remember", text="Pump seven leaks", namespace="commons")
        await world.stop("bell-1")
        await world.advance(30)
        first, outstanding = await erase_and_certify(world, "acme-1", "Bruno")
        assert "out of contact: bell-1" in str(first["warnings"])
        assert outstanding == ["not searched: the store, holder_absent"]
        private = await world.call("acme-1", "subject_find", term="Bruno", prefix="acme")
        assert not private.get("warnings")

        await world.stop("acme-1")
        await world.settle()
        issued = await world.call("acme-1", "subject_certificate", case=first["case"])
        assert issued["outstanding"] == ["not searched: the store, arrived_later"]
        again = await world.call("acme-1", "subject_erase", term="Bruno")
        assert again["case"] == first["case"]
        await world.call("acme-1", "remember", text="A later write is no gap")
        issued = await world.call("acme-1", "subject_certificate", case=first["case"])
        assert issued["certificate"]["is_complete"]
        assert (await world.call("acme-1", "subject_erase", term="Bruno"))["case"] is None

    in_world(scenario)


@pytest.mark.integration
def test_a_node_names_a_namespace_for_which_it_had_no_room(in_world):
    async def scenario(world):
        config.amend(world.node("acme-2").home.config_file, quota_namespace_mib_max=1)
        await world.stop("acme-2")
        await world.settle()
        items = [{"text": "filler".ljust(12_000), "indexed": False}] * 90
        await world.call("acme-1", "remember_many", items=items, namespace="acme/bulk")
        await world.advance(5)
        found = await world.call("acme-2", "subject_find", term="Bruno")
        assert found["warnings"][0] == Gap("acme/bulk", Cause.OVER_QUOTA).warning

    in_world(scenario)
