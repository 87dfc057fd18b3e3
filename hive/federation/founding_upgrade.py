"""Lets a founding ceremony also sign the charter that `hive upgrade` would need later.

The charter is a second armoured block in the proposal, in each signature file and in the federation
file. It is derived from the first root, so a founder never signs bytes that the proposer chose.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.custody.signer import Keyring
from hive.errors import MalformedFrame, StateError
from hive.federation.cards import ROOT_KEY
from hive.federation.ceremony import read_ceremony
from hive.federation.file import ODD, TEXT_BYTES_MAX, Founded
from hive.protocol.certified_log.charter import (
    UPGRADE_ACTION,
    Charter,
    SignedCharter,
    verify_upgrade,
)
from hive.trust.crypto.armour import armour, unarmour
from hive.trust.envelope import sign_record
from hive.trust.records import RootRecord
from hive.trust.roots import federation_of

UPGRADE: Final = "HIVE UPGRADE"


def has_upgrade(untrusted: bytes) -> bool:
    return UPGRADE.encode() in untrusted


def upgrade_block(charter: SignedCharter | None) -> bytes:
    return armour(UPGRADE, charter.to_body()) if charter else b""


def propose_upgrade(untrusted_proposal: bytes) -> SignedCharter:
    """The unsigned charter of a founding. Raises `MalformedFrame` for any other proposal."""
    root = read_ceremony(untrusted_proposal)[0]
    if not isinstance(root, RootRecord) or root.number:
        raise MalformedFrame("only a founding can include an upgrade", hint=ODD)
    return founding_upgrade(root)


def founding_upgrade(root: RootRecord) -> SignedCharter:
    """The unsigned charter that starts the federation of this first root on the current formats."""
    unsigned = sign_record(root)
    charter = Charter(
        action=UPGRADE_ACTION,
        root=unsigned.id,
        generation=0,
        index=0,
        head=federation_of(unsigned),
        at_ms=root.not_before_ms,
        voters=(),
        faults=0,
    )
    return SignedCharter(charter)


def sign_upgrade(untrusted_proposal: bytes, keyring: Keyring) -> SignedCharter | None:
    """A root holder's signature, if the proposal asks for one."""
    if not has_upgrade(untrusted_proposal):
        return None
    signed = propose_upgrade(untrusted_proposal).signed(keyring.signer(ROOT_KEY))
    root = read_ceremony(untrusted_proposal)[0]
    return signed if isinstance(root, RootRecord) and signed.holders(root) else None


def combine_upgrade(
    untrusted_proposal: bytes, untrusted_signatures: Sequence[bytes], founded: Founded
) -> SignedCharter:
    """Raises `StateError` unless the root's threshold has signed."""
    signed = propose_upgrade(untrusted_proposal)
    for each in filter(has_upgrade, untrusted_signatures):
        signed = signed.merged(_parse(each).signatures)
    try:
        verify_upgrade(signed, founded.state)
    except StateError as error:
        hint = "with --upgraded, the founders must sign the whole proposal with this release"
        raise StateError(f"the upgrade is not signed: {error}", hint=hint) from None
    return signed


def read_upgrade(untrusted_federation: bytes, founded: Founded) -> SignedCharter | None:
    """The verified charter of a federation file, if it has one. Raises a `HiveError`."""
    if not has_upgrade(untrusted_federation):
        return None
    verify_upgrade(signed := _parse(untrusted_federation), founded.state)
    return signed


def _parse(untrusted: bytes) -> SignedCharter:
    return SignedCharter.from_body_untrusted(unarmour(UPGRADE, untrusted, TEXT_BYTES_MAX))
