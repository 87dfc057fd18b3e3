"""Regions, clusters, cells and their super-peers, as this node sees them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hive.node.assembly.parts import NodeParts
from hive.node.presentation.labels import NodeLabels
from hive.node.presentation.views import View
from hive.protocol.membership.messages import Standing
from hive.protocol.state.place import Level, Place
from hive.wire.ids import PeerId

if TYPE_CHECKING:
    from hive.protocol.membership.hierarchy import Hierarchy


def tree(node: NodeParts) -> View:
    """All known cells by region and cluster, with their members and super-peers."""
    hierarchy = node.network.topology
    labels = NodeLabels(node.trust)
    regions: dict[str, dict[str, list[Place]]] = {}
    for place in hierarchy.places():
        regions.setdefault(place.region, {}).setdefault(place.cluster, []).append(place)
    return {
        "health_score": hierarchy.cell.health_score,
        "is_super_peer": hierarchy.is_super_peer,
        "is_region_peer": hierarchy.is_region_peer,
        "regions": [
            {
                "region": region,
                "clusters": [
                    _cluster(node, cluster, cells, labels)
                    for cluster, cells in sorted(clusters.items())
                ],
            }
            for region, clusters in sorted(regions.items())
        ],
    }


def _cluster(node: NodeParts, name: str, cells: list[Place], labels: NodeLabels) -> View:
    hierarchy = node.network.topology
    told = hierarchy.outlines.of(Level.REGION, cells[0])
    return {
        "cluster": name,
        "is_own": cells[0].shares_cluster(hierarchy.place),
        "live_count": None if told is None else told.outline.live_count,
        "speakers": [peer.hex() for peer in hierarchy.cluster_speakers(cells[0])],
        "cells": [_cell(node, place, labels) for place in cells],
    }


def _cell(node: NodeParts, place: Place, labels: NodeLabels) -> View:
    hierarchy = node.network.topology
    is_own, speakers = place == hierarchy.place, hierarchy.super_peers(place)
    told = hierarchy.outlines.of(Level.CLUSTER, place)
    live = hierarchy.cell.view.live_count if is_own else None
    return {
        "cell": place.cell,
        "is_own": is_own,
        "live_count": live if told is None else told.outline.live_count,
        "members": [
            _member(node, peer, peer in speakers, labels)
            for peer in _members(node, hierarchy, place)
        ],
    }


def state_of(node: NodeParts, peer: PeerId) -> str:
    """The peer's membership state, or `contact` if it is in none of this node's groups."""
    standing = node.network.topology.standing(peer)
    if standing is None or standing == Standing.INTRODUCED:
        return "contact"
    if standing == Standing.LEFT and not _has_stopped(node, peer):
        return "contact"
    return standing.name.lower()


def _has_stopped(node: NodeParts, peer: PeerId) -> bool:
    """Whether a peer that left a group has also left the network.

    A running node leaves a ring when it loses its seat. If that is possible, it must also have
    ignored the greeting that follows.
    """
    network = node.network
    if network.is_connected(peer):
        return False
    contact = network.contact(peer)
    return contact is None or contact.has_ignored_greeting or not network.topology.has_rival(peer)


def _members(node: NodeParts, hierarchy: Hierarchy, place: Place) -> list[PeerId]:
    """The known members of a cell, dead ones included, with super-peers first."""
    known = [each.peer for each in node.network.contacts()]
    seen = dict.fromkeys((*hierarchy.super_peers(place), *hierarchy.cell_peers(place)))
    if place == hierarchy.place:
        seen[node.own.peer] = None
    seen |= {peer: None for peer in sorted(known) if hierarchy.place_of(peer) == place}
    return list(seen)


def _member(node: NodeParts, peer: PeerId, is_super_peer: bool, labels: NodeLabels) -> View:
    known = node.network.contact(peer)
    is_own = peer == node.own.peer
    chain = node.trust.chain_of(node.own.record) if is_own else known.chain if known else None
    return {
        "peer": peer.hex(),
        "label": labels.of(chain) if chain else "",
        "name": node.own.name if is_own else known.chain.name if known else "",
        "org_name": known.chain.org_name if known else "",
        "is_own": is_own,
        "is_super_peer": is_super_peer,
        "state": state_of(node, peer),
        "stream": not is_own and node.network.is_connected(peer),
    }
