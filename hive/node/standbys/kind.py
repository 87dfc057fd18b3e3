"""What a kind of state implements so that the first node and its standbys share it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

from hive.protocol.ports import StoreReader
from hive.store.import_log import Block
from hive.trust.verification.chain import Chain
from hive.wire.ids import RecordId

KEY_BYTES_MAX: Final = 512
VALUE_BYTES_MAX: Final = 384 * 1_024


class Row(NamedTuple):
    """The unit of sharing. Two nodes agree on a row if its key and value are equal."""

    key: bytes
    value: bytes
    namespaces: tuple[str, ...] = ()
    """The row goes only to nodes in a region that may hold all of these."""


class SavedNode(NamedTuple):
    """A backup, or the home of a stopped node."""

    store: StoreReader
    read_imports: Callable[[], list[Block]]
    """Returns its import history. Raises `OSError`."""
    namespace: str
    """Its setting of that name; empty if its settings are missing."""


class Kind(ABC):
    """A set of rows. The kind stores them itself, and calls `Standbys.changed` after a write."""

    name: str
    is_optional = False
    """Whether a node of the same wire protocol may lack this kind."""

    @abstractmethod
    def rows(self) -> Iterable[Row]:
        """All rows. Other tasks run during the iteration, so it must not hold a transaction."""

    @abstractmethod
    def read(self, key: bytes) -> Row | None:
        """One row, as `rows` would give it now."""

    @abstractmethod
    async def merge(self, rows: Sequence[Row]) -> None:
        """Combines another node's rows with this node's, durably. Raises a `HiveError`.

        The result must not depend on order or repetition. A missing row never deletes one, so an
        ending, such as a revocation, is a value that wins. A row that is not taken is offered again
        at each comparison.
        """

    async def admitted(self, peer: Chain, rows: list[Row]) -> list[Row]:
        """Those that this peer may add. `merge` gets no other rows. Raises a `HiveError`."""
        return rows

    async def discard(self, keys: Sequence[bytes], recipient: Chain) -> None:
        """Deletes rows that this node may no longer hold, and that another standby has on disk.

        A kind keeps them if they also protect other namespaces, as an erased subject's case does.
        """
        return

    def saved_rows(self, saved: SavedNode) -> Iterable[Row]:
        """The rows of a lost node, without their `namespaces`. Only a history has any."""
        return ()

    async def merge_cancellations(self, saved: SavedNode) -> bool:
        """Ends the access that a lost node had ended, and grants none. True if any ended."""
        return False

    def ended_credentials(self) -> Iterable[bytes]:
        """The digests of its credentials that must never work again, on any node."""
        return ()

    def records(self, key: bytes) -> Iterable[RecordId]:
        """The trust records that a receiver admits before it merges this row."""
        return ()

    async def revision(self) -> object:
        """For rows that change without a call of `changed`: a value that then changes too.

        It is read before each comparison, and a new value causes a scan of `rows`.
        """
        return None
