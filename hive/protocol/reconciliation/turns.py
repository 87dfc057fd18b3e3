"""Fair order of namespaces when more differ than one session can compare.

Some namespaces may differ permanently, for example if an organisation is over its quota on one side
only. When a session fills up within one organisation's namespaces, the next one starts after all of
them, continues to the end, and then resumes where the first stopped. No organisation waits for
another, however many namespaces it has, and every namespace is eventually compared.
"""

from __future__ import annotations

from hive.lazy_dataclass import dataclass


@dataclass(frozen=True, slots=True)
class Turn:
    """The order in which one session compares namespaces, in pages of sorted names.

    The first pass covers the names after `begins`. If `goes_on` is set, a second pass covers those
    after `goes_on`, up to `begins`. A page holds the names after `after`, up to and including
    `until`; an `until` of None means up to the last name.
    """

    begins: str = ""
    goes_on: str = ""

    def span(self, after: str, until: str | None) -> tuple[str, str | None]:
        """The range (exclusive, inclusive) of names to compare in the page after `after`."""
        if not self._is_second(after):
            return max(after, self.begins), until
        return after, self.begins if until is None else min(until, self.begins)

    def next_page(self, after: str, until: str | None) -> str | None:
        """The `after` of the page that follows this one, or None if both passes are done."""
        if not self._is_second(after):
            return (self.goes_on or None) if until is None else max(until, self.begins)
        return None if until is None or until >= self.begins else until

    def may_skip_to(self, after: str, name: str) -> bool:
        """Whether the page after `name` belongs to the same pass as the page after `after`."""
        return self._is_second(after) == self._is_second(name)

    def left_off(self, after: str, name: str) -> Turn:
        """The position for the next session, given that this one filled up at `name`."""
        goes_on = self.goes_on if self.goes_on and not self._is_second(after) else name
        return Turn(f"{name.split('/', 1)[0]}/~", goes_on)

    def _is_second(self, after: str) -> bool:
        """Whether the page belongs to the second pass, which resumes after `goes_on`."""
        return "" < after < self.begins
