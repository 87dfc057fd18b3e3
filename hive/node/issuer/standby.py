"""Standby issuers: further nodes that hold the organisation's issuer key.

There is no election. Every node with the key answers renewals, and a node asks them in turn.
"""

from __future__ import annotations

from typing import Final

from hive.errors import NotPermitted
from hive.protocol.core import Core
from hive.trust.keys import SEED_BYTES, Ed25519Key
from hive.trust.records import IssuerRecord

STANDBY_META: Final = "standby-issuer"


def require_own_issuer_key(core: Core, seed: bytes) -> None:
    """Raises `NotPermitted` unless this node is unrevoked and the seed is its issuer's."""
    own = core.trust.chain_of(core.own.record)
    if own is None or core.trust.is_revoked(own):
        raise NotPermitted("this node or its issuer was revoked", hint="see `hive doctor`")
    records = (each.record for each in map(core.trust.signed, own.record_ids) if each)
    keys = [record.key for record in records if isinstance(record, IssuerRecord)]
    if len(seed) != SEED_BYTES or Ed25519Key(seed).public not in keys:
        raise NotPermitted(
            "this is not the key of this node's issuer",
            hint="use the founder's directory of this node's organisation",
        )
