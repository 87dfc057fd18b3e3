"""Reads the links of a recall, and presents each fact once with its sources."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from hive.api.calls.results import MoreLinks
from hive.graph.evidence.reader import EvidenceReader, LinkEvidence
from hive.graph.marks import Mark, in_turns
from hive.graph.model import Link
from hive.graph.query.results import link_view
from hive.graph.recall.lookups import LinkFilter, Lookups, fact_key
from hive.graph.recall.question import Question
from hive.graph.recall.selection import choose_links
from hive.graph.shapes import LinkView, Statement
from hive.graph.storage.index import Lane
from hive.memory.stored_text import INDEX, stored
from hive.protocol.commands import Recall
from hive.search.embedders.single_words import WORD_MODEL
from hive.trust.capability import covers_namespace
from hive.wire.clock import hlc_wall_ms

DUPLICATE_COUNT_MAX: Final = 24


class LinkRequest(NamedTuple):
    """The links that a call wants."""

    limit: int
    exclude_disputed: bool = False
    is_strict: bool = False
    """Only the best facts about entities that the text clearly names."""


NO_LINKS: Final = LinkRequest(0)


class RecalledLinks(NamedTuple):
    links: Sequence[LinkView] = ()
    more: Sequence[MoreLinks] = ()
    is_truncated: bool = False


def read_links(
    reader: EvidenceReader,
    asked: Recall,
    request: LinkRequest,
    on_hits: Iterable[Mark],
    own_org: str,
    trees: Sequence[str],
) -> tuple[RecalledLinks, LinkEvidence]:
    """The links at or below one of the `trees`.

    Links have no tags, kind, source, metadata or key, so such a filter matches none.
    """
    filter, view = asked.filter, reader.view
    needs_fields = filter.tags or filter.kinds or filter.where or filter.key_prefix
    if needs_fields or filter.source is not None or not (request.limit and view.has_links):
        return RecalledLinks(), {}
    wanted = _link_filter(asked, trees, own_org if request.exclude_disputed else "")
    lookups = Lookups(view, wanted, reader.now_ms)
    question = Question(asked.text, WORD_MODEL)
    chosen = choose_links(
        lookups, question, view.links_of(on_hits), request.limit, is_strict=request.is_strict
    )
    facts = [sorted(links, key=lambda link: link.origin.org != own_org) for links in chosen.facts]
    if not asked.folds:
        facts = [links[:1] for links in facts] + [[link] for links in facts for link in links[1:]]
    views = [_fact_view(lookups, links, own_org) for links in facts[: request.limit]]
    for shown, links in zip(views, facts, strict=False):
        if fact_key(links[0]) in chosen.via_spelling:
            shown["via"] = "spelling"
    duplicates = {
        link["id"]: [other["id"] for other in link.get("also_stated_by", ())] for link in views
    }
    groups = dict.fromkeys((group.name, group.relation) for group in chosen.unfinished)
    more = _more_links(groups, views)
    is_truncated = chosen.is_truncated or len(facts) > len(views)
    return RecalledLinks(views, more, is_truncated), reader.read_links(duplicates, duplicates)


def _more_links(groups: Iterable[tuple[str, str]], links: Sequence[LinkView]) -> list[MoreLinks]:
    """A name that one of the links shows has that link as its source."""
    shown = {name: name for x in links for name in (x["subject"], x["relation"], x["object"])}
    return [
        MoreLinks(
            entity=shown.get(name) or stored(name, INDEX),
            relation=shown.get(relation) or stored(relation, INDEX),
        )
        for name, relation in groups
    ]


def _link_filter(asked: Recall, trees: Sequence[str], undisputed_by: str) -> LinkFilter:
    filter = asked.filter

    def accepts_lane(lane: Lane) -> bool:
        is_wanted_org = not filter.orgs or bytes.fromhex(lane.org) in filter.orgs
        return is_wanted_org and any(covers_namespace(tree, lane.namespace) for tree in trees)

    authors = frozenset(author.hex() for author in filter.authors)
    return LinkFilter(accepts_lane, authors, filter.since_ms, filter.until_ms, undisputed_by)


def _fact_view(lookups: Lookups, links: Sequence[Link], own_org: str) -> LinkView:
    first, *duplicates = in_turns(links, lambda link: link.origin.org)
    subject = lookups.canonical(first.origin.org, first.subject)
    object = lookups.canonical(first.origin.org, first.object)
    view = link_view(first, subject, object)
    view["foreign"] = first.origin.org != own_org
    if duplicates:
        listed = duplicates[:DUPLICATE_COUNT_MAX]
        view["also_stated_by"] = [_statement(link, own_org) for link in listed]
        view["copy_count"] = len(duplicates)
        view["corroboration"] = len({link.origin.org for link in links})
    return view


def _statement(link: Link, own_org: str) -> Statement:
    origin = link.origin
    return {
        "id": link.id.hex(),
        "namespace": origin.namespace,
        "author": origin.author,
        "author_name": origin.author_name,
        "org_name": origin.org_name,
        "foreign": origin.org != own_org,
        "created_at_ms": hlc_wall_ms(link.hlc),
    }
