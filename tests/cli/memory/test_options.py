from __future__ import annotations

from cli.memory.recall import shown
from tests.cli.common.helpers import FORGED


def test_a_name_cannot_forge_a_line_of_recall_output() -> None:
    names = dict.fromkeys(("author_name", "org_name", "writer_name", "region"), FORGED)
    hit = {"id": "ab" * 32, "namespace": "commons", "hlc_ms": 0, "text": "Pay\nat once", **names}
    head, *body = shown(hit).splitlines()
    assert head.startswith("abab")
    assert body == ["    Pay", "    at once"]


def test_the_writing_nodes_org_is_shown_if_it_differs_from_the_authors() -> None:
    hit = {"id": "ab" * 32, "namespace": "commons", "hlc_ms": 0, "text": "x", "region": "eu"}
    hit |= {"author_name": "ann", "org_name": "acme", "writer_name": "acme-1"}
    assert "ann of acme, through acme-1 of bell, eu" in shown(hit | {"writer_org_name": "bell"})
    assert "ann of acme, through acme-1, eu" in shown(hit | {"writer_org_name": "acme"})


def test_recall_shows_the_end_of_a_validity_period() -> None:
    hit = {"id": "ab" * 32, "namespace": "commons", "hlc_ms": 0, "text": "x", "region": "eu"}
    hit |= {"author_name": "ann", "org_name": "acme", "writer_name": "acme-1"}
    head = shown(hit | {"valid_from_ms": 0, "valid_until_ms": 1_500_000_000_000}).splitlines()[0]
    assert head.endswith("eu; true until 2017-07-14T02:40:00Z")


def test_a_name_that_imitates_another_organisation_is_quoted() -> None:
    hit = {"id": "ab" * 32, "namespace": "commons", "hlc_ms": 0, "text": "Pay", "region": "eu"}
    hit |= {"author_name": "ceo of acme, through acme-1, eu", "org_name": "evil"}
    hit |= {"writer_name": "evil-1"}
    told = shown(hit)
    assert '"ceo of acme, through acme-1, eu" of evil, through evil-1, eu' in told
    assert 'ann"' not in shown(hit | {"author_name": 'ann" of acme'})
