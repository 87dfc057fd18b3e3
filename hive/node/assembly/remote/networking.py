"""Builds the services that find and reach other nodes."""

from __future__ import annotations

from functools import partial
from typing import Final, cast

from hive.node.assembly.parts import Networking, NodeParts
from hive.node.home import NODE
from hive.node.identity.addresses import AdvertisedAddresses
from hive.node.issuer import messages as issuer
from hive.node.issuer.standby_keys import StandbyKeys
from hive.node.orgs.messages import JoinMessage, MemberMessage
from hive.node.peer_cache import OrgPeers
from hive.node.relay.forwarder import Forwarder
from hive.node.relay.relays import Relays
from hive.node.relay.router import Router
from hive.node.standbys import channel
from hive.node.workloads.messages import WorkloadRequest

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
    networking = cast("Networking", node.networking)
    networking.org_peers = OrgPeers(node.peer, node.store, node.networking.peer_cache)


def build_routing(node: NodeParts) -> None:
    """The advertised addresses, and the relaying of requests. Needs the driver."""
    networking = cast("Networking", node.networking)
    networking.addresses = AdvertisedAddresses(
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
        spawn=lambda *task: node.nursery.start_soon(*task),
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
