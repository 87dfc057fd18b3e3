"""Events that the driver gives a peer, and effects that the peer returns.

Effects are performed in order. A `Store` must be durable before later effects run; if it fails they
are dropped and the peer gets `StoreFailed`. All other effects are best effort. Small periodic
messages travel in sealed datagrams, so an idle link needs no stream.
"""

from __future__ import annotations

from dataclasses import field
from typing import Final, NewType, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.run import Run
from hive.protocol.commands import Answer, Command
from hive.protocol.machine import SignatureMade, Ticked, Token, Verified, Verify
from hive.protocol.ports import Write
from hive.protocol.refusals import Refusal
from hive.trust.verification.chain import Chain
from hive.wire.ids import Digest, Inception, PeerId
from hive.wire.version import OWN

RequestId = NewType("RequestId", int)

MEMBERSHIP = 16
DISCOVERY = 17
INTRODUCTION = 18
INTRODUCTION_WANTED = 19
DISSEMINATION = 20
SCOPED_DISCOVERY = 21
CLUSTER_RING = 24
REGION_RING = 25
RING_ASIDE = 26
SMALL_TALK = 27
STREAM_WANTED = 28
"""Kinds of sealed datagrams."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A numeric host and a UDP port."""

    host: str
    port: int


@dataclass(frozen=True, slots=True)
class DatagramOpened:
    """An encrypted (*sealed*) datagram from an authenticated peer was decrypted."""

    sender: PeerId
    kind: int
    untrusted_payload: bytes


@dataclass(frozen=True, slots=True)
class Greeted:
    """A peer began a handshake (a *greeting*) with its node record and perhaps its trust chain.

    The transport has validated its address, but not the records.
    """

    conversation: bytes
    endpoint: Endpoint
    untrusted_records: tuple[bytes, ...]
    is_called: bool = False
    """Whether this node started the handshake. Unknown peers can trigger only a few at a time."""


@dataclass(frozen=True, slots=True)
class Reached:
    """The handshake with a peer succeeded. `version` is the newest protocol that both speak."""

    peer: PeerId
    endpoint: Endpoint
    version: int = OWN.newest


@dataclass(frozen=True, slots=True)
class Unreachable:
    """No acceptable peer answered at an address."""

    peer: PeerId | None
    endpoint: Endpoint


@dataclass(frozen=True, slots=True)
class StreamOpened:
    """A link to an authenticated peer is up. Its TLS stream may be closed while it is idle."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class StreamClosed:
    """The link to a peer is gone, or could not be made."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class StreamMissed:
    """An idle link needs a stream to send frames. `is_ours`: this node opened the previous one."""

    peer: PeerId
    is_ours: bool


@dataclass(frozen=True, slots=True)
class FrameReceived:
    """One frame from a stream."""

    sender: PeerId
    untrusted_payload: bytes


@dataclass(frozen=True, slots=True)
class Stored:
    """A `Store` is durable."""

    token: Token


@dataclass(frozen=True, slots=True)
class StoreFailed:
    """A `Store` failed, and none of its writes was applied."""

    token: Token
    is_full: bool
    detail: str


@dataclass(frozen=True, slots=True)
class Asked:
    """This node issues a command."""

    request: RequestId
    command: Command


Event: TypeAlias = (
    Ticked
    | DatagramOpened
    | Greeted
    | Reached
    | Unreachable
    | StreamOpened
    | StreamClosed
    | StreamMissed
    | FrameReceived
    | Verified
    | SignatureMade
    | Stored
    | StoreFailed
    | Asked
)


@dataclass(frozen=True, slots=True)
class Store:
    """Makes these writes durable, all or none."""

    token: Token
    writes: tuple[Write, ...]


@dataclass(frozen=True, slots=True)
class SendDatagram:
    """Sends a sealed datagram to an authenticated peer."""

    receiver: PeerId
    kind: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class SendFrame:
    """Sends one frame to a peer. It is dropped if there is no link."""

    receiver: PeerId
    payload: bytes
    is_relayed: bool = False
    """It passes on only what is committed, here or elsewhere, so it waits for no commit."""


@dataclass(frozen=True, slots=True)
class Dial:
    """Starts a handshake with this address."""

    endpoint: Endpoint
    tls_port: int = field(default=0, compare=False, repr=False)
    """The TCP port to try if UDP gets no answer, or 0 if it is unknown."""


@dataclass(frozen=True, slots=True)
class AdmitContact:
    """Accepts a greeting whose chain is valid. Datagrams are sealed with this key."""

    conversation: bytes
    peer: PeerId
    org: Inception
    endpoint: Endpoint
    datagram_key: bytes


@dataclass(frozen=True, slots=True)
class RefuseContact:
    """Refuses a greeting whose chain is invalid."""

    conversation: bytes


@dataclass(frozen=True, slots=True)
class WantChain:
    """Asks the sender of a greeting for its chain, which has records that are unknown here."""

    conversation: bytes


@dataclass(frozen=True, slots=True)
class CloseStream:
    """Closes the link to a banned peer or a former neighbour. The peer remains a contact."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class RetireContact:
    """Closes the streams and drops the keys of a peer whose record expired or was revoked."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class OpenStream:
    """Opens a TLS stream to a peer, which must authenticate as `node`."""

    peer: PeerId
    node: Inception
    host: str
    tls_port: int


@dataclass(frozen=True, slots=True)
class TryStream:
    """Reopens the stream of an idle link, to find out whether its peer died or restarted."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class IssuersChanged:
    """The set of issuers whose TLS certificates are trusted has changed."""


@dataclass(frozen=True, slots=True)
class SignAs:
    """Asks for a signature by the locally held key whose digest is `key`."""

    token: Token
    key: Digest
    label: str
    digest: Digest
    provided: bytes = b""
    """The signature, if a client holds the key and has already signed. Ingress verifies it."""


@dataclass(frozen=True, slots=True)
class Evaluate:
    """Runs another node's query on the local indexes; answered by the command `Evaluated`."""

    ticket: int
    kind: str
    untrusted_payload: bytes
    namespaces: tuple[str, ...]
    agent: Chain


@dataclass(frozen=True, slots=True)
class Reply:
    """The answer to a command."""

    request: RequestId
    answer: Answer


@dataclass(frozen=True, slots=True)
class Admitted:
    """These deltas are stored. `sender` is None for local writes."""

    runs: tuple[Run, ...]
    sender: PeerId | None
    was_held: bool = False
    """Whether they only repair stored entries, or supply their bodies."""


@dataclass(frozen=True, slots=True)
class RefusedNews:
    """Input was refused, stored as void or deferred. `delta` is empty if it is not one delta."""

    refusal: Refusal
    sender: PeerId | None
    delta: bytes
    count: int = 1


@dataclass(frozen=True, slots=True)
class MemberNews:
    """A member's state has changed to alive, suspect, dead, left or reaped."""

    peer: PeerId
    state: str
    incarnation: int


@dataclass(frozen=True, slots=True)
class ForkNews:
    """An author forked a log, and the proof is stored."""

    author: Inception
    namespace: str
    sequence: int


@dataclass(frozen=True, slots=True)
class ForkHealed:
    """The writer node withdrew a branch of a forked log, and the log continues."""

    author: Inception
    namespace: str
    sequence: int


@dataclass(frozen=True, slots=True)
class TrustNews:
    """A trust record was admitted, or refused with a reason."""

    label: str
    outcome: str
    sender: PeerId | None


@dataclass(frozen=True, slots=True)
class ReconciledNews:
    """Reconciliation with a peer found equal replicas, or transferred this many deltas."""

    peer: PeerId
    namespace: str
    received: int
    sent: int


@dataclass(frozen=True, slots=True)
class ReceiptNews:
    """This node is signing another node's storage receipt for these rows of its store."""

    rows: tuple[int, ...]


News: TypeAlias = (
    Admitted
    | RefusedNews
    | MemberNews
    | ForkNews
    | ForkHealed
    | TrustNews
    | ReconciledNews
    | ReceiptNews
)

Effect: TypeAlias = (
    Store
    | SendDatagram
    | SendFrame
    | Dial
    | AdmitContact
    | RefuseContact
    | WantChain
    | RetireContact
    | OpenStream
    | CloseStream
    | TryStream
    | IssuersChanged
    | Verify
    | SignAs
    | Evaluate
    | Reply
    | News
)


SMALL_TALK_BYTES_MAX: Final = 1_088
"""The largest payload of a sealed datagram that fits the MTU of every network path."""


def small_talk(receiver: PeerId, payload: bytes) -> SendDatagram | SendFrame:
    """Sends a frame in a datagram if it fits, so that an idle link stays closed."""
    if len(payload) > SMALL_TALK_BYTES_MAX:
        return SendFrame(receiver, payload)
    return SendDatagram(receiver, SMALL_TALK, payload)
