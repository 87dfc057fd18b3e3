"""Doctor's checks of P15: foreign data in the store, and own nodes that do not enforce it."""

from __future__ import annotations

from typing import Final

from hive.node.views import View
from hive.protocol.core import Core
from hive.protocol.peer import Peer
from hive.wire.version import EXTENSIONS

NAMESPACES_SHOWN: Final = 8


def foreign_data(core: Core) -> dict[str, int]:
    """The number of deltas in each stored namespace that this organisation may not hold."""
    if not core.holders.prefixes(core.own.org):
        return {}  # without the organisation's own record, everything would look foreign
    forked = {proof.first.header.namespace for proof in core.quarantine.proofs()}
    return {
        name: sum(head.sequence for head in core.reader.heads(name))
        for name in sorted({*core.reader.namespaces(), *forked})
        if core.own.org not in core.holders.of(name)
        if not core.policies.of(name).was_holder(core.own.org)  # that is handed over first
    }


def findings(peer: Peer) -> list[View]:
    """The warnings that apply."""
    found = []
    if foreign := foreign_data(peer.core):
        names = ", ".join(list(foreign)[:NAMESPACES_SHOWN])
        more = " and more" if len(foreign) > NAMESPACES_SHOWN else ""
        found.append(
            _warning(
                "foreign_data",
                "This node stores namespaces that its organisation may not hold. "
                "It does not pass them on.",
                "Tell their owners, then stop the node and run `hive purge`.",
                f"{sum(foreign.values())} deltas in {names}{more}",
            )
        )
    outdated = sorted(
        contact.chain.name
        for _, contact in peer.introductions.known.items()
        if contact.chain.org == peer.core.own.org and 0 < contact.version < EXTENSIONS
    )
    if outdated:
        found.append(
            _warning(
                "old_protocol",
                "Nodes of your organisation run protocol 4. They give your private namespaces to "
                "any member that asks, and obey other organisations' forgets.",
                "Upgrade these nodes.",
                ", ".join(outdated),
            )
        )
    return found


def _warning(code: str, cause: str, remedy: str, detail: str) -> View:
    return {
        "code": code,
        "step": 5,
        "severity": "warning",
        "cause": cause,
        "remedy": remedy,
        "detail": detail,
    }
