"""Revokes a node together with the identities that enrolled from clones of its disk."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from hive.api.admin import revocations
from hive.api.admin.revocation_warnings import remaining_access, require_current_name
from hive.errors import ConfigError
from hive.node.issuer.head_collector import WAIT_S
from hive.node.node import Node
from hive.node.presentation.labels import full_label
from hive.node.presentation.views import View
from hive.node.trust import signing
from hive.trust.identity.clones import Source, descends
from hive.trust.records import AgentRecord, NodeRecord


async def revoke(
    node: Node,
    name: str,
    reason: str,
    keep: Sequence[str],
    *,
    is_dry_run: bool,
    wait_s: int = WAIT_S,
    is_drained: bool = False,
) -> View:
    """`keep` names the clones that stay valid."""
    subject = revocations.find_member(node, name)
    require_current_name(node, name, subject, reason)
    warnings = remaining_access(node, subject, reason, signing.record_time_ms())
    kept = kept_clones(node, subject, reason, keep)
    done = await revoke_with_clones(
        node, subject, reason, kept, is_dry_run=is_dry_run, wait_s=wait_s, is_drained=is_drained
    )
    done["warnings"] += warnings
    return done


def kept_clones(
    node: Node, subject: AgentRecord | NodeRecord, reason: str, names: Sequence[str]
) -> list[bytes]:
    """The named clones, and this node if it is one."""
    kept = [_require_clone(node, subject, reason, name) for name in names]
    return kept + revocations.own_if_clone(node, subject, reason)


async def revoke_with_clones(
    node: Node,
    subject: AgentRecord | NodeRecord,
    reason: str,
    kept: Sequence[bytes],
    *,
    is_dry_run: bool,
    wait_s: int,
    is_drained: bool,
) -> View:
    """The subject goes first, so that no further clone can enrol."""
    end = partial(revocations.revoke, node, is_dry_run=is_dry_run, kept=kept, wait_s=wait_s)
    async with node.identity.clone_watch.lock:
        done = await end(subject.inception.hex(), reason, is_drained=is_drained)
        clones = _clones_of(node, subject, reason, kept)
        for clone in clones:
            ended = await end(clone.inception.hex(), reason)
            done["warnings"] = list(dict.fromkeys((*done["warnings"], *ended["warnings"])))
    if node.own.inception in kept and not is_dry_run:  # see `Vouching.is_own_tag_outdated`
        await node.renewer.renew_what_is_due()
    return {**done, "copies": [full_label(clone.name, clone.inception) for clone in clones]}


def _clones_of(
    node: Node, subject: AgentRecord | NodeRecord, reason: str, kept: Sequence[bytes]
) -> list[NodeRecord]:
    """The unrevoked descendants, each after its source."""
    known, ended = node.identity.clone_watch.log_new(), [subject]
    for source in ended:  # grows while it is read
        at = Source(source.inception, source.generation)
        ended += [each for each in known if each not in ended and descends(each, at, reason, kept)]
    return [each for each in ended[1:] if isinstance(each, NodeRecord)]


def _require_clone(node: Node, subject: AgentRecord | NodeRecord, reason: str, name: str) -> bytes:
    clone, clones = revocations.find_member(node, name), _clones_of(node, subject, reason, ())
    if all(clone.inception != each.inception for each in clones):
        labels = ", ".join(full_label(each.name, each.inception) for each in clones)
        raise ConfigError(
            f"{name!r} is not an unrevoked clone of {full_label(subject.name, subject.inception)}",
            hint=f"its clones are {labels}" if clones else "it has none: omit --keep",
        )
    return clone.inception
