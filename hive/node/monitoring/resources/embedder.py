"""What `status` and `doctor` report about the embedding model."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding
from hive.protocol.ports import Row
from hive.search.embedders.errors import ModelUnavailable
from hive.search.entries import entry_of
from hive.search.models import CUSTOM, MINILM_HINT

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts

SAMPLE_COUNT: Final = 256
SAMPLE_REACH_ROWS: Final = 8
"""Rows read at each sampled place, because many rows are not memories."""
UNCOVERED_PERCENT_MIN: Final = 10


def embedder_status(node: NodeParts) -> View:
    """The progress of a model that runs in the background; empty for the default model."""
    if not node.storage.embedding.is_deferred:
        return {}
    vectoriser = node.storage.vectoriser
    return {
        "embedder": node.settings.embedder,
        "embedded_percent": vectoriser.percent,
        "withheld_count": vectoriser.withheld_count,
        "embedder_error": str(vectoriser.failure or ""),
    }


async def try_model(node: NodeParts) -> None:
    """Tries an endpoint or a folder's model. A built-in model is not downloaded for this."""
    if node.storage.vectoriser.failure is None and node.settings.embedder in CUSTOM:
        with suppress(ModelUnavailable):  # the vectoriser logs it, and keeps it as its `failure`
            await node.storage.vectoriser.check()


def findings(node: NodeParts) -> list[Finding]:
    failure = node.storage.vectoriser.failure
    if failure is None:
        return []
    return [
        Code.EMBEDDER_UNAVAILABLE.finding(
            cause="The embedding model is not working, so recall ranks by words only.",
            remedy=failure.hint,
            detail=str(failure),
        )
    ]


async def embedder_advice(node: NodeParts) -> list[str]:
    """Says which memories are found only by their words, and what would change that."""
    advice = await trio.to_thread.run_sync(_language_advice, node)
    if count := node.storage.vectoriser.withheld_count:
        advice.append(
            f"Memories that may not go to the embeddings endpoint ({count}) are found by words "
            "only. See `embedder_allow_foreign` and `embedder_allow_residency`."
        )
    return advice


def _language_advice(node: NodeParts) -> list[str]:
    from hive.search.embedders.coverage import covers
    from hive.search.text.languages import detect

    last, codes = node.store.last_row(), dict[int, str]()
    for row in range(0, last, last // SAMPLE_COUNT + 1):
        held = node.store.rows_after(Row(row), SAMPLE_REACH_ROWS)
        entries = (entry_of(each, lambda leaf: None) for each in held)
        if entry := next((each for each in entries if each and each.text), None):
            codes[entry.row_id] = detect(entry.text).code
    embedder, _ = node.storage.embedding.for_index()
    uncovered = Counter(code for code in codes.values() if not covers(embedder, code))
    if (percent := 100 * uncovered.total() // max(1, len(codes))) < UNCOVERED_PERCENT_MIN:
        return []
    return [
        f"About {percent}% of the memories are in languages that the embedding model does not "
        "know, so they are found by words only. To find them by meaning and across languages, "
        f'{MINILM_HINT} and set embedder = "multilingual".'
    ]
