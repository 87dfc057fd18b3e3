"""The checkpoint that an invite names, and the check of a newcomer's first snapshot against it.

Certificates alone cannot protect a newcomer: the keys of former voters could sign another history.
The invite's checkpoint may be pruned before it is used, so it also names the voter set in force.
The newcomer accepts that checkpoint, or a later one from those voters or their successors.

An invite without a checkpoint still works; its node relies on the certificates from the root keys
on. A node that returns after its peers have pruned installs a snapshot too, and verifies it from
the last voters that it knew.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.errors import ProtocolViolation
from hive.protocol.certified_log.entries import Certified, Entry
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.certified_log.storage import PREFIX
from hive.protocol.fields import Id, Number
from hive.protocol.ports import PutMeta
from hive.wire.schema import Record, record

NAME: Final = "trusted-checkpoint"


@record("governance-trusted-checkpoint", 1, bytes_max=256)
class TrustedCheckpoint(Record):
    """A checkpoint entry, and the hash of the last voter change up to it."""

    generation: Number
    index: Number
    hash: Id
    voters_hash: Id

    @classmethod
    def of(cls, ledger: Ledger) -> TrustedCheckpoint | None:
        """The newest checkpoint of an upgraded log, if it has one."""
        if not ledger.is_upgraded or not ledger.is_current or not ledger.position.checkpoint:
            return None
        entry = ledger.load(ledger.position.checkpoint).entry
        voters = entry if entry.voters else ledger.load(entry.voters_index).entry
        return cls(entry.generation, entry.index, entry.hash, voters.hash)

    def to_write(self) -> PutMeta:
        """The write that makes a new store start from this checkpoint."""
        return PutMeta(PREFIX + NAME, self.to_body())

    def check(self, milestones: Sequence[Certified], checkpoint: Entry) -> None:
        """Raises `ProtocolViolation` unless a snapshot continues the history that the invite names.

        The caller then verifies the certificates from each voter change to the next.
        """
        entries = [*(each.entry for each in milestones), checkpoint]
        earlier = [each for each in entries if each.index <= self.index and each.voters]
        is_continued = checkpoint.index > self.index or checkpoint.hash == self.hash
        if not is_continued or not earlier or earlier[-1].hash != self.voters_hash:
            raise ProtocolViolation("the snapshot does not continue the invite's checkpoint")


def start_from(untrusted: bytes) -> list[PutMeta]:
    """The write for an invite's checkpoint, if it has one. Raises `MalformedFrame`."""
    return [TrustedCheckpoint.from_body_untrusted(untrusted).to_write()] if untrusted else []
