"""Chooses and orders the hits of an answer from a backend's candidates.

Candidates keep the order of their scores, except that copies fold into one hit, the newer of two
close matches goes first, and ended memories go last. Organisations compete freely unless one
crowds the first page:

- An organisation *floods* if many of its best hits only echo the question or each other. The
  question is then asked again without it, which undoes all its influence on word statistics, dates
  and the second hop. The two rankings take turns, two hits of the others for one of its own.
- An organisation that merely holds most of the page gives up the last places.

The second rule costs honest organisations little, and it catches the floods that the first misses.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import chain, islice, zip_longest
from typing import Final

from hive.memory.ranking import FIRST_PAGE_COUNT, Candidate
from hive.search.analysis import STOP_TERMS
from hive.search.backend import Query
from hive.search.dates import Prefer, preference, read_dates
from hive.search.folding import WORDS_PER_ADDITION, are_copies
from hive.search.question import reference_ms
from hive.search.retrieval import CLOSE_PERCENT, earliest_copies

SPARE_COUNT: Final = 5
"""Candidates beyond the page, in place of those that fold."""
COMPARED_COUNT: Final = 30
"""Hits among which near-copies and newer statements are sought."""
LEADER_COUNT: Final = 3
"""Hits that a newer statement may pass."""
SAME_TOPIC_PERCENT: Final = 50
"""The share of the shorter text's words that two texts about one thing have in common."""
ECHO_COUNT: Final = 5
ECHO_CLOSENESS: Final = 150
ECHO_TERMS_MIN: Final = 3
"""Honest texts often contain all of a shorter query."""
PARAPHRASE_PERCENT: Final = 60
CROWD_COUNT: Final = 8
RESERVED_COUNT: Final = 3
PASS_COUNT_MAX: Final = 4

Ask = Callable[[Query], tuple[list[Candidate], bool]]
TextOf = Callable[[bytes], str]


def rank_page(ask: Ask, query: Query, text_of: TextOf) -> tuple[list[Candidate], bool]:
    """The hits, best first, and whether every node would give the same. `ask` is a backend."""
    page = _Page(ask, query, text_of)
    return page.hits(), page.is_exact


class _Page:
    def __init__(self, ask: Ask, query: Query, text_of: TextOf) -> None:
        self._ask, self._query, self._text_of = ask, query, text_of
        self._size = min(query.count, FIRST_PAGE_COUNT)
        self._depth = max(query.count, FIRST_PAGE_COUNT) + SPARE_COUNT
        self._topics: dict[bytes, frozenset[int]] = {}
        self._texts: dict[bytes, str] = {}
        self._statements: dict[tuple[int, bool], Candidate] = {}
        """The hit that stands for each fingerprint, current or ended."""
        self._near: dict[tuple[int, bool], list[Candidate]] = {}
        """The candidates with distinct fingerprints that fold into each hit."""
        self.is_exact = True

    def hits(self) -> list[Candidate]:
        found = self._candidates(self._query.filter.orgs)
        ranked = self._arranged(found)
        if len(orgs := {each.org for each in found}) > 1:
            ranked = self._shared(found, ranked, orgs)
        page = sorted(ranked[: self._query.count], key=lambda each: each.is_ended)
        page = [self._credited(each) for each in page]
        for rank in range(1, len(page)):
            if page[rank].score > page[rank - 1].score:
                page[rank] = page[rank]._replace(score=page[rank - 1].score)
        return page

    def _candidates(self, orgs: Iterable[bytes]) -> list[Candidate]:
        filter = replace(self._query.filter, orgs=tuple(sorted(orgs)))
        found, is_exact = self._ask(replace(self._query, count=self._depth, filter=filter))
        self.is_exact &= is_exact
        return found

    def _arranged(self, found: Sequence[Candidate]) -> list[Candidate]:
        """One hit per statement. Ended ones take at most a third of the page from current ones."""
        ranked, late, ended_count = [], [], 0
        for each in self._newer_first(self._folded(found)):
            ended_count += each.is_ended
            is_late = each.is_ended and ended_count > (self._query.count + 1) // 3
            (late if is_late else ranked).append(each)
        return [*ranked, *late]

    # Copies.

    def _folded(self, found: Iterable[Candidate]) -> list[Candidate]:
        kept: dict[object, Candidate] = {}
        for each in found:
            key = self._key(each)
            if self._query.folds and key not in self._statements:
                rivals = kept.values() if len(kept) < COMPARED_COUNT else ()
                same = next((other for other in rivals if self._are_copies(other, each)), each)
                key = self._key(same)
                self._statements[each.fingerprint, each.is_ended] = self._statements.get(key, each)
                self._near.setdefault(key, []).append(each)
            kept.setdefault(key, each)
        return list(kept.values())

    def _key(self, hit: Candidate) -> tuple[int, bool]:
        if not self._query.folds:
            return int.from_bytes(hit.delta_id), False
        first = self._statements.get((hit.fingerprint, hit.is_ended), hit)
        return first.fingerprint, first.is_ended

    def _are_copies(self, one: Candidate, other: Candidate) -> bool:
        """Reads the texts only if the terms are nearly the same."""
        short, long = sorted((len(one.words), len(other.words)))
        if long - short > short // WORDS_PER_ADDITION + 16 or one.is_ended != other.is_ended:
            return False
        if abs(one.closeness - other.closeness) > 35 or self._overlap(one, other) < 60:
            return False
        for id in (one.delta_id, other.delta_id):
            if id not in self._texts:
                self._texts[id] = self._text_of(id)
        texts = self._texts[one.delta_id], self._texts[other.delta_id]
        return all(texts) and are_copies(*texts)

    def _credited(self, hit: Candidate) -> Candidate:
        """The hit with its copies, under the name of the organisation that stated it first.

        Otherwise a copier could replace the original with a version that has its own attributes.
        """
        members = self._near.get(self._key(hit), [hit])
        if len(members) == 1 and members[0].copy_count == 1:
            return hit._replace(copies=(), copy_count=0)
        copies = earliest_copies([each for member in members for each in member.copies])
        first = copies[0]
        # Among one organisation's copies, one may score higher through its date or context.
        is_best = hit.org == first.org and self._query_has_dates
        id = hit.delta_id if is_best else first.delta_id
        return hit._replace(
            delta_id=id,
            org=first.org,
            copies=tuple(each for each in copies if each.delta_id != id)[: len(copies) - 1],
            copy_count=sum(member.copy_count for member in members) - 1,
        )

    # Time.

    @cached_property
    def _query_has_dates(self) -> bool:
        now_ms = reference_ms(self._query)
        return any(each.until_ms < now_ms for each in read_dates(self._query.text, now_ms))

    @cached_property
    def _prefers(self) -> Prefer:
        return Prefer.NEITHER if self._query_has_dates else preference(self._query.text)

    def _newer_first(self, ranked: list[Candidate]) -> list[Candidate]:
        """Moves later statements about the same thing in front of each of the best hits."""
        head, placed = ranked[:COMPARED_COUNT], list[Candidate]()
        while head and len(placed) < LEADER_COUNT:
            leader = head.pop(0)
            rivals = [each for each in head if self._replaces(each, leader)]
            rivals.sort(key=lambda each: -self._prefers * each.stated)
            foreign = [each for each in rivals if each.org != leader.org]
            rivals = [each for each in rivals if each not in foreign[2:]]
            head = [each for each in head if each not in rivals] if rivals else head
            placed += [*rivals, leader]
        return [*placed, *head, *ranked[COMPARED_COUNT:]]

    def _replaces(self, rival: Candidate, leader: Candidate) -> bool:
        """A rival needs every query term that the leader has: gate 8 does not replace gate 7."""
        return (
            rival.score * 100 >= leader.score * CLOSE_PERCENT
            and not leader.matched & ~rival.matched
            and leader.is_strong
            and not (rival.is_ended or leader.is_ended)
            and (rival.stated - leader.stated) * self._prefers > 0
            and self._overlap(rival, leader, of_shorter=True) >= SAME_TOPIC_PERCENT
        )

    def _overlap(self, one: Candidate, other: Candidate, *, of_shorter: bool = False) -> int:
        """Shared words, in per cent of the longer text, or of the shorter if it is not tiny."""
        for each in (one, other):
            if each.delta_id not in self._topics:
                terms = frozenset(memoryview(each.words).cast("I"))
                self._topics[each.delta_id] = terms - STOP_TERMS
        first, second = self._topics[one.delta_id], self._topics[other.delta_id]
        short, long = sorted((len(first), len(second)))
        return 100 * len(first & second) // max(1, max(short, long // 3) if of_shorter else long)

    # Sharing the first page.

    def _shared(
        self, found: list[Candidate], ranked: list[Candidate], orgs: set[bytes]
    ) -> list[Candidate]:
        flooders, rest, theirs = set[bytes](), ranked, found
        for _ in range(PASS_COUNT_MAX - 1):
            more = self._flooders(theirs, rest)
            if not more or not orgs - flooders - more:
                break
            flooders |= more
            theirs = self._candidates(orgs - flooders)
            rest = self._arranged(theirs)
        if flooders:
            own = self._arranged([each for each in found if each.org in flooders])
            ranked = self._in_turns(own, rest, len(flooders))
        # Each organisation that seems to flood keeps its best hit: it may be the victim.
        best = {each.org: each for each in reversed(found) if each.org in flooders | more}
        wanted = sorted(best.values(), key=lambda each: (-each.score, each.delta_id))
        if flooders:
            return self._reserved(ranked, [*self._diverse(rest, needs_strong=False), *wanted])
        return self._reserved(ranked, [*self._crowded_out(found, ranked, orgs), *wanted])

    def _flooders(self, found: list[Candidate], ranked: list[Candidate]) -> set[bytes]:
        """The organisations with many echoes, if they hold half of the first page together."""
        page = ranked[:FIRST_PAGE_COUNT]
        suspects = set()
        for org in {each.sponsor for each in page}:
            own = [each for each in found if each.org == org and each.is_strong]
            own = own[:FIRST_PAGE_COUNT]
            if len(own) >= ECHO_COUNT and self._echo_count(own) >= ECHO_COUNT:
                suspects.add(org)
        held = sum(each.org in suspects or each.sponsor in suspects for each in page)
        is_piled = any(each.org in suspects and each.copy_count > 1 for each in page)
        return suspects if held >= ECHO_COUNT or is_piled else set()

    def _echo_count(self, hits: list[Candidate]) -> int:
        return sum(
            (each.closeness >= ECHO_CLOSENESS and each.matched.bit_count() >= ECHO_TERMS_MIN)
            or any(
                self._overlap(each, other) >= PARAPHRASE_PERCENT
                for other in hits
                if other is not each
            )
            for each in hits
        )

    def _in_turns(
        self, flood: list[Candidate], rest: list[Candidate], flooder_count: int
    ) -> list[Candidate]:
        """Alternates two relevant hits of the rest with one hit per flooder."""
        has_answer = any(each.is_strong for each in rest[:RESERVED_COUNT])
        relevant = [each for each in rest if has_answer and 3 * each.score >= rest[0].score]
        turns = zip_longest(_batches(flood, flooder_count), _batches(relevant, 2), fillvalue=[])
        return self._folded(chain(*(own + theirs for own, theirs in turns), rest))

    def _crowded_out(
        self, found: list[Candidate], ranked: list[Candidate], orgs: set[bytes]
    ) -> list[Candidate]:
        """The hits of others that must be on a page which one or two organisations dominate."""
        page = ranked[: self._size]
        held = Counter(org for each in page for org in dict.fromkeys((each.org, each.sponsor)))
        crowd = {org for org, count in held.items() if count * 10 >= self._size * CROWD_COUNT}
        if not crowd:
            large = {org for org, count in held.items() if count * 10 >= self._size * 3}
            is_full = all(each.org in large for each in page)
            others = [each for each in ranked if each.org not in large and each.is_strong]
            return others[: is_full and self._size > RESERVED_COUNT]
        if not orgs - crowd:  # one organisation's seeds raised the other's rows
            crowd = {page[0].sponsor}
        is_suspect = sum(each.is_strong for each in page if each.org in crowd) >= CROWD_COUNT
        if is_suspect or any(each.org not in crowd and each.sponsor in crowd for each in page):
            others = self._arranged(self._candidates(orgs - crowd))
        else:
            others = self._arranged([each for each in found if each.org not in crowd])
        return self._diverse(others, needs_strong=not is_suspect)

    def _diverse(self, others: list[Candidate], *, needs_strong: bool) -> list[Candidate]:
        """The best few, with the last place for a second organisation that has a strong hit."""
        best = others[:RESERVED_COUNT]
        if len({each.org for each in best}) == 1:
            second = (each for each in others if each.org != best[0].org and each.is_strong)
            best[2:] = list(islice(second, 1)) or best[2:]
        return best[:1] + [each for each in best[1:] if each.is_strong or not needs_strong]

    def _reserved(self, ranked: list[Candidate], wanted: list[Candidate]) -> list[Candidate]:
        """Moves the wanted hits to the end of the first page, unless they are on it."""
        wanted = self._folded(wanted)[: self._size // 2]
        keys, page = {self._key(each) for each in wanted}, ranked[: self._size]
        present = {self._key(each) for each in page}
        missing = [each for each in wanted if self._key(each) not in present]
        spare = [each for each in page if self._key(each) not in keys]
        if not missing:
            return ranked
        dropped = spare[::-1][: max(0, len(page) + len(missing) - self._size)]
        return self._folded([*(each for each in page if each not in dropped), *missing, *ranked])


def _batches(hits: list[Candidate], size: int) -> list[list[Candidate]]:
    return [hits[at : at + size] for at in range(0, len(hits), size)]
