"""In a project's recall, memories on the question's subject come before chat messages.

An earlier question, or the answer that a correction has replaced, often matches a question better
than the current memory does. Messages still precede memories on other subjects.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import trio

from hive.api.memories.ranked_pages import joined
from hive.api.memories.selection import Rank, Remote
from hive.memory.conversations import MESSAGE_KIND
from hive.memory.queries.ranking import cut
from hive.node.presentation.views import content_in
from hive.protocol.commands import Hit, Recall, Recalled
from hive.search.ranking import relevance

COSINE_MIN: Final = 0.03
"""Lower than for a prompt, because a wrong guess here only changes the order."""
SCORE_PERCENT: Final = 40
"""The share of the best score that a weak hit needs. Unlike the cosine, it reflects meaning."""


async def knowledge_first(rank: Rank, asked: Recall) -> tuple[Recalled, Remote | None]:
    """Puts the memories on the subject in front of the first message.

    What precedes that message stays, because a shorter page would have had no message to pass.
    """
    answer, remote = await rank(asked)
    if not (messages := [hit.place for hit in answer.hits if _is_message(hit)]):
        return answer, remote
    leading = [hit for hit in answer.hits if hit.place < min(messages)]
    hits = joined(joined(leading, await _on_subject(rank, asked)), answer.hits)
    return replace(answer, hits=cut(hits, 0, asked.count)), remote


async def _on_subject(rank: Rank, asked: Recall) -> list[Hit]:
    wanted = replace(asked.filter, without_kind=MESSAGE_KIND)
    found, _ = await rank(replace(asked, count=relevance.CANDIDATE_COUNT, filter=wanted))
    hits, candidates = [], []
    for hit in found.hits:  # other holders do not get that filter
        if (content := content_in(hit.held.delta)) and content.kind != MESSAGE_KIND:
            hits.append(hit)
            candidates.append(relevance.Candidate(content.title, content.text))
    if asked.is_keyword:
        return hits
    cosines = await trio.to_thread.run_sync(
        lambda: relevance.Comparison([asked.text], candidates).cosines(asked.text)
    )
    score_min = max((hit.score for hit in hits), default=0) * SCORE_PERCENT / 100
    return [
        hit
        for hit, cosine in zip(hits, cosines, strict=True)
        if hit.is_strong or (cosine >= COSINE_MIN and hit.score >= score_min)
    ]


def _is_message(hit: Hit) -> bool:
    content = content_in(hit.held.delta)
    return content is not None and content.kind == MESSAGE_KIND
