"""The optional fields of a memory that are stored and returned as they were given.

`Attributes` is their only declaration. `Content`, the body records, the arguments of `remember`,
`remember_many` and `update`, and the results all take their fields from it. Clients import this
module, so it imports nothing of the node.
"""

from __future__ import annotations

from typing import Annotated, Final, NamedTuple, TypedDict, get_args, get_type_hints


class Stored(NamedTuple):
    """How an attribute is kept in a body."""

    default: bool | int | str
    """The default, which also gives the attribute's type. Results omit default values."""
    version: int
    """The first body version that has it. Never add one to a version that stores may hold."""
    limit: int = 0
    """The highest value of an integer, or the most UTF-8 bytes of a text."""


class Attributes(TypedDict, total=False):
    """The optional fields of a memory, in wire order. Add new ones at the end."""

    indexed: Annotated[
        bool, "If false, get and list find it, but recall and search do not.", Stored(True, 3)
    ]
    verbatim: Annotated[
        bool, "Keep the text exactly: not normalised, and possibly empty.", Stored(False, 3)
    ]


ATTRIBUTES: Final[dict[str, Stored]] = {
    name: get_args(hint)[-1]
    for name, hint in get_type_hints(Attributes, include_extras=True).items()
}
