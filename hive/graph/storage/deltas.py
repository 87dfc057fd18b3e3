"""The deltas behind an index: a node's store, or those that other nodes sent for one query."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import lru_cache, partial
from typing import Final, Protocol

from hive.errors import MalformedFrame
from hive.memory.deltas.authority import org_in
from hive.memory.deltas.bodies import Body, ForgetBody, LinkBodyV2, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Kind, commitment_of
from hive.memory.deltas.log import Held, State
from hive.memory.moved import FORGOTTEN_BEFORE_MOVE
from hive.memory.reissue import drop_target
from hive.protocol.ports import StoreReader, binding_forgets
from hive.wire.ids import DeltaId
from hive.wire.schema import label_of_untrusted, version_of_untrusted

PREFIX_BYTES: Final = 8


class Deltas(Protocol):
    """Safe to call from the index's worker thread."""

    def delta(self, id: DeltaId) -> Held | None: ...

    def ids_with_prefix(self, prefix: bytes, count_max: int) -> Sequence[DeltaId]: ...

    def org(self, delta: Delta) -> str:
        """Its author's organisation in hex; "" if unknown."""

    def forgets(self, id: bytes, held: Held | None) -> list[Held]:
        """The forget deltas that erased it."""

    def cut_off_state(self, delta: Delta) -> State:
        """Of a cut-off delta: forgotten, void if its organisation dropped it, or else live."""


class StoredDeltas:
    """A delta that a revocation or fork cut off appears as void and without its body."""

    def __init__(
        self, store: StoreReader, as_shown: Callable[[Held], Held] = lambda held: held
    ) -> None:
        """`as_shown` is that of `HiddenDeltas`, for readers whose results are not stored."""
        self._store = store
        self._as_shown = as_shown
        self._org_of = lru_cache(maxsize=1_024)(partial(org_in, store.record))

    def delta(self, id: DeltaId, *, with_proof: bool = True) -> Held | None:
        held = self._store.delta(id) if with_proof else self._store.delta_to_show(id)
        if held is None and (kept := self._store.cut_off(id)):
            return Held(0, replace(kept.delta, body=b""), State.VOID)
        return held and self._as_shown(held)

    def ids_with_prefix(self, prefix: bytes, count_max: int) -> Sequence[DeltaId]:
        return self._store.ids_with_prefix(prefix, count_max)

    def restored(self, id: DeltaId) -> Held | None:
        """The copy of a cut-off delta, if its own organisation restored it."""
        if (kept := self._store.cut_off(id)) is None:
            return None
        place = kept.delta.header.namespace, self.org(kept.delta)
        reissues = filter(None, map(self.delta, self._store.reissues_of(id)))
        return next(
            (x for x in reissues if (x.delta.header.namespace, self.org(x.delta)) == place), None
        )

    def org(self, delta: Delta) -> str:
        return (self._org_of(delta.header.leaf) or b"").hex()

    def forgets(self, id: bytes, held: Held | None) -> list[Held]:
        if held is None:
            named = (
                self._store.delta(each.forgetting) for each in self._store.forgets_of(DeltaId(id))
            )
            return [each for each in named if each and is_from_move(each.delta)]
        if held.state is not State.FORGOTTEN:
            return []
        binding = binding_forgets(self._store, held.delta)
        return list(filter(None, (self._store.delta(each.forgetting) for each in binding)))

    def cut_off_state(self, delta: Delta) -> State:
        if binding_forgets(self._store, delta):
            return State.FORGOTTEN
        drops = binding_forgets(self._store, replace(delta, id=drop_target(delta.id)))
        return State.VOID if drops else State.LIVE


class FetchedDeltas:
    """No holder sends a forgotten delta, so a forget counts if its target was not sent."""

    def __init__(self, local: Deltas | None = None) -> None:
        self._local = local
        self._held: dict[bytes, Held] = {}
        self._orgs: dict[bytes, str] = {}
        self._by_prefix: dict[bytes, list[DeltaId]] = defaultdict(list)
        self._forgets: dict[bytes, list[Held]] = defaultdict(list)

    def __len__(self) -> int:
        return len(self._held)

    def __contains__(self, id: bytes) -> bool:
        return id in self._held

    def add(self, held: Held, org: str) -> None:
        id = held.delta.id
        self._held[id], self._orgs[id] = held, org
        self._by_prefix[id[:PREFIX_BYTES]].append(id)
        if held.delta.header.kind == Kind.FORGET:
            body = intact_body(held.delta)
            for target in body.targets if isinstance(body, ForgetBody) else ():
                self._forgets[target].append(held)

    def delta(self, id: DeltaId) -> Held | None:
        return self._held.get(id) or (self._local.delta(id) if self._local else None)

    def ids_with_prefix(self, prefix: bytes, count_max: int) -> Sequence[DeltaId]:
        found = self._by_prefix.get(prefix[:PREFIX_BYTES], ())
        return sorted(id for id in found if id.startswith(prefix))[:count_max]

    def org(self, delta: Delta) -> str:
        return self._orgs.get(delta.id) or (self._local.org(delta) if self._local else "")

    def forgets(self, id: bytes, held: Held | None) -> list[Held]:
        if held is None:
            return self._forgets.get(id) or (self._local.forgets(id, None) if self._local else [])
        return self._local.forgets(id, held) if self._local else []

    def cut_off_state(self, delta: Delta) -> State:
        return self._local.cut_off_state(delta) if self._local else State.VOID


def is_from_move(forget: Delta) -> bool:
    """Whether a forget names entries of a former federation, whose authors cannot be checked."""
    return getattr(intact_body(forget), "reason", "") == FORGOTTEN_BEFORE_MOVE


def is_intact(delta: Delta) -> bool:
    return commitment_of(delta.body) == delta.header.commitment and delta.is_its_own


def is_later_link(delta: Delta) -> bool:
    """Whether it is a link whose body has a version that only a later release reads."""
    if delta.header.kind != Kind.LINK or not is_intact(delta):
        return False
    try:
        is_link = label_of_untrusted(delta.body) == LinkBodyV2.LABEL
        return is_link and version_of_untrusted(delta.body) > LinkBodyV2.VERSION
    except MalformedFrame:
        return False


def intact_body(delta: Delta) -> Body | None:
    """Ingress only hashes bodies, so any bytes may come here. Invalid ones say nothing."""
    if not is_intact(delta):
        return None
    try:
        return parse_body_untrusted(delta.header.kind, delta.body)
    except MalformedFrame:
        return None
