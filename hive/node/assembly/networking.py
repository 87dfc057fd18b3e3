"""Builds what local calls must know about the network."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.runtime.first_catch_up import FirstCatchUp
from hive.node.trust.servers import Servers
from hive.wire.ids import Inception


def build_servers(node: NodeParts) -> None:
    node.networking.servers = Servers(node.trust)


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
