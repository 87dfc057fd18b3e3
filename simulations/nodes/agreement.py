"""Decides whether a set of running nodes has converged."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final

from hive.node import clocks
from hive.node.later_catch_up import State
from hive.node.node import Node
from hive.protocol.state.digests import replica_digest
from hive.wire.clock import SECOND_US

REPAIR_PAUSE_US: Final = 3 * SECOND_US
"""A fork's repair that has backed off this far is not waited for. Some can never finish, as when
a policy denies the re-issue."""


def disagreements(nodes: Sequence[Node]) -> Iterator[str]:
    """What the nodes still wait for or differ in. The cheapest checks come first."""
    for node in nodes:
        yield from (f"{node.own.name} {each}" for each in _missing(node))
    yield from _differing("revocations", nodes, lambda node: node.trust.revocation_index)
    yield from _differing("the governance log", nodes, _log_head)
    for name in sorted({name for node in nodes for name in node.store.namespaces()}):
        holders = [node for node in nodes if node.access.may_hold(node.own.peer, name)]
        if len(holders) > 1:
            yield from _differing(f"namespace {name}", holders, partial(_digest, name))


def missing_links(nodes: Sequence[Node], *, all_pairs: bool) -> Iterator[str]:
    """The pairs without a direct link, or else only the nodes without any."""
    for node in nodes:
        absent = [each.own.name for each in nodes if not node.network.is_connected(each.own.peer)]
        if absent and (all_pairs or len(absent) == len(nodes) - 1):
            yield f"{node.own.name} is not connected to {', '.join(absent)}"


def _missing(node: Node) -> Iterator[str]:
    if node.records.member_chain(node.own.record) is None:
        yield "has no valid record"
    if not node.network.is_fresh():
        yield "has no recent freshness statement"
    catch_up = node.networking.listener.catch_up
    if State.COMPARING in (catch_up.own_state(), catch_up.partner_state()):
        yield "is catching up"
    due_us = node.peer.healing.deadline
    if due_us is not None and due_us < clocks.read().monotonic_us + REPAIR_PAUSE_US:
        yield "is repairing a fork"
    for prefix in node.access.policies.prefixes:
        is_held = node.access.may_hold(node.own.peer, prefix)
        if is_held and not node.access.gate.has_lease(prefix, clocks.read()):
            yield f"has no lease for {prefix}"


def _log_head(node: Node) -> str:
    status = node.governance.status()
    return f"{status.index}:{status.head.hex()[:16]}"


def _digest(namespace: str, node: Node) -> str:
    return replica_digest(node.store, [namespace]).hex()[:16]


def _differing(what: str, nodes: Sequence[Node], read: Callable[[Node], object]) -> Iterator[str]:
    values = {node.own.name: read(node) for node in nodes}
    if len(set(values.values())) > 1:
        yield f"the nodes differ in {what}: {values}"
