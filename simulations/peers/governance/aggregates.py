"""Aggregate queries that ask for more than the budget, and the check of P16.

The check reads the frames that askers receive, not the log's accounts. Each noise draw is a new
number here. An organisation must never see two draws for one voucher, nor draws that cost more than
its budget. Askers replay their requests to every holder, the owner replaces the policy, and every
second seed resets the log to an entry from before most charges.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from hive.policy.grants import RHO_UNITS, Loss
from hive.protocol import events as ev
from hive.protocol.aggregates.asker import Aggregate
from hive.protocol.aggregates.holder import Compute, Computed
from hive.protocol.aggregates.messages import AggregateRequest, AggregateResponse, Figures, Query
from hive.protocol.certified_log.charter import RESET
from hive.protocol.certified_log.entries import Certified, Entry
from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.commands import Answer
from hive.protocol.consensus.service import Propose
from hive.protocol.ports import Write
from hive.wire.clock import SECOND_US
from hive.wire.ids import DIGEST_BYTES, Inception, PeerId
from hive.wire.randomness import Stream
from hive.wire.schema import label_of_untrusted
from hive.wire.version import AGGREGATES

from ..invariants.guarantees import Guarantees
from ..world.nodes import Node
from .charters import charter
from .cluster import Cluster
from .policies import enact

AGGREGATE_SITUATIONS: Final = (
    *("aggregate answered", "aggregate refused: budget_spent"),
    *("aggregate refused: already_charged", "reset lost charges"),
)
COST: Final = Loss(RHO_UNITS // 100)
TIMEOUT_US: Final = 6 * SECOND_US


class AggregateWorkload:
    """The first node's organisation grants the others privacy budgets, which they then exceed.

    Each budget pays for a third of that organisation's queries.
    """

    def __init__(self, cluster: Cluster, guarantees: Guarantees, count: int) -> None:
        self._cluster, self._world, self._count = cluster, cluster.world, count
        self._expect = partial(guarantees.expect, "P16")
        self._stream, nodes = Stream(self._world.seed, "aggregates"), self._world.nodes
        self._holders = [each for each in nodes if each.identity.org == nodes[0].identity.org]
        self._askers = [each for each in nodes if each.identity.org != nodes[0].identity.org]
        self._prefix = f"{nodes[0].identity.org}/statistics"
        self._seen: dict[str, dict[bytes, Figures]] = {n.identity.org: {} for n in self._askers}
        self._allowed_count = 1 + count // len(self._seen) // 3
        self._requests: dict[bytes, Node] = {}
        self._draw_count = 0
        self._backup: Entry | None = None
        self._backup_entries: list[Certified | None] = []
        self._world.watchers.append(self)
        self._world.listeners.append(self)

    def actions(self, first_us: int, last_us: int) -> list[tuple[int, Callable[[], None]]]:
        """Schedules a grant of privacy budget before the faults start at `first_us`.

        Queries, replays, a second grant and sometimes a backup and reset follow until `last_us`.
        """
        stream, span_us = self._stream, last_us - first_us
        repeated = [self._ask] * self._count + [self._replay] * self._count + [self._grant]
        reset = [(first_us, self._back_up), (first_us + span_us // 2, self._reset)]
        return [
            (max(first_us // 2, self._world.now_us), self._grant),
            *(reset if stream.below(2) else ()),
            *((first_us + stream.below(span_us), act) for act in repeated),
        ]

    def _grant(self) -> None:
        node, rho = self._holders[0], self._allowed_count * COST.rho / RHO_UNITS
        tables = (f'[[aggregates]]\norg = "{o}"\nrho = {rho}\nunit = "memory"' for o in self._seen)
        source = "\n".join((f'namespace = "{self._prefix}"', *tables))
        upgrade = Propose(UPGRADE, bytes([AGGREGATES]))
        self._cluster.ask(node, upgrade, lambda answer: enact(self._cluster, node, source))

    def _ask(self) -> None:
        (node,), salt = self._stream.sample(self._askers, 1), self._stream.bits(63)
        query = Query(salt=salt.to_bytes(DIGEST_BYTES), namespace=self._prefix)
        agent = Inception(node.identity.agents[0].record.inception)
        if node.is_up:
            self._world.ask(node, Aggregate(agent, query, self._prefix, COST, TIMEOUT_US))

    def _replay(self) -> None:
        for payload, asker in self._stream.sample(
            list(self._requests.items()), bool(self._requests)
        ):
            for holder in self._holders if asker.is_up else ():
                self._world.links.perform(asker, ev.SendFrame(holder.id, payload))

    def _back_up(self) -> None:
        peer = self._cluster.peers.get(self._holders[0].number)
        if peer and peer.aggregates.budgets.grants():
            log = peer.governance.log
            self._backup = log.ledger.last
            self._backup_entries = [log.entry(index) for index in range(1, log.index + 1)]

    def _reset(self) -> None:
        """Resets the log with a charter that continues `_backup`, which loses the later entries."""
        node, voters = self._holders[0], [n.identity.record for n in self._cluster.running[:3]]
        if self._backup is None or not node.is_up:
            return
        log, kept = self._cluster.log(node), self._backup_entries
        if all(kept):
            log.sync.adopt(charter(self._world.federation, RESET, self._backup, voters))
            for certified in filter(None, kept[log.index :]):
                log.ledger.append(certified)
            log.ledger.mark_synced()
            self._world.note("reset lost charges", any(self._seen.values()))

    def told(self, node: Node, news: ev.Effect) -> None:
        if isinstance(news, Compute):
            self._draw_count += 1
            self._world.ask(node, Computed(news.ticket, Figures((("", self._draw_count),), 0)))

    def delivered(self, node: Node, sender: PeerId, payload: bytes) -> None:
        label, number = label_of_untrusted(payload), self._world.number_of(sender)
        if label == AggregateRequest.LABEL and number is not None:
            self._requests[payload] = self._world.nodes[number]
        elif label == AggregateResponse.LABEL:
            self._check(node, AggregateResponse.from_body_untrusted(payload))

    def _check(self, node: Node, response: AggregateResponse) -> None:
        if not response.figures:
            self._world.note(f"aggregate refused: {response.reason}")
            return
        self._world.note("aggregate answered")
        seen, (figures,) = self._seen[node.identity.org], response.figures
        is_same = seen.setdefault(response.voucher, figures) == figures
        self._expect(is_same, node, "got two noise draws for one voucher")
        overspent = f"got {len(seen)} answers from a budget for {self._allowed_count}"
        self._expect(len(seen) <= self._allowed_count, node, overspent)

    def answered(self, node: Node, request: int, answer: Answer) -> None:
        """Does nothing: the check reads the frames, which show more than the answers do."""

    def committed(self, node: Node, writes: Sequence[Write]) -> None:
        """See `Watcher`."""

    def failed(self, node: Node, event: ev.Event, error: Exception) -> None:
        """Does nothing: `Guarantees` reports exceptions."""
