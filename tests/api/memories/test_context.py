"""The memories that `context` chooses for a prompt, and how often it ranks."""

from unittest.mock import patch

import pytest

from hive.search.index import SearchIndex
from tests.api.graph.test_evidence import check, column

pytestmark = [pytest.mark.virtual_time, pytest.mark.integration]

CSV = "The CSV export must use semicolons because the customer opens it in German Excel."
TASK = "add a VAT column to the CSV export"
PASTED = " ".join(f"Worker {n} of the nightly batch has lost its lease again." for n in range(12))


async def chosen(member, prompt):
    """The texts, and the number of rankings."""
    with patch.object(SearchIndex, "query", autospec=True, side_effect=SearchIndex.query) as ranked:
        found = await member.context(prompt=prompt)
    return column(found["memories"], "text"), ranked.call_count


async def a_prompt_is_ranked_once_or_twice_beside_a_flood(acme, bell, corp):
    await acme.say(CSV)
    prompts = TASK, f"{PASTED}\n{TASK}", f"{TASK}:\n{PASTED}"
    for prompt in prompts:
        assert await chosen(acme, prompt) == ([CSV], 1)
    flood = [{"text": f"{TASK} {n}"} for n in range(60)]
    await bell.remember_many(items=flood, namespace="commons/x")
    await bell.say("The flood has arrived")
    for prompt in prompts:
        texts, ranking_count = await chosen(acme, prompt)
        assert (texts[0], ranking_count) == (CSV, 2)
    texts, _ = await chosen(acme, "make the header sticky on mobile")
    assert texts == []


async def a_request_is_served_beside_a_log_that_resembles_many_memories(acme, bell, corp):
    faults = (
        "connection pool exhausted timeout",
        "redis cache eviction storm",
        "kafka consumer lag rebalance",
        "certificate handshake failure upstream",
        "deadlock detected transaction retry",
    )
    services = "billing", "search", "ledger", "mailer", "gateway", "catalog", "checkout", "stock"
    reports = [{"text": f"Incident in {name}: {fault}"} for name in services for fault in faults]
    await acme.remember_many(items=reports)
    await acme.say(CSV)
    log = "\n".join(f"ERROR {' '.join(faults[n % 5 :] + faults[: n % 5])}" for n in range(7))
    for prompt in (f"{log}\n{TASK}", f"{TASK}\n{log}"):
        texts, ranking_count = await chosen(acme, prompt)
        assert CSV in texts[:5]
        assert ranking_count == 2


async def each_end_of_a_long_prompt_gets_its_links(acme, bell, corp):
    link = await acme.link("Valve K2", "rated_for", "40 bar")
    question = "What is Valve K2 rated for?"
    for prompt in (f"{question} {PASTED}", f"{PASTED} {question}"):
        assert column((await acme.context(prompt=prompt))["links"], "id") == [link]


def test_a_prompt_gets_its_own_memories_and_links_beside_pasted_text(tmp_path):
    check(
        tmp_path,
        a_prompt_is_ranked_once_or_twice_beside_a_flood,
        a_request_is_served_beside_a_log_that_resembles_many_memories,
        each_end_of_a_long_prompt_gets_its_links,
    )
