"""A tantivy index of hashed terms, and BM25 by scanning. Replaced by `postings` and `scoring`."""

from __future__ import annotations

import json
import shutil
import zlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import numpy as np
import tantivy
from numpy.typing import NDArray

from hive.errors import StoreError
from hive.memory.queries.ranking import inverse_document_frequency
from hive.search.index import FullTextConfig
from hive.search.storage.columns import Candidates
from hive.search.storage.contents import FORGOTTEN_TERM
from hive.search.text.analysis import query_terms, terms  # noqa: F401 (released names)
from hive.store.errors import fault_of

TERM_CHARACTERS_MAX = 40
FOOTER_MAGIC = (1337).to_bytes(4, "little")
ANALYZER = "hive_terms"
# BM25 with k1 = 1.2 and b = 0.75, in tenths
SATURATION_TENTHS = 22
LENGTH_FREE_TENTHS = 3
LENGTH_TENTHS = 9
SATURATION_BITS = 12


def score_terms(candidates: Sequence[Candidates], wanted: Sequence[int]) -> list[NDArray[np.int64]]:
    """Integer BM25 of every slot, one array for each of the candidates; 0 = no term found."""
    lengths = [each.columns.lengths for each in candidates]
    count = sum(int(np.count_nonzero(each.visible)) for each in candidates)
    total = max(
        1, sum(int(n[each.visible].sum()) for n, each in zip(lengths, candidates, strict=True))
    )
    scores = [np.zeros(each.columns.count, dtype=np.int64) for each in candidates]
    for term in wanted:
        found = [_frequencies(each, term) for each in candidates]
        holding = sum(len(slots) for slots, _ in found)
        weight = inverse_document_frequency(count, holding)
        for length, score, (slots, frequency) in zip(lengths, scores, found, strict=True):
            top = (SATURATION_TENTHS * total * frequency) << SATURATION_BITS
            free = (10 * frequency + LENGTH_FREE_TENTHS) * total
            score[slots] += weight * (top // (free + LENGTH_TENTHS * length[slots] * count))
    return scores


def _frequencies(each: Candidates, term: int) -> tuple[NDArray[np.int64], NDArray[np.int64]]:
    """The visible slots that hold a term, and how often."""
    positions = np.flatnonzero(each.columns.terms == np.uint32(term))
    # positions ascend, so equal holders stand together and need no sorting
    holders = np.searchsorted(each.columns.ends, positions, side="right")
    firsts = np.flatnonzero(np.diff(holders, prepend=-1))
    slots, frequency = holders[firsts], np.diff(firsts, append=len(holders))
    seen = each.visible[slots]
    return slots[seen].astype(np.int64), frequency[seen].astype(np.int64)


class FullTextIndex:
    """One tantivy index in a directory; the caller holds the lock and feeds each row once."""

    def __init__(self, directory: Path, config: FullTextConfig) -> None:
        """Opens or makes the index; raises `StoreError` where its files are broken."""
        self._config = config
        self._schema = _schema()
        self._writer: tantivy.IndexWriter | None = None
        self._pending_count = 0
        self._is_behind = False
        directory.mkdir(parents=True, exist_ok=True)
        _check_footers(directory)
        try:
            self._index = tantivy.Index(self._schema, path=str(directory))
        except ValueError as error:
            raise StoreError(
                f"the full-text index cannot be opened: {error}",
                hint="free space on the disk if it is full; the index will be rebuilt from the "
                "store",
            ) from None
        self._index.register_tokenizer(ANALYZER, _whitespace())
        self._searcher = self._index.searcher()

    @property
    def count(self) -> int:
        """Rows that a search finds."""
        return int(self._searcher.num_docs)

    @property
    def pending_count(self) -> int:
        """Rows added or removed since the last commit."""
        return self._pending_count

    @property
    def is_behind(self) -> bool:
        """Whether the disk refused something: all since the last commit must be given again."""
        return self._is_behind

    def begin_again(self) -> None:
        """Goes on from the last commit."""
        self._is_behind = False
        self._pending_count = 0

    def last_row(self) -> int:
        """The newest committed row id; 0 where there is none."""
        found = self._searcher.search(
            tantivy.Query.all_query(), limit=1, count=False, order_by_field="row"
        )
        return int(found.hits[0][0]) if found.hits else 0

    def add(self, rows: Iterable[tuple[int, str, Sequence[int]]]) -> None:
        """Adds (row id, namespace, terms); commits by itself every `pending_rows_max`."""
        with self._disk():
            for row_id, namespace, row_terms in rows:
                document = tantivy.Document()
                document.add_unsigned("row", row_id)
                document.add_text("namespace", namespace)
                document.add_text("terms", " ".join(f"{term:08x}" for term in row_terms))
                self._writing().add_document(document)
                self._count_pending()

    def remove(self, row_ids: Iterable[int]) -> None:
        """Removes rows; the commit that follows hides them."""
        with self._disk():
            for row_id in row_ids:
                # tantivy-py's delete by term takes the number for a signed one and finds nothing
                row = tantivy.Query.term_query(self._schema, "row", row_id)
                self._writing().delete_documents_by_query(row)
                self._count_pending()

    def remove_newer(self, row_id: int) -> None:
        """Removes every row above `row_id`, so that they can be fed again."""
        newer = tantivy.Query.range_query(
            self._schema, "row", tantivy.FieldType.Unsigned, lower_bound=row_id + 1
        )
        with self._disk():
            self._writing().delete_documents_by_query(newer)
        self._pending_count += 1
        self.commit()

    def commit(self) -> None:
        """Makes what is pending durable and visible; raises `StoreError`."""
        if self._pending_count:
            with self._disk():
                self._writing().commit()
                self._index.reload()
            self._searcher = self._index.searcher()
            self._pending_count = 0

    def search(
        self, wanted: Sequence[int], namespaces: Sequence[str] | None, count: int
    ) -> list[tuple[int, float]]:
        """The best rows with tantivy's score, filtered before ranking; None = all namespaces."""
        wanted = [term for term in wanted if term != FORGOTTEN_TERM]
        if not wanted or not self.count or namespaces == []:
            return []
        query = self._query(wanted, namespaces)
        hits = self._searcher.search(query, limit=count, count=False).hits
        row_ids: Sequence[Any] = self._searcher.fast_field_values(
            "row", [address for _, address in hits]
        )
        found = [(int(row), float(hit[0])) for row, hit in zip(row_ids, hits, strict=True)]
        return sorted(found, key=lambda each: (-each[1], each[0]))

    def close(self) -> None:
        """Commits and waits for tantivy's threads."""
        self.commit()
        if self._writer is not None:
            self._writer.wait_merging_threads()
            self._writer = None

    def _query(self, wanted: Sequence[int], namespaces: Sequence[str] | None) -> tantivy.Query:
        query = tantivy.Query.boolean_query(
            [
                (
                    tantivy.Occur.Should,
                    tantivy.Query.term_query(self._schema, "terms", f"{term:08x}", "freq"),
                )
                for term in wanted
            ]
        )
        if namespaces is None:
            return query
        inside = tantivy.Query.term_set_query(self._schema, "namespace", list(namespaces))
        unscored = tantivy.Query.const_score_query(inside, 0.0)
        return tantivy.Query.boolean_query(
            [(tantivy.Occur.Must, unscored), (tantivy.Occur.Must, query)]
        )

    @contextmanager
    def _disk(self) -> Iterator[None]:
        """What the disk refuses is a `StoreError`. A writer that failed once says that it commits
        and keeps nothing, so it is never used again."""
        try:
            yield
        except ValueError as error:
            self._writer, self._is_behind = None, True
            raise fault_of(error) from None

    def _writing(self) -> tantivy.IndexWriter:
        if self._writer is None:
            try:
                self._writer = self._index.writer(max(self._config.writer_bytes, 15_000_000), 1)
            except ValueError as error:
                raise StoreError(
                    f"the full-text index cannot be written: {error}",
                    hint="another process has this index open",
                ) from None
        return self._writer

    def _count_pending(self) -> None:
        self._pending_count += 1
        if self._pending_count >= self._config.pending_rows_max:
            self.commit()


def discard_index(directory: Path) -> None:
    """Removes an index that is broken or holds forgotten terms; it is made anew."""
    shutil.rmtree(directory, ignore_errors=True)


def _schema() -> tantivy.Schema:
    builder = tantivy.SchemaBuilder()
    builder.add_unsigned_field("row", indexed=True, fast=True)
    builder.add_text_field("namespace", tokenizer_name="raw", index_option="basic")
    builder.add_text_field("terms", tokenizer_name=ANALYZER, index_option="freq")
    return builder.build()


def _whitespace() -> tantivy.TextAnalyzer:
    return tantivy.TextAnalyzerBuilder(tantivy.Tokenizer.whitespace()).build()


def _committed_segments(meta: Path) -> dict[str, str]:
    """What the files of each committed segment begin with, and which of them names its deleted rows
    ("": there is none); nothing before the first commit."""
    if not meta.exists():
        return {}
    try:
        segments = json.loads(meta.read_text(encoding="utf-8"))["segments"]
        return dict(map(_deletes_of, segments))
    except (OSError, ValueError, KeyError, TypeError, AttributeError):
        raise StoreError("meta.json of the full-text index is damaged") from None


def _deletes_of(segment: dict[str, Any]) -> tuple[str, str]:
    name, deletes = segment["segment_id"].replace("-", ""), segment["deletes"]
    return name, f"{name}.{deletes['opstamp']}.del" if deletes else ""


def _check_footers(directory: Path) -> None:
    """Every file of a committed segment ends in a footer with the CRC-32 of what stands before.

    Files of other segments are what a kill left of an unfinished commit: tantivy removes them. But
    not what was to name the deleted rows of a committed one, which it could then never write again.
    """
    committed = _committed_segments(directory / "meta.json")
    for path in sorted(directory.iterdir()):
        deletes = committed.get(path.name.partition(".")[0])
        if deletes is None:
            continue
        if path.suffix == ".del" and path.name != deletes:
            path.unlink()
            continue
        content = path.read_bytes()
        footer_bytes = int.from_bytes(content[-8:-4], "little")
        body = memoryview(content)[: -8 - footer_bytes]
        try:
            expected = json.loads(content[len(body) : -8])["crc"]
        except (ValueError, KeyError, TypeError):
            raise StoreError(f"{path.name}: checksum is missing") from None
        if content[-4:] != FOOTER_MAGIC or zlib.crc32(body) != expected:
            raise StoreError(f"{path.name}: checksum does not match")
