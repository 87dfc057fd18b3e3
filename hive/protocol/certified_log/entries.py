"""The records of the governance log: commands, entries, voter sets and certificates."""

from __future__ import annotations

from functools import cached_property, lru_cache
from typing import Annotated, Final

from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX, Configuration
from hive.protocol.fields import Id, Identity, Name, Number
from hive.trust.crypto.keys import SIGNATURE_BYTES, PublicKey, verify
from hive.trust.records import KEY_COUNT_MAX, NodeRecord
from hive.wire.codec import Array, Octets, Text, encode
from hive.wire.ids import DIGEST_BYTES, PEER_ID_BYTES, Digest, Inception, PeerId, digest, peer_id
from hive.wire.schema import Many, Part, Record, part, record

PAYLOAD_BYTES_MAX: Final = 256 * 1024
COMMAND_COUNT_MAX: Final = 128
ENTRY_BYTES_MAX: Final = 512 * 1024
CHARTER_BYTES_MAX: Final = 16 * 1024
COMMAND_LABEL: Final = "governance-command"

Issuers = Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), KEY_COUNT_MAX)]

verify_cached: Final = lru_cache(maxsize=4_096)(verify)
"""Cached because a voter sees each signature twice: alone, then in a certificate or an entry."""


@part
class Voter(Part):
    """A voting node. `since_ms` is the start of the node record that it was nominated with."""

    node: Identity
    org: Identity
    name: Name
    region: Name
    key: PublicKey
    next_key_digest: Id
    since_ms: Number

    @classmethod
    def of(cls, node: NodeRecord) -> Voter:
        """The `Voter` for the node that this record describes."""
        identity = Inception(node.inception), Inception(node.org)
        keys = node.key, node.next_key_digest
        return cls(*identity, node.name, node.region, *keys, node.not_before_ms)

    @property
    def peer(self) -> PeerId:
        """The node's peer id."""
        return peer_id(self.node, self.org)


@part
class VoterSet(Part):
    """A configuration with the keys of its members."""

    configuration: Configuration
    members: Annotated[tuple[Voter, ...], Many(2 * VOTER_COUNT_MAX)]

    def find(self, peer: bytes) -> Voter | None:
        """The member with this peer id."""
        return next((each for each in self.members if each.peer == peer), None)


@part
class Command(Part):
    """A request to one application, signed by the node that proposes it.

    `base` is the index that the proposer had applied. A command expires a fixed number of entries
    later, which bounds the table that keeps it from being applied twice.
    """

    kind: Annotated[str, Text(32)]
    payload: Annotated[bytes, Octets(0, PAYLOAD_BYTES_MAX)]
    node: Identity
    org: Identity
    record: Id
    generation: Number
    base: Number
    nonce: Number
    signature: Annotated[bytes, Octets(0, SIGNATURE_BYTES)] = b""

    @property
    def id(self) -> Digest:
        """The digest of every field but the signature."""
        return digest(COMMAND_LABEL, encode(self.to_plain()[:-1]))

    @property
    def content_id(self) -> Digest:
        """The same for all copies of a proposal, which differ in their nonce and base."""
        content = encode([self.kind, self.payload, self.node, self.generation])
        return digest("hive/command-content", content)


@record("governance-entry", 1, bytes_max=ENTRY_BYTES_MAX, slots=False)
class Entry(Record):
    """One position of the hash chain. Each reset starts a new generation; indexes continue."""

    generation: Number
    index: Number
    term: Number
    previous: Id
    voters_index: Number
    """The entry whose voter set certifies this one."""
    at_ms: Number
    commands: Annotated[tuple[Command, ...], Many(COMMAND_COUNT_MAX)] = ()
    voters: Annotated[tuple[VoterSet, ...], Many(1)] = ()
    """The voter set for the following entries, if it changes."""
    checkpoint: Annotated[bytes, Octets(0, DIGEST_BYTES)] = b""
    """The digest of the snapshot of all state before this entry, or empty."""
    charter: Annotated[bytes, Octets(0, CHARTER_BYTES_MAX)] = b""
    """The charter's body, in the first entry of a generation."""

    @cached_property
    def hash(self) -> Digest:
        """What voters sign and the next entry names. Raises `MalformedFrame` if oversized."""
        return self.id_of(self.to_body())

    def successor(self, term: int) -> Entry:
        """The empty entry that follows this one."""
        voters_index = self.index if self.voters else self.voters_index
        return Entry(self.generation, self.index + 1, term, self.hash, voters_index, self.at_ms)


@part
class Endorsement(Part):
    """One signature of a certificate. `voter` is a peer id, and empty for a root key."""

    voter: Annotated[bytes, Octets(0, PEER_ID_BYTES)]
    key: PublicKey
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


@record("governance-certified", 1, bytes_max=ENTRY_BYTES_MAX + 8_192)
class Certified(Record):
    """An entry with the signatures of a quorum, or of the root keys if it holds a charter."""

    entry: Entry
    certificate: Annotated[tuple[Endorsement, ...], Many(2 * VOTER_COUNT_MAX)]
