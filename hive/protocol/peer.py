"""The peer: routes each event to the components that handle it.

`handle(event, now)` is the only entry point. A frame, datagram or command goes to the component
that declares it, once `Metering` has charged its sender. A signature, a verdict or a commit goes to
the component that asked for it, and a tick to those whose timers are due. Link changes and failed
commits go to every component that overrides the hook. `component` defines the interface, and
`assembly` builds the components.

Effects are ordered store, send, reply. The writes of one event are merged into one `Store`, and the
driver drops the effects that follow a store that failed. Only a relay sends first, because the
writer has committed its delta already.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache
from typing import Final, TypeAlias, assert_never

from hive.errors import MalformedFrame
from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.assembly import Assembly
from hive.protocol.component import REQUEST_DATAGRAM, Component, Cost
from hive.protocol.config import PeerConfig, PeerPorts
from hive.protocol.core import Effects, OwnNode, TokenOwner
from hive.protocol.datagram_frames import needs_stream
from hive.protocol.ingress.checks import STEPS
from hive.protocol.ingress.verdicts import Step
from hive.protocol.machine import SignatureMade, Ticked, Token, Verified
from hive.protocol.peer_records import SignedRecord
from hive.protocol.refusals import Refusal
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import FederationId, PeerId
from hive.wire.schema import Record, label_of_untrusted

UPKEEP_US: Final = SECOND_US // 2
"""The least time between two rounds of upkeep, in which the components with `has_upkeep` are ticked
and all deadlines are read again. A round needs no timer, because membership causes frequent ticks.
A tick for which no timer is due also starts one, so a driver can ask for it at any time."""
_BROADCAST_HOOKS: Final = (
    "deadline",
    "ticked",
    "connected",
    "disconnected",
    "changed",
    "store_failed",
    "after_event",
)
_RAW_FRAME: Final[Cost] = (1, 1)
_SharedEvent: TypeAlias = (
    ev.StoreFailed
    | ev.StreamOpened
    | ev.StreamClosed
    | ev.StreamMissed
    | ev.Reached
    | ev.Greeted
    | ev.Unreachable
)


class Peer(Assembly):
    """A node's protocol state machine, without I/O. Both the node and the simulator drive it."""

    def __init__(
        self,
        config: PeerConfig,
        federation: FederationId,
        own: OwnNode,
        own_record: SignedRecord,
        ports: PeerPorts,
        *,
        seed: bytes,
        steps: tuple[Step, ...] = STEPS,
    ) -> None:
        super().__init__(config, federation, own, own_record, ports, seed=seed, steps=steps)
        self._by_label: dict[str, tuple[Component, type[Record]]] = {}
        self._by_kind: dict[int, Component] = {}
        self._by_type: dict[type, Component] = {}
        self._by_hook: dict[str, list[Component]] = {hook: [] for hook in _BROADCAST_HOOKS}
        self._store_watchers: list[Component] = []
        self._upkeep_at_us = 0
        self._shared_version: tuple[int, ...] = ()
        for component in self.components:
            self._add_routes(component)

    def add(self, component: Component) -> None:
        """Adds a component that `Assembly` does not build. Call it before `recover`."""
        self._add_routes(component)
        self.components.append(component)

    def _add_routes(self, component: Component) -> None:
        _claim(self._by_label, ((x.LABEL, (component, x)) for x in component.frames))
        _claim(self._by_kind, ((kind, component) for kind in component.datagrams))
        _claim(self._by_type, ((x, component) for x in component.commands + component.events))
        cls: type = type(component)
        for hook in _overridden_hooks(cls):
            self._by_hook[hook].append(component)
        if component.takes_other_frames:
            self._raw_reader = component
        if component.sees_all_stores:
            self._store_watchers.append(component)
        if "deadline" in _overridden_hooks(cls):
            self.core.timers.add(component)

    def recover(self, now: Now, *, is_restored: bool = False) -> None:
        """Rebuilds the state from the store. `is_restored` says that it came from a backup."""
        self.core.is_restored = is_restored
        self.core.access.rules.load(self.core.reader)
        for component in self.components:
            component.load(now)
        for component in self.components:
            component.recover(now)
        self.core.timers.reschedule_all()

    @property
    def deadline(self) -> MonotonicUs | None:
        """The earliest deadline of any component."""
        self._notice_shared_changes()
        return self.core.timers.earliest()

    @property
    def unstored_version(self) -> tuple[int, ...]:
        """Changes with the contacts, the links and the withheld writes, which no commit reports."""
        withheld = self.healing.replay.withheld
        return self.handshakes.change_count, len(self.core.connected), len(withheld)

    def _notice_shared_changes(self) -> None:
        """Reschedules all timers if state has changed that many of the deadlines depend on."""
        core = self.core
        version = (
            core.trust.version,
            core.quarantine.version,
            core.policies.revision,
            core.timeout_clock.stretch,
            self.handshakes.change_count,
            self.hierarchy.change_count,
            self.watermark_check.held_count,
            len(self.watermark_check.wanted),
        )
        if version != self._shared_version:
            self._shared_version = version
            core.timers.reschedule_all()

    def handle(self, event: ev.Event, now: Now) -> Effects:
        """Takes one event and returns the effects, in the order in which they must happen."""
        self.core.now = now
        effects = [*self._route(event, now)]
        for component in self._by_hook["after_event"]:
            effects += component.after_event(now)
        if effects:
            effects = self.write_queue.merge_stores(effects)
        return effects + self.metering.close_shunned()

    def _route(self, event: ev.Event, now: Now) -> Effects:
        match event:
            case ev.FrameReceived():
                return self._frame(event.sender, event.untrusted_payload, now)
            case Verified():
                self.metering.refund_deposit(event)
                owner, token = self._resolve(event.token)
                return owner.verified(token, event.verdicts, now) if owner else []
            case ev.Stored():
                return self._stored(event.token, now)
            case SignatureMade():
                owner, token = self._resolve(event.token)
                return owner.signed(token, event.signature, now) if owner else []
            case ev.Asked(request, command):
                component = self._owner_of(command)
                self.core.timers.reschedule(component)
                return component.asked(request, command, now)
            case Ticked():
                return self._ticked(now)
            case ev.DatagramOpened():
                return self._datagram(event, now)
            case _:
                self.core.timers.reschedule_all()
                return self._route_shared(event, now)

    def _route_shared(self, event: _SharedEvent, now: Now) -> Effects:
        """Routes the events that concern several components: about contacts, links or the disk."""
        match event:
            case ev.StoreFailed():
                return self._store_failed(event, now)
            case ev.StreamOpened(peer):
                if self.metering.is_shunned(peer, now):
                    return [ev.CloseStream(peer)]
                return self._connected(peer, now, is_new_link=True)
            case ev.StreamClosed(peer):
                hooked = self._by_hook["disconnected"]
                return [x for each in hooked for x in each.disconnected(peer, now)]
            case ev.Reached(peer):
                effects = self._owner_of(event).notified(event, now)
                if peer in self.core.connected:  # a link can open before the version is agreed
                    effects += self._connected(peer, now, is_new_link=False)
                return effects
            case ev.Greeted() | ev.Unreachable() | ev.StreamMissed():
                return self._owner_of(event).notified(event, now)
            case _:
                assert_never(event)

    def _resolve(self, outer: Token) -> tuple[TokenOwner | None, Token]:
        owner, token = self.core.tokens.resolve(outer)
        if isinstance(owner, Component):
            self.core.timers.reschedule(owner)
        return owner, token

    def _ticked(self, now: Now) -> Effects:
        timers, now_us = self.core.timers, now.monotonic_us
        deadline = self.deadline
        is_upkeep = now_us >= self._upkeep_at_us or deadline is None or deadline > now_us
        if is_upkeep:
            self._upkeep_at_us = now_us + UPKEEP_US
            timers.reschedule_all()
        due = timers.due(now_us)
        effects: Effects = []
        for component in self._by_hook["ticked"]:
            if component in due or (is_upkeep and component.has_upkeep):
                timers.reschedule(component)
                effects += component.ticked(now)
        return effects + self.write_queue.flush_retries()

    def _owner_of(self, subject: object) -> Component:
        for cls in type(subject).__mro__:
            if cls in self._by_type:
                return self._by_type[cls]
        raise TypeError(f"no component declares {type(subject).__name__}")

    def _connected(self, peer: PeerId, now: Now, *, is_new_link: bool) -> Effects:
        effects: Effects = []
        speaks = self.core.contacts.speaks
        for component in self._by_hook["connected"]:
            is_early = component.connects_before_greeting
            if is_new_link if is_early else speaks(peer, component.version):
                effects += component.connected(peer, now)
        return effects

    def _datagram(self, event: ev.DatagramOpened, now: Now) -> Effects:
        sender, kind, untrusted = event.sender, event.kind, event.untrusted_payload
        is_linked, is_misplaced = sender in self.core.connected, needs_stream(kind, untrusted)
        if kind == ev.SMALL_TALK and is_linked and not is_misplaced:
            return self._frame(sender, untrusted, now, by_datagram=True)
        if kind == ev.DISSEMINATION:
            route = self._by_label.get(label_of_untrusted(untrusted))
            if route is not None and route[1] in route[0].linkless_frames:
                return self._frame(sender, untrusted, now)
        metering, component = self.metering, self._by_kind.get(kind)
        cost = component.datagram_cost(event) if component else REQUEST_DATAGRAM
        if cost and (refused := metering.charge(sender, len(untrusted), cost, "datagrams", now)):
            return refused
        if kind == ev.SMALL_TALK and not is_linked:
            return [ev.RefusedNews(Refusal(refusals.NO_SESSION), sender, b"")]
        if is_misplaced:
            return metering.malformed(sender, "a frame that needs a stream", now)
        effects: Effects = []
        if component:
            self.core.timers.reschedule(component)
            effects = component.datagram(event, now)
        if cost:
            metering.charge_replies(sender, effects, now)
        return metering.take_deposits(sender, effects, now, is_spared=cost is None)

    def _frame(
        self, sender: PeerId, untrusted: bytes, now: Now, *, by_datagram: bool = False
    ) -> Effects:
        metering, label = self.metering, label_of_untrusted(untrusted)
        if label not in self._by_label:
            if refused := metering.charge(sender, len(untrusted), _RAW_FRAME, "asks", now):
                return refused
            self.core.timers.reschedule(self._raw_reader)
            effects = self._raw_reader.received_raw(untrusted, sender, now, by_datagram=by_datagram)
            return metering.charge_replies(sender, effects, now)
        component, cls = self._by_label[label]
        try:
            message = cls.from_body_untrusted(untrusted)
        except MalformedFrame:
            return metering.malformed(sender, label, now)
        cost = component.cost(message)
        if cost and (refused := metering.charge(sender, len(untrusted), cost, label, now)):
            return refused
        self.core.timers.reschedule(component)
        received = component.received_by_datagram if by_datagram else component.received
        effects = received(message, sender, now)
        if cls in component.unbilled_frames:
            return effects
        return metering.charge_replies(sender, effects, now)

    def _stored(self, merged: Token, now: Now) -> Effects:
        effects: Effects = []
        for token, changes in self.write_queue.settled(merged):
            for component in self._by_hook["changed"]:
                for namespace, stamp in changes:
                    effects += component.changed(namespace, stamp, now)
            for component in self._store_watchers:
                effects += component.stored(token, now)
            if (owner := self.core.tokens.resolve_store(token)) is not None:
                owner.reschedule()
                effects += owner.stored(token, now)
        return [*effects, *self.write_queue.after_commit()]

    def _store_failed(self, event: ev.StoreFailed, now: Now) -> Effects:
        reason = refusals.STORE_FULL if event.is_full else refusals.STORE_FAILED
        refusal = Refusal(reason, event.detail)
        effects: Effects = []
        for token in self.write_queue.failed(event.token):
            self.core.tokens.resolve_store(token)
            for component in self._by_hook["store_failed"]:
                effects += component.store_failed(token, refusal, now)
        return [*effects, ev.RefusedNews(refusal, None, b"")]


def _claim[Key, Value](routes: dict[Key, Value], claims: Iterable[tuple[Key, Value]]) -> None:
    for key, value in claims:
        assert key not in routes, f"two components declare {key}"
        routes[key] = value


@cache
def _overridden_hooks(cls: type) -> tuple[str, ...]:
    return tuple(x for x in _BROADCAST_HOOKS if getattr(cls, x) is not getattr(Component, x))
