"""Builds the exchange between standbys, and lists the kinds of state that it carries."""

from __future__ import annotations

from functools import partial

from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.identity.records import REVOCATIONS_KEPT
from hive.node.outbox.search import OutboxQuery, OutboxSearch
from hive.node.standbys.agents.identities import SharedAgents, SharedRecords
from hive.node.standbys.agents.keys import SharedKeyFiles, SharedSeeds
from hive.node.standbys.agents.reports import AgentReports
from hive.node.standbys.agents.revocations import SharedRevocations
from hive.node.standbys.agents.rights import SharedRights
from hive.node.standbys.agents.tokens import SharedTokens
from hive.node.standbys.agents.uses import SharedUses
from hive.node.standbys.channel import Channel
from hive.node.standbys.kinds.all import SharedKinds
from hive.node.standbys.members import SharedMembers
from hive.node.standbys.revocation_state import RevocationState
from hive.node.standbys.service import Standbys


def build_exchange(node: NodeParts) -> None:
    """Needs the routing."""
    node.standbys = Standbys(
        node.facades,
        Channel(node.facades, node.signers, node.admit, node.identity.router.exchange),
        node.identity.relays,
        lambda: node.networking.org_peers.addresses(node.tls_address),
        node.tokens,
        node.store,
        node.admit,
        node.log,
        on_informed=lambda peer: node.revocation_state.informed(peer),
    )
    node.revocation_state = RevocationState(
        node.facades,
        node.standbys.digests,
        node.tokens,
        node.store,
        has_credentials=partial(_has_credentials, node),
        awaits_identity=node.is_copy and not node.store.is_read_only and _may_be_outdated(node),
    )
    node.standbys.add(SharedMembers(node.trust, node.own.org))
    _share_agents(node)


def _has_credentials(node: NodeParts) -> bool:
    """Whether the node has a token, an open invite or a workload rule."""
    return bool(
        node.tokens.all(count=1)
        or node.identity.issuer_service.invites.open(clocks.now_ms())
        or any(entry.unused_invite for entry in node.identity.org_requests.ledger.stored())
        or node.workloads.rules.active
    )


def _may_be_outdated(node: NodeParts) -> bool:
    """Of a copy. A node without standbys that was restored in place has all its revocations."""
    return bool(node.standbys.members()) or not node.store.meta(REVOCATIONS_KEPT)


def _share_agents(node: NodeParts) -> None:
    standbys = node.standbys
    agents = node.agents
    renewal = node.identity.renewal
    standbys.add(SharedRevocations(node.trust, node.own.org))  # what ends access goes first
    standbys.add(SharedTokens(node.tokens))
    standbys.add(SharedSeeds(agents, node.signers))
    standbys.add(SharedKeyFiles(agents, renewal, node.signers, node.keyring, node.admit))
    standbys.add(SharedAgents(agents, node.agent_directory))
    standbys.add(SharedRecords(agents, node.agent_directory, node.trust))
    standbys.add(SharedRights(agents, node.agent_directory, node.projects, node.settings.namespace))
    standbys.add(SharedUses(agents.table))
    node.agent_reports = AgentReports(
        node.facades,
        standbys,
        node.agent_directory,
        node.identity.issuer_service,
        node.org_peer_addresses,
        node.admit,
        node.log,
    )


def build_kinds(node: NodeParts) -> None:
    """Needs the exchange, the membership and the workloads."""
    node.kinds = SharedKinds(
        node,
        node.identity.issuer_service.invites,
        node.identity.org_requests.ledger,
        node.workloads.rules,
    )
    search = OutboxSearch(node.store, node.facades, node.outbox, node.storage.eraser)
    node.outbox_search = search
    node.standbys.channel.handlers[OutboxQuery.LABEL] = lambda session, untrusted: search.report(
        OutboxQuery.from_body_untrusted(untrusted), session.peer.region
    )
