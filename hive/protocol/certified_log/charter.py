"""Charters: decisions of the root's key holders to enable the log, change its voters or reset it.

A charter is not a trust record. Nodes that predate governance never receive one, and signing one
does not rotate the root keys.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Final

from hive.errors import ConfigError, StateError
from hive.protocol.certified_log.entries import (
    CHARTER_BYTES_MAX,
    Certified,
    Endorsement,
    Entry,
    Issuers,
    Voter,
    VoterSet,
    verify_cached,
)
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX, Configuration
from hive.protocol.fields import Id, Number
from hive.trust.crypto.keys import SigningKey
from hive.trust.records import KEY_COUNT_MAX, RootRecord
from hive.trust.verification.state import TrustState
from hive.wire.codec import Integer, Text
from hive.wire.ids import Digest, RecordId
from hive.wire.schema import Many, Record, record
from hive.wire.version import NEW_FORMATS

ENABLE: Final = "enable"
VOTERS: Final = "voters"
RESET: Final = "reset"
UPGRADE_ACTION: Final = f"upgrade-to-{NEW_FORMATS}"
"""The action of the charter that `hive upgrade -o` writes. It decides nothing."""


@record("governance-charter", 1, bytes_max=CHARTER_BYTES_MAX, kw_only=True)
class Charter(Record):
    """What the root holders sign. `index` and `head` name the last certified entry they saw.

    The empty log has index 0 and the federation's id as its head. `issuers`, if any, replace the
    freshness issuers that the root names.
    """

    action: Annotated[str, Text(16)]
    root: Id
    generation: Number
    index: Number
    head: Id
    at_ms: Number
    voters: Annotated[tuple[Voter, ...], Many(VOTER_COUNT_MAX)]
    faults: Annotated[int, Integer(0, VOTER_COUNT_MAX)]
    issuers: Issuers = ()

    @property
    def id(self) -> Digest:
        """The digest that is signed."""
        return self.id_of(self.to_body())

    def to_entry(self) -> Entry:
        """The first entry of the generation that this charter starts."""
        peers = tuple(sorted(each.peer for each in self.voters))
        voters = VoterSet(Configuration(peers, self.faults), self.voters)
        position = self.generation, self.index + 1, 0, self.head, 0, self.at_ms
        return Entry(*position, voters=(voters,), charter=self.to_body())


@record("governance-signed-charter", 1, bytes_max=2 * CHARTER_BYTES_MAX)
class SignedCharter(Record):
    """A charter with the signatures collected so far."""

    charter: Charter
    signatures: Annotated[tuple[Endorsement, ...], Many(KEY_COUNT_MAX)] = ()

    @classmethod
    def of(cls, certified: Certified) -> SignedCharter:
        """The charter in the first entry of a generation. Raises `MalformedFrame`."""
        return cls(Charter.from_body_untrusted(certified.entry.charter), certified.certificate)

    def signed(self, key: SigningKey) -> SignedCharter:
        """Adds this key's signature."""
        return self.merged([Endorsement(b"", key.public, key.sign(Charter.LABEL, self.charter.id))])

    def merged(self, signatures: Iterable[Endorsement]) -> SignedCharter:
        """Adds signatures from another copy."""
        by_key = {each.key.digest: each for each in (*self.signatures, *signatures)}
        return SignedCharter(self.charter, tuple(by_key[key] for key in sorted(by_key)))

    def holders(self, root: RootRecord) -> list[str]:
        """The root's holders whose signatures are present and valid."""
        names, subject = {each.key: each.holder for each in root.keys}, self.charter.id
        valid = (
            names[each.key]
            for each in self.signatures
            if each.key in names and verify_cached(each.key, Charter.LABEL, subject, each.signature)
        )
        return sorted(set(valid))


def check_voters(voters: tuple[Voter, ...], faults: int) -> None:
    """Raises `ConfigError` unless the honest voters alone can form a quorum."""
    if not 1 <= len(voters) <= VOTER_COUNT_MAX:
        raise ConfigError(
            f"the log needs 1 to {VOTER_COUNT_MAX} voters, not {len(voters)}",
            hint="name 1, 3 or 5 voters, or 9 with --faults 1",
        )
    keys, nodes = {each.key for each in voters}, {each.node for each in voters}
    if min(len(keys), len(nodes)) < len(voters):
        raise ConfigError("a voter is listed twice", hint="name each node once")
    if len(voters) <= 3 * faults:
        raise ConfigError(
            f"impossible quorum: tolerating {faults} lying voter(s) takes at least "
            f"{3 * faults + 1} voters, not {len(voters)}",
            hint="add voters or lower --faults",
        )


def verify_charter(signed: SignedCharter, trust: TrustState) -> None:
    """Raises `StateError` or `ConfigError` unless the root's threshold signed a usable charter."""
    charter = signed.charter
    if charter.action == UPGRADE_ACTION:
        raise StateError("the charter is an upgrade", hint="discard it: none is needed")
    root = _root_of(charter, trust)
    is_first = (charter.generation, charter.index, charter.head) == (1, 0, trust.federation)
    if charter.action not in (ENABLE, VOTERS, RESET) or is_first != (charter.action == ENABLE):
        raise StateError("the charter's action does not fit its position", hint="make a new one")
    check_voters(charter.voters, charter.faults)
    if not all(trust.is_sound(each.key) for each in charter.voters):
        raise StateError("a voter's key is not a valid public key", hint="make a new charter")
    _require_threshold(signed, root)


def _root_of(charter: Charter, trust: TrustState) -> RootRecord:
    root = trust.signed(RecordId(charter.root))
    if root is None or not isinstance(root.record, RootRecord):
        raise StateError(
            "the charter names a root record that is not known here",
            hint="check that it was made for this federation",
        )
    end_ms = min(root.record.not_after_ms, trust.reign_ends_ms(root.id))
    if not root.record.not_before_ms <= charter.at_ms < end_ms:
        raise StateError("the charter's root was not in force at its date", hint="make a new one")
    return root.record


def _require_threshold(signed: SignedCharter, root: RootRecord) -> None:
    holders = signed.holders(root)
    if len(holders) < root.threshold:
        absent = [each.holder for each in root.keys if each.holder not in holders]
        raise StateError(
            f"the charter has {len(holders)} of {root.threshold} required root signatures",
            hint=f"run `hive governance sign` as one of: {', '.join(absent)}",
        )
