"""Builds the services that watch or change identities with the help of other nodes."""

from __future__ import annotations

from functools import partial

from hive.node.assembly.parts import NodeParts
from hive.node.home import NODE
from hive.node.issuer.clone_watch import CloneWatch
from hive.node.issuer.head_collector import HeadCollector
from hive.node.orgs.addresses import MemberAddresses
from hive.node.orgs.exchange import RequestExchange
from hive.node.orgs.ledger import RequestLedger
from hive.node.orgs.renewal import MembershipRenewal
from hive.node.orgs.root_signer import RootSigner
from hive.node.workloads.service import Workloads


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
    ledger = RequestLedger(core, node.store, node.admit)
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
        spawn=lambda *task: node.nursery.start_soon(*task),
        log=node.log,
    )
