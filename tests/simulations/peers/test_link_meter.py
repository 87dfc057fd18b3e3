"""The figures that size a link, on six nodes of which two are down for a while."""

from functools import cache

import pytest

from hive.errors import ConfigError
from simulations.engine.link_usage import LinkUsage
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import case_of, run

SCENARIO = """
[world]
level = "fleet"
nodes = 6
regions = ["north", "south", "west"]
root_holders = 2
[phases]
warm_s = 8
inject_s = 8
[users]
writes = 24
forgets = 0
batch_count_max = 1
memory_bytes = {memory_bytes}
[[events]]
fault = "outage"
region = "west"
at_s = 2
for_s = 6
"""


pytestmark = pytest.mark.integration  # the tests share two runs


@cache
def measured(memory_bytes):
    outcome = run(case_of(parse(SCENARIO.format(memory_bytes=memory_bytes), "six"), 0))
    assert outcome.violations == ()
    return outcome.to_plain()["measurements"]


def test_each_copy_of_a_memory_adds_its_size_to_the_pushes():
    def pushed(figures):
        links = figures["links"]["all"]
        return links["received"]["by_kind"]["push"]["mean_per_s"] * links["nodes"] * 8

    added = (pushed(measured(20_000)) - pushed(measured(0))) / 20_000
    accepted = measured(20_000)["writes"]["accepted"]
    assert accepted <= added <= 5 * accepted
    assert measured(20_000)["links"]["all"]["received"]["peak_per_s"] > 20_000


def test_stopped_nodes_are_not_in_the_means():
    figures = measured(0)
    links = figures["links"]["all"]
    assert links["nodes"] == 4 + 2 * 2 / 8
    assert links["sent"]["mean_per_s"] == pytest.approx(figures["bytes_per_node"]["mean_per_s"])
    assert links["received"]["mean_per_s"] < links["sent"]["mean_per_s"]  # some went to the two


def test_private_and_shared_writes_add_up():
    figures = measured(0)
    for key in ("attempted", "accepted", "refused"):
        parts = [figures[scope]["writes"][key] for scope in ("private", "shared")]
        assert sum(parts) == figures["writes"][key]
    assert figures["private"]["delivery"]["timed"]
    assert figures["shared"]["delivery"]["timed"]


def test_the_restarted_nodes_are_timed_until_they_have_the_missed_writes():
    figures = measured(20_000)
    catch_up = figures["catch_up"]
    assert (catch_up["timed"], catch_up["unfinished"]) == (2, 0)
    assert 0 < catch_up["max_s"] <= figures["converged_s"]
    assert figures["links"]["all"]["received"]["peak_at_s"] >= 8


def test_a_mean_is_weighted_and_a_peak_also_covers_the_recovery():
    usage = LinkUsage()
    usage.add(0, "member", 9, ({"push": 100}, {}))
    usage.add(0, "cell_super_peer", 1, ({"push": 600, "ihave": 500}, {}))
    usage.duration_s = 1
    usage.add(1, "member", 9, ({"deltas": 700}, {}))
    links = usage.to_plain()
    assert (links["all"]["nodes"], links["all"]["sent"]["mean_per_s"]) == (10, 200)
    assert links["all"]["sent"]["peak_per_s"] == 1_100
    assert links["member"]["sent"] == {
        "mean_per_s": 100,
        "peak_per_s": 700,
        "peak_at_s": 1,
        "by_kind": {
            "push": {"mean_per_s": 100, "peak_per_s": 100},
            "deltas": {"mean_per_s": 0, "peak_per_s": 700},
        },
    }


@pytest.mark.parametrize("size", [-1, 65_537])
def test_a_size_that_hive_cannot_store_is_refused(size):
    with pytest.raises(ConfigError, match="line 2: memory_bytes must be between 0 and 65536"):
        parse(f"[users]\nmemory_bytes = {size}\n", "large")
