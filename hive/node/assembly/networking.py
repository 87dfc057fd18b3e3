"""Builds the services that find and reach other nodes."""

from __future__ import annotations

from functools import partial
from typing import Final

from hive.node.assembly.parts import NodeParts
from hive.node.home import NODE
from hive.node.identity.addresses import AdvertisedAddresses
from hive.node.issuer import messages as issuer
from hive.node.issuer.standby_keys import StandbyKeys
from hive.node.listener import Listener
from hive.node.orgs.messages import JoinMessage, MemberMessage
from hive.node.orgs.server_dialler import ServerDialler
from hive.node.peer_cache import OrgPeers, PeerCache
from hive.node.relay.forwarder import Forwarder
from hive.node.relay.relays import Relays
from hive.node.relay.router import Router
from hive.node.runtime.first_catch_up import FirstCatchUp
from hive.node.standbys import channel
from hive.node.trust.servers import Servers
from hive.node.workloads.messages import WorkloadRequest
from hive.wire.ids import Inception

RELAYED_LABELS: Final = (
    JoinMessage.LABEL,
    MemberMessage.LABEL,
    WorkloadRequest.LABEL,
    *channel.LABELS,
    issuer.EnrolmentLetter.LABEL,
    issuer.RenewalLetter.LABEL,
    issuer.RenewalWithChain.LABEL,
    issuer.RotationLetter.LABEL,
    issuer.PageUpload.LABEL,
)
"""The requests that a relay passes on. Each must be safe to receive twice, and from anybody."""


def build_known_addresses(node: NodeParts) -> None:
    servers = Servers(node.trust)
    peer_cache = PeerCache(node.home, node.settings.bootstrap, node.log, servers.addresses)
    node.networking.servers = servers
    node.networking.peer_cache = peer_cache
    node.networking.org_peers = OrgPeers(node.peer, node.store, peer_cache)


def build_first_catch_up(node: NodeParts) -> None:
    service = node.identity.issuer_service
    # A full standby has the issuer key from its first start, but must fetch the private namespaces.
    role = service.standby_role.stored
    is_issuer = service.is_open and not role.redeemed
    node.networking.first_catch_up = FirstCatchUp(
        node.facades,
        node.store,
        node.log,
        has_seeds=bool(node.settings.bootstrap),
        is_issuer=is_issuer,
        is_founder=is_issuer and _is_of_root_holder(node),
        inviter=Inception(role.recipients[0].node) if role.redeemed and role.recipients else None,
    )


def _is_of_root_holder(node: NodeParts) -> bool:
    root = node.trust.root
    chain = node.trust.chain_of(node.own.record)
    return bool(root and chain and any(key.holder == chain.org_name for key in root.record.keys))


def build_routing(node: NodeParts) -> None:
    """The advertised addresses, and the relaying of requests. Needs the driver."""
    node.networking.addresses = AdvertisedAddresses(
        node.settings,
        node.own,
        partial(node.keyring.signer, NODE),
        lambda: node.networking.peer_cache.seeds,
        node.log,
    )
    identity = node.identity
    identity.relays = Relays(
        node.facades,
        node.store,
        node.networking.addresses,
        node.networking.peer_cache,
        lambda peer: node.driver.links is not None and node.driver.links.is_dialled(peer),
    )
    identity.forwarder = Forwarder(
        node.driver,
        identity.relays,
        RELAYED_LABELS,
        answer=lambda untrusted: node.networking.listener.requests.answer(untrusted),
        is_issuer=lambda: identity.issuer_service.is_open,
        spawn=node.nursery.start_soon,
    )
    proxy = node.settings.outbound_proxy
    identity.router = Router(node.facades, identity.relays, identity.forwarder, proxy)
    identity.standby_keys = StandbyKeys(
        service=identity.issuer_service,
        own=node.own,
        keyring=node.keyring,
        signers=node.signers,
        settings=node.settings,
        router=identity.router,
        org_addresses=node.org_peer_addresses,
        log=node.log,
    )


def build_listener(node: NodeParts) -> None:
    """Opens no port; `Listener.serve` does that. Needs the membership."""
    networking = node.networking
    networking.listener = Listener(
        node, lambda sender, frame: node.pool is not None and node.pool.channel.take(sender, frame)
    )
    networking.server_dialler = ServerDialler(
        node.identity.org_requests.ledger,
        networking.servers,
        networking.listener.greet_known,
        node.log,
        node.settings.outbound_proxy,
    )
