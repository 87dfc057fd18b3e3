"""What the steps of a forget pass to each other."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import field
from enum import Enum, auto
from typing import NamedTuple

from hive.api.erasure.leftovers import Leftovers
from hive.api.outbox import Queued
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, OnConflict
from hive.memory.deltas.log import Held
from hive.policy.actions import Action
from hive.wire.ids import DeltaId


@dataclass(slots=True)
class Selection:
    """What the caller has named by id, key or filter."""

    left: Leftovers
    entries: list[Held] = field(default_factory=list)
    pending_writes: list[Action] = field(default_factory=list)
    keys: set[tuple[str, str]] = field(default_factory=set)
    """Namespaces and keys whose pending puts go too, beside those of the entries."""
    withdrawn: set[DeltaId] = field(default_factory=set)
    """The entries whose copies in other namespaces stay."""
    alone: set[DeltaId] = field(default_factory=set)
    """The entries that take no related ones with them, because their memory may live on."""
    holds_late_edits: bool = False
    """The entries were chosen by their content, which a concurrent update may have changed."""
    spares_late_edits: bool = False
    """The caller moves or pops the value that it has read, and does not mean a later one."""
    confirmed: set[DeltaId] = field(default_factory=set)
    """The ids that the caller found by content. A version that it cannot have seen is spared."""
    ownerless: list[Held] = field(default_factory=list)
    """Further entries, which only the operator may erase, and which the agent may not read."""
    on_conflict: OnConflict = OnConflict.DEFAULT
    removal: AbstractAsyncContextManager[None] = field(default_factory=nullcontext)
    """Removes a coordinated key. Enter it after every check, and write the forgets inside it."""


class Fate(Enum):
    """What a forget does with one target."""

    ERASE = auto()
    """A forget names it, and ends its memory."""
    WITHDRAW = auto()
    """A forget names it, but its memory lives on in another namespace."""
    DISCARD_QUEUED = auto()
    """It is a write in the outbox, which drops it."""
    DROP_PENDING = auto()
    """It is a write that awaits approval. A forget names its action."""
    ERASE_OWN_COPY = auto()
    """The organisation has left the federation, so only its own nodes erase it."""
    ERASE_OWN_COPY_AND_QUEUE = auto()
    """The same, and a forget waits in the outbox for the project's move."""
    ERASE_OWNERLESS = auto()
    """The last owner of its namespace has left, so the operator erases this node's copy."""
    ALREADY_QUEUED = auto()
    """The agent's forget of it is in the outbox."""
    ALREADY_ERASED = auto()
    """An earlier request with the same idempotency key has forgotten it."""


class Target(NamedTuple):
    held: Held
    fate: Fate


@dataclass(slots=True)
class Plan:
    """Everything that one call will do."""

    selection: Selection
    targets: list[Target]
    queued_forgets: dict[DeltaId, Queued]
    """The agent's forgets in the outbox that name any of the targets, by their own id."""
    drafts: list[tuple[str, Draft]] = field(default_factory=list)
    """The forgets to write, each with its namespace."""

    def having(self, *fates: Fate) -> list[Held]:
        """The targets with any of these fates."""
        return [held for held, fate in self.targets if fate in fates]

    def except_for(self, *fates: Fate) -> list[Held]:
        """The targets with any other fate."""
        return [held for held, fate in self.targets if fate not in fates]

    @property
    def own_copies(self) -> list[Held]:
        """The targets that this node erases without a forget in their log."""
        return self.having(Fate.ERASE_OWN_COPY, Fate.ERASE_OWN_COPY_AND_QUEUE, Fate.ERASE_OWNERLESS)

    @property
    def ended(self) -> list[Held]:
        """The readable targets whose text should not stay anywhere."""
        entries = self.except_for(Fate.DROP_PENDING, Fate.ERASE_OWNERLESS)
        return [held for held in entries if held.delta.id not in self.selection.withdrawn]
