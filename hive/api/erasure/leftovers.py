"""Reports what a forget leaves: entries that refer to its targets, or that it did not take."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from hive.api.calls.call import Call
from hive.api.calls.results import COPIES_LEFT, Entry, SubjectEntry
from hive.api.erasure.filtering import stored_versions
from hive.api.erasure.pending import own_open_writes
from hive.api.erasure.rights import may_forget
from hive.api.erasure.selection import (
    Match,
    Selection,
    containing,
    entry_of,
    match_of,
    pending_matches,
)
from hive.api.erasure.similar import QUICK_COUNT_MAX, copies_left
from hive.api.graph.evidence import evidence_need
from hive.api.lookup import version_ids
from hive.api.outbox.erasure import referring_to
from hive.api.watches.entries import entry, with_link_text
from hive.errors import ConfigError, StoreError
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.erasure.terms import Term
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.remains import versions_of
from hive.wire.ids import DeltaId

LEFT_COUNT_MAX: Final = 100
_NAMED_COUNT: Final = 5
_LINKS_ADVICE: Final = ". To erase all matching links and entities, repeat it with --links"

_PLACE_OF_STATE: Final = {
    "superseded": "earlier versions",
    "expired": "expired memories",
    "cut_off": "cut-off entries",
    "pending": "pending writes",
    "queued": "queued writes",
}
_PLACE_OF_KIND: Final = {
    "link": "links",
    "entity": "entities",
    "invalidate": "reasons",
    "forget": "reasons",
}


class Leftovers:
    """Collects candidates for one forget. Only entries that the caller may read are reported."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._found: dict[DeltaId, Match] = {}
        self.has_matching_links = False
        """Whether the argument `links` would take some of them."""

    def add(self, matches: Iterable[Match]) -> None:
        for each in matches:
            is_hidden = each.is_cut_off and each.org != self._call.node.own.org
            if not is_hidden and (each.fields or each.id not in self._found):
                self._found[each.id] = each

    async def add_containing(self, text: str, prefix: str, count_max: int) -> None:
        """Adds what has a text in any field or version. `contains` reads only current texts."""
        if not text:
            return
        try:
            term = Term(text)
        except ConfigError as error:  # `contains` accepts more than a term does
            self._call.warnings.append(
                f"other versions, fields and links were not searched: {error}"
            )
        else:
            call, own = self._call, self._call.node.own.inception
            self.add(await containing(call, term, prefix, count_max))
            held_here = [x for x in own_open_writes(call, prefix) if x.proposal.node == own]
            for group in await pending_matches(call, Selection(term), held_here):
                self.add(group)

    async def report(self, targets: Sequence[Held]) -> list[SubjectEntry]:
        """Up to `LEFT_COUNT_MAX` entries that remain after the targets. It also adds a warning."""
        call, gone = self._call, {each.delta.id for each in targets}
        if targets:
            await self._add_referring(targets)
        found = [each for id, each in self._found.items() if id not in gone]
        left = [
            entry_of(call, each, is_replaced=each.id in (await version_ids(call, each.held))[:-1])
            for each in found[:LEFT_COUNT_MAX]
        ]
        more = ", and more" if len(found) > len(left) else ""
        if with_text := [each for each in left if each["fields"]]:
            call.warnings.append(
                f"this forget leaves the text in: {_places(with_text)}{more}. The operator can "
                "review them with `hive subject find` and erase them with `hive subject erase`"
            )
        if others := [each for each in left if not each["fields"]]:
            ids = ", ".join(each["id"][:12] for each in others[:_NAMED_COUNT])
            advice = _LINKS_ADVICE if self.has_matching_links else ""
            call.warnings.append(
                f"this forget leaves related entries: {_places(others)}{more}. An agent that may "
                f"forget them can do so by id, starting with {ids}{advice}"
            )
        return left

    async def report_copies(
        self, targets: Sequence[Held], gone: Collection[DeltaId]
    ) -> tuple[list[Entry], list[str]]:
        """The other memories that keep a target's text, and the ids of those that the agent may
        not forget. It also adds a warning."""
        call = self._call
        found = await copies_left(call, targets, gone)
        allowed: list[str] = []
        denied: list[str] = []
        for held in found:
            call.disclose(held.delta.header.namespace, [held.delta.id])
            versions = await stored_versions(call, held)
            (allowed if may_forget(call, versions) else denied).append(held.delta.id.hex())
        if found:
            call.warnings.append(_copies_warning(allowed, denied))
        entries = await paced_map(lambda held: with_link_text(call, entry(call, held), held), found)
        return entries, denied

    async def _add_referring(self, targets: Sequence[Held]) -> None:
        ids = [each.delta.id for each in targets]
        # An entry in a more widely replicated namespace cites a source by its blinded id.
        blinded = [held.delta.blinded_id for held in targets]
        updates = [each.delta.id for each in targets if each.delta.header.kind == Kind.SUPERSEDE]
        call, count = self._call, len(ids) + LEFT_COUNT_MAX + 1
        need = evidence_need(call, targets, None)

        async def look_up(namespaces: Sequence[str] | None) -> list[bytes]:
            return await call.node.graph.read(
                lambda index: index.referring([*ids, *blinded], namespaces, count),
                is_quick=len(ids) <= QUICK_COUNT_MAX and namespaces is None,
                need=need,
            )

        try:
            # An entry can refer to a version that has expired, and so is no target.
            ids = list(dict.fromkeys([*ids, *await versions_of(call.node, updates)]))
            # Listing namespaces is slow, so do it only if unreadable entries could hide others.
            if len(found := await look_up(None)) == count and not call.sees_everything:
                found = await look_up(call.namespaces())
            referring = await paced_map(call.get, found)
        except StoreError as error:  # a forget must work without the indexes
            call.warnings.append(f"links to these memories were not searched: {error}")
        else:
            self.add(match_of(call, each) for each in referring if each and each.delta.body)
        for queued in referring_to(call.node, ids, call.memories.writes.values()):
            self.add([match_of(call, queued.held)])


def _copies_warning(allowed: Sequence[str], denied: Sequence[str]) -> str:
    text = f"{COPIES_LEFT} other memories ({len(allowed) + len(denied):,}), listed in `copies`"
    if denied:
        text += f". This agent may not forget those in `copies_denied` ({len(denied):,})"
    if allowed:
        ids = " ".join(id[:12] for id in allowed[:LEFT_COUNT_MAX])
        which = "the others" if denied else "them"
        which = which if len(allowed) <= LEFT_COUNT_MAX else f"the first {LEFT_COUNT_MAX}"
        text += f". If they are about the same thing, erase {which} with `hive forget {ids}`"
    return text


def _places(entries: Iterable[SubjectEntry]) -> str:
    counts = Counter(map(_place, entries))
    return ", ".join(f"{name} ({count})" for name, count in sorted(counts.items()))


def _place(entry: SubjectEntry) -> str:
    if entry["foreign"]:
        return "entries of other organisations"
    if place := _PLACE_OF_STATE.get(entry["state"]) or _PLACE_OF_KIND.get(entry["kind"]):
        return place
    is_text = not entry["fields"] or not {"text", "title"}.isdisjoint(entry["fields"])
    return "other memories" if is_text else " and ".join(entry["fields"])
