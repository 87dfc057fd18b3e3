"""Operations that find memories: by relevance, by keyword, by date and by namespace."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final, cast

from hive.api.arguments import Prefix, require_namespace
from hive.api.call import Call
from hive.api.drafts import question, refused
from hive.api.operation import operation
from hive.api.pacing import paced_map
from hive.api.results import Hit, Recollection
from hive.api.schema import Range
from hive.node import views
from hive.node.monitoring.status import freshness_age_ms
from hive.protocol.commands import Recall, Recalled
from hive.trust.capability import RECALL

RECALL_COUNT_MAX: Final = 1_000
BYTES_PER_TOKEN: Final = 4

Count = Annotated[int, Range(1, RECALL_COUNT_MAX), "The most results to return."]
Budget = Annotated[int, Range(1, 10**9), "Leave out hits that would exceed this many tokens."]


@operation(agents=True, read_only=True, tool="memory_recall", needs=RECALL)
async def recall(
    call: Call,
    text: Annotated[str, "A question or description of what is wanted."],
    prefix: Prefix = "",
    count: Count = 10,
    exact: Annotated[bool, "Compare with every memory: slower, the same on every node."] = False,
    budget_tokens: Budget | None = None,
) -> Recollection:
    """Find memories by meaning and by words, best first, each with its provenance."""
    command = Recall(call.agent, question(text), prefix, count, exact)
    return await _ranked(call, command, budget_tokens)


async def _ranked(call: Call, command: Recall, budget_tokens: int | None) -> Recollection:
    if command.prefix:
        require_namespace(command.prefix)
    answer = await call.node.driver.ask(command)
    if not isinstance(answer, Recalled):
        raise refused(answer)
    found = await paced_map(lambda hit: views.hit_view(call.core, hit.held, hit.score), answer.hits)
    hits, tokens = await within_budget(cast("list[Hit]", found), budget_tokens)
    return {
        "hits": hits,
        "namespaces": list(answer.namespaces),
        "exact": answer.is_exact,
        "freshness_age_ms": freshness_age_ms(call.core),
        "tokens": tokens,
        "omitted": len(found) - len(hits),
    }


async def within_budget(hits: Sequence[Hit], budget_tokens: int | None) -> tuple[list[Hit], int]:
    """The hits that fit, taken in rank order and never truncated, and their estimated tokens."""
    kept, total = [], 0
    for hit, tokens in zip(hits, await paced_map(_tokens, hits), strict=True):
        if budget_tokens is None or total + tokens <= budget_tokens:
            kept.append(hit)
            total += tokens
    return kept, total


def _tokens(hit: Hit) -> int:
    return -(-len((hit["title"] + hit["text"]).encode()) // BYTES_PER_TOKEN)
