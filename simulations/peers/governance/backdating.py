"""A modified node dates a forget to before the policy that would require its approval (P6)."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, replace
from typing import Final

from hive.memory.deltas.authoring import Draft, Pen, attach, compose
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Head, State, head_after
from hive.memory.deltas.receipt import Receipt, parse_receipt_untrusted, receipt_proofs
from hive.policy.watermarks import Watermark
from hive.protocol.commands import Answer, Authored
from hive.protocol.events import FrameReceived
from hive.protocol.messages import Deltas
from hive.trust.crypto.keys import SigningKey
from hive.wire import merkle
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import DeltaId, RecordId

from ..invariants.guarantees import Guarantees
from ..world.nodes import Node
from .cluster import Cluster
from .past import write
from .policies import enact

BACKDATING_SITUATIONS: Final = ("forget backdated", "backdated forget held")


def backdated_forget(
    target: DeltaId, like: Delta, head: Head | None, agent: SigningKey, node: SigningKey
) -> Delta:
    """A validly signed forget after `head`, with the signers, epochs and time of `like`."""
    header, receipt = like.header, parse_receipt_untrusted(like.receipt).receipt
    pen = Pen(**{each.name: getattr(header, each.name) for each in fields(Pen)})
    draft = Draft(Kind.FORGET, ForgetBody(bytes(32), (target,), "backdated"))
    unsigned = compose(pen, [draft], head, header.stamp, receipt.admitted_at_ms * MILLISECOND_US)
    (delta,) = attach(unsigned, agent.sign(unsigned.label, unsigned.subject))
    receipt = replace(receipt, count=1, root=merkle.root([delta.id]))
    signature = node.sign(Receipt.LABEL, Receipt.id_of(receipt.to_body()))
    return replace(delta, receipt=receipt_proofs(receipt, signature, [delta.id])[0].to_bytes())


class Backdating:
    """Carries out the attack, once the log has switched its formats.

    The last node writes a memory, and its organisation enacts an approval rule. When the rule is
    active, the node's keys sign a backdated forget.
    """

    def __init__(self, cluster: Cluster, guarantees: Guarantees) -> None:
        self._cluster, self._world, self._expect = cluster, cluster.world, guarantees.expect
        self._writer = self._world.nodes[-1]
        self._org = self._world.federation.orgs[self._writer.identity.org]
        self._owners = [each for each in self._world.nodes if each.identity.org == self._org.name]
        self._prefix = f"{self._org.name}/guarded"
        self._target: Delta | None = None
        self._forget: Delta | None = None
        self._watermark: Watermark | None = None
        self._has_written = False
        self._proposed_at_us = 0

    def actions(self, first_us: int, last_us: int) -> list[tuple[int, Callable[[], None]]]:
        """Schedules one step of the attack for each second, until the faults end."""
        return [(at_us, self.step) for at_us in range(first_us, last_us, SECOND_US)]

    def step(self) -> None:
        """Takes the next step that is possible now."""
        writer, now_us = self._writer, self._world.now_us
        if not writer.is_up or not self._cluster.log(writer).ledger.is_upgraded:
            return
        if not self._has_written:
            self._has_written = True
            self._cluster.ask(writer, write(writer, f"{self._prefix}/notes", "kept"), self._written)
        elif self._target is None:
            return
        elif watermark := self._watermark or next(
            filter(None, map(self._closed_watermark, self._owners)), None
        ):
            self._watermark = watermark
            self._attack(self._target)
        elif now_us - self._proposed_at_us > 6 * SECOND_US:
            self._proposed_at_us = now_us
            rule = f'approval = {{approvers = ["{self._org.name}"], actions = ["forget"]}}'
            enact(self._cluster, self._owners[0], f'namespace = "{self._prefix}"\n{rule}\n')

    def _written(self, answer: Answer) -> None:
        held = self._writer.store.delta(answer.ids[0]) if isinstance(answer, Authored) else None
        self._target, self._has_written = held.delta if held else None, held is not None

    def _closed_watermark(self, node: Node) -> Watermark | None:
        policies = self._cluster.peers[node.number].core.policies
        watermarks = (
            policies.watermarks.of(each.epoch) for each in policies.of(self._prefix).versions
        )
        return next((each for each in watermarks if each and each.closed_index), None)

    def _attack(self, target: Delta) -> None:
        """Delivers the forget to another of the owner's nodes, with or without the policy."""
        writer, core = self._writer, self._cluster.peers[self._writer.number].core
        if self._forget is None:
            receipt = parse_receipt_untrusted(target.receipt).receipt
            chains = map(
                core.trust.chain_of, map(RecordId, (target.header.leaf, receipt.node_record))
            )
            keys = [writer.custody.by_digest.get(each.key.digest) for each in chains if each]
            if len(keys) < 2 or keys[0] is None or keys[1] is None:
                return
            self._forget = backdated_forget(target.id, target, head_after(target), keys[0], keys[1])
        for node in self._owners:
            is_linked = node.is_up and writer.id in node.machine.core.connected
            if is_linked and not node.store.has(self._forget.id):
                self._world.note("forget backdated")
                frame = Deltas((self._forget.to_bytes(),)).to_body()
                self._world.handle(node, FrameReceived(writer.id, frame))
                return

    def conclude(self) -> None:
        """Checks that the target is live wherever the policy survived any reset of the log."""
        if self._target is None or self._forget is None:
            return
        for node in self._cluster.running:
            target, forget = map(node.store.delta, (self._target.id, self._forget.id))
            if target and forget and self._closed_watermark(node) == self._watermark:
                self._world.note("backdated forget held", forget.state is State.VOID)
                text = "a forget dated before a policy erased its target without approval"
                self._expect("P6", target.state is State.LIVE, node, text)
