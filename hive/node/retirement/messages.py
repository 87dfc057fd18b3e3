"""The requests of a retirement. They travel in the encrypted channel between two nodes."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Final

from hive.custody.keyfile import KeySeries
from hive.node.issuer.standby_role import ENTRY_COUNT_MAX, KeyRecipient
from hive.node.standbys.kind import KEY_BYTES_MAX
from hive.trust.crypto.keys import SIGNATURE_BYTES, PublicKey
from hive.trust.records import SEAL_BYTES_MAX
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES
from hive.wire.schema import Many, Record, record

NOTE_COUNT_MAX: Final = 32
DIGEST_COUNT_MAX: Final = 8_192
_TEXT: Final = Text(8_192)
_Id = Annotated[bytes, Octets(0, DIGEST_BYTES)]
_Ids = Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), 1_024)]
_Digests = Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), DIGEST_COUNT_MAX)]
_Signature = Annotated[bytes, Octets(0, SIGNATURE_BYTES)]


class Action(StrEnum):
    CHECK = "check"
    """The retiring node says what depends on it."""
    DRAIN = "drain"
    """It stops taking writes, and waits until other nodes have its logs."""
    RELEASE = "release"
    """It takes writes again."""
    TAKE_STATE = "take-state"
    """Another node fetches its agents, tokens and other state."""
    REVOKE = "revoke"
    """Another issuer revokes it, because a revoked node cannot deliver its own revocation."""


@record("retirement-step", 1, bytes_max=SEAL_BYTES_MAX, kw_only=True)
class Step(Record):
    """Starts an action, or asks for its `Progress`."""

    action: Annotated[str, Text(16)] = ""
    attempt: _Id
    subject: _Id
    successor: _Id = b""
    running: _Ids = ()
    """The organisation's other nodes that answered the survey."""
    kept: _Ids = ()
    """The subject's clones."""
    at_ms: Annotated[int, Integer()] = 0
    signature: _Signature = b""
    """The issuer key's signature of the session."""


@record("retirement-progress", 1, bytes_max=SEAL_BYTES_MAX, kw_only=True)
class Progress(Record):
    is_done: Annotated[bool, Flag()] = True
    error: Annotated[str, _TEXT] = ""
    notes: Annotated[tuple[str, ...], Array(_TEXT, NOTE_COUNT_MAX)] = ()
    """The obstacles that a check found, or another action's warnings."""
    has_agents: Annotated[bool, Flag()] = False
    """In a check: the node has agents, tokens or their histories to hand over."""


@record("log-lengths", 1, bytes_max=SEAL_BYTES_MAX)
class LogLengths(Record):
    """A request has the logs, and its reply their lengths."""

    chains: _Ids = ()
    lengths: Annotated[tuple[int, ...], Array(Integer(), 1_024)] = ()


@record("want-retiring-rows", 1, bytes_max=8_192)
class WantRows(Record):
    """The successor asks a draining node for one kind of its state. Answered by `Rows`."""

    kind: Annotated[str, Text(64)]
    start: Annotated[bytes, Octets(0, KEY_BYTES_MAX)]


@record("retiring-contents", 1, bytes_max=SEAL_BYTES_MAX, kw_only=True)
class Contents(Record):
    """What a retiring node has. A request is empty."""

    histories: Annotated[tuple[str, ...], Array(Text(64), 64)] = ()
    """The kinds that `WantRows` may name besides agents and tokens."""
    left_behind: Annotated[tuple[str, ...], Array(_TEXT, NOTE_COUNT_MAX)] = ()
    revocations: _Digests = ()
    lists_all_revocations: Annotated[bool, Flag()] = False
    """False if it has too many, or may itself lack some after a restore."""


@record("revoked-tokens", 1, bytes_max=SEAL_BYTES_MAX)
class RevokedTokens(Record):
    """A page of sorted hashes. A request has the last hash of the previous page, or none."""

    hashes: _Digests = ()


@record("retiring-keys", 1, bytes_max=SEAL_BYTES_MAX, kw_only=True)
class KeyTransfer(Record):
    """Secret. No request fetches it, because the thief of a standby could send that request."""

    keys: Annotated[tuple[KeySeries, ...], Many(3)]
    recipients: Annotated[tuple[KeyRecipient, ...], Many(ENTRY_COUNT_MAX)]
    root_promise: Annotated[bytes, Octets(0, 2 * DIGEST_BYTES)]
    signer: PublicKey
    """One of the keys that standbys lack. A forged device location could otherwise get a PIN."""
    signature: _Signature
