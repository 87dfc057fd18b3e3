"""The form of an entry in the inventory. The values of the enums are the manual's words."""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple


class Scope(Enum):
    """Whether the item survives the loss of its node."""

    SHARED = "shared"
    """The organisation's first node and its standbys all have it: see `Item.kinds`."""
    REPLICATED = "shared by replication"
    """The peer protocol sends it to every node that may hold it."""
    DERIVED = "derived"
    """Each node computes it from its other items, or fetches it again."""
    OWN = "this machine's"


class Backup(Enum):
    COPIED = "copied"
    """A file is copied byte for byte under its base name, so it must not be a live database."""
    LEFT_OUT = "left out"


class Restore(Enum):
    KEPT = "kept"
    """The home's files and meta values stay. Those that it lacks come from the backup."""
    MERGED = "merged"
    """Its own code combines the two stores: see `Place.carried_over`."""
    REBUILT = "rebuilt"
    """The node derives it again. Files are deleted, and meta values are the backup's."""
    REVERTED = "**reverted**"
    """Changes since the backup are lost, and the restore says so first."""


class Move(Enum):
    KEPT = "kept"
    """Files stay, and meta values are copied into the new store."""
    CONVERTED = "converted"
    """`hive.moving` writes it again for the new federation."""
    ARCHIVED = "archived"
    """It goes to `before-move/`, and the new home has its own."""
    REBUILT = "rebuilt"
    """It is deleted, and the new node makes its own."""
    DROPPED = "**dropped**"
    """It is lost, and the move says so first."""
    REFUSED = "refused"
    """A home that has any cannot move."""


class Retire(Enum):
    NOTHING = "not needed"
    """Other nodes have it once the node is drained, or it has no use without the node."""
    HISTORY = "moves, also with `--from`"
    """Its kinds implement `Kind.saved_rows`. The plan stops if no successor may hold a row."""
    AGENTS = "moves"
    """From a running node: to the other standbys, or from a writer to its successor."""
    STANDBYS = "moves between standbys"
    KEYS = "the organisation's keys move"
    REFUSED = "refused"
    """`Drain.obstacles` has the check."""
    NAMED = "**stays**"
    """The plan names it, because a user may miss it."""


class Erasure(Enum):
    NO_TEXT = "has no text"
    """It holds no memory's text, key or source."""
    NAMES = "`subject erase` removes folder names"
    """It holds no memory's text either, but names of folders, which can be a person's."""
    ERASED = "erased"
    MANUAL = "delete it yourself"
    """The node signs no erasure receipt while it exists."""


class Item(NamedTuple):
    """One kind of state. All names are shell patterns."""

    contents: str
    """A noun phrase for the manual, and for the message that it is dropped."""
    scope: Scope
    backup: Backup
    restore: Restore
    move: Move
    erasure: Erasure
    files: tuple[str, ...] = ()
    """Paths below the home. A folder includes its files, and an SQLite file its tables."""
    tables: tuple[str, ...] = ()
    """Tables of the store."""
    meta: tuple[str, ...] = ()
    """Names in the store's table `meta`. A `*` may only come last."""
    namespaces: tuple[str, ...] = ()
    """Namespaces in which the node itself writes."""
    kinds: tuple[str, ...] = ()
    """For a shared item: the kinds of shared state that carry it."""
    place: str = ""
    """For an item with text: the class in `text_places` that erases or reports it."""
    name_eraser: str = ""
    """For an item with names: its eraser in `hive.api.erasure.names`."""
    retire: Retire = Retire.NOTHING
    """What a retirement of the node does with it. A shared item must move."""


class ErasedNames(NamedTuple):
    """The result of an item's `name_eraser`."""

    warnings: tuple[str, ...] = ()
    needs_pass: bool = False
    """Whether their bytes stay in the store until an erasure pass."""
