"""Says why a report that lists nodes from the roster may be incomplete."""

from __future__ import annotations

from collections.abc import Container
from typing import Final, cast

import trio

from hive.api.calls.call import Call
from hive.api.charters import org_names
from hive.api.governance import read_index
from hive.errors import HiveError
from hive.federation.file import issuers_of
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.former_holders import former_holders
from hive.node.node import Node
from hive.trust.records import RevocationRecord
from hive.trust.revocation import COMPROMISED

VOTER_WAIT_S: Final = 2
NO_LOG: Final = (
    "without a governance log, holders that this node never met are not listed; "
    "see `hive governance enable`"
)
UNCONFIRMED_LOG: Final = (
    "the governance log's voters did not answer, so holders that joined recently may not be listed"
)


async def warn_of_roster_gaps(call: Call, orgs: Container[bytes]) -> None:
    """Brings the roster up to date, or adds a warning. `orgs` are those that the report covers."""
    node = call.node
    if _is_only_node(node):
        return
    if not node.governance.is_enabled:
        call.warnings.append(NO_LOG)
    elif not await _is_log_current(node):
        call.warnings.append(UNCONFIRMED_LOG)
    if names := await _orgs_with_unseen_revoked(call, orgs):
        call.warnings.append(
            f"{', '.join(names)} revoked an agent or node as compromised that this node never saw. "
            "A node that never reached the governance log is not listed, and may have a copy"
        )


def may_have_other_nodes(node: Node) -> bool:
    """Whether another node may have this one's data. It reads no connection, so it works offline.

    Removed nodes count, and so do those that a move has left in the former federation.
    """
    if not _is_only_node(node) or len(node.roster.history()) > 1:
        return True
    return bool(former_holders(node.home, node.store, node.own.org))


def _is_only_node(node: Node) -> bool:
    """Whether no other node can have joined without this one's knowledge."""
    is_only_issuer = node.trust.org_count == 1 and node.identity.issuer_service.is_open
    return is_only_issuer and len(node.roster.entries()) == 1


async def _is_log_current(node: Node) -> bool:
    try:
        with trio.fail_after(VOTER_WAIT_S):
            await read_index(node)
    except HiveError, trio.TooSlowError:
        return False
    return True


async def _orgs_with_unseen_revoked(call: Call, orgs: Container[bytes]) -> list[str]:
    """The log lists only valid nodes, so it misses one that came and went during an outage.

    Only the revocation remains, and that does not say whether its subject was a node.
    """
    trust = call.node.trust
    names = org_names(call.node)
    known = {*names, *(issuer.record.inception for issuer in issuers_of(trust))}
    known.update(tenure.entry.member.node for tenure in call.node.roster.history())

    def org_if_unseen(record: RevocationRecord) -> str | None:
        if record.reason != COMPROMISED or record.org not in orgs or record.subject in known:
            return None
        return None if trust.named(record.subject.hex(), call.now_ms) else names.get(record.org)

    revocations = [
        cast("RevocationRecord", signed.record) for signed in trust.records_of(RevocationRecord)
    ]
    return sorted(set(filter(None, await paced_map(org_if_unseen, revocations))))
