"""The links of a recall and of a prompt's context, between whole nodes of three organisations."""

import pytest

from tests.api.graph.test_evidence import FAR, check, column

pytestmark = [pytest.mark.virtual_time, pytest.mark.integration]

QUESTION = "Where is the employer of Odile based?"


async def a_chain_crosses_organisations_but_no_private_link(acme, bell, corp):
    job = await acme.link("Odile", "works_at", "Kestrel")
    seat = await bell.link("Kestrel", "based_in", "Ghent")
    await corp.link("Odile", "works_at", "Heron", namespace="corp/hr")
    await bell.link("Heron", "based_in", "Lille")
    found = await corp.recall(text=QUESTION, prefix="commons")
    assert column(found["links"], "id") == [job, seat]
    assert "links_truncated" not in found
    assert "Lille" in column((await corp.recall(text=QUESTION))["links"], "object")
    assert (await acme.recall(text=QUESTION, budget_tokens=6))["links_truncated"]


async def a_repeated_fact_is_stated_once(acme, bell, corp):
    theirs = await acme.link("Valve K2", "rated_for", "40 bar")
    ours = await bell.link("Valve K2", "rated_for", "40 bar")
    text = "What is Valve K2 rated for?"
    (link,) = (await bell.recall(text=text))["links"]
    assert (link["id"], link["corroboration"]) == (ours, 2)
    assert column(link["also_stated_by"], "id") == [theirs]
    assert column((await bell.recall(text=text, fold=False))["links"], "id") == [ours, theirs]
    await corp.write("dispute", id=theirs, because="It burst")
    (link,) = (await bell.context(prompt=text))["links"]
    assert column(link["disputed_by"], "reason") == ["It burst"]
    assert (await corp.recall(text=text, exclude_disputed=True))["links"] == []
    assert "links" not in await corp.context(prompt=text)


async def the_link_of_a_date_is_found_behind_newer_ones(acme, bell, corp):
    for year in range(2000, 2015):
        dates = {"valid_from": str(year), "valid_until": str(year + 1)}
        await acme.link("Mill", "managed_by", f"manager {year}", "acme/x", **dates)
    found = await acme.recall(text="Who managed the Mill?", valid_at="2000-06-01")
    assert column(found["links"], "object") == ["manager 2000"]


def test_recall_returns_chains_with_their_sources(tmp_path):
    check(
        tmp_path,
        a_chain_crosses_organisations_but_no_private_link,
        a_repeated_fact_is_stated_once,
        the_link_of_a_date_is_found_behind_newer_ones,
    )


def test_another_holder_sends_a_chain_and_the_alias_that_leads_to_it(tmp_path):
    async def case(acme, bell, corp):
        job = await acme.link("O. Peeters", "works_at", "Kestrel", "commons/a")
        seat = await acme.link("Kestrel", "based_in", "Ghent", "commons/a")
        await acme.entity_register(name="O. Peeters", aliases=["Odile"], namespace="commons/a")
        assert column((await corp.recall(text=QUESTION, **FAR))["links"], "id") == [job, seat]

    check(tmp_path, case, narrow=True)
