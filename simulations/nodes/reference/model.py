"""The reference model: what a node must answer, given the writes that it holds and the time.

It restates the life-cycle rules of docs/reference/memories.md by brute force. It imports nothing
from hive, and unlike a node it still knows every erased text.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

REMOVED: Final = "[removed]"


@dataclass(frozen=True, slots=True, order=True, kw_only=True)
class Write:
    """One signed statement. Writes sort by time."""

    stamp: int
    id: str
    kind: str
    """`version`, `link`, `dispute`, `invalidation` or `forget`."""
    org: str
    namespace: str
    author: str = ""
    is_provisional: bool = False
    """It was made in an outbox. Once it is sent, a copy of it is in a log."""
    targets: tuple[str, ...] = ()
    """What it replaces, disputes, invalidates or forgets."""
    origins: tuple[str, ...] = ()
    """The cut-off or provisional writes of which it is a copy, oldest first."""
    first: str = ""
    """For an update, the first version of its memory, which connects it across absent ones."""
    text: str = ""
    text_from: tuple[str, ...] = ()
    """The earlier versions through which an edit inherited its text, nearest first."""
    tags: tuple[str, ...] = ()
    key: str | None = None
    expires_at_ms: int = 0
    signed_ms: int = 0
    """When it was first signed or queued. A copy keeps this time."""
    is_ending: bool = False
    """A forget that also covers the updates that it did not know."""
    is_holding: bool = False
    """The same, but a node keeps a copy of such an update's new text, and an outbox refuses it."""
    is_update: bool = False
    """A version with a key that is no put."""
    is_automatic: bool = False
    """A forget that a node wrote by itself, for such an update."""

    @property
    def original(self) -> str:
        """The id that it had first."""
        return self.origins[0] if self.origins else self.id

    def is_under(self, prefix: str) -> bool:
        return not prefix or f"{self.namespace}/".startswith(f"{prefix}/")


@dataclass(frozen=True, slots=True)
class Holdings:
    """What one node has received."""

    logged: frozenset[Write]
    cut_off: frozenset[Write] = frozenset()
    bodiless: frozenset[Write] = frozenset()
    """Logged writes whose bodies it is still fetching."""
    dropped: frozenset[Write] = frozenset()
    """Logged writes whose bodies it has removed, although no forget names them. They matter only
    beside cut-off writes, and are otherwise left out."""
    held_edits: frozenset[Write] = frozenset()
    """The late edits of which it keeps a copy for its operator."""
    held_back: frozenset[Write] = frozenset()
    """Writes that a later policy voided, or that an orderer never committed. They have no effect,
    but their text is kept."""
    early: frozenset[Write] = frozenset()
    """Forgets that it has ahead of their logs. They hide their targets, whose text is kept."""
    queued: frozenset[Write] = frozenset()
    """The writes in its outbox that wait for a connection or an approval."""
    refused: frozenset[Write] = frozenset()
    """The other writes in its outbox. They have no effect, but their text is kept."""
    overwrites: frozenset[tuple[str, int]] = frozenset()
    """The ids of queued writes that may replace any version signed up to a time, with that time."""
    expired: frozenset[Write] = frozenset()
    """Writes that expired before a restore. The backup may lack the version that ended them."""
    retired: frozenset[str] = frozenset()
    """The prefixes that it knows to be retired. Their writes are in none of the other fields."""

    @property
    def outbox(self) -> frozenset[Write]:
        return self.queued | self.refused


@dataclass(frozen=True, slots=True)
class Memory:
    """All three lists are oldest first."""

    versions: list[Write]
    history: list[Write]
    """The versions that can still be read."""
    heads: list[Write]
    """The current versions: several after concurrent updates, none after the memory's end."""

    @property
    def current(self) -> Write | None:
        return self.heads[-1] if self.heads else None


class Model:
    """The state of one node at one time."""

    def __init__(self, holdings: Holdings, now_ms: int) -> None:
        self.holdings, self.now_ms, self._logged = holdings, now_ms, sorted(holdings.logged)
        self._by_id = {each.id: each for each in holdings.cut_off}
        self._by_id |= {id: each for each in reversed(self._logged) for id in each.origins}
        self._by_id |= {each.id: each for each in self._logged}
        self._versions = sorted({each for each in self._by_id.values() if each.kind == "version"})
        self._ancestors = {each: self._walk_back(each) for each in self._versions}

        self.unrestored = holdings.cut_off.intersection(self._versions)

        self._views: dict[tuple[str | None, bool], Model] = {}
        self.stored = self
        """The same node's model without its queued writes."""
        held = holdings.logged | holdings.cut_off | holdings.held_back
        self._held = held = held | holdings.outbox
        applied = holdings.logged | holdings.cut_off  # cutting a forget off does not undo it
        self.after_forget = self._built_on(x for x in applied if x.is_ending or x.is_holding)
        """The updates that a forget covers without naming them. An outbox erases them by itself."""
        self.forgotten = self._forgotten_by(applied)
        after_ending = self._built_on(each for each in applied if each.is_ending)
        self.forgotten |= {each for each in after_ending if each.is_provisional}
        self.expired = {each for each in held if 0 < each.expires_at_ms <= now_ms}
        for each in self.expired & holdings.logged:
            self.expired |= self._ancestors[each]
        for each in self.expired & holdings.cut_off:  # cutting it off brings no body back
            self.expired |= self._ancestors.get(each, set()) & holdings.dropped
        self.expired |= holdings.expired & held
        self.erased = self.forgotten | self.expired | self._forgotten_by(holdings.early)
        self.kept = held - self.forgotten - self.expired
        """The writes whose text may be in the node's files after an erasure pass."""
        self.readable = holdings.logged - holdings.bodiless - self.erased
        self.memories = [self._memory(versions) for versions in self._connected()]

    def _forgotten_by(self, writes: Iterable[Write]) -> set[Write]:
        named = {id for each in writes if each.kind == "forget" for id in each.targets}
        named |= {id for each in self._held if each.id in named for id in each.origins}
        return {x for x in self._held if named & {x.id, *x.origins, *x.text_from}}

    def _built_on(self, forgets: Iterable[Write]) -> set[Write]:
        named = {id for each in forgets if not each.is_provisional for id in each.targets}
        reached = set(named)
        found = set[Write]()
        for each in sorted(self._held) if reached else ():
            is_put = (
                each.key is not None and not each.is_update and named.isdisjoint(each.text_from)
            )
            is_update = each.kind == "version" and not is_put
            if is_update and not reached.isdisjoint(each.targets[:1]):
                found.add(each)
            if each in found or not reached.isdisjoint((each.id, *each.origins)):
                reached.update((each.id, *each.origins))
        return found

    def late_edits(self) -> list[Write]:
        """The updates that must get a forget of their own."""
        return sorted(self.after_forget & self.readable)

    def seen_by(self, author: str | None, *, with_forgets: bool = True) -> Model:
        """The model once an author's queued writes are sent; with None, every author's. A queued
        forget counts for all readers."""
        if not self.holdings.queued:
            return self
        if (author, with_forgets) not in self._views:
            model = self
            for each in sorted(self.holdings.queued):
                is_seen = with_forgets if each.kind == "forget" else author in (None, each.author)
                if sent := is_seen and model._as_sent(each):
                    model = model._having(sent)
            self._views[author, with_forgets] = model
        return self._views[author, with_forgets]

    def _having(self, write: Write) -> Model:
        model = Model(replace(self.holdings, logged=self.holdings.logged | {write}), self.now_ms)
        model.stored = self.stored
        return model

    def _as_sent(self, write: Write) -> Write | None:
        """A queued write as it will be stored; None if it would undo a change and be refused."""
        if write.kind == "forget":
            return write
        base = self.find(write.targets[0]) if write.targets else None
        if not base and any(each.id in write.targets[:1] for each in self.holdings.outbox):
            return None  # it builds on a refused write
        if write.kind != "version":
            return write
        until_ms, memory = dict(self.holdings.overwrites).get(write.id, 0), None
        if write.key is not None:
            memory = self.memory_at(write.org, write.namespace, write.key)
        if memory is None and base:
            memory = self.memory_of(base.id)
        if current := memory and memory.current:
            if current != base and current.signed_ms > until_ms:
                return None
            targets = (current.id, *write.targets[1:]) if write.targets else ()
            return replace(write, stamp=max(write.stamp, current.stamp + 1), targets=targets)
        if base in self.forgotten:
            return write if until_ms else None
        successors = (x for x in self._versions if base in self._targets(x))
        return None if any(each.stamp >> 16 > until_ms for each in successors) else write

    def has_changed_by(self, later_ms: int) -> bool:
        """Whether a write expires between the model's time and this one."""
        return any(self.now_ms < each.expires_at_ms <= later_ms for each in self._held)

    def is_retired(self, namespace: str) -> bool:
        return any(f"{namespace}/".startswith(f"{each}/") for each in self.holdings.retired)

    def _targets(self, write: Write) -> list[Write]:
        return [self._by_id[id] for id in write.targets if id in self._by_id]

    def _walk_back(self, version: Write) -> set[Write]:
        found, pending = set[Write](), self._targets(version)
        while pending:
            if (each := pending.pop()) not in found:
                found.add(each)
                pending += self._targets(each)
        return found - {version}

    def _connected(self) -> list[list[Write]]:
        """Groups the versions that updates or a common key connect."""
        groups: list[tuple[set[object], list[Write]]] = []
        for each in self._versions:
            names: set[object] = {each.id, *each.origins, *each.targets, each.first or each.id}
            if each.key is not None and each in self.readable:
                names.add((each.org, each.namespace, each.key))
            members = [each]
            for group in [group for group in groups if group[0] & names]:
                groups.remove(group)
                names, members = names | group[0], members + group[1]
            groups.append((names, members))
        return sorted(sorted(members) for _, members in groups)

    def _replaced(self, versions: list[Write]) -> set[Write]:
        versions = [each for each in versions if each in self.holdings.logged]
        found = {earlier for each in versions for earlier in self._ancestors[each]}
        for each in versions:
            if each.targets and self.find(each.targets[0]) not in self.holdings.logged:
                first = min(other for other in versions if other.targets[:1] == each.targets[:1])
                found.update(other for other in versions if other < first)
        return found | self._duplicates(versions, found)

    def _duplicates(self, versions: list[Write], replaced: set[Write]) -> set[Write]:
        """Of several copies of a version without a key, the first counts until any is replaced."""
        copies: dict[tuple[str, int, str], list[Write]] = {}
        for version in versions:
            if version.key is None and version in self.readable:
                name = version.original, version.signed_ms, version.text
                copies.setdefault(name, []).append(version)
        return {
            version
            for equal in copies.values()
            for version in (equal[1:] if replaced.isdisjoint(equal) else equal)
        }

    def _memory(self, versions: list[Write]) -> Memory:
        history, replaced = [x for x in versions if x in self.readable], self._replaced(versions)
        heads = [each for each in history if each not in replaced]
        return Memory(versions, history, heads[-1:] if versions[0].key is not None else heads)

    def find(self, id: str) -> Write | None:
        """The write with this id, or its restored copy."""
        return self._by_id.get(id)

    def memory_of(self, id: str) -> Memory | None:
        return next((each for each in self.memories if self._by_id.get(id) in each.versions), None)

    def memory_at(self, org: str, namespace: str, key: str) -> Memory | None:
        for each in self.memories:
            if any((x.org, x.namespace, x.key) == (org, namespace, key) for x in each.history):
                return each
        return None

    def listed(self) -> list[Write]:
        return sorted(x for each in self.memories for x in each.heads if not is_removal(x))

    def statements(self, *kinds: str) -> list[Write]:
        return sorted(each for each in self.readable if each.kind in kinds)

    def links(self) -> list[Write]:
        ended = {x for each in self.statements("invalidation") for x in self._targets(each)}
        return [each for each in self.statements("link") if each not in ended]

    def concerning(self, person: str) -> list[Write]:
        """What a subject erasure selects: links, and all versions of a memory if any matches."""
        named = {each for each in self.kept if person in each.text}
        versions = [x for each in self.memories if named & {*each.versions} for x in each.history]
        return versions + [each for each in self.statements("link") if each in named]

    def _about(self, version: Write, kind: str) -> Iterator[tuple[Write, Write]]:
        """The statements about any version of a memory, each with the version that it names."""
        for each in self.statements(kind):
            for target in self._targets(each):
                if self.memory_of(target.id) is self.memory_of(version.id):
                    yield each, target

    def _first_with_text(self, version: Write) -> str:
        id = version.text_from[-1] if version.text_from else version.id
        return self._by_id[id].id if id in self._by_id else id

    def state(self, version: Write) -> str:
        """The `state` of a current version."""
        if is_removal(version):
            return "removed"
        source, memory = self._first_with_text(version), self.memory_of(version.id)
        assert memory is not None
        for ending, target in self._about(version, "invalidation"):
            was_replaced = target in self._replaced([x for x in memory.versions if x < ending])
            was_replaced |= version.key is not None  # any later value of a key replaces it
            is_between = target < self._by_id.get(source, version) < ending
            is_between &= not (ending.origins or ending.is_provisional)  # it was made earlier
            if source == self._first_with_text(target) or (was_replaced and is_between):
                return "invalidated"
        is_outdated = any(version in self._ancestors[each] for each in self.unrestored)
        return "superseded" if is_outdated else "current"

    def disputing_orgs(self, version: Write) -> list[str]:
        return sorted({dispute.org for dispute, _ in self._about(version, "dispute")})

    def kept_texts(self) -> set[str]:
        return {each.text for each in self.kept | self.holdings.held_edits}

    def tagged(self, tag: str) -> list[Memory]:
        """What a forget by tag selects. For a removed memory, the version before counts too."""

        def tested(heads: Iterable[Write]) -> Iterator[Write]:
            for each in heads:
                yield each
                if is_removal(each):
                    yield from (x for x in self._targets(each) if x in self.readable)

        return [each for each in self.memories if any(tag in x.tags for x in tested(each.heads))]


def is_removal(version: Write) -> bool:
    return version.text == REMOVED and version.key is None
