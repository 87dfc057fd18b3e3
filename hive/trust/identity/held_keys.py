"""Records which of its organisation's keys are on a node's disk, so that a theft can name them.

A node with the issuer key signs its own records, and adds a tag such as `keys:issuer,org` to their
`storage_backends`. The tag reaches every node that meets it. It grants nothing: only `hive doctor`
and the warnings of `hive revoke` read it.

A key in a device is not on the disk, and is not listed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from hive.trust.identity.standbys import has_standby_mark
from hive.trust.records import NodeRecord

ISSUER_KEY: Final = "issuer"
NEXT_ISSUER_KEY: Final = "next-issuer"
ORG_KEY: Final = "org"
ROOT_KEY: Final = "root"
ROLES: Final = (ISSUER_KEY, NEXT_ISSUER_KEY, ORG_KEY, ROOT_KEY)
"""An organisation or root key is always stored with its successor."""
_PREFIX: Final = "keys:"


def tagged_keys(backends: Iterable[str]) -> set[str]:
    """The roles in the tag of a record's `storage_backends`."""
    tags = (tag.removeprefix(_PREFIX) for tag in backends if tag.startswith(_PREFIX))
    return {role for tag in tags for role in tag.split(",") if role in ROLES}


def keys_of_node(record: NodeRecord) -> set[str]:
    """The tagged roles. A standby has the issuer key, also before it has renewed its record."""
    implied = {ISSUER_KEY} if has_standby_mark(record.capabilities) else set()
    return tagged_keys(record.storage_backends) | implied


def with_keys(backends: Iterable[str], roles: Collection[str]) -> tuple[str, ...]:
    """The `storage_backends` of a new record, with a tag for exactly these roles."""
    kept = tuple(tag for tag in backends if not tag.startswith(_PREFIX))
    listed = ",".join(role for role in ROLES if role in roles)
    return (*kept, _PREFIX + listed) if listed else kept
