"""The life cycle of a memory that has versions in several namespaces.

A namespace's holders cannot be changed for one memory, so a project that starts or stops sharing
*relocates* its memories: their current versions are reissued in its new namespace. The
versions in a namespace that it has left are also reissued privately. Nothing is erased.

`hive.memory.life_cycle` decides the state within each namespace, and `Relocated` joins the results:

- A memory has one identity, its first version. Every copy leads to it by an origin or by a hint.
- A version and its reissues have one *value*, which is dated by its first signature.
- A value that is replaced, forgotten or expired in one namespace is so in all.
- The newest remaining value is current. If several namespaces have it, the project's own counts.
- Only edits that were made in one namespace are concurrent. Otherwise the newer one wins.

A *withdrawal* is a forget that erases only the copies which a memory has left behind.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import Body, body_for, content_of
from hive.memory.deltas.delta import PARENT_COUNT_MAX, Delta, Header, Kind
from hive.memory.deltas.expiry import expires_at_ms, expiry_marker, replaced_by
from hive.memory.deltas.version_hints import FIRST_BYTES, Hints, hints_in, with_hints
from hive.memory.life_cycle import Life, Version
from hive.memory.moved import with_new_ends
from hive.memory.reissue import (
    ELSEWHERE,
    CurrentId,
    cited_parents,
    first_signed_ms,
    is_relocated,
    origin_parents,
    origins_in,
    reissue_draft,
)
from hive.wire.ids import DeltaId

WITHDRAWN: Final = "withdrawn from this namespace"
"""The start of a withdrawal's reason."""
MOVED_WITHOUT_LINK: Final = "the project moved"
"""The reason of a stored forget whose memory has an *unlinked copy*, under an unrelated id."""


class Placed(NamedTuple):
    namespace: str
    version: Version


class HistoryCopy(NamedTuple):
    """Earlier versions to reissue in a private namespace, each replacing the one before it.

    A copy of `last` ends the chain. If the namespace already has one, the life cycle treats the
    second as a duplicate, so the memory keeps its current version and id.
    """

    earlier: list[Version]
    last: Version
    base: Life | None
    """The first copy replaces its current version."""


class Relocated:
    """One memory at one time, given all its versions in each namespace."""

    def __init__(
        self,
        lives: Mapping[str, Life],
        preference: Callable[[str], int],
        forgotten: Container[bytes],
        expired: Container[bytes],
        unlinked_copies: Iterable[tuple[bytes, bytes]],
    ) -> None:
        """`forgotten` and `expired` are the versions whose end also applies to their copies.

        `unlinked_copies` are pairs with one value, although neither names the other as its origin.
        """
        self.lives = lives
        self._preference = preference
        self.versions = [
            Placed(namespace, version)
            for namespace, life in sorted(lives.items())
            for version in life.versions
            if not version.is_cut_off
        ]
        self._values = _values([version for _, version in self.versions], unlinked_copies)
        self._forgotten = {
            self._values[version.id]
            for _, version in self.versions
            if version.id in forgotten or version.text_id in forgotten
        }
        self._expired = {value for id, value in self._values.items() if id in expired}
        latest = self._latest()
        newest = max(latest, key=self._rank, default=None)
        self.has_expired = newest is not None and self._is_expired(newest.version)
        self.namespace = newest.namespace if newest and not self.has_expired else ""
        """Where the memory is read and updated; empty once it has ended."""
        self.heads = [
            version
            for version in (lives[self.namespace].heads if self.namespace else ())
            if Placed(self.namespace, version) in latest and not self._is_expired(version)
            if newest and self._are_from_one_namespace(version, newest.version)
        ]
        """The current version comes last, after any concurrent ones."""

    @property
    def is_withdrawn(self) -> bool:
        """Whether only withdrawals have erased it here, so that its author may still have it."""
        has_ended = self._forgotten or self.has_expired
        return not has_ended and all(version.is_forgotten for _, version in self.versions)

    def _rank(self, placed: Placed) -> tuple[_Value, int]:
        return self._values[placed.version.id], self._preference(placed.namespace)

    def _are_from_one_namespace(self, one: Version, other: Version) -> bool:
        return one is other or self._written_in(one) == self._written_in(other)

    def _written_in(self, version: Version) -> str:
        """The namespace in which a value was first written; empty if this node has only copies."""
        first_id = self._values[version.id].id
        originals = (placed for placed in self.versions if not placed.version.is_relocated)
        return next((name for name, original in originals if original.id == first_id), "")

    def _is_expired(self, version: Version) -> bool:
        return self._values[version.id] in self._expired

    def _latest(self) -> list[Placed]:
        """The readable or expired versions whose value is neither replaced nor forgotten."""
        unreplaced = [placed for placed in self.versions if not placed.version.replaced_hlc]
        standing = {(namespace, self._values[version.id]) for namespace, version in unreplaced}
        gone = self._forgotten | {
            self._values[version.id]
            for namespace, version in self.versions
            if (namespace, self._values[version.id]) not in standing
        }
        return [
            Placed(namespace, version)
            for namespace, version in unreplaced
            if self._values[version.id] not in gone
            if self.lives[namespace].is_readable(version) or self._is_expired(version)
        ]

    def copies_in(self, namespace: str, id: bytes) -> list[Version]:
        """The versions in a namespace that have the value of this one, also erased ones."""
        value = self._values.get(id)
        return [
            version
            for name, version in self.versions
            if name == namespace and self._values[version.id] == value
        ]

    def is_current(self, id: bytes) -> bool:
        """Whether a version in any namespace has a current value."""
        return any(self._values[head.id] == self._values.get(id) for head in self.heads)

    def missing_from(self, namespace: str) -> list[Version]:
        """What a relocation into a namespace must reissue. A withdrawn copy counts as missing."""
        life = self.lives.get(namespace)
        has_text = bool(life and life.current and not life.current.is_removal)
        return [
            head
            for head in self.heads
            if has_text or not head.is_removal
            if all(copy.is_forgotten for copy in self.copies_in(namespace, head.id))
        ]

    def earlier_only_in(self, namespaces: Container[str]) -> list[Version]:
        """The earlier values, oldest first, that a withdrawal from these namespaces would erase."""
        kept = {
            self._values[version.id]
            for namespace, version in self.versions
            if namespace not in namespaces and self.lives[namespace].is_readable(version)
        }
        kept.update(self._values[head.id] for head in self.heads)
        kept.update(self._values[version.id] for _, version in self.to_erase())
        earlier = (version for _, version in self.history() if not version.is_removal)
        return [version for version in earlier if self._values[version.id] not in kept]

    def history_to_copy(self, namespace: str, shared: Container[str]) -> HistoryCopy | None:
        """The earlier versions that a private namespace lacks, because only shared ones have them.

        They go before the current version if that has no private copy yet.
        """
        life = self.lives.get(namespace)
        earlier = [
            version
            for version in self.earlier_only_in(shared)
            if not self.copies_in(namespace, version.id)
        ]
        if missing := self.missing_from(namespace):
            return HistoryCopy(earlier, missing[-1], life) if earlier else None
        last = self.current_in(namespace)
        return HistoryCopy(earlier, last, None) if earlier and last else None

    def current_in(self, namespace: str) -> Version | None:
        """The version with which a namespace has the current value."""
        heads = self.lives[namespace].heads if namespace in self.lives else []
        return next((head for head in reversed(heads) if self.is_current(head.id)), None)

    def outdated_in(self, namespace: str) -> list[Version]:
        """The versions that nothing replaces in a namespace, although that has the current value.

        Two machines can relocate different values while they are apart. Readers who lack the other
        namespaces would then see both.
        """
        if (current := self.current_in(namespace)) is None:
            return []
        return [
            version
            for version in self.lives[namespace].unreplaced
            if (version.is_relocated or current.is_relocated) and not self.is_current(version.id)
        ]

    def first_version(self, hints: Iterable[bytes]) -> bytes:
        """An id prefix of the first version in any namespace, which this node may lack.

        `hints` are those of its copies: see `first_version_elsewhere`.
        """
        versions = [version for _, version in self.versions]
        known = {id[:FIRST_BYTES] for version in versions for id in (version.id, *version.origins)}
        if absent := sorted(set(hints) - known - {b""}):
            return absent[0]
        if not versions:
            return b""
        first = min(versions, key=lambda version: (version.signed_ms, version.hlc))
        id = first.origins[0] if first.is_relocated else first.first_hint or first.id
        return id[:FIRST_BYTES]

    def with_earlier_text(self, id: bytes) -> set[bytes]:
        """The ids and origins of the versions, in any namespace, whose text this one has changed.

        Copies are recognised by their date, because a withdrawn one may not be named as an origin.
        """
        versions = sorted((version for _, version in self.versions), key=lambda v: -v.signed_ms)
        signed_ms: dict[bytes, int] = {version.id: version.signed_ms for version in versions}
        text_ms = signed_ms.get(id, 0)
        for version in versions:
            if version.signed_ms == text_ms:
                text_ms = min(text_ms, signed_ms.get(version.text_id, text_ms))
        earlier = [version for version in versions if version.signed_ms < text_ms]
        for shown in (
            version for version in versions if version.id == id
        ):  # it may be no true copy
            same = b"", shown.text_digest
            earlier += [old for old in versions if old < shown and old.text_digest not in same]
        return {name for version in earlier for name in (version.id, *version.origins)}

    def left_behind(self) -> list[Placed]:
        """The versions that would pass for current if each namespace were read by itself."""
        return [
            Placed(namespace, head)
            for namespace, life in self.lives.items()
            for head in life.heads
            if head not in self.heads
        ]

    def best_left_behind(self, is_read: Callable[[str], bool]) -> str:
        """The namespace with the newest copy for a reader that lacks the current one; or empty."""
        readable = (placed for placed in self.left_behind() if is_read(placed.namespace))
        best = max(readable, key=self._rank, default=None)
        return best.namespace if best else ""

    def to_erase(self) -> list[Placed]:
        """The stored versions that an erasure in another namespace ends.

        A later text that the forget did not know is left to `life_cycle.late_edits`.
        """
        last_forgotten = {
            namespace: version.hlc
            for namespace, version in self.versions
            if self._values[version.id] in self._forgotten
        }
        return [
            Placed(namespace, version)
            for namespace, version in self.versions
            if self.lives[namespace].is_readable(version) and version not in self.heads
            if self.has_expired or version.hlc <= last_forgotten.get(namespace, 0)
        ]

    def history(self) -> list[Placed]:
        """One readable version for each value: oldest first, and the current one last."""
        readable = {id for life in self.lives.values() for id in life.history()}
        by_value = {
            self._values[placed.version.id]: placed
            for placed in sorted(self.versions, key=self._history_order)
            if placed.version.id in readable and not self._is_expired(placed.version)
        }
        ordered = [by_value[value] for value in sorted(by_value) if value not in self._forgotten]
        return sorted(ordered, key=lambda placed: placed.version in self.heads)

    def _history_order(self, placed: Placed) -> tuple[bool, bool]:
        return placed.namespace == self.namespace, placed.version in self.heads


class _Value(NamedTuple):
    """The first version that had a value. Values sort oldest first."""

    signed_ms: int
    hlc: int
    id: bytes


def _values(versions: list[Version], pairs: Iterable[tuple[bytes, bytes]]) -> dict[bytes, _Value]:
    """Groups versions that share an id or an origin, and the time of their first signature."""
    groups: dict[bytes, list[Version]] = {version.id: [version] for version in versions}
    first_named: dict[tuple[bytes, int], bytes] = {}
    links = [
        (first_named.setdefault((name, version.signed_ms), version.id), version.id)
        for version in versions
        for name in (version.id, *version.origins)
    ]
    for one, other in (*links, *pairs):
        if one in groups and other in groups and groups[one] is not groups[other]:
            joined = groups[one] + groups[other]
            groups.update((version.id, joined) for version in joined)
    return {
        id: min(_Value(version.signed_ms, version.hlc, version.id) for version in group)
        for id, group in groups.items()
    }


def first_version_elsewhere(header: Header, body: Body | None) -> bytes:
    """An id prefix of the first version of a memory that was reissued as a new one; or empty.

    Only the reissue of an update or of a withdrawn memory has it. It connects the two on a node
    that lacks the reissue's original.
    """
    is_first_copy = header.kind == Kind.MEMORY and is_relocated(header)
    return hints_in(body.salt).first if body and is_first_copy else b""


def relocation_draft(
    original: Delta,
    salt: bytes,
    destination: Life | None,
    new_id: CurrentId,
    *,
    keeps_text: bool,
    first: bytes,
) -> Draft:
    """The draft that reissues a delta in another namespace. Raises `MalformedFrame`.

    `destination` is what the memory already has there; the reissue replaces its current version.
    If it replaces none, its hint is `first`, the result of `Relocated.first_version`. The hint of
    the original would not do, because that names the first version in one namespace.
    """
    header = original.header
    draft = reissue_draft(original, new_id)
    # Holders would apply the withdrawal of an earlier copy to a reissue that names it.
    origins = [
        origin._replace(author=ELSEWHERE)
        for origin in origins_in(draft.parents)
        if not (destination and destination.get(origin.id))
    ]
    origins[0] = origins[0]._replace(signed_at_ms=first_signed_ms(header))
    named = origin_parents(origins)
    kind = draft.kind
    body = with_new_ends(replace(draft.body, salt=salt), new_id)
    replaced: list[DeltaId] = []
    if content := content_of(body):
        if destination and destination.current:
            replaced = [destination.current.id]
            hints = destination.hints_after(destination.current, keeps_text=keeps_text)
        elif destination and destination.versions and not destination.versions[0].is_relocated:
            hints = Hints(destination.versions[0].id[:FIRST_BYTES])
        else:
            is_named = origins[0].id[:FIRST_BYTES] == first
            hints = Hints(b"" if is_named else first or hints_in(draft.body.salt).first)
        salt = with_hints(salt, hints)
        kind = Kind.SUPERSEDE if replaced else Kind.MEMORY
        body = body_for(replace(content, supersedes=replaced[0] if replaced else None), salt)
        if at_ms := expires_at_ms(header):
            named = [expiry_marker(at_ms, len(replaced)), *named]
    cited = [new_id(DeltaId(id)) for id in cited_parents(header) if id not in replaced_by(header)]
    return Draft(kind, body, (*[*replaced, *cited][: PARENT_COUNT_MAX - len(named)], *named))
