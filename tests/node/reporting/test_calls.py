"""What an operator sees of the calls, in virtual time."""

import re

import pytest
import trio

from hive import NotFound, NotYetReplicated


def test_calls_are_counted_and_a_slow_one_is_logged_without_its_text(in_world):
    @in_world
    async def scenario(world):
        async def wait_for_a_missing_write():
            with pytest.raises(NotYetReplicated):
                await world.call(
                    "acme-1", "recall", text="secret", must_see=["ab" * 32], must_see_timeout_s=2
                )

        async with trio.open_nursery() as nursery:
            for _ in range(12):  # each would take longer if the others held their turns
                nursery.start_soon(wait_for_a_missing_write)
        await world.call("acme-1", "changes", wait_s=2)
        with pytest.raises(NotFound):
            await world.call("acme-1", "get", key="absent")

        text = (await world.call("acme-1", "exposition"))["text"]
        assert {
            'hive_calls_total{operation="recall"} 12',
            'hive_calls_errors_total{operation="recall",cause="node"} 12',
            'hive_calls_errors_total{operation="get",cause="caller"} 1',
            'hive_calls_duration_seconds_bucket{operation="recall",le="1"} 0',
            'hive_calls_duration_seconds_bucket{operation="recall",le="2.5"} 12',
            'hive_calls_duration_seconds_bucket{operation="recall",le="+Inf"} 12',
        } <= set(text.splitlines())
        assert 'hive_index_backlog_rows{index="search"}' in text
        for name in ("process_cpu_seconds_total", "process_resident_memory_bytes"):
            assert float(re.search(rf"^{name} (.*)", text, re.MULTILINE)[1]) > 0
        slow = [line for line in world.log("acme-1") if line["event"] == "slow_call"]
        agent = world.node("acme-1").settings.agent
        assert {(line["operation"], line["agent"]) for line in slow} == {("recall", agent)}
        assert "secret" not in str(slow)
