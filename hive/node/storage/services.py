"""The services that maintain and search the store, available as `node.storage`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hive.node.erasure.eraser import Eraser
from hive.node.erasure.handovers import HandoverErasure
from hive.node.memories.recall import Recaller
from hive.node.runtime.embedding import Embedding
from hive.node.runtime.followers.vectoriser import Vectoriser
from hive.node.runtime.maintenance.scrubber import Scrubber
from hive.node.runtime.queries.aggregator import Aggregator
from hive.node.runtime.queries.questions import Questions
from hive.node.storage.row_epochs import RowEpochs
from hive.node.storage.space import SpaceMeter
from hive.search.storage.shares import IndexShares

if TYPE_CHECKING:
    from hive.node.runtime.maintenance.postgres_follower import PostgresFollower


class StorageServices:
    """The steps in `hive.node.assembly` set each attribute."""

    row_epochs: RowEpochs
    space: SpaceMeter
    index_shares: IndexShares
    scrubber: Scrubber
    eraser: Eraser
    handovers: HandoverErasure
    embedding: Embedding
    vectoriser: Vectoriser
    recaller: Recaller
    aggregator: Aggregator
    questions: Questions
    postgres: PostgresFollower | None
