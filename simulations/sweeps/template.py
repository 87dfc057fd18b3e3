"""Writes a scenario as commented TOML that lists every key.

Keys and values come from the parser's own tables; only the comments are written here.
"""

from __future__ import annotations

import json
import math
import re
import textwrap
from collections.abc import Iterable
from dataclasses import asdict
from typing import Any, Final

from ..nodes.features import OPTIONAL_FEATURES, STEP_COUNT_MAX
from ..peers.faults.byzantine import ASKED_FOR, LIES
from ..peers.faults.planned import EVENT_FAULTS, PlannedEvent
from ..peers.faults.swarm import DRAWS
from ..peers.governance.policies import RACE_PHASE_S_MIN, RACES
from ..peers.invariants.guarantees import PROMISES
from .scenario import NODE_COUNT_MAX, OCCURRENCES, REGION_LINKS, UNDRAWN, Scenario, tables_of

WIDTH: Final = 100

STARTER: Final = Scenario(
    name="template",
    about="Five nodes of two organisations, with crashes and partitions.",
    exercises=("P1", "P8", "P9"),
    occurs=("crash", "partition"),
    faults=(("partition", 0.5), ("crash", 0.5)),
)
"""The defaults, with two faults."""


def _listed(names: Iterable[str]) -> str:
    return ", ".join(json.dumps(name) for name in names)


COMMENTS: Final[dict[str, str]] = {
    "about": "A one-line description.",
    "exercises": "Guarantees that this scenario should check. With --require-coverage, a run or "
    "sweep fails if one is never checked.\n"
    + "\n".join(f"  {name:4} {text}" for name, text in PROMISES.items()),
    "occurs": "Faults and situations that a sweep should see; --require-coverage applies here too. "
    "Any name under [faults], or: " + _listed(name for name in OCCURRENCES if name not in DRAWS),
    "world": "The nodes and the network between them.",
    "world.level": 'The simulator: "peers", or "fleet" for more nodes in less detail. A level '
    "refuses the settings that it cannot model.",
    "world.nodes": f"Number of nodes, at most {NODE_COUNT_MAX:,} as peers.",
    "world.orgs": "Organisations, assigned to nodes in turn. Each one's first node is its issuer.",
    "world.org_sizes": "Nodes of each organisation, such as [3, 2]. You can then omit nodes and "
    "orgs. --set nodes=N scales the sizes.",
    "world.regions": "Region names.",
    "world.clusters": "Clusters in total; at least one per region.",
    "world.zones": "Zones per cluster.",
    "world.cells": "Cells per cluster.",
    "world.whole_cells": "If above 0, a fleet runs only this many cells whole in each region that "
    "has a fault or its own link speed, and as many elsewhere. Of the others it runs the "
    "super-peers and a few further nodes, and scales the figures up. Faults must then hit whole "
    "regions.",
    "world.network": 'Timing preset: "internet" or "lan".',
    "world.loss": "Fraction of packets lost throughout the run, even after the faults end.",
    "world.link_mbit_s": "The speed of each node's link in each direction, in Mbit/s. All of the "
    "node's traffic shares it. inf is unlimited.",
    "world.matrix": "Round-trip times in ms between the regions: a file relative to this one, or "
    "the table as a multi-line string. If empty, the regions lie in Europe, America and Asia in "
    "turn.",
    "world.org_skew": "0 assigns the organisations in turn. 1 to 3 make their sizes ever more "
    "unequal, as the exponent of Zipf's law.",
    "world.cluster_skew": "The same for clusters.",
    "world.root_holders": "The first organisations, up to this many, hold a root key and attest "
    "freshness. `hive init` makes one, and there can be 16.",
    "world.small_dht": "If true, DHT buckets hold 5 contacts instead of 20. A node then meets only "
    "some of the others, as in a larger network, and a run costs less.",
    "world.frame_cost_us": "A node's CPU time for each frame that it receives, in microseconds.",
    "world.delta_cost_us": "The same for each new delta or trust record.",
    "shape": "Each seed draws its nodes, organisations, clusters, cells, DHT size and preset, "
    "instead of taking them from [world]. Larger networks get a longer warm_s, and some smaller "
    "ones three times inject_s.",
    "shape.nodes_min": "Fewest nodes.",
    "shape.nodes_max": "Most nodes. Odd seeds have at least 16 if they can. 0 disables this table.",
    "shape.orgs_max": "Most organisations.",
    "shape.clusters_max": "Most clusters.",
    "shape.governed_percent": "The share of seeds to which [governance] applies. Half of them have "
    "a single voter, unless it sets faults or liars.",
    "phases": "Durations in virtual seconds.",
    "phases.warm_s": "The nodes join, without faults.",
    "phases.inject_s": "Faults are injected while users work.",
    "phases.converge_s": "The time limit for the replicas to converge after the faults end.",
    "phases.idle_s": "The time limit for traffic to return to its idle level after that. Above 0, "
    "H1 and H2 are checked.",
    "users": "User operations, as totals for the run.",
    "users.writes": "Write commands.",
    "users.write_rate": "Write commands per second in the whole federation, at random times and "
    "nodes. Above 0, it replaces writes.",
    "users.authors": "If above 0, at most this many nodes write, in turn.",
    "users.shared_percent": "The share of writes that go to all organisations. The others are "
    "private.",
    "users.new_agent_percent": "The share of writes that are the first of a new agent.",
    "users.shared_namespaces": "The shared writes take this many namespaces in turn.",
    "users.batch_count_max": "Most memories in one write.",
    "users.memory_bytes": "The size of each memory's text, up to 65536. 0: about 16 bytes.",
    "users.forgets": "Commands that forget one of the agent's own memories.",
    "users.recalls": "Local recalls.",
    "users.revokes": "Agents that their issuer revokes.",
    "users.questions": "Federation-wide recalls, which check P12.",
    "faults": "The probability, from 0 to 1, that a seed includes each fault. Uncomment a line to "
    "set it.",
    "faults.all": f"Applies to every fault that is not set below, except {_listed(UNDRAWN)}.",
    "events": "Faults that every seed has, at a time or at a rate. Repeat the table for each one. "
    "--set events.1.for_s=60 changes the first.",
    "events.fault": f"One of: {_listed(EVENT_FAULTS)}. A revocation revokes the nodes' agents.",
    "events.region": "Only the nodes of this region.",
    "events.org": "Only the nodes of this organisation.",
    "events.share": "Only this fraction of those nodes, drawn by the seed. 0 turns the event off.",
    "events.at_s": "The start, in seconds after the warm phase.",
    "events.for_s": "The duration; 0 is the rest of inject_s. For a replacement, the time until "
    "the new node starts.",
    "events.per_hour": "If above 0, the fault hits one node at a time from at_s on, and this "
    "fraction of the nodes in an hour.",
    "events.loss": 'For "loss": the fraction of packets from or to the nodes that are lost.',
    "events.delay_ms": 'For "delay": the time added to each packet from or to the nodes.',
    "protocol": "Changes to the preset that world.network selects. 0 keeps its value.",
    "protocol.fanout": "Gossip neighbours of a node in its cell, and among super-peers; 6 in the "
    "presets. A cell of up to 9 nodes is always a full mesh.",
    "protocol.graft_wait_ms": "Time from hearing of a write to requesting it, outside a mesh.",
    "protocol.probe_interval_ms": "Time between the probes that detect failed nodes.",
    "protocol.reconcile_interval_s": "Time between the comparisons that find missed writes.",
    "liars": "Byzantine nodes.",
    "liars.count": "Number of Byzantine nodes. Issuers are always honest.",
    "liars.kinds": "Attacks, of which each Byzantine node draws up to three. Empty means: "
    f"{_listed(lie for lie in LIES if lie not in ASKED_FOR)}. These run only if listed: "
    f"{_listed(ASKED_FOR)}.",
    REGION_LINKS: "Regions whose nodes have another speed than world.link_mbit_s.",
    "residency": "Namespace prefixes, each with the regions that may hold it.",
    "governance": "The governance log.",
    "governance.voters": "Number of voting nodes. 0 disables the log and the rest of this table.",
    "governance.faults": "Byzantine voters that the log tolerates; voters must exceed 3 * faults.",
    "governance.liars": "Voters that are Byzantine.",
    "governance.lies": "Attacks, of which each Byzantine voter draws one.",
    "governance.operations": "Increments of a replicated counter, which check G1.",
    "governance.voter_changes": "Changes to the set of voters.",
    "governance.backdated_writes": "Writes with a timestamp in the past, which check P10.",
    "governance.backdated_forgets": "1 adds a forget dated before its policy, which checks P6.",
    "governance.races": "Faults that hit a writer during a policy change, which check P6. Each "
    f"seed draws one. Needs inject_s of at least {RACE_PHASE_S_MIN}. Any of: {_listed(RACES)}.",
    "governance.aggregates": "Private aggregate queries, which check P16. Needs operations = 0 and "
    "no races.",
    "governance.reads": "Rounds of reads of an audited namespace, which check P18.",
    "governance.commons_policy": "If true, a policy governs the commons, so writers need leases.",
    "durability": "Writes that wait for storage receipts. After the last one, as many disks are "
    "destroyed as its class tolerates.",
    "durability.writes": "Number of such writes. 0 disables this table.",
    "durability.classes": "Durability classes, of which each write draws one.",
    "agents": "Agents in addition to the one that every node has.",
    "agents.population": "Agents that each enrol, write one memory and renew.",
    "agents.sharing": "How many of them write to the commons instead of a private namespace.",
    "agents.revoked": "How many of them are revoked after writing.",
    "agents.region_lost_s": "Seconds for which one region is down, at most inject_s.",
    "agents.writes_per_s": "The most writes of these agents that one node admits in a second.",
    "collection": "The collection of trust records that nothing cites.",
    "collection.keep_s": "Seconds after its expiry at which such a record goes; 0 means 30 days.",
    "years": "After the other phases, the federation lives on for years, and the cost of a node is "
    "measured. It needs voters, three other nodes that are not issuers, and "
    "no faults or liars.",
    "years.count": "Number of years, at least 3. 0 disables this table.",
    "years.periods": "Active periods in a year: 2, 3, 4, 6, 8, 12 or 24. All nodes are stopped "
    "between them.",
    "years.memories": "Memories that each agent writes in a period. They are retired after a year.",
    "years.renewal_h": "Hours between the renewals of the measured node and its agent.",
    "clients": "Whole nodes serve random clients, and are compared with a reference model. The "
    "other tables must be as in the scenario life-cycle.",
    "clients.length": f"Operations and faults, at most {STEP_COUNT_MAX}. 0 disables this table.",
    "clients.unattended_days": "If above 0, the nodes instead run this long with no operator, and "
    "length is the number of times that an organisation is away.",
    "clients.guests": "Organisations that join in those days, and then leave or are expelled.",
    "clients.floods": "If true, partners flood a node that has little disk and index memory.",
    "clients.captures": "If true, the script captures conversations and shares namespaces.",
    "clients.pool": "If true, the script disrupts a pool of three nodes while clients use it.",
    "clients.relays": "If true, the script has requests between nodes that only dial out.",
    "clients.retirements": "If true, the script replaces nodes in each role while agents write.",
    "clients.standbys": "If true, two issuer nodes change shared state, and one is destroyed.",
    "clients.slow_links": "If true, the script has only slow lines, crashes and bulk writes.",
    "clients.coordinated": "If true, the script has only faults, while concurrent workers use a "
    "coordinated namespace.",
    "clients.revocations": "If true, length is the number of restores, moves, expulsions and "
    "changes of the root after which a revoked identity could return.",
    "clients.without": f"Features that no seed draws. Any of: {_listed(OPTIONAL_FEATURES)}.",
}
"""By key, table or `table.key`."""

_INTRODUCTION: Final = """\
A hive simulation scenario. Every key is optional.
  One seed:    hive simulate run FILE --seed 7
  Many seeds:  hive simulate sweep FILE --seeds 0:20 --set loss=0,0.05"""


def template(scenario: Scenario = STARTER) -> str:
    """TOML that parses back to `scenario`."""
    lines = _comment(_INTRODUCTION)
    for key in ("about", "exercises", "occurs"):
        lines += ["", *_comment(COMMENTS[key]), _assignment(key, getattr(scenario, key))]
    tables = tables_of(scenario)
    tables["world"]["matrix"] = scenario.matrix_text
    for table, values in tables.items():
        lines += _heading(table)
        for key, value in values.items():
            lines += [*_comment(COMMENTS[f"{table}.{key}"]), _assignment(key, value)]
    chances = dict(scenario.faults)
    lines += [*_heading("faults"), *_comment(COMMENTS["faults.all"])]
    for name in ("all", *DRAWS):
        is_set = name in chances
        lines.append(_assignment(name, chances[name]) if is_set else f"# {_assignment(name, 0.5)}")
    lines += _heading(REGION_LINKS)
    speeds = [_assignment(region, mbit_s) for region, mbit_s in scenario.region_links]
    lines += speeds or [f"# {_assignment(scenario.world.regions[0], 8)}"]
    lines += _heading("residency")
    bounds = [_assignment(prefix, regions) for prefix, regions in scenario.residency]
    lines += bounds or [f"# {_assignment('commons/local', scenario.world.regions[:1])}"]
    lines += ["", *_comment(COMMENTS["events"])]
    for event in scenario.events:
        lines += _event(event)
    if not scenario.events:
        example = PlannedEvent(fault="outage", region=scenario.world.regions[0], for_s=10)
        lines += [f"# {line}" for line in _event(example)]
    return "\n".join(lines) + "\n"


def _event(event: PlannedEvent) -> list[str]:
    lines = ["[[events]]"]
    for key, value in asdict(event).items():
        lines += [*_comment(COMMENTS[f"events.{key}"]), _assignment(key, value)]
    return lines


def _heading(table: str) -> list[str]:
    return ["", *_comment(COMMENTS[table]), f"[{table}]"]


def _comment(text: str) -> list[str]:
    # A no-break space keeps each quoted name on one line.
    text = re.sub(r'"[^"]*"', lambda name: name[0].replace(" ", "\xa0"), text)
    return [
        f"# {line}".replace("\xa0", " ")
        for paragraph in text.splitlines()
        for line in textwrap.wrap(paragraph, WIDTH - 2, break_on_hyphens=False)
    ]


def _assignment(key: str, value: Any) -> str:
    name = key if re.fullmatch(r"[\w-]+", key, re.ASCII) else json.dumps(key)
    if isinstance(value, str) and "\n" in value:
        rows = (json.dumps(row, ensure_ascii=False)[1:-1] for row in value.split("\n"))
        return "\n".join([f'{name} = """', *rows]) + '"""'
    if value == math.inf:
        return f"{name} = inf"
    line = f"{name} = {json.dumps(value, ensure_ascii=False)}"
    if len(line) <= WIDTH or isinstance(value, str):
        return line
    return "\n".join([f"{name} = [", *(f"    {json.dumps(each)}," for each in value), "]"])
