"""Reads of an audited namespace during the faults, and the check of P18.

The last of the owner's nodes claims to hold nothing, so its questions go to the others. The check
counts the answers that reach readers, and compares them with what the disks have committed. When
the faults have ended, every owner's node must have an entry for each of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final

from hive.memory.deltas.audit import Read, ReadsBody, is_read_log
from hive.memory.deltas.delta import Delta, Kind, id_in_untrusted
from hive.protocol import events as ev
from hive.protocol.audit import RecordReads
from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.commands import Answer, ReadsRecorded, Recall, Recalled
from hive.protocol.consensus.service import Propose
from hive.protocol.peer import Peer
from hive.protocol.ports import PutDelta, Write
from hive.protocol.reach.access import ReadAccess
from hive.protocol.reach.asker import Gather
from hive.protocol.reach.kinds import RecallQuestion
from hive.protocol.reach.messages import Response
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import Inception, PeerId
from hive.wire.randomness import Stream
from hive.wire.schema import label_of_untrusted
from hive.wire.version import RECOVERY

from ..invariants.guarantees import Guarantees
from ..invariants.reach import evaluated
from ..world.nodes import Node
from .cluster import Cluster
from .past import write
from .policies import enact

READ_SITUATIONS: Final = ("local read recorded", "remote read recorded", "read without a lease")
WORD: Final = "diagnosis"
BURST_COUNT: Final = 3
"""The number of local reads at one instant. They share a record in the read log."""

_Key = tuple[bytes, bytes, bytes]
"""The node that answered, the reader's node and a memory's id."""


class AuditWorkload:
    """The first node's organisation audits a namespace, and its nodes read it."""

    def __init__(self, cluster: Cluster, guarantees: Guarantees, count: int) -> None:
        self._cluster, self._world, self._count = cluster, cluster.world, count
        self._expect = partial(guarantees.expect, "P18")
        self._stream, nodes = Stream(self._world.seed, "reads"), self._world.nodes
        self._owners = [each for each in nodes if each.identity.org == nodes[0].identity.org]
        self._prefix = f"{nodes[0].identity.org}/audited"
        self._namespace = f"{self._prefix}/records"
        self._answered: Counter[_Key] = Counter()
        self._durable: Counter[_Key] = Counter()
        self._counted: set[bytes] = set()
        self._world.on_start.append(self._narrow)
        self._world.watchers.append(self)
        self._world.listeners.append(self)

    def _narrow(self, peer: Peer, node: Node) -> None:
        if node is self._owners[-1]:
            peer.reach.kinds[RecallQuestion.LABEL] = ReadAccess(peer.core, lambda: ())

    def actions(self, first_us: int, last_us: int) -> list[tuple[int, Callable[[], None]]]:
        """Schedules the policy and the writes before the faults, and the reads during them."""
        stream, span_us = self._stream, last_us - first_us
        reads = [self._read_locally, self._ask_holder] * self._count
        return [
            (max(first_us // 2, self._world.now_us), self._enact),
            *((first_us - SECOND_US, partial(self._write, each)) for each in self._owners),
            *((first_us + stream.below(span_us), act) for act in reads),
        ]

    def _enact(self) -> None:
        node, source = self._owners[0], f'namespace = "{self._prefix}"\naudit_reads = true\n'
        upgrade = Propose(UPGRADE, bytes([RECOVERY]))
        self._cluster.ask(node, upgrade, lambda answer: enact(self._cluster, node, source))

    def _write(self, node: Node) -> None:
        command = write(node, self._namespace, f"{WORD} {node.number}")
        self._cluster.ask(node, command, lambda answer: None)

    def _is_audited(self, node: Node) -> bool:
        """Whether the audit policy has reached the node. Until then, its reads are not audited."""
        return self._cluster.peers[node.number].core.policies.of(self._namespace).audits_reads

    def _read_locally(self) -> None:
        """Does what `Api.call` does: recalls, asks for the record, and only then answers."""
        (node,) = self._stream.sample(self._owners, 1)
        for _ in range(BURST_COUNT if node.is_up and self._is_audited(node) else 0):
            agent, own = _agent_of(node), _identity_of(node)
            found = node.answers.get(self._world.recall(node, Recall(agent, WORD, "", 10)))
            ids = [hit.held.delta.id for hit in found.hits] if isinstance(found, Recalled) else []
            read = Read(
                at_ms=self._world.now(node).wall_us // MILLISECOND_US,
                operation="recall",
                namespace=self._namespace,
                org=b"",
                org_name=node.identity.org,
                node=own,
                node_name="",
                agent=agent,
                ids=tuple(ids),
            )
            self._cluster.ask(node, RecordReads((read,), True), partial(self._released, node, read))

    def _released(self, node: Node, read: Read, answer: Answer) -> None:
        if isinstance(answer, ReadsRecorded) and read.ids:
            gate = self._cluster.peers[node.number].core.access.gate
            self._world.note("local read recorded")
            has_lease = gate.has_lease(self._namespace, self._world.now(node))
            self._world.note("read without a lease", not has_lease)
            self._answer(node, node, read.ids)

    def _ask_holder(self) -> None:
        if (node := self._owners[-1]).is_up:
            question = RecallQuestion(text=WORD, count=10)
            gather = Gather(_agent_of(node), question, {self._prefix: True}, 3 * SECOND_US)
            self._world.ask(node, gather)

    def _answer(self, holder: Node, reader: Node, ids: Sequence[bytes]) -> None:
        for id in ids:
            key = _identity_of(holder), _identity_of(reader), id
            self._answered[key] += 1
            text = f"answered a read of {id.hex()[:16]} before it was in the read log"
            self._expect(self._answered[key] <= self._durable[key], holder, text)

    def delivered(self, node: Node, sender: PeerId, payload: bytes) -> None:
        number = self._world.number_of(sender)
        if label_of_untrusted(payload) != Response.LABEL or number is None:
            return
        holder, envelopes = (
            self._world.nodes[number],
            Response.from_body_untrusted(payload).envelopes,
        )
        if envelopes and self._is_audited(holder):
            self._world.note("remote read recorded")
            self._answer(holder, node, [id_in_untrusted(each) for each in envelopes])

    def told(self, node: Node, news: ev.Effect) -> None:
        if isinstance(news, ev.Evaluate) and news.kind == RecallQuestion.LABEL:
            self._world.ask(node, evaluated(node.store, news))

    def committed(self, node: Node, writes: Sequence[Write]) -> None:
        for delta in (each.delta for each in writes if isinstance(each, PutDelta)):
            if delta.header.writer == _identity_of(node) and delta.id not in self._counted:
                self._counted.add(delta.id)
                self._durable.update(_keys_in(delta))

    def conclude(self) -> None:
        """Checks that each of the owner's nodes has a log entry for every answered read."""
        for node in (each for each in self._owners if each.is_up):
            store, stored = node.store, Counter[_Key]()
            for head in filter(is_read_log, store.heads(self._namespace)):
                for held in store.chain_slice(head.chain, 1, head.sequence):
                    stored.update(_keys_in(held.delta))
            missing = (self._answered - stored).total()
            self._expect(not missing, node, f"its read logs lack {missing} answered reads")

    def answered(self, node: Node, request: int, answer: Answer) -> None:
        """Does nothing: `Cluster` passes answers to their callbacks."""

    def failed(self, node: Node, event: ev.Event, error: Exception) -> None:
        """Does nothing: `Guarantees` reports exceptions."""


def _keys_in(delta: Delta) -> Iterator[_Key]:
    if delta.header.kind == Kind.READS and delta.body:
        for read in ReadsBody.from_body_untrusted(delta.body).reads:
            yield from ((delta.header.writer, read.node, id) for id in read.ids)


def _agent_of(node: Node) -> Inception:
    return Inception(node.identity.agents[0].record.inception)


def _identity_of(node: Node) -> bytes:
    return node.identity.record.record.inception
