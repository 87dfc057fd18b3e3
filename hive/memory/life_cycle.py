"""Decides the state of a memory, as a pure function of its deltas and the time.

The rules are in the table "Life cycle" of docs/reference/memories.md. There are three steps:

1. `version_of` reads one delta.
2. `resolve` relates the versions of a *family*, which is a set of versions that updates connect. It
   finds which are replaced and which share a text. The result depends neither on the order of its
   input nor on the time, so an index can store it.
3. `Life` applies the time and the key, which can join several families to one memory.

A write in the outbox is a *provisional* version. `with_provisional` adds those to a `Life`, by the
rule that also decides whether they can be sent.

Replacement is read from headers, which outlive their bodies. That is why erasing a version never
makes an earlier one current again.

A forget names the versions that its node knew. An edit that keeps a forgotten text is forgotten by
`resolve`. Any other concurrent update is among the `late_edits`, which need a second forget.

In a coordinated namespace an orderer decides which write wins (`hive.node.coordination`). Between
steps 2 and 3, `without_uncommitted` takes back the effects of the versions that it did not commit.
A committed version whose key it has since replaced or removed is *displaced*. That is still its
organisation's latest version, so its id finds it, but it is superseded and no listing shows it.

A forget that is not in its log on this node yet only *hides* its target. `with_hidden` and
`without_hidden` treat that version as forgotten in one answer, and no index stores the result.

Only one organisation's deltas in one namespace may be given together
(`hive.memory.deltas.authority`). `hive.memory.relocation` joins the results of several namespaces.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from dataclasses import replace
from enum import IntEnum
from functools import lru_cache
from operator import attrgetter
from typing import Final, NamedTuple

from hive.memory.deltas.bodies import Body, content_of
from hive.memory.deltas.delta import Delta, Header, Kind
from hive.memory.deltas.expiry import expires_at_ms, replaced_by
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.version_hints import FIRST_BYTES, NO_HINTS, TEXT_BYTES, Hints, hints_in
from hive.memory.queries.filters import RecallFilter
from hive.memory.reissue import cited_parents, first_signed_ms, is_relocated, origins_of
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, digest

VERSION_KINDS: Final = (Kind.MEMORY, Kind.SUPERSEDE)
UNCOMMITTED: Final = -1
"""The `replaced_hlc` of a version that was never current."""
_PRECEDENCE: Final = attrgetter("precedence")


class BodyState(IntEnum):
    STORED = 0
    ABSENT = 1
    """The body has expired, has not arrived or is damaged."""
    FORGOTTEN = 2


class Version(NamedTuple):
    """One version of a memory. Versions sort oldest first, in the same order on every node."""

    hlc: int
    id: DeltaId
    replaces: tuple[bytes, ...] = ()
    """The version that it was built on, then any others that expire with it."""
    origins: tuple[bytes, ...] = ()
    """The cut-off deltas that this version reissues."""
    body: int = BodyState.STORED
    is_cut_off: bool = False
    blinded_id: bytes = b""
    author: bytes = b""
    signed_ms: int = 0
    expires_at_ms: int = 0
    has_sources: bool = False
    """True if it has parents other than the versions that it replaces."""
    is_relocated: bool = False
    """It was reissued from another namespace."""

    # From the body.
    key_digest: bytes = b""
    text_digest: bytes = b""
    created_at_ms: int = 0
    is_removal: bool = False
    first_hint: bytes = b""
    text_hint: bytes = b""

    # Set by `resolve`.
    replaced_hlc: int = 0
    """When it was first replaced; 0 if it was not."""
    has_stored_successor: bool = False
    """A later version that has its body was built directly on it."""
    is_named: bool = False
    """True if a version that is not cut off lists this one as replaced."""
    follows_gap: bool = False
    text_id: bytes = b""
    """The version that introduced its text."""
    text_hlc: int = 0
    is_forgotten: bool = False
    """A forget names it, or a version that it took its text from."""

    @property
    def has_body(self) -> bool:
        return self.body == BodyState.STORED

    @property
    def precedence(self) -> tuple[int, int, bytes]:
        """Orders concurrent versions. A relocation does not make a value any newer."""
        return self.signed_ms if self.is_relocated else hlc_wall_ms(self.hlc), self.hlc, self.id

    @property
    def family_names(self) -> list[bytes]:
        """The id prefixes that link it to other versions. Sharing one puts two in a family."""
        ids = self.id, *self.replaces, *self.origins, self.first_hint
        return list(dict.fromkeys(id[:FIRST_BYTES] for id in ids if id))

    def without_body(self) -> Version:
        """What `version_of` gives once an expiry has removed the body."""
        return self._replace(
            body=BodyState.ABSENT,
            key_digest=b"",
            text_digest=b"",
            created_at_ms=0,
            is_removal=False,
            first_hint=b"",
            text_hint=b"",
        ).unresolved()

    def unresolved(self) -> Version:
        """This version with the fields that `resolve` sets reset to their initial values."""
        return self._replace(
            replaced_hlc=0,
            has_stored_successor=False,
            is_named=False,
            follows_gap=False,
            text_id=self.id,
            text_hlc=self.hlc,
            is_forgotten=self.body == BodyState.FORGOTTEN,
        )


class Invalidation(NamedTuple):
    """An end to the validity of `target`. If several apply, the one that sorts first wins."""

    until_ms: int
    hlc: int
    id: bytes
    target: bytes
    is_reissue: bool = False

    def is_in_force(self, now_ms: int) -> bool:
        """An immediate invalidation holds even if its author's clock is ahead."""
        return self.until_ms <= max(now_ms, hlc_wall_ms(self.hlc))


def key_digest(namespace: str, org: str, key: str) -> bytes:
    """The digest of a memory's key within a namespace and organisation. `org` is in hex."""
    return digest("hive/key", f"{namespace} {org} {key}".encode())[:16]


def text_digest(text: str) -> bytes:
    return digest("hive/text", text.encode())[:16]


def version_of(
    delta: Delta, body: Body | None, org: str = "", *, is_forgotten: bool = False
) -> Version:
    """Reads a memory or an update. `body` is its decoded body, if it has an intact one."""
    header, content = delta.header, content_of(body)
    replaces = replaced_by(header)
    if content and content.supersedes:
        replaces = content.supersedes, *replaces[1:]
    version = Version(
        header.hlc,
        delta.id,
        replaces,
        tuple(each.id for each in origins_of(header)),
        BodyState.FORGOTTEN if is_forgotten else BodyState.ABSENT,
        blinded_id=delta.blinded_id,
        author=header.author,
        signed_ms=first_signed_ms(header),
        expires_at_ms=min(expires_at_ms(header), 2**63 - 1),
        has_sources=any(id not in replaces for id in cited_parents(header)),
        is_relocated=is_relocated(header),
    )
    if body and content:
        key, hints = content.key, hints_in(body.salt) if replaces else NO_HINTS
        version = version._replace(
            body=BodyState.STORED,
            key_digest=b"" if key is None else key_digest(header.namespace, org, key),
            text_digest=text_digest(content.text),
            created_at_ms=min(content.created_at_ms, 2**63 - 1),
            is_removal=content.is_removal,
            first_hint=hints.first,
            text_hint=hints.text,
        )
    return version.unresolved()


def only_version(held: Held) -> Version | None:
    """The `Version` of a memory with no key or updates, built without decoding its body."""
    id, header, is_forgotten = held.delta.id, held.delta.header, held.state is State.FORGOTTEN
    if header.kind != Kind.MEMORY or held.state is State.VOID:
        return None
    return Version(
        header.hlc,
        id,
        body=BodyState.STORED if held.delta.body else BodyState.ABSENT,
        signed_ms=hlc_wall_ms(header.hlc),
        expires_at_ms=expires_at_ms(header),
        text_id=id,
        text_hlc=header.hlc,
        is_forgotten=is_forgotten,
    )


def resolve(family: Iterable[Version]) -> list[Version]:
    """Relates all versions of a family, and returns them oldest first."""
    versions = {each.id: each.unresolved() for each in sorted(family)}
    in_logs: dict[bytes, list[DeltaId]] = {}
    for each in versions.values():
        for name in () if each.is_cut_off else (each.id, *each.origins):
            in_logs.setdefault(name, []).append(each.id)
    _mark_replaced(versions, in_logs)
    _mark_duplicates(versions, in_logs)
    _share_texts(versions, _text_parents(versions, in_logs))
    return list(versions.values())


def extend(new: Version, replaced: Sequence[Version]) -> list[Version] | None:
    """What `resolve` would change for an ordinary update, without reading the whole family.

    `replaced` are the resolved versions that `new` names. The caller has checked that no version
    names `new`, that none was restored, and that no later one follows a gap. Returns None if
    `resolve` is needed all the same.
    """
    parent = replaced[0]
    keeps_text = _continues_text(new, parent)
    if not (new.has_body and parent.has_body) or any(each.is_cut_off for each in replaced):
        return None
    if new.origins or parent.origins or (new.text_hint and not keeps_text):
        return None
    changed = [_replaced(each, new, is_parent=each.id == parent.id) for each in replaced]
    return [*changed, _with_text_of(new, parent) if keeps_text else new]


def _continues_text(update: Version, earlier: Version) -> bool:
    """An equal text is new if the hints say so.

    Another organisation's value came in between, or a split item has changed in a further part.
    """
    is_declared_new = bool(update.first_hint) and not update.text_hint
    return update.text_digest == earlier.text_digest and not is_declared_new


def _replaced(old: Version, by: Version, *, is_parent: bool = False) -> Version:
    is_stored_successor = is_parent and by.has_body and by.hlc > old.hlc
    return old._replace(
        replaced_hlc=min(old.replaced_hlc or by.hlc, by.hlc),
        has_stored_successor=old.has_stored_successor or is_stored_successor,
        is_named=old.is_named or any(id in by.replaces for id in (old.id, *old.origins)),
    )


def _with_text_of(edit: Version, source: Version) -> Version:
    return edit._replace(
        text_id=source.text_id,
        text_hlc=source.text_hlc,
        is_forgotten=edit.is_forgotten or source.is_forgotten,
    )


def _mark_replaced(versions: dict[DeltaId, Version], in_logs: dict[bytes, list[DeltaId]]) -> None:
    """Marks the replaced versions. A cut-off one counts as absent, as only some nodes keep it."""
    gaps: dict[bytes, DeltaId] = {}
    for each in list(versions.values()):
        if each.is_cut_off:
            for live in (x for name in (each.id, *each.origins) for x in in_logs.get(name, ())):
                versions[each.id] = _replaced(versions[each.id], versions[live])
            continue
        for name in each.replaces:
            named = [id for id in in_logs.get(name, ()) if id != each.id]
            for id in named:
                is_parent = name == each.replaces[0] and len(named) == 1
                versions[id] = _replaced(versions[id], each, is_parent=is_parent)
        if each.replaces and each.replaces[0] not in in_logs:
            gaps.setdefault(each.replaces[0], each.id)
    # The parent of a missing version is unknown, so its first child replaces all earlier versions.
    after_gaps, later = dict.fromkeys(gaps.values()), None
    for id in reversed(versions) if gaps else ():
        if later:
            versions[id] = _replaced(versions[id], later)
        if id in after_gaps:
            later = versions[id] = versions[id]._replace(follows_gap=True)


def _mark_duplicates(versions: dict[DeltaId, Version], in_logs: dict[bytes, list[DeltaId]]) -> None:
    """Where two nodes reissued the same version, the first counts until either is replaced.

    Two restores under a key need no mark, because a key has only one value.
    """
    copies = [x for x in versions.values() if x.is_relocated or (x.origins and not x.key_digest)]
    for copy in copies:
        ids = dict.fromkeys(id for name in copy.origins for id in in_logs.get(name, ()))
        related = sorted(versions[id] for id in ids)
        equal = [one for one in related if one.signed_ms == copy.signed_ms and one.has_body]
        if not copy.is_relocated:  # in a move, two updates can share an expired origin
            equal = [one for one in equal if one.text_digest == copy.text_digest]
        named_hlc = min((one.replaced_hlc for one in equal if one.is_named), default=0)
        for duplicate in equal if named_hlc else equal[1:]:
            replaced_hlc = duplicate.replaced_hlc or named_hlc or duplicate.hlc
            versions[duplicate.id] = duplicate._replace(replaced_hlc=replaced_hlc)


def _text_parents(
    versions: dict[DeltaId, Version], in_logs: dict[bytes, list[DeltaId]]
) -> dict[DeltaId, DeltaId]:
    """For each version whose text is not new, a version that it took the text from."""
    named: dict[bytes, Version] = {each.id: each for each in versions.values()}
    parents = {id: in_logs[id][0] for id, x in versions.items() if x.is_cut_off and id in in_logs}
    named |= {name: versions[ids[0]] for name, ids in in_logs.items()}
    by_hint = {name[:TEXT_BYTES]: each for name, each in named.items()}
    by_time: dict[int, Version] = {}

    def parent_of(version: Version) -> Version | None:
        return named.get(version.replaces[0]) if version.replaces else None

    for each in versions.values():
        child, parent, source = each, parent_of(each), by_hint.get(each.text_hint)
        if _may_carry_date(each) and not (parent and parent.has_body):
            source = by_time.get(each.created_at_ms)
        by_time[each.signed_ms] = each
        # The erased versions between an edit and the source of its text had that text too.
        while each.has_body and child is not source and child.id not in parents:
            if parent and _continues_text(each, parent):
                parents[child.id] = parent.id
            elif parent and not parent.has_body and (source or each.text_hint):
                parents[child.id] = parent.id
                child, parent = parent, parent_of(parent)
            elif source:
                parents[child.id] = source.id
            else:
                break
    return parents


def _may_carry_date(version: Version) -> bool:
    """Whether `created_at_ms` may identify the source of the text, in an update without hints.

    If such an update keeps an earlier version's text, it carries that version's signing time.
    """
    is_own_date = bool(version.origins) and version.created_at_ms == version.signed_ms
    is_dated = bool(version.replaces and version.created_at_ms)
    return is_dated and not version.first_hint and not is_own_date


def _share_texts(versions: dict[DeltaId, Version], parents: dict[DeltaId, DeltaId]) -> None:
    """Propagates text origins along `parents`. Each entry is used once, so forged cycles end."""
    for id in list(parents):
        path = [id]
        while path[-1] in parents:
            path.append(parents.pop(path[-1]))
        for at in reversed(range(len(path) - 1)):
            versions[path[at]] = _with_text_of(versions[path[at]], versions[path[at + 1]])


def uncommitted_among(
    latest: Iterable[Version],
    get: Callable[[bytes], Version | None],
    is_uncommitted: Callable[[Version], bool],
) -> dict[bytes, Version]:
    """The uncommitted ones of these versions, and of those that they replace in turn."""
    pending, found = list(latest), dict[bytes, Version]()
    while pending:
        if (each := pending.pop()).id not in found and is_uncommitted(each):
            found[each.id] = each
            pending += filter(None, map(get, each.replaces))
    return found


def without_uncommitted(
    versions: Sequence[Version], get: Callable[[bytes], Version | None], ids: Container[bytes]
) -> Sequence[Version]:
    """One memory's resolved versions, as if those with these ids had replaced nothing.

    Those stay among the versions, so that a forget or a later expiry still erases them.
    """
    if not (void := uncommitted_among(versions, get, lambda each: each.id in ids)):
        return versions
    named = dict.fromkeys(id for each in void.values() for id in each.replaces)
    found = {x.id: x for x in (*filter(None, map(get, named)), *versions) if x.id not in void}
    last = max((each for each in found.values() if not each.is_cut_off), default=None)
    if last and any(id in named for id in (last.id, *last.origins)):
        found[last.id] = last._replace(replaced_hlc=0, has_stored_successor=False, is_named=False)
    kept = (x._replace(replaces=(), replaced_hlc=UNCOMMITTED) for x in void.values())
    return [*found.values(), *kept]


def edits_of_forgotten(family: Iterable[Version], ids: Container[bytes]) -> list[DeltaId]:
    """The other versions of a family whose text a forget of these ids also covers."""
    marked = (x._replace(body=BodyState.FORGOTTEN) if x.id in ids else x for x in family)
    return [version.id for version in resolve(marked) if version.has_body and version.is_forgotten]


def late_edits(
    family: Iterable[Version],
    is_ended: Callable[[Version], bool],
    is_update: Callable[[Version], bool] = lambda version: False,
) -> list[DeltaId]:
    """The stored updates that a forget did not know, but that build on a version which it erased.

    `is_ended` says whether a forgotten version's forget was meant to end the memory. A put under a
    key is a value in its own right, so it survives with all that builds on it. `is_update` tells
    the other versions of a key from puts. A relocated copy is no update: it goes when its original
    does.
    """
    versions = sorted(family)
    ended = (each for each in versions if each.is_forgotten and is_ended(each))
    reached = {id for each in ended for id in (each.id, *each.origins)}
    has_key = any(version.key_digest for version in versions)
    after_put: set[bytes] = set()
    late = []
    for each in versions if reached else ():
        builds_on_forgotten = bool(each.replaces) and each.replaces[0] in reached
        if not builds_on_forgotten or each.is_relocated or each.id in reached:
            continue
        if has_key and (each.replaces[0] in after_put or _may_be_put(each, is_update)):
            if each.key_digest:
                continue
            after_put.update((each.id, *each.origins))  # an erased version shows no key
        reached.update((each.id, *each.origins))
        if each.has_body and not (each.is_forgotten or each.is_cut_off):
            late.append(each.id)
    return late


def _may_be_put(version: Version, is_update: Callable[[Version], bool]) -> bool:
    """A put that keeps a forgotten text does not count, because it is no value of its own."""
    return version.body == BodyState.FORGOTTEN or not (version.is_forgotten or is_update(version))


def unseen_edits(family: Iterable[Version], seen: Container[bytes]) -> list[DeltaId]:
    """The versions with a new text that somebody who saw only these ids could not have judged.

    Those are the later and the concurrent ones, except for a key's value that has already lost.
    """
    versions = sorted(family)
    known: list[Version] = []
    replaced_ids: set[bytes] = set()
    for version in reversed(versions):
        if any(id in seen or id in replaced_ids for id in (version.id, *version.origins)):
            known.append(version)
            replaced_ids.update(version.replaces)
    texts = {version.text_id for version in known}
    return [
        version.id
        for version in (versions if known else ())
        if version.has_body and version.text_id not in texts
        if not version.key_digest or version > known[0]
    ]


def with_hidden(versions: Iterable[Version], hidden: frozenset[bytes]) -> Iterable[Version]:
    """Marks hidden versions as forgotten. They keep their bodies, so a forget still erases them."""
    if not hidden:
        return versions
    return (x._replace(is_forgotten=True) if x.id in hidden else x for x in versions)


class Life:
    """One memory at one time.

    It needs only the resolved versions that are not replaced, and those that the caller asks about.
    So a read costs the same however long the history is.
    """

    def __init__(
        self,
        versions: Iterable[Version],
        now_ms: int,
        retained_after_ms: int = 0,
        displaced: Container[bytes] = (),
    ):
        """Versions signed up to `retained_after_ms` are past their namespace's retention."""
        self.now_ms, self._retained_after_ms = now_ms, retained_after_ms
        self._displaced = displaced
        self._by_id: dict[bytes, Version] = {each.id: each for each in sorted(versions)}
        self.versions = list(self._by_id.values())
        self.unreplaced = [x for x in self.versions if self.is_readable(x) and not x.replaced_hlc]
        ordered = sorted(self.unreplaced, key=_PRECEDENCE)
        latest = {version.key_digest or version.id: version for version in ordered}
        self.heads = sorted(latest.values(), key=_PRECEDENCE)
        """The latest versions: each concurrent update, but only the latest of a key."""
        self.current = self.heads[-1] if self.heads else None

    def get(self, id: bytes) -> Version | None:
        return self._by_id.get(id)

    def standing_for(self, id: bytes) -> Version | None:
        """The version with this id, or its reissue if it was queued or cut off."""
        if (found := self.get(id)) and not found.is_cut_off:
            return found
        return next((x for x in self.versions if id in x.origins and not x.is_cut_off), found)

    def having(self, versions: Iterable[Version]) -> Life:
        """A memory with other versions, at the same time."""
        return Life(versions, self.now_ms, self._retained_after_ms, self._displaced)

    def at_head(self, head: Version) -> Life:
        """The memory as an update of this one of its `heads` sees it."""
        life = self.having(self.versions)
        life.current = head
        return life

    def survivor_of(self, removed: Version) -> Version | None:
        """The head that should be current once another is removed; None for a removed memory."""
        others = [head for head in self.heads if head.id != removed.id and not head.is_removal]
        return others[-1] if others and not self.heads[-1].is_removal else None

    def named_by(self, id: bytes) -> Life:
        """The memory that an id names. Once its family is forgotten or expired, its key is free."""
        version, count = self.standing_for(id), 0
        if not (version and version.key_digest) or version is self.current:
            return self
        names = set(version.family_names)
        while count != (count := len(names)):
            family = [each for each in self.versions if not names.isdisjoint(each.family_names)]
            names.update(name for each in family for name in each.family_names)
        return self if (own := self.having(family)).current else own

    def has_expired(self, version: Version) -> bool:
        is_past_retention = 0 < version.signed_ms <= self._retained_after_ms
        return is_past_retention or 0 < version.expires_at_ms <= self.now_ms

    def is_readable(self, version: Version) -> bool:
        return version.has_body and not (version.is_forgotten or self.has_expired(version))

    def is_displaced(self, id: bytes) -> bool:
        """Whether the orderer has replaced or removed this version's key."""
        return id in self._displaced

    @property
    def stored_ids(self) -> list[DeltaId]:
        """The versions that have a body, readable or not: oldest first, and the current last."""
        heads = dict.fromkeys(each.id for each in self.heads)
        return [*(x.id for x in self.versions if x.has_body and x.id not in heads), *heads]

    def expired_ids(self) -> dict[bytes, None]:
        """The ids that a later version's expiry has ended. It needs all versions."""
        expired: dict[bytes, None] = {}
        for each in reversed(self.versions):
            has_expired = 0 < each.expires_at_ms <= self.now_ms and not each.is_cut_off
            if has_expired or each.id in expired:
                expired.update(dict.fromkeys(each.replaces))
        return expired

    def history(self) -> list[DeltaId]:
        """`stored_ids` without the uncommitted ones and those to erase. It needs all versions."""
        expired = self.expired_ids()
        for each in self.versions:
            if each.replaced_hlc == UNCOMMITTED and not each.origins:  # a restore is history
                expired[each.id] = None
        if not self.current:
            return []
        return [x for x in self.stored_ids if x not in expired and self.is_readable(self._by_id[x])]

    def listed(self, wanted: RecallFilter, invalidations: Sequence[Invalidation]) -> list[DeltaId]:
        """The versions that a listing shows if their own fields match. It needs all versions."""
        heads = [x.id for x in self.heads if not (x.is_removal or self.is_displaced(x.id))]
        ids, at_ms = self.history() if wanted.include_superseded else heads, wanted.valid_at_ms
        ends = ((id, self.invalidation(self._by_id[id], invalidations)) for id in ids)
        return [id for id, end in ends if at_ms is None or not end or at_ms < end.until_ms]

    def cut_off_successor(self, version: Version) -> Version | None:
        """A version that replaced this one, was then cut off, and has not been restored."""
        names = version.id, *version.origins
        cut_off = (each for each in self.versions if each.is_cut_off and not each.replaced_hlc)
        return next((each for each in cut_off if any(id in names for id in each.replaces)), None)

    def invalidation(
        self, version: Version, invalidations: Iterable[Invalidation]
    ) -> Invalidation | None:
        """The earliest end of a version, which may lie in the future."""
        return min((each for each in invalidations if self._ends(each, version)), default=None)

    def _ends(self, invalidation: Invalidation, version: Version) -> bool:
        if (target := self.get(invalidation.target)) is None:
            return False
        if target.text_id == version.text_id:
            return True
        # Invalidating an already replaced version also ends the texts written up to that time. A
        # reissued invalidation is exempt, because its timestamp is later than the original's.
        was_replaced = 0 < target.replaced_hlc < invalidation.hlc or bool(version.key_digest)
        is_between = target.hlc < version.text_hlc < invalidation.hlc
        return was_replaced and is_between and not invalidation.is_reissue

    def is_earlier_text(self, id: bytes, version: Version) -> bool:
        """Whether a dispute or confirmation of `id` is about a text that `version` has changed."""
        target = self.get(id)
        return target is not None and target < version and target.text_id != version.text_id

    def state(self, version: Version, validity: str) -> str:
        """The state that a read reports. `validity` is the result of `validity_at`."""
        if version.is_removal:
            return "removed"
        if self.is_displaced(version.id):
            return "superseded"
        has_lost = version in self.unreplaced and version not in self.heads
        is_replaced = version.replaced_hlc or has_lost or self.cut_off_successor(version)
        return "superseded" if is_replaced and validity == "current" else validity

    def to_name_in_expiry(self, at_ms: int) -> list[Version]:
        """The other versions that an expiry at `at_ms` must list, or they would outlive it."""
        ends = (each for each in self.versions if self.is_readable(each) and not each.is_named)
        return [x for x in ends if x is not self.current and not 0 < x.expires_at_ms <= at_ms]

    def hints_after(self, version: Version, *, keeps_text: bool) -> Hints:
        """The `Hints` to put in the salt of an update of `version`."""
        first = self.versions[0] if version.replaces else version
        text = version.text_hint or version.text_id[:TEXT_BYTES]
        return Hints(version.first_hint or first.id[:FIRST_BYTES], text if keeps_text else b"")


def without_displaced(wanted: RecallFilter, displaced: frozenset[bytes]) -> RecallFilter:
    """The filter with which an index leaves out displaced versions, as `Life.listed` does.

    The orderer keeps no history, so nothing is displaced in a read of the past.
    """
    if not displaced or wanted.as_of_ms is not None:
        return wanted
    replaced = displaced | wanted.corrections.replaced
    return replace(wanted, corrections=wanted.corrections._replace(replaced=replaced))


def without_hidden(wanted: RecallFilter, hidden: frozenset[bytes]) -> RecallFilter:
    """The filter with which an index leaves out hidden versions, also in a read of the past."""
    if not hidden:
        return wanted
    known = wanted.corrections.forgotten
    forgotten = _union(known, hidden) if known else hidden
    return replace(wanted, corrections=wanted.corrections._replace(forgotten=forgotten))


@lru_cache(maxsize=4)
def _union(known: frozenset[bytes], hidden: frozenset[bytes]) -> frozenset[bytes]:
    """The same object for each read, so that an index recognises it without comparing the ids."""
    return known | hidden


def validity_at(now_ms: int, from_ms: int, until_ms: int, ending: Invalidation | None) -> str:
    """Whether a statement is true at a time. A bound of 0 is open."""
    if ending and ending.is_in_force(now_ms):
        return "invalidated"
    if 0 < until_ms <= now_ms:
        return "ended"
    return "upcoming" if from_ms > now_ms else "current"


def first_with_text(versions: Iterable[Version], wanted_digest: bytes) -> Version | None:
    """The oldest version that has this text. It is the one that a forget most likely knows."""
    return min((x for x in versions if x.text_digest == wanted_digest), default=None)


def keeps_text_of(edit: Version, id: bytes) -> bool:
    """Whether an update says that it has the text of this version, which need not be known."""
    return bool(edit.text_hint) and (id.startswith(edit.text_hint) or id == edit.replaces[0])


def expiring_with(
    expired: Header, find: Callable[[DeltaId], Sequence[Held]], may_erase: Callable[[Header], bool]
) -> Iterator[Held | None]:
    """The earlier versions that an expiry erases, and None for each that has not arrived.

    `find` returns the delta with an id and its reissues. A cut-off delta counts as void.
    """
    pending, visited = list(replaced_by(expired)), dict[bytes, None]()
    while pending:
        if (id := DeltaId(pending.pop())) in visited:
            continue
        visited[id] = None
        if not (found := find(id)):
            yield None
        for held in found:
            header = held.delta.header
            is_version = header.kind in VERSION_KINDS and header.namespace == expired.namespace
            if is_version and may_erase(header):
                yield held
                # A version that expires no later than this one erases its own predecessors.
                expires_first = 0 < expires_at_ms(header) <= expires_at_ms(expired)
                if not (expires_first and held.state is State.LIVE):
                    pending += replaced_by(header)


class Provisional(NamedTuple):
    """A queued version."""

    version: Version
    overwrites_until_ms: int
    """It may replace an unexpected version that was written up to this time."""
    is_refused: bool = False


def may_follow_ended(overwrites_until_ms: int) -> bool:
    """Whether a delayed write applies although its base has ended: a put does, an update not."""
    return bool(overwrites_until_ms)


def is_overtaken(current: Version | None, base: Version | None, overwrites_until_ms: int) -> bool:
    """Whether a delayed write that builds on `base` would undo a change that it did not know."""
    if current:
        is_expected = base is not None and base.id == current.id
        return not is_expected and current.signed_ms > overwrites_until_ms
    if base and base.is_forgotten:
        return not may_follow_ended(overwrites_until_ms)
    return base is not None and hlc_wall_ms(base.replaced_hlc) > overwrites_until_ms


def with_provisional(
    stored: Life, queued: Iterable[Provisional], forgets: Container[bytes] = ()
) -> Life:
    """The memory once its queued versions are sent in order, and forgets of these ids too.

    It leaves out the versions that are sent already, and those that are or will be refused.
    `stored` needs all versions.
    """
    texts = {each.text_id for each in stored.versions if each.id in forgets}
    versions: dict[bytes, Version] = {
        x.id: x._replace(is_forgotten=x.is_forgotten or x.text_id in texts) for x in stored.versions
    }
    hinted = {id[:TEXT_BYTES]: x.id for x in stored.versions for id in (x.id, *x.origins)}
    sent = {id: x.id for x in stored.versions if not x.is_cut_off for id in x.origins}
    current, refused = stored.having(versions.values()).current, set[bytes]()
    last_hlc = stored.versions[-1].hlc if versions else 0
    for new, until_ms, is_refused in queued:
        if new.id in sent:
            continue
        replaces = [sent.get(id, id) for id in new.replaces]
        base = replaces[0] if replaces else b""
        parent = versions.get(base)
        is_late = is_overtaken(current, parent if current else stored.get(base), until_ms)
        if is_refused or is_late or base in refused:
            refused.add(new.id)
            continue
        last_hlc = max(new.hlc, last_hlc + 1)
        replaces[:1] = [current.id] if current and replaces else replaces[:1]
        new = new._replace(hlc=last_hlc, text_hlc=last_hlc, replaces=tuple(replaces))
        if parent and (new.text_hint or _continues_text(new, parent)):
            new = _with_text_of(new, parent)
        if new.text_hint in hinted:
            new = _with_text_of(new, versions[hinted[new.text_hint]])
        versions |= {id: _replaced(versions[id], new) for id in replaces if id in versions}
        versions[new.id], hinted[new.id[:TEXT_BYTES]] = new, new.id
        current = new if stored.is_readable(new) else None
    return stored.having(versions.values())
