"""The state and deadlines of handshakes in progress ("conversations"), in bounded tables."""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, auto
from typing import Final

from hive.addresses import Address, crowder_among, oldest_of_most, subnet_of
from hive.lazy_dataclass import dataclass
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.contacts import KeyPair
from hive.transport.datagrams.events import ContactAdmitted, OwnIdentity
from hive.transport.datagrams.paging import Fetch
from hive.wire.ids import PeerId
from hive.wire.version import OWN, Versions

SILENT_REPEAT_COUNT: Final = 2
"""A fetch counts as stalled after this many unanswered retries (0.75 s by default)."""


class Phase(Enum):
    """The stage of a handshake. In `JUDGED`, the peer's records are awaiting verification."""

    CALLING = auto()
    CLAIMING = auto()
    FETCHING = auto()
    JUDGED = auto()
    WELCOMING = auto()
    DONE = auto()


@dataclass(frozen=True, slots=True)
class Agreement:
    """The result of a handshake. `floor` is the peer's counter, where the replay window starts."""

    admitted: ContactAdmitted
    keys: KeyPair
    boot: int
    counter: int
    floor: int = 0
    version: int = OWN.newest
    shown: OwnIdentity | None = None
    """The identity that this node presented in the handshake."""


@dataclass(slots=True)
class Conversation:
    """One handshake. `message` is retransmitted until it is answered.

    `boot` and `versions` are the peer's. `box` is the encrypted part of the WELCOME received, and
    `challenge` is the challenge in the WELCOME sent. `is_walk_paid` is set once the subnet's rate
    limit has allowed fetching the peer's records.
    """

    id: bytes
    address: Address
    phase: Phase
    is_call: bool
    began_at_us: int
    interval_us: int
    ends_at_us: int
    subnet: bytes = b""
    repeat_at_us: int = 0
    repeat_count: int = 0
    message: bytes = b""
    expected: PeerId | None = None
    boot: int = 0
    versions: Versions = OWN
    box: bytes = b""
    challenge: bytes = b""
    agreement: Agreement | None = None
    fetch: Fetch | None = None
    is_walk_paid: bool = False
    was_fetched: bool = False
    pages_given: int = 0
    was_answered: bool = False
    shown: OwnIdentity | None = None
    """The identity that this node presented in its CLAIM."""


class ConversationTable:
    """Outgoing handshakes ("calls") and incoming ones ("greetings"), bounded separately."""

    __slots__ = ("_calls", "_config", "_fetching", "_greetings")

    def __init__(self, config: DatagramConfig) -> None:
        self._config = config
        self._calls: dict[bytes, Conversation] = {}
        self._greetings: dict[bytes, Conversation] = {}
        self._fetching: list[Conversation] = []

    def __len__(self) -> int:
        return len(self._calls) + len(self._greetings)

    def __iter__(self) -> Iterator[Conversation]:
        return iter((*self._calls.values(), *self._greetings.values()))

    def add_call(self, name: bytes, address: Address, now_us: int) -> Conversation | None:
        """Starts an outgoing handshake. None if too many are in progress."""
        if len(self._calls) >= self._config.call_count_max:
            return None
        life_us = self._config.silence_us
        call = self._new(name, address, Phase.CALLING, now_us, life_us)
        self._calls[name] = call
        return call

    def late_call(self) -> Conversation | None:
        """The call to evict if the table is full: a completed one, or else the oldest that is still
        waiting for a cookie."""
        if len(self._calls) < self._config.call_count_max:
            return None
        calls = self._calls.values()
        late = (
            call for phase in (Phase.DONE, Phase.CALLING) for call in calls if call.phase is phase
        )
        return next(late, None)

    def add_greeting(self, name: bytes, address: Address, now_us: int) -> Conversation | None:
        """Starts an incoming handshake. None if there is no room for it.

        An attacker can fill the table by presenting other nodes' records. A full table therefore
        evicts from the subnet with the most entries or, if the new subnet has none, the oldest
        entry.
        """
        subnet = subnet_of(address)
        if len(self._greetings) >= self._config.greeting_count_max:
            greetings = list(self._greetings.values())
            subnets = [each.subnet for each in greetings]
            place = oldest_of_most(subnets, subnet)
            if place is None and subnet in subnets:
                return None
            self.remove(greetings[place or 0])
        life_us = self._config.conversation_life_us
        greeting = self._new(name, address, Phase.JUDGED, now_us, life_us)
        greeting.subnet = subnet
        self._greetings[name] = greeting
        return greeting

    def _new(
        self, name: bytes, address: Address, phase: Phase, now_us: int, life_us: int
    ) -> Conversation:
        interval_us = self._config.retry_first_us
        is_call = phase is Phase.CALLING
        return Conversation(name, address, phase, is_call, now_us, interval_us, now_us + life_us)

    def is_calling(self, address: Address) -> bool:
        """Whether a call to the address is under way."""
        return any(
            call.address == address and call.phase is not Phase.DONE
            for call in self._calls.values()
        )

    def unanswered(self, address: Address) -> Conversation | None:
        """The call to this address, if it has had no answer at all."""
        calls = self._calls.values()
        return next((c for c in calls if c.address == address and not c.was_answered), None)

    def call(self, name: bytes) -> Conversation | None:
        """The outgoing handshake with this id, which only the callee knows. The address is not
        checked, because a host with several addresses may reply from any of them."""
        return self._calls.get(name)

    def greeting(self, name: bytes, address: Address) -> Conversation | None:
        """The incoming handshake with this id and address."""
        found = self._greetings.get(name)
        return found if found is not None and found.address == address else None

    def either(self, name: bytes, address: Address) -> Conversation | None:
        """The outgoing handshake with this id, or the incoming one with this id and address."""
        return self.call(name) or self.greeting(name, address)

    def judged(self, name: bytes) -> Conversation | None:
        """The handshake with this id, if its records are awaiting verification."""
        found = self._calls.get(name) or self._greetings.get(name)
        return found if found is not None and found.phase is Phase.JUDGED else None

    def crowding(self, newcomer: Conversation) -> Conversation | None:
        """The fetch to evict if all slots are taken: one of the subnet or host with the most
        fetches, or else a stalled one."""
        if newcomer.was_fetched or len(self._fetching) < self._config.fetch_count_max:
            return None
        place = crowder_among([each.address for each in self._fetching], newcomer.address)
        if place is not None:
            return self._fetching[place]
        silent = max(self._fetching, key=lambda each: each.repeat_count)
        return silent if silent.repeat_count >= SILENT_REPEAT_COUNT else None

    def start_fetch(self, conversation: Conversation) -> bool:
        """Allocates a fetch of the peer's records. False on a second attempt or if none is free."""
        if conversation.was_fetched or len(self._fetching) >= self._config.fetch_count_max:
            return False
        self._fetching.append(conversation)
        conversation.was_fetched = True
        conversation.fetch = Fetch(self._config.records_bytes_max, self._config.record_count_max)
        return True

    def end_fetch(self, conversation: Conversation) -> None:
        """Frees what was fetched."""
        if conversation.fetch is not None:
            conversation.fetch = None
            self._fetching = [each for each in self._fetching if each is not conversation]

    def remove(self, conversation: Conversation) -> None:
        """Forgets a conversation."""
        self.end_fetch(conversation)
        table = self._calls if conversation.is_call else self._greetings
        table.pop(conversation.id, None)
