"""Keeps restored and imported deltas out of the namespaces in which sharing has stopped."""

from __future__ import annotations

from hive.api.calls.call import Call
from hive.errors import MalformedFrame
from hive.memory.deltas.delta import parse_delta_untrusted
from hive.memory.deltas.log import Held
from hive.memory.reissue import is_copy_of
from hive.node.memories.admission import SharingStopped, require_open
from hive.node.projects.layouts import Layout
from hive.node.projects.planning import why_it_stays
from hive.node.projects.writer import RelocationWriter
from hive.wire.ids import DeltaId, Inception, RecordId


class PrivateHome:
    """Where a cut-off delta is restored instead, because its own namespace is no longer shared."""

    def __init__(self, call: Call, layout: Layout) -> None:
        self._call = call
        self._layout = layout

    def refusal(self, held: Held) -> str:
        """Why this kind of entry gets no private copy; empty if it does."""
        what = why_it_stays(self._call.node, self._layout, held)
        return f"sharing has stopped there, and {what} get no private copy" if what else ""

    async def restore(self, held: Held) -> DeltaId | None:
        """Writes the copy. Returns None if the entry ends another one that has no private copy."""
        call = self._call
        writer = RelocationWriter(call.node, call.node.relocator.finder(), call.agent.hex())
        if copy := await writer.restore(held, self._layout):
            call.stored += writer.reissued.values()
        return copy


def private_home(call: Call, namespace: str) -> PrivateHome | None:
    """None unless `require_open` would refuse a reissue in the namespace."""
    layout = call.node.relocator.closed_to(namespace)
    return PrivateHome(call, layout.private) if layout and layout.private else None


def private_copy_of(call: Call, id: DeltaId) -> Held | None:
    """The readable copy that `PrivateHome.restore` made of a cut-off delta."""
    copy = call.node.relocator.finder().copy_of_absent(id)
    return copy if copy and is_copy_of(copy.delta.header, id) and call.get(copy.delta.id) else None


def may_import(call: Call, untrusted: bytes) -> bool:
    """Whether `require_open` lets a delta from a file into its log. If not, the caller is warned.

    Nodes send on what they store, so importing the organisation's unsent delta is a write. That of
    a retired node is beyond its seal and enters no log.
    """
    node = call.node
    if not node.projects.current:
        return True
    try:
        delta = parse_delta_untrusted(untrusted)
    except MalformedFrame:
        return True  # ingress refuses and reports it
    writer = node.roster.find(Inception(delta.header.writer))
    is_own = node.trust.org_of(RecordId(delta.header.leaf)) == node.own.org
    if not is_own or (writer and writer.is_removed) or node.store.has(delta.id):
        return True
    try:
        require_open(node, delta.header.namespace, [delta.header.kind])
    except SharingStopped as error:
        name = writer.member.name if writer else "another node"
        warning = (
            f"the unsent writes of {name} were left out, because {error}. If that node is lost, "
            "`hive retire NAME --from SOURCE` copies them privately. Otherwise, keep the source "
            "and repeat this once the project is shared there again"
        )
        if warning not in call.warnings:
            call.warnings.append(warning)
        return False
    return True
