"""Offline verification of the log. It needs the root records and nothing else.

A voter validates an entry before acknowledging it, and signs it once it is committed. Nodes apply
only certified entries, so a bad leader can delay a command but not forge one.
"""

from __future__ import annotations

from hive.errors import LocalError, MalformedFrame, ProtocolViolation
from hive.protocol.certified_log.charter import VOTERS, SignedCharter, verify_charter
from hive.protocol.certified_log.entries import (
    Certified,
    Endorsement,
    Entry,
    VoterSet,
    verify_cached,
)
from hive.trust.verification.state import TrustState
from hive.wire.ids import Digest


def is_endorsed(voters: VoterSet, entry_hash: Digest, endorsement: Endorsement) -> bool:
    """Whether a voter signed the entry, with its listed key or its committed successor key."""
    voter, key = voters.find(endorsement.voter), endorsement.key
    if voter is None or (key != voter.key and key.digest != voter.next_key_digest):
        return False
    return verify_cached(key, Entry.LABEL, entry_hash, endorsement.signature)


def verify_certificate(certified: Certified, governing: Entry | None, trust: TrustState) -> None:
    """Raises `ProtocolViolation` unless the entry is certified.

    `governing` is the last verified entry before it that holds a voter set.
    """
    entry = certified.entry
    if entry.charter:
        _verify_first(certified, governing, trust)
        return
    named = entry.generation, entry.voters_index
    if governing is None or named != (governing.generation, governing.index):
        raise ProtocolViolation(f"entry {entry.index} names a voter set that is not in force")
    voters = governing.voters[0]
    if not all(is_endorsed(voters, entry.hash, each) for each in certified.certificate):
        raise ProtocolViolation(f"entry {entry.index} has an invalid signature")
    signers = {each.voter for each in certified.certificate}
    if not signers or not voters.configuration.is_quorum(signers):
        raise ProtocolViolation(
            f"entry {entry.index} has a short certificate: {len(signers)} voters are no quorum"
        )


def _verify_first(certified: Certified, governing: Entry | None, trust: TrustState) -> None:
    entry = certified.entry
    try:
        signed = SignedCharter.of(certified)
        verify_charter(signed, trust)
    except (LocalError, MalformedFrame) as error:
        raise ProtocolViolation(f"entry {entry.index}: {error}") from None
    is_newer = governing is None or entry.generation > governing.generation
    if signed.charter.action == VOTERS or entry != signed.charter.to_entry() or not is_newer:
        raise ProtocolViolation(f"entry {entry.index} does not match its charter")


class ChainVerifier:
    """Verifies a log entry by entry, from its start or from the start of a segment."""

    def __init__(self, trust: TrustState) -> None:
        self.trust = trust
        self._governing: Entry | None = None
        self.index = 0
        self.head: bytes = trust.federation
        self.previous: bytes = trust.federation
        """The hash of the entry before `first`."""
        self.first = 1

    def add_voters(self, certified: Certified) -> None:
        """Verifies a voter change from before a segment. Raises `ProtocolViolation`."""
        entry = certified.entry
        if not entry.voters or (self._governing and entry.index <= self._governing.index):
            raise ProtocolViolation(f"entry {entry.index} is not the next voter change")
        verify_certificate(certified, self._governing, self.trust)
        self._governing = entry

    def start_at(self, entry: Entry) -> None:
        """Expects the first entry of a segment next. Raises `ProtocolViolation`."""
        if self._governing is None or self._governing.index >= entry.index:
            raise ProtocolViolation(f"the voter changes do not lead to entry {entry.index}")
        self.first, self.index = entry.index, entry.index - 1
        self.head = self.previous = entry.previous

    def add(self, certified: Certified) -> None:
        """Raises `ProtocolViolation` unless this is the certified next entry."""
        entry = certified.entry
        if (entry.index, entry.previous) != (self.index + 1, self.head):
            raise ProtocolViolation(f"entry {entry.index} does not follow entry {self.index}")
        verify_certificate(certified, self._governing, self.trust)
        self.index, self.head = entry.index, entry.hash
        if entry.voters:
            self._governing = entry
