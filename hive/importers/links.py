"""Reads links from tables, JSON and GraphML. The content decides the format, not the file name.

Even if the user skips invalid links, these are errors: broken syntax that hides where the next link
starts, a file without a valid link, and 100,000 invalid links in a row.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from hive.errors import ConfigError, LocalError
from hive.graph.model import OPEN_END, OPEN_START, Fact, checked_fact, format_time, is_ambiguous_ms
from hive.importers.dates import DateReader, Period
from hive.importers.edges import graphml, json_graphs, sniffing, tables
from hive.importers.edges.columns import REQUIRED, Findings, Pairs, Row, fields_of
from hive.importers.edges.exports import ExportedState
from hive.importers.formats.legacy import MisreadingDateReader
from hive.importers.model import PLACEMENT_FIELDS, Document, Item, Origin, Reading, with_skip_hint
from hive.importers.text import decode, require_ordered_marks, unfenced
from hive.store.import_digests import canonical

FILE_BYTES_MAX: Final = 512 * 1_024 * 1_024
BATCH_COUNT: Final = 4_096
FAULTS_NAMED_MAX: Final = 20
FAULT_RUN_MAX: Final = 100_000
"""After this many invalid links in a row, the file is taken for something else."""

_OPEN: Final = {"valid_from": ("-infinity",), "valid_until": ("infinity", "present", "ongoing")}
_EXPORTED: Final = {"namespace", "known_at"}
_LINK_ID: Final = re.compile("[0-9a-f]{64}")
_FIRST_CHARACTER: Final = re.compile(r"\S")
_XML_ENCODING: Final = re.compile(rb"""<\?xml[^>]*encoding=["']([\w-]+)""")


class LinkFile:
    """The links in a file. Iterating raises `ConfigError`, naming the line, at the first fault.

    If `reading` skips them, invalid links are only counted, unless the file has no valid one. With
    `inclusive_end` a link lasts through the year, month or day that its end names.
    """

    def __init__(
        self,
        name: str,
        content: bytes,
        encoding: str | None = None,
        *,
        reading: Reading | None = None,
        inclusive_end: bool = False,
        date_reader: type[DateReader] = DateReader,
    ) -> None:
        self._name = name
        sniffing.refuse_binary_formats(name, content)
        if not encoding and (declared := _XML_ENCODING.match(content)):
            encoding = declared[1].decode()
        self._text = unfenced(decode(name, content, encoding))
        self._reading = reading or Reading()
        self._dates = date_reader(self._text, self._reading.date_order, assumes_day_first=True)
        self._inclusive_end = inclusive_end
        self._findings = Findings()
        self.exported = ExportedState()
        self._origins: dict[Origin, list[Item | Fact]] = {}
        self._invalid_triples: set[tuple[str, ...]] = set()
        self.notes = self._findings.notes
        """What the reader has assumed so far, as sentences."""
        self.ignored_fields = self._findings.ignored_fields
        """The keys or columns seen so far that are not part of a link."""
        self.faults: list[ConfigError] = []
        """The first of the faults that the last pass skipped."""
        self.left_out: list[str] = []
        """The message of each fault that the last pass skipped."""

    def __iter__(self) -> Iterator[Fact]:
        return (fact for _, fact in self._placed_facts())

    def _placed_facts(self) -> Iterator[tuple[str, Fact]]:
        self.faults = []
        self.left_out = []
        self._origins = {}
        count = 0
        run = 0
        for place, pairs in self._rows():
            try:
                fact = self._fact(pairs)
            except LocalError as error:
                fault = ConfigError(f"{self._name}, {place}: {error}", hint=error.hint)
                run += 1
                if not self._reading.skips_invalid:
                    raise ConfigError(str(fault), hint=with_skip_hint(fault.hint)) from None
                if run > FAULT_RUN_MAX:
                    raise (fault if count or not self.faults else self.faults[0]) from None
                self.faults += [fault][: FAULTS_NAMED_MAX - len(self.faults)]
                self.left_out.append(str(fault))
            else:
                count += 1
                run = 0
                yield place, fact
        if self.faults and not count:
            raise self.faults[0]

    def document(self, path: Path, name: str) -> Document:
        """Reads the whole file. `name` is what sources call it."""
        document = Document(path, name, reading=self._reading)
        first: dict[tuple[object, ...], tuple[str, Fact]] = {}
        conflicts = []
        for place, fact in self._placed_facts():
            document.add_link(fact, f"{name}:{place.rpartition(' ')[2]}")
            if (error := self._dates.assumed) and not document.date_error:
                message = f"{self._name}, {place}: {error}"
                document.date_error = ConfigError(message, hint=error.hint)
            earlier_place, earlier = first.setdefault(fact[:4], (place, fact))
            if earlier.valid_until_ms != fact.valid_until_ms:
                conflicts.append(f"{earlier_place} and {place}")
        if conflicts:
            named = "; ".join(conflicts[:FAULTS_NAMED_MAX])
            self.notes.add(f"These state one link with different ends, and both are kept: {named}")
        document.note_last_row(self._findings.last_row)
        document.header = self._findings.header
        document.doubt = self._findings.doubt
        document.origins = self._origins
        document.invalid_triples = self._invalid_triples
        if self._dates.is_corrected:
            with suppress(LocalError):  # then no import has stored this file in that way
                document.previous.append(self._misread(path, name))
        return document

    def _misread(self, path: Path, name: str) -> Document:
        """The links as a stored source may have them; see `formats.legacy`."""
        file = LinkFile(
            self._name,
            self._text.encode(),
            "utf-8",
            reading=self._reading._replace(skips_invalid=True),
            inclusive_end=self._inclusive_end,
            date_reader=MisreadingDateReader,
        )
        return file.document(path, name)

    def check(self) -> int:
        """Validates the whole file and returns its number of links."""
        return sum(1 for _ in self)

    def _rows(self) -> Iterator[Row]:
        first = _FIRST_CHARACTER.search(self._text)
        if not first:
            return iter(())
        if first[0] in "{[":
            return json_graphs.rows(self._name, self._text, self._findings)
        if sniffing.is_graphml(self._text):
            return graphml.rows(self._name, self._text, self._findings)
        if table := tables.find_table(self._name, self._text, self._reading):
            return tables.table_rows(table, self._findings)
        sniffing.refuse_text_formats(self._name, self._text)
        return tables.list_rows(self._name, self._text, self._reading, self._findings)

    def _fact(self, pairs: Pairs | ConfigError) -> Fact:
        if isinstance(pairs, ConfigError):
            raise pairs
        fields = fields_of(pairs, self._findings)
        require_ordered_marks(" ".join(fields.values()))
        try:
            fact = self._checked(fields)
        except LocalError:
            self._invalid_triples.add(tuple(canonical(fields[field]) for field in REQUIRED))
            raise
        if "known_at" in self.ignored_fields and (record := dict(pairs)).keys() >= _EXPORTED:
            self._origins.setdefault(Origin.of(record), []).append(fact)
            self.ignored_fields.difference_update(PLACEMENT_FIELDS)
        return fact

    def _checked(self, fields: dict[str, str]) -> Fact:
        start, end = (self._period(field, fields.get(field, "")) for field in _OPEN)
        start_ms = start.start_ms if start else None
        end_ms = None if end is None else end.end_ms if self._inclusive_end else end.start_ms
        invalidated_ms = end_ms if _LINK_ID.fullmatch(fields.get("invalidated_by", "")) else None
        if invalidated_ms and start_ms == end_ms:
            end_ms = invalidated_ms + 1  # it was never true, which only an invalidation can say
        if start and start_ms == end_ms:
            raise ConfigError(
                "valid_until equals valid_from, and an interval excludes its end",
                hint="pass --inclusive-end if the ends in this file are inclusive",
            )
        subject, relation, target = (fields[field] for field in REQUIRED)
        end_ms = None if end_ms == OPEN_END else end_ms
        fact = checked_fact(
            subject, relation, target, start_ms, end_ms, fields.get("observed_by", "")
        )
        self.exported.note_names(fact, fields)
        if invalidated_ms and invalidated_ms > 0:
            self.exported.invalidated[fact] = invalidated_ms
        return fact

    def _period(self, field: str, text: str) -> Period | None:
        return None if text.lower() in _OPEN[field] else self._dates.period(text, field)


def link_argument(fact: Fact) -> dict[str, object]:
    pairs = zip((*REQUIRED, "valid_from", "valid_until", "observed_by"), fact, strict=True)
    return {
        field: format_time(value) if isinstance(value, int) and is_ambiguous_ms(value) else value
        for field, value in pairs
        if value not in ("", OPEN_START, OPEN_END)
    }
