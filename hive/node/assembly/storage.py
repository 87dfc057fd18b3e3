"""Builds the indexes, and the services that write, read and erase memories."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

from hive.node.approvals.held_review import HeldReview
from hive.node.assembly.parts import NodeParts
from hive.node.concurrency.answer_budget import AnswerBudget
from hive.node.concurrency.turns import CallQueue
from hive.node.config import MIB, cache_folder
from hive.node.coordination.claim_names import ClaimNames
from hive.node.coordination.key_order import KeyOrder
from hive.node.coordination.outcomes import Outcomes
from hive.node.erasure.eraser import Eraser
from hive.node.erasure.handovers import HandoverErasure
from hive.node.index_files import remove_index
from hive.node.inventory.text_places import places_of
from hive.node.memories.lives import Lives
from hive.node.memories.recall import Recaller
from hive.node.outbox.queue import Outbox
from hive.node.outbox.sender import OutboxSender
from hive.node.projects.deliveries import Deliveries
from hive.node.projects.projects import Projects
from hive.node.projects.relocator import Relocator
from hive.node.runtime.embedding import Embedding
from hive.node.runtime.followers.graph_indexer import GraphIndexer
from hive.node.runtime.followers.indexer import Indexer, is_made_from
from hive.node.runtime.followers.vectoriser import Vectoriser
from hive.node.runtime.maintenance.scrubber import Scrubber
from hive.node.runtime.queries.aggregator import Aggregator
from hive.node.runtime.queries.questions import Questions
from hive.search.backend import SearchBackend
from hive.search.models import make_reranker
from hive.search.storage.shares import IndexShares
from hive.store.postgres.url import require_usable

if TYPE_CHECKING:
    from hive.node.runtime.maintenance.postgres_follower import PostgresFollower

PARALLEL_CALL_COUNT: Final = 4
"""Calls that run at once if searches mostly work outside the GIL: in Postgres, or in a reranker."""


def build_indexer(node: NodeParts) -> None:
    """Also builds the call queue, whose width depends on where searches run."""
    core = node.peer.core
    reranker = make_reranker(
        node.settings.rerank_count, cache_folder(), node.settings.model_folder(node.home.path)
    )
    is_local = not (node.settings.postgres_url and node.settings.postgres_search)
    node.storage.index_shares = IndexShares(
        node.own.org, lambda: core.quotas.reserved_per_org(node.settings.search_limit_mib * MIB)
    )
    node.indexer = Indexer(
        node.store,
        partial(_open_index, node),
        partial(_index_failed, node),
        reranker,
        correct=lambda wanted, namespaces: node.relocator.corrected(wanted, namespaces),
        is_busy=lambda: node.driver.has_concurrent_writers,
        is_awaited=lambda: node.driver.is_awaited,
        log_repair=partial(_index_rebuilt, node),
        is_local=is_local,
    )
    node.calls = CallQueue(1 if is_local and not reranker else PARALLEL_CALL_COUNT)
    node.answer_budget = AnswerBudget()


def build_recall(node: NodeParts) -> None:
    """Needs the driver."""
    calibration = None if node.store.is_read_only else node.home.path / "calibration"
    node.storage.embedding = Embedding(
        node.settings, node.home.path, calibration, node.own.org, node.access.rules.regions
    )
    node.storage.vectoriser = Vectoriser(node.store, node.indexer, node.storage.embedding, node.log)
    if node.storage.embedding.is_deferred:
        node.driver.followers.add(node.storage.vectoriser)
    node.storage.recaller = Recaller(node.driver, node.indexer, node.storage.vectoriser)


def build_life_cycle(node: NodeParts) -> None:
    """The graph index, and the services that hold, order or relocate versions of memories."""
    core = node.peer.core
    folder = None if node.store.is_read_only else node.home.graph
    node.graph = GraphIndexer(
        folder,
        node.store,
        node.trust,
        node.log,
        core.hidden,
        cutoffs_ms=node.retention.cutoffs_ms,
        has_due_expiries=node.facades.storage.has_due_expiries,
        erase_bodies=lambda ids: node.storage.eraser.drop_bodies(ids),
    )
    node.claim_names = ClaimNames(
        node.home.path, node.log, core.policies.is_retired, node.retention.confirmed_ms
    )
    node.key_outcomes = Outcomes(node.store)
    node.key_order = KeyOrder(node)
    node.lives = Lives(node.graph, node.retention, node.key_order)
    node.outbox = Outbox(node, node.federation)
    node.held_review = HeldReview(node, node.outbox.follow_action, node.outbox.keep_late_edits)
    node.projects = Projects(
        node,
        is_catching_up=lambda: node.networking.first_catch_up.is_new(),
        on_change=partial(_projects_changed, node),
    )
    node.deliveries = Deliveries(node, node.networking.servers)
    node.relocator = Relocator(node)
    node.outbox_sender = OutboxSender(node)


def _projects_changed(node: NodeParts) -> None:
    node.kinds.projects.publish()
    node.driver.changed.notify()  # the table is committed without the driver


def build_maintenance(node: NodeParts) -> None:
    """Repair, the Postgres copy and erasure. Needs every service that stores text."""
    node.storage.scrubber = Scrubber(node.store, node.driver)
    node.storage.postgres = _make_postgres(node) if node.settings.postgres_url else None
    node.places = places_of(node)
    node.storage.eraser = Eraser(
        node.home,
        node.store,
        node.driver,
        node.driver.followers,
        node.settings.erase_within_s,
        node.storage.postgres,
        node.graph,
        node.places,
    )
    node.storage.handovers = HandoverErasure(
        node.store, node.driver, node.storage.eraser, node.places
    )


def build_followers(
    node: NodeParts, is_current: Callable[[], bool], is_outdated: Callable[[Sequence[str]], bool]
) -> None:
    """Registers the store's followers, and builds what answers other nodes' queries from them.

    The node declines those queries unless `is_current()`. `is_outdated` says whether it knows that
    it may lack writes under some prefixes.
    """
    aggregator = Aggregator(
        node.driver,
        is_current,
        uncommitted_rows=node.key_order.uncommitted_rows,
        expired_rows=node.graph.expired_rows,
    )
    node.storage.aggregator = aggregator
    node.storage.questions = Questions(
        node.driver,
        node.graph,
        node.storage.vectoriser,
        aggregator,
        is_current,
        is_outdated,
    )
    for follower in filter(None, (node.graph, node.key_order, aggregator, node.storage.postgres)):
        node.driver.followers.add(follower)


def _make_postgres(node: NodeParts) -> PostgresFollower:
    require_usable(node.settings.postgres_url)
    from hive.node.runtime.maintenance.postgres_follower import PostgresFollower

    return PostgresFollower(
        node.home,
        node.settings,
        node.store,
        node.driver,
        is_copy=node.is_copy,
        on_stale=lambda: node.storage.eraser.erase_soon(),
    )


def _open_index(node: NodeParts) -> SearchBackend:
    """Opens the search index, and rebuilds one that belongs to another store. Blocks."""
    from hive.search.index import SearchIndex

    made = node.storage.embedding.for_index()
    shares = node.storage.index_shares
    if node.store.is_read_only:
        return SearchIndex(None, *made, shares)
    if node.storage.postgres and node.storage.postgres.searches:
        return node.storage.postgres.open_index(*made, shares)
    open_index = partial(
        SearchIndex, node.home.recall, *made, shares, is_lazy=True, syncs_forgets=False
    )
    opened = open_index()
    if not is_made_from(opened, node.store):
        _index_rebuilt(node, "it belongs to another store")
        opened.close()
        remove_index(node.home.recall)
        opened = open_index()
    for notice in opened.notices:
        _index_rebuilt(node, notice)
    return opened


def _index_rebuilt(node: NodeParts, reason: str) -> None:
    node.log.write("warning", "projection_rebuilt", reason=reason)


def _index_failed(node: NodeParts, reason: str) -> None:
    node.log.write("error", "projection_not_saved", reason=reason)
