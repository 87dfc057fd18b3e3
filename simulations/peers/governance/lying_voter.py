"""A voter that breaks the protocol with its own valid key."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from hive.protocol.certified_log.entries import Certified, Command, Endorsement, Entry
from hive.protocol.consensus import messages as m
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.consensus.voter import VoterRole
from hive.trust.crypto.keys import SigningKey
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import PeerId

from .counter import INCREMENT

LIES: Final = ("equivocation", "forged command", "short certificate", "censorship")
FORGED_TOKEN: Final = b"\xff" * 4
INTERVAL_US: Final = 4 * SECOND_US


class LyingVoter(VoterRole):
    """A Byzantine voter.

    It votes for every candidate, signs entries before they commit, and reports read index 0. Every
    few seconds it also carries out the attack `lie`, as leader of a term that it did not win.
    """

    def __init__(
        self, log: GovernanceLog, key: SigningKey, lie: str, note: Callable[[str], None], now: Now
    ) -> None:
        super().__init__(log, now)
        self._log, self._key, self._lie, self._note = log, key, lie, note
        self._lies_at_us = now.monotonic_us + INTERVAL_US

    @property
    def read_index(self) -> int:
        return 0

    def receive(self, sender: PeerId, message: m.VoterMessage, now: Now) -> None:
        send = self._log.storage.send
        match message:
            case m.RequestVote():
                send(sender, m.Vote(message.generation, message.term, message.is_prevote, True))
            case m.Submit() if self._lie == "censorship":
                send(sender, m.Rejected(message.command.id, "censored"))
            case _:
                for slot in message.slots if isinstance(message, m.Append) else ():
                    send(sender, m.Endorse(slot.entry.hash, self._endorse(slot.entry)))
                super().receive(sender, message, now)

    def advance(self, now: Now) -> None:
        if now.monotonic_us >= self._lies_at_us:
            self._lies_at_us = now.monotonic_us + INTERVAL_US
            self._note(f"voter lied: {self._lie}")
            self._tell_lie(now)
        super().advance(now)

    def _endorse(self, entry: Entry) -> Endorsement:
        return Endorsement(self.raft.own, self._key.public, self._key.sign(Entry.LABEL, entry.hash))

    def _tell_lie(self, now: Now) -> None:
        raft, own, send = self.raft, self._log.core.own, self._log.storage.send
        if self._lie == "censorship":
            if raft.leader not in (None, raft.own):
                raft.step(raft.leader, m.TimeoutNow(raft.generation, raft.term), now.monotonic_us)
            return
        base, term = raft.base, raft.term + 1
        origin = own.inception, own.org, own.record, base.generation, base.index, 0
        forged = Command(INCREMENT, FORGED_TOKEN, *origin, bytes(64))
        others = [peer for peer in raft.configuration.electorate if peer != raft.own]
        for position, peer in enumerate(others):
            entry = replace(base.successor(term), commands=(forged,))
            if self._lie == "equivocation":
                entry = replace(entry, commands=(), at_ms=base.at_ms + 1 + position % 2)
            endorsement = self._endorse(entry)
            if self._lie == "short certificate":
                certified = Certified(entry, (endorsement,) * len(others))
                send(peer, m.Update(entry.generation, entry.index, (certified,)))
                continue
            slots = (m.Slot(entry),)
            send(peer, m.Append(base.generation, term, base.index, base.hash, entry.index, slots))
            send(peer, m.Endorse(entry.hash, endorsement))
