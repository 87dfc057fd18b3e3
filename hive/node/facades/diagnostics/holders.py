"""Doctor checks for a forked governance log, and for problems caused by nodes of older releases.

Those are data that this organisation may not hold, outdated nodes and disputed forgets.
"""

from __future__ import annotations

from typing import Final

from hive.node.facades.history import foreign_data
from hive.node.reporting.findings import Code, Finding
from hive.protocol.erasure.legacy_forgets import LegacyForgets
from hive.protocol.peer import Peer
from hive.wire.version import EXTENSIONS, OWN_AUTHORITY

NAMESPACES_SHOWN: Final = 8
IDS_SHOWN: Final = 32


def findings(peer: Peer) -> list[Finding]:
    """The warnings that apply."""
    found = []
    if foreign := foreign_data(peer.core):
        names = ", ".join(list(foreign)[:NAMESPACES_SHOWN])
        more = " and more" if len(foreign) > NAMESPACES_SHOWN else ""
        found.append(
            Code.FOREIGN_DATA.finding(
                "This node stores namespaces that its organisation may not hold. "
                "It does not pass them on.",
                "Tell their owners, then stop the node and run `hive purge`.",
                f"{sum(foreign.values())} entries in {names}{more}",
            )
        )
    found += fork_findings(peer)
    outdated = sorted(
        contact.chain.name
        for _, contact in peer.handshakes.known.items()
        if contact.chain.org == peer.core.own.org and 0 < contact.version < EXTENSIONS
    )
    if outdated:
        found.append(
            Code.OLD_PROTOCOL.finding(
                "Nodes of your organisation run protocol 4. They give your private namespaces to "
                "any member that asks, and obey other organisations' forgets.",
                "Upgrade these nodes.",
                ", ".join(outdated),
            )
        )
    if withheld := _without_lapsed_writes(peer):
        found.append(
            Code.LAPSED_WRITES_WITHHELD.finding(
                "Some namespaces were written while their organisation's record had expired. Nodes "
                f"before protocol {OWN_AUTHORITY} refuse those writes, so they are sent nothing of "
                "these namespaces, not even forgets.",
                "Upgrade these nodes. They then catch up.",
                ", ".join(withheld),
            )
        )
    legacy = peer.legacy_forgets
    assert isinstance(legacy, LegacyForgets)
    if disputed := legacy.disputed():
        more = " and more" if len(disputed) > IDS_SHOWN else ""
        found.append(
            Code.DISPUTED_FORGET.finding(
                "Another organisation says that it erased memories of yours under protocol 4. "
                "This node keeps them, so the replicas differ.",
                "Remember again those that you want to keep, then run `hive forget` on these ids.",
                " ".join(id.hex()[:16] for id in disputed[:IDS_SHOWN]) + more,
            )
        )
    return found


def fork_findings(peer: Peer) -> list[Finding]:
    """The part of `findings` that does not read the store."""
    found = []
    if index := peer.governance.log.sync.forked_at:
        found.append(
            Code.GOVERNANCE_FORKED.finding(
                "The voters certified two different logs, as happens when the only voter is "
                "reverted to a snapshot. Nodes on the other branch cannot write under a policy.",
                "Run `hive governance reset` on the voter, then repeat the policy changes that "
                "its log lacks.",
                f"the logs differ at entry {index}",
            )
        )
    return found


def _without_lapsed_writes(peer: Peer) -> list[str]:
    """The names of the older contacts that may hold a namespace with lapsed writes."""
    access = peer.core.access
    older = [x.chain for _, x in peer.handshakes.known.items() if 0 < x.version < OWN_AUTHORITY]
    if not older or access.lapsed is None or access.lapsed.revision is None:
        return []
    names = (name for name in peer.core.reader.namespaces() if name in access.lapsed)
    orgs = {org for name in names for org in access.holders.of(name)}
    return sorted(each.name for each in older if each.org in orgs)
