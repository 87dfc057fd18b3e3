"""Every component appears in the Prometheus metrics, checked with a strict parser of the format."""

from __future__ import annotations

import re
from dataclasses import fields
from pathlib import Path

import pytest

from hive.node.monitoring.prometheus import MetricFamily, exposition
from hive.node.monitoring.status import metrics
from hive.protocol.config import PeerConfig
from hive.protocol.refusals import REASONS
from tests.support.node.node_world import federation, found, run, until

pytestmark = pytest.mark.virtual_time

NAME = r"[a-zA-Z_:][a-zA-Z0-9_:]*"
LABEL = r'([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\n]|\\\\|\\"|\\n)*)"'
SAMPLE = re.compile(rf"({NAME})(?:\{{({LABEL}(?:,{LABEL})*)\}})? (-?[0-9]+(?:\.[0-9]+)?)")
MACHINES = {field.name for field in fields(PeerConfig)} - {"interest", "strict_interest"}
"""The parts of a peer that have their own settings. The two about interest are plain values."""

Found = dict[str, dict[tuple[tuple[str, str], ...], float]]


def read(text: str) -> Found:
    """Parses the metric families and their samples. Raises on a format error."""
    assert text.endswith("\n")
    families: Found = {}
    kinds: dict[str, str] = {}
    helped = ""
    for line in text[:-1].split("\n"):
        if line.startswith("# HELP "):
            helped = line.split(" ", 3)[2]
            assert helped not in families, "a family is told once, and whole"
        elif line.startswith("# TYPE "):
            _, _, name, kind = line.split(" ")
            assert name == helped
            assert kind in ("counter", "gauge", "histogram")
            families[name], kinds[name] = {}, kind
        else:
            matched = SAMPLE.fullmatch(line)
            assert matched is not None, line
            name, labels = matched.group(1), tuple(re.findall(LABEL, matched.group(2) or ""))
            suffixes = ("_bucket", "_sum", "_count") if kinds.get(helped) == "histogram" else ("",)
            assert name in [helped + suffix for suffix in suffixes], "samples follow their family"
            families.setdefault(name, {})
            assert labels not in families[name], "a sample is told once"
            families[name][labels] = float(matched.group(matched.lastindex or 0))
    for name, kind in kinds.items():
        assert name.endswith("_total") == (kind == "counter"), name
        assert kind == "gauge" or min(families[name].values(), default=0) >= 0
    return families


def test_every_component_of_a_node_exports_metrics(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))

    async def main() -> None:
        async with federation(realm.member("acme"), realm.member("bell")) as (one, _):
            await one.call("remember", text="otters hold hands")

            def is_in_ring() -> bool:
                members = read(exposition(one.node))["hive_membership_members"]
                return members[("level", "region"), ("state", "alive")] == 2

            await until(is_in_ring, "two regions meet in their ring")
            families = read((await one.call("exposition"))["text"])
            told = {name.split("_")[1] for name in families if not name.startswith("process_")}
            assert told == MACHINES | {
                "backlog",
                "connections",
                "calls",
                "disk",
                "health",
                "index",
                "progress",
                "transport",
                "store",
                "custody",
                "http",
                "up",
                "ready",
                "roster",
            }
            refused = families["hive_ingress_refused_total"]
            assert {dict(labels)["reason"] for labels in refused} == set(REASONS)
            assert {dict(labels)["step"] for labels in refused} == {
                str(reason.step) for reason in REASONS.values()
            }
            assert families["hive_ingress_admitted_total"][(("origin", "own"),)] == 1
            members = families["hive_membership_members"]
            assert members[("level", "cell"), ("state", "alive")] == 1
            assert {dict(labels)["level"] for labels in members} == {"cell", "cluster", "region"}
            assert families["hive_hierarchy_speaks"][(("for", "cell"),)] == 1
            assert families["hive_hierarchy_rings"][(("level", "region"),)] == 1
            assert (
                families["hive_dissemination_neighbours"][("view", "cell"), ("part", "active")] == 1
            )
            assert families["hive_budget_accounts"][(("of", "peers"),)] == 1
            assert families["hive_budget_shunned"][()] == 0
            assert families["hive_quota_bytes"][(("share", "largest"),)] > 0
            assert sum(families["hive_transport_links"].values()) == 1
            assert families["hive_transport_datagram_bytes_total"][(("direction", "in"),)] > 0
            assert families["hive_transport_said_bytes_total"][(("kind", "introduction"),)] > 0
            assert exposition(one.node).count("\n") > len(metrics(one.node))

    run(main)


@pytest.mark.parametrize("text", ['a "quoted" word', "a back\\slash", "two\nlines"])
def test_a_label_with_odd_characters_is_escaped(text: str) -> None:
    family = MetricFamily("hive_x_y", "gauge", text, (((("of", text),), 1),))
    assert len(read(family.text())["hive_x_y"]) == 1


@pytest.mark.parametrize(
    "text",
    [
        "hive_x 1\n",
        "# TYPE hive_x gauge\nhive_x 1\n",
        "# HELP hive_x y\n# TYPE hive_x gauge\nhive_x{a=b} 1\n",
    ],
)
def test_the_parser_rejects_malformed_text(text: str) -> None:
    with pytest.raises(AssertionError):
        read(text)
