"""The ways in which a spreadsheet rewrites an id. Pure.

They only keep an erased row out. Stored rows are always identified by their exact id.
"""

from __future__ import annotations

import re
from decimal import ROUND_DOWN, ROUND_HALF_UP, Context, Decimal
from typing import Final

PADDED_LENGTH_MAX: Final = 20
_QUOTED: Final = re.compile(r"""^'|^="|"$""")
_GROUPED: Final = re.compile(r"[0-9]{1,3}([,.' ])[0-9]{3}(?:\1[0-9]{3})*(?=[.,]00?$|$)")
_NUMBER: Final = re.compile(r"[-+]?[0-9]{1,40}(?:[.,][0-9]{1,20})?(?:e[-+]?[0-9]{1,2})?")
_DATE: Final = re.compile(r"([0-9]{1,4})[-/.]([0-9]{1,2})[-/.]([0-9]{1,4})(?: 0?0:00(?::00)?)?")
_MONTHS: Final = (
    "jan",
    "feb",
    "mar",
    "apr",
    "may",
    "jun",
    "jul",
    "aug",
    "sep",
    "oct",
    "nov",
    "dec",
)
_DAY_OF_MONTH: Final = re.compile(rf"([0-9]{{1,2}})[-. ]+({'|'.join(_MONTHS)})")
_EXACT: Final = Context(prec=60)
_ROUNDINGS: Final = (Context(15, ROUND_DOWN), *(Context(n, ROUND_HALF_UP) for n in (15, 6, 5, 3)))
"""A spreadsheet keeps 15 digits, and saves a long number as `1.23457E+15` or `1.23E+15`."""
_ROUNDED_LENGTH_MIN: Final = 12


def meanings(id: str) -> set[str]:
    """What the id may stand for, in a standard form: `0970` and `970.00` both give `970`."""
    text = _QUOTED.sub("", id).casefold()
    found = set()
    if grouped := _GROUPED.match(text):
        found.add(grouped[0].replace(grouped[1], ""))
    if _NUMBER.fullmatch(text):
        found.add(f"{Decimal(text.replace(',', '.')).normalize(_EXACT):f}")
    elif date := _DATE.fullmatch(text):
        first, second, last = map(int, date.groups())
        if len(date[1]) == 4:
            found.add(f"{first}-{second:02}-{last:02}")
        elif len(date[3]) == 4 or "/" in text:
            year = last if last > 99 else 2000 + last
            found |= {f"{year}-{first:02}-{second:02}", f"{year}-{second:02}-{first:02}"}
    elif named := _DAY_OF_MONTH.fullmatch(text):
        day = int(named[1])
        month = _MONTHS.index(named[2]) + 1
        found |= {text, f"{month}-{day}", f"{day}-{month}", f"{named[2]}{day}"}
    return found or {text}


def later_forms(id: str) -> set[str]:
    """The meanings that it can have after saving, which may round a long number."""
    found = meanings(id)
    long = [text for text in found if text.isdecimal() and len(text) >= _ROUNDED_LENGTH_MIN]
    return found | {f"{rule.create_decimal(text):f}" for text in long for rule in _ROUNDINGS}


def earlier_forms(id: str) -> list[str]:
    """The ids that a spreadsheet could have rewritten to this one, for histories of exact ids."""
    found = [id, *sorted(meanings(id))]
    for text in [text for text in found[1:] if text.isdecimal()]:
        found += [f"+{text}", f"{text}.0"]
        found += map(text.zfill, range(len(text) + 1, PADDED_LENGTH_MAX + 1))
    return list(dict.fromkeys(found))
