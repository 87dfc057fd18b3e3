"""Chooses a table's header among its first rows. Pure.

The header is usually the first row that is as wide as most. But the shape does not always decide:

    Staff, March        name,city           name
    name,city           Ann,Linz,cook       Weller, Ann
    Ann,Linz            Bo,Graz,porter      Lind, Bo

A row above may be a title, or a header that lacks names. The cells then decide (`name_score`). If
they do not either, the header gets a `fault`, and the table is refused.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from hive.errors import ConfigError
from hive.importers.values import is_missing

TITLE_COUNT_MAX: Final = 20
"""A row further down is a record, whatever it says."""
_NUMBERS_SCORE: Final = 1_000
_UNIT_CHARACTERS_MAX: Final = 5
YEAR: Final = re.compile(r"(?:1[5-9]|2[01])\d\d")
_DIGITS: Final = re.compile(r"-?\d[\d.,]*")
_WORD_BREAK: Final = re.compile(r"[ _]")
_COMMON_NAMES: Final = frozenset(
    re.findall(
        r"\S+",
        """address amount answer author category city code comment company count country date
        department description e-mail email id item key label language location name note number
        owner phone price product quantity question remark role status subject surname task term
        text time title topic type url value
        adresse anzahl bemerkung beschreibung datum nachname ort preis stadt titel vorname
        nom prénom titre ville apellido ciudad fecha nombre cidade città cognome nome naam""",
    )
)


class Row(NamedTuple):
    line: int
    cells: list[str]
    """Without the empty ones at the end."""
    width: int
    """The number of cells, with the empty ones."""
    fault: ConfigError | None = None
    """Set if the line has misplaced quotes, or is a doubtful header."""
    is_spaced: bool = False
    """Whether a space follows each comma or semicolon, as in prose. Only set in a sample."""
    last_line: int = 0
    """It is below `line` if a cell has a line break."""


def has_gap(upper: Row, lower: Row) -> bool:
    """Whether a blank line separates a row from the next."""
    return upper.last_line + 1 < lower.line


def given_header(columns: Sequence[str], rows: Sequence[Row]) -> Row:
    """For the user's names. A first row that has only such names is the header, and no record."""
    header = Row(0, list(columns), len(columns))
    for row in rows[:TITLE_COUNT_MAX]:
        names = _as_typed(row)
        if names == list(columns) and (row.width > 1) == (len(columns) > 1):
            return row
        is_short = 0 < len(names) == len(row.cells) and set(names) <= set(columns)
        if is_short and not header.line and (len(names) > 1 or row is rows[0]):
            header = header._replace(line=row.line, last_line=row.last_line)
    return header


def _as_typed(row: Row) -> list[str]:
    """The row's names, as `--columns` would split them."""
    return [name for part in ",".join(row.cells).split(",") if (name := " ".join(part.split()))]


def as_option(row: Row) -> str:
    """The value of `--columns` that makes this row the header."""
    return ",".join(_as_typed(row))


def likely_header(rows: Sequence[Row], *, is_new: bool) -> Row | None:
    """Unless the source `is_new`, no row that it may have stored is taken for a title."""
    if not any(row.width > 1 for row in rows):
        return None
    at = max(_prose_count(rows), _label_count(rows)) if is_new else 0
    at += _first_full(rows[at:])
    if is_new and _is_sparse_title(rows[at:]):
        at += 1
    row = rows[at]
    below = rows[at + 1 :]
    rivals = [x for x in _rivals(rows[:at], row, below) if is_new or _can_head(x, row)]
    if not rivals:
        may_be_title = is_new and below and _is_like_title(row, below[0], below[1:])
        return in_doubt(row, below[0], row) if may_be_title else row
    rival = max(rivals, key=lambda upper: (word_score(upper, below), len(upper.cells)))
    lead = name_score(row, below) - word_score(rival, below)
    is_record = _is_record_of(rival, row, below)
    if lead > 0:
        return row
    if len(rival.cells) == 1 < rival.width:  # a spreadsheet pads a title in this way
        is_header = lead < 0 and is_record
    else:
        is_header = lead < 0 or is_record
    if is_header:
        return rival
    return in_doubt(rival, row, row) if is_new and not has_gap(rows[at - 1], row) else row


def _prose_count(rows: Sequence[Row]) -> int:
    """How many of the first rows are spaced like prose, if the table below them is not."""
    tight = (at for at, row in enumerate(rows) if len(row.cells) > 1 and not row.is_spaced)
    count = next(tight, 0)
    rest = rows[count:]
    is_table = len(rest) > 1 and 2 * sum(row.is_spaced for row in rest) < len(rest)
    has_prose = any(row.is_spaced for row in rows[:count])
    return count if is_table and has_prose and count < TITLE_COUNT_MAX else 0


def _label_count(rows: Sequence[Row]) -> int:
    """How many of the first rows are like `Month:,May`, if a blank line ends them."""
    others = (at for at, row in enumerate(rows) if row.cells[1:] and not row.cells[0].endswith(":"))
    count = next(others, 0)
    follows_gap = 0 < count < TITLE_COUNT_MAX and has_gap(rows[count - 1], rows[count])
    return count if follows_gap and not _is_record(rows[count], rows[count + 1 :]) else 0


def _first_full(rows: Sequence[Row]) -> int:
    """The position of the first row that is as wide as most."""
    split = [row for row in rows if row.width > 1]
    ((width, _),) = Counter(row.width for row in split).most_common(1)
    counts = Counter(len(row.cells) for row in split if len(row.cells) > 1)
    count = counts.most_common(1)[0][0] if counts else 1
    wide = (at for at, row in enumerate(rows) if row.width >= width and len(row.cells) >= count)
    at = next(wide, rows.index(split[0]))
    is_adjacent = at > 0 and not has_gap(rows[at - 1], rows[at])
    if is_adjacent and len(rows[at - 1].cells) >= len(rows[at].cells):
        return at - 1  # only the records end with a delimiter
    return at


def _is_sparse_title(rows: Sequence[Row]) -> bool:
    """Whether the first row has gaps, as in `Staff,,May`, and the second has the names."""
    if len(rows) < 3:
        return False
    first, second, *below = rows
    has_gaps = sum(map(bool, first.cells[1:])) < sum(map(bool, second.cells[1:]))
    has_names = name_score(second, below) > 0 and not word_score(first, below)
    return has_gaps and has_names and not _has_repeats(second)


def _is_like_title(row: Row, lower: Row, below: Sequence[Row]) -> bool:
    """Whether only the row below it has the signs of a header. Short words there may be units."""
    if word_score(row, below) or len(lower.cells) < len(row.cells) or _has_repeats(lower):
        return False
    has_word = any(len(cell) > _UNIT_CHARACTERS_MAX and cell[0].isalpha() for cell in lower.cells)
    has_one_case = len({cell[:1].islower() for cell in lower.cells}) == 1
    is_alike = has_one_case and not any(map(is_missing, lower.cells))
    if has_word and is_alike and len(below) > 2 and name_score(lower, below) >= _NUMBERS_SCORE:
        return True
    return 2 * common_count(lower) > len(lower.cells)


def _has_repeats(row: Row) -> bool:
    """Names differ, unlike the `Response` that a survey's export puts below each question."""
    filled = list(filter(None, row.cells))
    return len(set(filled)) < len(filled)


def _rivals(above: Sequence[Row], row: Row, below: Sequence[Row]) -> list[Row]:
    """The rows above that may be the header instead, in their order."""
    is_prose = row.is_spaced and 2 * sum(lower.is_spaced for lower in below) > len(below)
    is_record = _is_record(row, below)
    rivals = []
    is_above_gap = False
    for lower, upper in pairwise([row, *reversed(above[-TITLE_COUNT_MAX:])]):
        is_above_gap |= has_gap(upper, lower)
        if len(upper.cells) >= len(row.cells):
            is_rival = upper.is_spaced
        elif is_above_gap:  # a blank line ends a title
            is_rival = False
        elif upper.width == 1:
            is_rival = is_prose or is_record or _value_count(row, below) == len(row.cells)
        elif upper.is_spaced and not row.is_spaced:
            is_rival = word_score(upper, below) > 0
        else:
            is_rival = sum(map(bool, upper.cells)) > 1 or is_record or common_count(upper) > 0
        rivals += [upper] * is_rival
    return rivals[::-1]


def _can_head(upper: Row, row: Row) -> bool:
    """Whether the row would be valid below it. A single column has no delimiter."""
    return upper.width == 1 or upper.width >= len(row.cells)


def _is_record_of(upper: Row, row: Row, below: Sequence[Row]) -> bool:
    if upper.width > 1:
        return _has_repeats(row) or _is_record(row, below)
    is_uneven = row.is_spaced and any(lower.width > row.width for lower in below)
    return is_uneven or _value_count(row, below) == len(row.cells)  # such as 12,50


def in_doubt(upper: Row, lower: Row, header: Row) -> Row:
    first, second = (as_option(row).replace("'", "'\\''") for row in (upper, lower))
    fault = ConfigError(
        f"the header may be line {upper.line} or line {lower.line}",
        hint=f"name all columns: `--columns '{second}'` for line {lower.line}, "
        f"or `--columns '{first}'` and any missing names for line {upper.line}",
    )
    return header._replace(fault=fault)


def name_score(row: Row, below: Sequence[Row] = ()) -> int:
    """How clearly a row names the columns of the rows below; 0 if nothing shows it."""
    if _is_record(row, below):
        return common_count(row)
    has_numbers = any(
        not (_DIGITS.match(name) or is_missing(name)) and all(map(_DIGITS.match, cells))
        for name, cells in columns_of(row, below)
    )
    return word_score(row, below) + _NUMBERS_SCORE * has_numbers


def word_score(row: Row, below: Sequence[Row]) -> int:
    """One for each common name, and one for lower case above a column of capitalised cells."""
    is_lower = "".join(row.cells).islower() and any(
        name.islower() and all(cell[0].isupper() for cell in cells)
        for name, cells in columns_of(row, below)
    )
    return common_count(row) + is_lower


def common_count(row: Row) -> int:
    """Also counts a name such as `First name`."""
    words = (_WORD_BREAK.split(cell.casefold()) for cell in row.cells)
    return sum(len(name) <= 2 and name[-1] in _COMMON_NAMES for name in words)


def columns_of(row: Row, below: Sequence[Row]) -> list[tuple[str, list[str]]]:
    """Each cell of the row with the filled ones below it, if there are any."""
    columns: list[list[str]] = [[] for _ in row.cells]
    for lower in below:
        for cells, cell in zip(columns, lower.cells, strict=False):
            if lower.cells != row.cells and not is_missing(cell):
                cells.append(cell)
    return [(name, cells) for name, cells in zip(row.cells, columns, strict=True) if cells]


def _is_record(row: Row, below: Sequence[Row]) -> bool:
    """Whether a cell recurs in its column, or is a value like the next. `1,2,3` may be names."""
    if any(name in cells and not _DIGITS.match(name) for name, cells in columns_of(row, below)):
        return True
    numbers = [int(cell) for cell in row.cells if cell.isdecimal() and len(cell) < 10]
    counts_up = len(numbers) > 1 and all(low < high for low, high in pairwise(numbers))
    return not counts_up and _value_count(row, below) > 0


def _value_count(row: Row, below: Sequence[Row]) -> int:
    """How many cells have digits in the same pattern as the cell below. Years can be names."""
    return sum(
        _DIGITS.sub("0", cell) == _DIGITS.sub("0", lower)
        for cell, lower in zip(row.cells, (below[0] if below else row).cells, strict=False)
        if _DIGITS.match(cell) and not YEAR.fullmatch(cell)
    )
