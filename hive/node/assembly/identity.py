"""Builds the services that issue, renew and end identities."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from hive.node.assembly.parts import NodeParts
from hive.node.credentials.stored import REVERTED_META
from hive.node.credentials.tokens import TokenTable
from hive.node.home import NODE
from hive.node.identity.agent_directory import AgentDirectory
from hive.node.identity.agent_table import AgentTable
from hive.node.identity.agents import Agents
from hive.node.identity.certificate import NodeCertificate
from hive.node.identity.departure import DepartureWatch
from hive.node.identity.devices import DeviceMonitor
from hive.node.identity.last_contact import LastContact
from hive.node.identity.removal import RemovalWatch
from hive.node.identity.renewal import RecordRenewal
from hive.node.identity.renewer import Renewer
from hive.node.identity.sessions import Sessions
from hive.node.issuer.clone_watch import CloneWatch
from hive.node.issuer.head_collector import HeadCollector
from hive.node.issuer.service import IssuerService
from hive.node.orgs.addresses import MemberAddresses
from hive.node.orgs.exchange import RequestExchange
from hive.node.orgs.ledger import RequestLedger
from hive.node.orgs.renewal import MembershipRenewal
from hive.node.orgs.root_signer import RootSigner
from hive.node.retirement.gate import WriteGate
from hive.node.retirement.holdings import HoldingsService
from hive.node.retirement.service import RetirementService
from hive.node.reverts import RevertWatch
from hive.node.standbys.agents.identities import SharedAgents
from hive.node.standbys.agents.keys import SharedSeeds
from hive.node.standbys.agents.uses import SharedUses
from hive.node.standbys.kinds.invite_makers import InviteMakers
from hive.node.workloads.service import Workloads
from hive.protocol.policy.vouching import Vouching
from hive.trust.verification.archive import RecordArchive


def build_issuer(node: NodeParts) -> None:
    core = node.peer.core
    recall_days = node.settings.offline_recall_days
    vouching = Vouching(core, node.peer.listed, recall_days, is_copy=node.is_copy)
    node.identity.issuer_service = IssuerService(
        node.trust,
        node.own,
        node.signers,
        node.store,
        node.metrics.counts,
        vouching,
        node.access.confirmation,
        node.peer.roster,
        has_invite_ended=InviteMakers(node).has_ended,
        confirmed_ms=lambda now_ms: min(now_ms, node.retention.confirmed_ms()),
    )
    node.identity.last_contact = LastContact(core)
    node.identity.renewal = RecordRenewal(core, node.signers, node.keyring)
    node.identity.renewal.finish_rotations()


def build_credentials(node: NodeParts) -> None:
    """The node's certificate, agents and sessions. Needs the issuer."""
    core = node.peer.core
    records = node.peer.record_sync
    node.renewer = Renewer(node, lambda: node.networking.listener.present_identity())
    node.sessions = Sessions(core, records, node.signers, node.keyring, node.admits, node.log)
    node.agents = Agents(
        AgentTable(node.home.path, partial(_agents_changed, node)),
        core,
        records.agents,
        node.signers,
        node.identity.issuer_service,
        node.identity.renewal,
        node.admit,
        node.renewer.renew,
        node.log,
        on_new_seed=lambda seed: node.standbys.changed(SharedSeeds.name, [seed]),
        on_uses_saved=lambda used: node.standbys.changed(SharedUses.name, used),
    )
    node.agent_directory = AgentDirectory(RecordArchive(node.store), core.own.org, node.agents)
    node.tokens = TokenTable(
        node.home.path,
        on_revoked=lambda hashes: node.standbys.tokens_revoked(hashes),
        doubted_before_ms=int.from_bytes(node.store.meta(REVERTED_META) or b""),
    )
    node.identity.certificate = NodeCertificate(
        node.home.leaf, core, node.identity.issuer_service, node.log
    )


def _agents_changed(node: NodeParts, inceptions: Sequence[bytes]) -> None:
    node.standbys.changed(SharedAgents.name, inceptions)
    node.agent_reports.changed(inceptions)


def build_monitors(node: NodeParts) -> None:
    """Watches for lost key devices, and for the end of this node or its organisation."""
    node.identity.devices = DeviceMonitor(
        node.signers, node.driver, node.log, node.renewer.renew_what_is_due
    )

    node.identity.removal = RemovalWatch(
        node.facades,
        lambda: node.identity.org_requests,
        lambda: node.networking.org_peers.addresses(node.tls_address),
        node.log,
    )
    node.identity.departure = DepartureWatch(
        node.facades.departure,
        node.store,
        lambda: node.identity.org_requests,
        lambda: node.storage.eraser.erase_soon(),
        node.log,
    )


def build_guards(node: NodeParts) -> None:
    """What closes a retiring node to writes, and what notices a reverted disk."""
    node.write_gate = WriteGate(node)
    node.reverts = RevertWatch(node)


def build_clone_watch(node: NodeParts) -> None:
    node.identity.head_collector = HeadCollector(
        node.driver, lambda: node.address is not None, node.networking.peer_cache
    )
    node.identity.clone_watch = CloneWatch(
        node.facades,
        node.identity.issuer_service,
        node.admit,
        node.log,
        node.identity.head_collector,
        node.agents.adopt_from_retired_sources,
    )


def build_membership(node: NodeParts) -> None:
    """The organisation's requests and renewal. Needs the router."""
    core = node.peer.core
    ledger = RequestLedger(
        core, node.store, node.admit, InviteMakers(node), lambda: node.kinds.org_requests.publish()
    )
    node.identity.org_requests = RequestExchange(
        node.facades,
        MemberAddresses(node.facades, node.store, node.networking.peer_cache),
        ledger,
        partial(node.keyring.signer, NODE),
        lambda query, sender: node.identity.org_renewal.answer(query, sender),
        node.log,
        node.identity.router,
    )
    root_signer = RootSigner(ledger.founded, node.keyring, node.store, node.access.confirmation)
    node.identity.org_renewal = MembershipRenewal(
        node.facades, node.identity.org_requests, root_signer, node.log
    )


def build_workloads(node: NodeParts) -> None:
    node.workloads = Workloads(
        send=node.identity.router.exchange,
        home=node.home.path,
        store=node.store,
        keyring=node.keyring,
        signers=node.signers,
        own=node.own,
        issuer=node.identity.issuer_service,
        records=node.records,
        agents=node.agents,
        tokens=node.tokens,
        admit=node.admit,
        org_addresses=node.org_peer_addresses,
        spawn=node.nursery.start_soon,
        log=node.log,
        standbys=node.standbys,
        on_rules_changed=lambda: node.kinds.workload_rules.publish(),
    )


def build_retirement(node: NodeParts) -> None:
    node.holdings = HoldingsService(node, lambda: node.write_gate.is_closed)
    node.retirement = RetirementService(node, node.write_gate)
