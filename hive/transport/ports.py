"""The interfaces between the transport layer and the node."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol, TypeAlias

import trio

from hive.addresses import Address
from hive.lazy_dataclass import dataclass
from hive.transport.frames import FrameStream
from hive.trust.crypto.keys import PublicKey
from hive.trust.records import NodeRecord
from hive.wire.ids import Inception, RecordId


@dataclass(frozen=True, slots=True)
class KnownNode:
    """A node record whose chain was verified, with the key of the issuer that signed it."""

    record: NodeRecord
    issuer_key: PublicKey


class NodeBook(Protocol):
    """Looks up node and issuer records that are verified and not revoked."""

    def node(self, inception: Inception, record_id: RecordId) -> KnownNode | None:
        """The node's record with this id, if it is the newest or has not expired."""

    def issuer_anchors(self) -> Sequence[bytes]:
        """The DER anchors (`trust.tls.issuer_anchor`) of all issuers in force."""


StreamHandler: TypeAlias = Callable[[FrameStream], Awaitable[None]]


class StreamCarrier(Protocol):
    """Streams to and from other nodes."""

    async def dial(self, address: Address, expected: Inception) -> FrameStream:
        """A stream to exactly this node; raises `TransportError`."""

    async def dial_unsafe_for_enrolment(self, address: Address) -> FrameStream:
        """An unauthenticated stream; see `streams`. Raises `TransportError`."""

    async def serve(
        self,
        address: Address,
        handler: StreamHandler,
        nursery: trio.Nursery,
        *,
        task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Accepts until cancelled; every stream runs `handler` in the caller's nursery."""


class DatagramCarrier(Protocol):
    """Sends and receives raw datagrams."""

    @property
    def address(self) -> Address:
        """Where this carrier receives."""

    def transmit(self, address: Address, datagram: bytes) -> None:
        """Sends best effort, at once or from a bounded outbox; never waits, never raises."""

    async def receive(self) -> list[tuple[Address, bytes]]:
        """Waits for at least one datagram and returns a bounded batch."""

    async def flush(self) -> None:
        """Sends queued datagrams whenever the socket is writable; runs until cancelled."""

    def close(self) -> None:
        """Releases the address."""
