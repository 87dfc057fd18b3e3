"""The probes, `doctor` and every answer agree on whether a node is current."""

import pytest

from hive.api.registry import operations
from hive.errors import NotFound
from hive.node.monitoring import health
from hive.node.monitoring.currency import is_ready_for_reads
from hive.node.monitoring.resources.disk import retry_disk
from simulations.nodes.floods.loads import restart_with
from tests.node.storage.helpers import ACME, BELL, has_text, until

SHARED = "commons/people"


@pytest.mark.integration
def test_every_answer_of_a_node_that_a_full_disk_has_cut_off_says_so(in_world):
    async def scenario(world):
        id = (await world.call(ACME, "remember", text="Dora lives in Linz", namespace=SHARED))["id"]
        await until(world, lambda: has_text(world, id, BELL))
        reads = {
            **{key: {"text": "Dora"} for key in ("recall", "search", "dashboard_search")},
            **{key: {"id": id} for key in ("get", "history", "show", "lineage", "lineage_bundle")},
            **{key: {} for key in ("list", "log", "context", "changes", "taxonomy", "kg_links")},
            **{key: {"namespace": SHARED} for key in ("bundle", "key_prefixes", "authored")},
            "subject_export": {"term": "Dora"},
            "dashboard_namespaces": {},
        }

        async def warned(cause):
            answers = {name: await world.call(BELL, name, **reads[name]) for name in reads}
            for name, answer in answers.items():
                operations()[name].result.check(answer)
            return {name for name in reads if cause in str(answers[name].get("warnings"))}

        assert await warned("record has expired") == set()
        world.fill_disk(BELL)
        await world.call(ACME, "remember", text="Pump seven leaks", namespace=SHARED)
        await world.advance(2)
        assert await warned("record has expired") == set()

        await world.jump(2)
        await world.advance(5)
        (outage,) = health.outages(world.node(BELL), for_reads=True)
        assert "record has expired" in outage["cause"]
        assert await warned(outage["cause"]) == set(reads)
        findings = (await world.call(BELL, "doctor"))["findings"]
        assert [finding["cause"] for finding in findings].count(outage["cause"]) == 1
        with pytest.raises(NotFound) as raised:
            await world.call(BELL, "get", id="0" * 64)
        assert outage["cause"] in raised.value.hint

        world.repair_disk(BELL)
        await world.settle()
        await retry_disk(world.node(BELL))
        assert await warned(outage["cause"]) == set()

    in_world(scenario, names=(ACME, BELL))


def test_the_operator_of_a_revoked_node_is_warned(in_world):
    async def scenario(world):
        await world.revoke_node("acme-2")
        await until(world, lambda: not is_ready_for_reads(world.node("acme-2")))
        (warning,) = (await world.call("acme-2", "list"))["warnings"]
        assert "retired or revoked" in warning

    in_world(scenario, names=(ACME, "acme-2"))


def test_a_holder_that_is_not_ready_declines_another_nodes_query(in_world):
    async def scenario(world):
        await restart_with(world, ACME, interest=("acme",), strict_interest=True)
        await world.call(BELL, "remember", text="Dora lives in Linz", namespace=SHARED)
        await world.advance(5)
        query = {"text": "Dora", "prefix": SHARED, "reach": "federation"}
        assert (await world.call(ACME, "recall", **query))["hits"]

        world.node(BELL).networking.first_catch_up.is_pending = lambda: True
        answer = await world.call(ACME, "recall", **query)
        assert answer["hits"] == []
        assert [holder["reason"] for holder in answer["reach"]["holders"]] == ["stale"]

    in_world(scenario, names=(ACME, BELL))
