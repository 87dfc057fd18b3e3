"""Standby issuers: further nodes that hold the organisation's issuer key.

There is no election. Every node with the key answers renewals, and a node asks them in turn.
"""

from __future__ import annotations

from typing import Final

from hive.custody.keyfile import Material
from hive.errors import NotPermitted
from hive.federation.file import current_issuers
from hive.protocol.core import Core
from hive.trust.crypto.keys import SEED_BYTES, Ed25519Key, PublicKey

STANDBY_META: Final = "standby-issuer"


def require_own_issuer_key(core: Core, seed: Material) -> PublicKey:
    """Raises `NotPermitted` unless this node is unrevoked and this is its issuer's newest key."""
    own = core.trust.chain_of(core.own.record)
    if own is None or core.trust.is_locally_revoked(own):
        raise NotPermitted("this node or its issuer was revoked", hint="see `hive doctor`")
    issuers = (each.record for each in current_issuers(core.trust))
    wanted = next(each.key for each in issuers if each.inception == own.issuer)
    if isinstance(seed, bytes):
        is_match = len(seed) == SEED_BYTES and Ed25519Key(seed).public == wanted
    else:
        is_match = seed.public == wanted
    if not is_match:
        raise NotPermitted(
            "this is not the key of this node's issuer",
            hint="use the founder's directory of this node's organisation",
        )
    return wanted
