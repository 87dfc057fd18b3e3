"""Builds the peer from a home, and the driver that runs it."""

from __future__ import annotations

from functools import partial
from typing import Final

from hive.custody.outside import OutsideKeys
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.config import ssh_agent
from hive.node.home import NODE
from hive.node.identity.records import (
    federation_of,
    is_copied,
    next_boot,
    peer_record,
)
from hive.node.memories.admission import may_reissue
from hive.node.network.transports import Transports
from hive.node.peer_settings import peer_config
from hive.node.runtime.driver import Driver
from hive.node.storage.row_epochs import RowEpochs
from hive.node.storage.space import SpaceMeter
from hive.node.trust.signers import Signers
from hive.policy.durability import ReplicatedDurability
from hive.policy.epochs import OneEpoch
from hive.protocol import events
from hive.protocol.config import PeerPorts
from hive.protocol.core import OwnNode
from hive.protocol.peer import Peer
from hive.protocol.peer_records import Address
from hive.protocol.refusals import BODY_MISMATCH
from hive.store.backups.marks import RESTORED
from hive.trust.records import IssuerRecord, NodeRecord, OrgRecord, RevocationRecord
from hive.wire.ids import Digest

SEED_BYTES: Final = 32
EMBEDDED_ADDRESS: Final = Address("127.0.0.1", 1, 1)


def build_peer(node: NodeParts) -> None:
    """Counts this start in the store, finds the node's identity and recovers the peer's state."""
    node.signers = Signers(node.keyring, OutsideKeys(node.home.keys, ssh_agent))
    boot, boot_write = next_boot(node.store)
    marks = [] if node.store.is_read_only or is_copied(node.home, node.store) else node.home.marks()
    node.store.apply([boot_write, *marks])
    node.storage.row_epochs = RowEpochs(node.store, node.log)
    node.storage.space = SpaceMeter(node.home, node.store)
    identity = node.find_identity(boot)
    node.signers.refresh()
    node.is_copy = identity.is_copy or node.store.is_read_only
    node.peer = _make_peer(node, identity.own)
    node.peer.recover(clocks.read(), is_restored=bool(node.store.meta(RESTORED)))
    node.federation = node.peer.core.federation
    node.own = node.peer.core.own
    node.trust = node.peer.core.trust
    node.access = node.peer.core.access


def build_driver(node: NodeParts) -> None:
    """Needs the search indexer."""
    node.networking.transports = Transports()
    node.driver = Driver(
        node.peer,
        node.store,
        node.signers,
        node.indexer,
        node.networking.transports,
        calls=node.calls,
        metrics=node.metrics,
        log=node.log,
        on_news=partial(_on_news, node),
        damage_found=lambda: node.storage.scrubber.request(),
        issuers_changed=partial(_issuers_changed, node),
        evaluate=lambda job: node.storage.questions.serve(job),
    )
    node.facades = node.driver.facades
    node.approvals = node.facades.approvals
    node.budgets = node.facades.budgets
    node.governance = node.facades.governance
    node.history = node.facades.history
    node.roster = node.facades.roster
    node.network = node.facades.network
    node.records = node.facades.records
    node.render = node.facades.render
    node.retention = node.facades.retention
    node.writes = node.facades.writes


def _make_peer(node: NodeParts, own: OwnNode) -> Peer:
    held = node.keyring.signer(NODE)
    return Peer(
        peer_config(node.settings),
        federation_of(node.settings.federation, node.store),
        own,
        peer_record(own, held, (EMBEDDED_ADDRESS,), 0),
        PeerPorts(
            reader=node.store,
            custody=node.signers,
            epochs=OneEpoch(),
            law=node.settings.rules(),
            durability=ReplicatedDurability(),
            is_copy=node.is_copy,
            erasure_progress=lambda held: node.storage.eraser.progress(held),
            draft_progress=lambda action: node.storage.eraser.draft_progress(action),
            handover_progress=lambda name: node.storage.eraser.handover_progress(name),
            erase_handed_over=lambda: node.storage.handovers.wake(),
            has_remnants=lambda: node.places.has_remnants(),
            check_edits=lambda *ask: node.nursery.start_soon(node.storage.eraser.check_edits, *ask),
            wake_reviewer=lambda: node.held_review.wake(),
            serve_request=lambda *asked: node.identity.forwarder.take(*asked),
            measure_space=node.storage.space.measure,
            is_past_window=lambda name, at_ms: node.identity.last_contact.hides(name, at_ms),
            is_index_awaited=lambda: node.indexer.waiting_count > 0,
            may_reissue=partial(may_reissue, node),
            drain_refusal=lambda: node.write_gate.refusal(),
            is_in_doubt=partial(_is_in_doubt, node),
            pool_regions=partial(_pool_regions, node),
            has_queued_pushes=lambda peer: node.driver.inbox.has_pushes_of(peer),
        ),
        seed=clocks.entropy(SEED_BYTES),
    )


def _is_in_doubt(node: NodeParts, chain: Digest) -> bool:
    return node.pool is not None and node.pool.primary.staging.is_in_doubt(chain)


def _pool_regions(node: NodeParts, namespace: str) -> tuple[str, ...]:
    return node.pool.voting.settings.common_regions(namespace) if node.pool else ()


def _issuers_changed(node: NodeParts) -> None:
    if node.driver.links is not None:
        node.networking.listener.issuers_changed()


def _on_news(node: NodeParts, news: events.News) -> None:
    match news:
        case events.Admitted():
            node.reverts.notice(news)
        case events.TrustNews(label=label, outcome="admitted"):
            _wake_trust_followers(node, label)
            if label == RevocationRecord.LABEL:
                node.identity.departure.revocation_admitted()
        case events.RefusedNews(refusal, None, delta) if refusal.reason is BODY_MISMATCH:
            node.storage.scrubber.request(delta)
        case events.ReceiptNews(rows):
            node.driver.followers.confirm(rows)
        case _:
            pass


def _wake_trust_followers(node: NodeParts, label: str) -> None:
    """Wakes the tasks that follow trust records. Each reads the trust state when it starts."""
    node.identity.clone_watch.admitted(label)
    if label in (NodeRecord.LABEL, RevocationRecord.LABEL):
        node.standbys.trust_changed()
        if node.pool:
            node.pool.voting.trust_changed()
    elif label in (OrgRecord.LABEL, IssuerRecord.LABEL):
        node.networking.listener.organisation_admitted()
