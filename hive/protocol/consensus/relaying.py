"""Lets a team's server pass a member's vote on an action to the voters.

Two laptops behind NATs have no stream, and one of them is usually the only voter. The author signs
the command, so a server can delay or drop it, but not change it. The result returns with the
certified entries. Reads are not relayed, because their answers are not signed.
"""

from __future__ import annotations

from hive.policy.actions import VOTE
from hive.protocol.certified_log.entries import Command
from hive.protocol.core import Core
from hive.trust.records import OrgRecord
from hive.trust.roles import server_address
from hive.wire.ids import PeerId


def may_relay(core: Core, peer: PeerId, command: Command) -> bool:
    """Whether the command is a vote, and the peer, which can be this node, is a server."""
    if command.kind != VOTE:
        return False
    if peer == core.own.peer:
        chain = core.trust.chain_of(core.own.record)
    else:
        contact = core.contacts.get(peer)
        chain = contact.chain if contact else None
    return chain is not None and any(
        isinstance(signed.record, OrgRecord) and server_address(signed.record.assertions)
        for signed in filter(None, map(core.trust.signed, chain.record_ids))
    )
