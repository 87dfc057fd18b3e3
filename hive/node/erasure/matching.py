"""Decides where a subject's term is in one stored delta."""

from __future__ import annotations

from typing import Final

from hive.memory.deltas.bodies import Content, content_of
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.erasure.terms import Term
from hive.memory.parts import PART_SUFFIX, PARTS_FIELD, item_key, position_of
from hive.node.presentation import views

_ESCAPED_LENGTH_MAX: Final = 32
"""How many characters one character of the term may take in a text with nested escapes."""
_PIECE_MARKS: Final = PARTS_FIELD.encode(), PART_SUFFIX.encode()


class Matcher:
    """One search. It also finds a term that the split of an adapter item has divided in two, and
    reports that for whichever of the two pieces it sees later."""

    def __init__(self, term: Term) -> None:
        self._term, self._edge_length = term, _ESCAPED_LENGTH_MAX * len(term.text)
        self._edges: dict[tuple[str, str, int], tuple[str, str]] = {}

    def is_candidate(self, untrusted_body: bytes) -> bool:
        """A fast filter. It accepts every body that `fields` needs to see."""
        head, part = _PIECE_MARKS
        return (
            head in untrusted_body or part in untrusted_body or self._term.may_be_in(untrusted_body)
        )

    def fields(self, delta: Delta) -> tuple[str, ...]:
        """The names of the fields that contain the term."""
        if (body := views.body_of(delta)) is None:  # damaged, or of an unknown version
            return ("body",) if self._term.may_be_in(delta.body) else ()
        content = content_of(body)
        is_split = content is not None and self._is_on_edge(delta.header.namespace, content)
        return self._term.fields_in(body) or (("text",) if is_split else ())

    def _is_on_edge(self, namespace: str, content: Content) -> bool:
        if content.key is None or item_key(namespace, content.kind, content.key) is None:
            return False
        if (position := position_of(content.key, parse_metadata(content.metadata))) is None:
            return False
        prefix, number = position
        start, end = content.text[: self._edge_length], content.text[-self._edge_length :]
        self._edges[namespace, prefix, number] = start, end
        _, before = self._edges.get((namespace, prefix, number - 1), ("", ""))
        after, _ = self._edges.get((namespace, prefix, number + 1), ("", ""))
        return self._term.is_in(before + start) or self._term.is_in(end + after)
