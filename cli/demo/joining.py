"""Demo step: six nodes discover each other through one seed address."""

from __future__ import annotations

import time
from typing import Final

from hive.testbed.federation import COMMONS, Federation
from hive.testbed.member import Member

from .stage import PATIENCE_S, Stage, require

JOIN_S: Final = PATIENCE_S


def play(stage: Stage, federation: Federation) -> None:
    """Creates the federation, starts its nodes and waits until all are connected."""
    stage.act(
        1, "joining", "Three organisations create a federation; six nodes join through one address"
    )
    began = time.perf_counter()
    with stage.busy("generating the founders' keys and signing the root"):
        founded = federation.found()
    root = founded.root.record
    stage.good(
        f"root: {root.threshold} of {len(root.keys)} keys; federation "
        f"{founded.state.federation.hex()[:16]}… founded in {time.perf_counter() - began:.1f} s"
    )
    with stage.busy("starting each organisation's first node"):
        first = federation.enrol_first_nodes()
        federation.start(first)
    with stage.busy("enrolling each organisation's second node by invite"):
        second = federation.enrol_second_nodes()
        federation.start(second)
    began = time.perf_counter()
    with stage.busy("discovering peers"):
        seen = federation.wait(
            lambda member: live_count(member) == len(federation.members) - 1,
            federation.members,
            "to see five live members",
            JOIN_S,
        )
    for member in federation:
        stage.say(
            f"{member.name}  {member.region:<9} process {member.pid}  "
            f"{member.call('status')['node']['address']}  sees 5 live members"
        )
    stage.figure("last node sees five live members", max(seen.values()), "s")
    located = sum(member.call("metrics")["discovery"]["located"] for member in federation)
    require(located > 0, "no peer was located by a DHT lookup")
    stage.figure("peers located by lookups in the DHT", located)
    stage.good(
        f"all nodes bootstrapped from {federation.bootstrap} and saw five peers "
        f"{max(seen.values()):.2f} s after the last one started; DHT lookups located {located} "
        "peers"
    )
    with stage.busy("waiting for freshness statements from two of three issuers"):
        began = time.perf_counter()
        federation.wait(is_fresh, federation.members, "to receive freshness statements", JOIN_S)
    stage.good(
        f"all nodes accept writes {time.perf_counter() - began:.2f} s later; {COMMONS}/ is open"
    )


def live_count(member: Member) -> int:
    """The number of peers that are alive and connected by a stream."""
    peers = member.call("peers")["peers"]
    return sum(peer["state"] == "alive" and peer["stream"] for peer in peers)


def is_fresh(member: Member) -> bool:
    """Whether the node's knowledge of revocations is recent enough for it to write."""
    return bool(member.call("status")["freshness"]["is_fresh"])
