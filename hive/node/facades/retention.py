"""Gives reads the bodies of stored deltas, unless those have expired or are hidden.

It is the first half of the read gate; `hive.api.read_gate` checks the finished answer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from hive.memory.deltas.bodies import Body, Content
from hive.memory.deltas.delta import Header
from hive.memory.deltas.expiry import has_expired
from hive.memory.deltas.log import Held, State
from hive.memory.stored_text import TextSource, stored_fields
from hive.node import clocks
from hive.node.presentation import views
from hive.protocol.erasure.deadlines import may_expire
from hive.protocol.peer import Peer
from hive.protocol.recall import is_recallable
from hive.trust.verification.chain import Chain
from hive.wire.clock import Now
from hive.wire.ids import DeltaId


def _without_body(held: Held) -> Held:
    return replace(held, delta=replace(held.delta, body=b""))


class Retention:
    def __init__(self, peer: Peer) -> None:
        self._core, self._expiry = peer.core, peer.write_queue.expiry

    def has_ended(self, header: Header) -> bool:
        """True if the delta's own expiry or its namespace's retention period has passed."""
        return self._expiry.is_hidden(header, clocks.read())

    def has_ended_with_later_version(self, id: DeltaId) -> bool:
        """True if a later version's expiry ended this one, as of the last read of the graph."""
        return self._core.hidden.has_expired(id, clocks.read())

    def may_erase(self, header: Header) -> bool:
        """Like `has_ended`, but by the confirmed time. Use it for what cannot be undone."""
        return self._expiry.has_ended(header) or has_expired(header, self.confirmed_ms())

    def confirmed_ms(self) -> int:
        """The wall clock, less any jump ahead that is not confirmed yet."""
        return self._core.clock.confirmed_ms(clocks.read())

    def clock_jump(self) -> tuple[int, int]:
        """The clock's unconfirmed jump, and the running time that would confirm it, both in ms."""
        clock, now = self._core.clock, clocks.read()
        return clock.jump_us(now) // 1_000, clock.remaining_us(now) // 1_000

    def recall_check(self, namespaces: frozenset[str]) -> Callable[[Held], bool]:
        """The test of whether a recall in these namespaces may return a delta now."""
        self._expiry.set_time(clocks.read())
        return lambda held: is_recallable(self._core, self._expiry, held, namespaces)

    def as_of_now(self, held: Held, now: Now | None = None) -> Held:
        """Returns `held` itself, or a copy without the body if it has expired or is hidden."""
        now = now or clocks.read()
        hidden = self._core.hidden
        if hidden.earlier_versions_ms and hidden.has_expired(held.delta.id, now):
            held = _without_body(held)
        held = hidden.as_read(held, self._core.trust.org_of)
        is_over = held.delta.body and self._expiry.is_hidden(held.delta.header, now)
        return _without_body(held) if is_over else held

    def batch_as_of_now(self, deltas: Sequence[Held]) -> list[Held]:
        """`as_of_now` for each delta, at one instant.

        Whether anything is hidden, and whether a namespace has a retention period, is asked once.
        In the usual case only a delta's own expiry is left, and that is one of its parents.
        """
        now = clocks.read()
        names = {held.delta.header.namespace for held in deltas}
        if self._core.hidden.may_hide_any:
            restricted = names
        else:
            restricted = {name for name in names if self._expiry.expired_up_to_ms(name, now)}
        return [
            self.as_of_now(held, now)
            if held.delta.header.parents or held.delta.header.namespace in restricted
            else held
            for held in deltas
        ]

    def body(self, held: Held) -> Body | None:
        """The decoded body, if it may be shown and is intact. Its strings are `StoredText`."""
        body = views.body_of(self.as_of_now(held).delta)
        return body and stored_fields(body, TextSource.of(held.delta))

    def content(self, held: Held) -> Content | None:
        """Like `body`, for a version of a memory."""
        content = views.content_in(self.as_of_now(held).delta)
        return content and stored_fields(content, TextSource.of(held.delta))

    def as_shown(self, held: Held) -> Held:
        """Like `as_of_now`, for the reads that also report expired bodies."""
        return self._core.hidden.as_read(held, self._core.trust.org_of)

    def is_hidden(self, id: bytes) -> bool:
        """Whether reads must leave a delta out, because it is forgotten or may be."""
        core = self._core
        held = core.reader.delta_to_show(DeltaId(id)) if core.hidden.withheld else None
        is_withheld = held and core.hidden.is_withheld(held.delta.header, core.trust.org_of)
        return is_withheld or self.has_early_forget(id)

    def has_early_forget(self, id: bytes) -> bool:
        return id in self._core.hidden

    def is_forgotten(self, id: DeltaId) -> bool:
        """Whether a delta is hidden, or is stored as forgotten or void."""
        if self.is_hidden(id):
            return True
        if held := self._core.reader.delta(id):
            return held.state is not State.LIVE
        kept = self._core.reader.cut_off(id)
        return kept is not None and not kept.delta.body

    def hidden_mark(self) -> object:
        """A cheap value that differs from an earlier one if `hidden_ids` has changed."""
        return self._core.hidden.version, self._core.hidden.edits

    def hidden_ids(self) -> frozenset[bytes]:
        """The stored deltas that early forgets hide; see `HiddenDeltas`."""
        return self._core.hidden.targets | self._core.hidden.edits

    def expired_up_to_ms(self, namespace: str) -> int:
        """The newest write time in a namespace that is past the retention period; 0 if none."""
        return self._expiry.expired_up_to_ms(namespace, clocks.read())

    def with_cutoffs(self, namespaces: Iterable[str]) -> tuple[tuple[str, int], ...]:
        """Each namespace with its `expired_up_to_ms`, at one instant."""
        now = clocks.read()
        return tuple([(name, self._expiry.expired_up_to_ms(name, now)) for name in namespaces])

    def cutoffs_ms(self, namespaces: Iterable[str]) -> dict[str, int]:
        """`with_cutoffs` for the namespaces that have a retention period."""
        return {name: at_ms for name, at_ms in self.with_cutoffs(namespaces) if at_ms}

    def may_expire(self, agent: Chain, earlier: Header, now_ms: int) -> bool:
        """True if the agent may forget `earlier`, a version that its update erases on expiry."""
        return may_expire(self._core, agent, self._core.own.region, now_ms, earlier)
