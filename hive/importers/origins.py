"""Returns hive's own exports to their namespaces, so that no further holder gets them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence, Set
from dataclasses import replace
from itertools import compress

from hive.errors import ConfigError, NotPermitted, Refused
from hive.graph.model import Fact
from hive.importers.model import UNKNOWN_ORIGIN, Caller, Document, Item, Origin
from hive.trust.capability import is_narrower_place


def by_namespace(
    client: Caller, documents: Sequence[Document], agent: str | None
) -> dict[str, list[Document]]:
    """For an import that names no namespace. Raises `NotPermitted` if it must name one."""
    default = client.call("destination", agent=agent)["namespace"]
    found: dict[str, list[Document]] = defaultdict(list)
    for document in documents:
        if not document.origins:
            found[default].append(document)
            continue
        values: dict[str, set[Item | Fact]] = defaultdict(set)
        for origin, exported in document.origins.items():
            values[_checked_namespace(client, document, origin, agent)].update(exported)
        everything: set[Item | Fact] = {*document.items, *document.links}
        if others := everything.difference(*values.values()):
            values[default] |= others
        for number, (namespace, wanted) in enumerate(values.items()):
            part = _part(document, wanted, has_others=namespace == default)
            found[namespace].append(replace(part, left_out=Counter()) if number else part)
    return found or {default: []}


def _part(document: Document, wanted: Set[Item | Fact], *, has_others: bool) -> Document:
    has_item = [item in wanted for item in document.items]
    has_link = [fact in wanted for fact in document.links]
    return replace(
        document,
        items=list(compress(document.items, has_item)),
        places=list(compress(document.item_places(), has_item)),
        links=list(compress(document.links, has_link)),
        link_places=list(compress(document.link_places, has_link)),
        entities=document.entities if has_others else [],
        memory_links=document.memory_links if has_others else [],
        records=[],
        fingerprint="",  # no part can tell that the whole file needs no import
    )


def _checked_namespace(
    client: Caller, document: Document, origin: Origin, agent: str | None
) -> str:
    if origin == UNKNOWN_ORIGIN:
        raise NotPermitted(
            f"{document.path} is an export, and would lose its namespaces",
            hint="pass a graph to `hive kg import`, or name the destination with --namespace",
        )
    place = {"namespace": origin.namespace, "agent": agent}
    try:
        federation, regions = _writable_place(client, origin.namespace, agent)
    except (ConfigError, NotPermitted, Refused) as error:
        reason = f"where this agent cannot write ({error})"
    else:
        if origin.federation not in ("", federation):
            reason = "that of another federation"
        elif not is_narrower_place(regions, origin.regions.split()):
            reason = f"which was kept in {origin.regions}, unlike here"
        else:
            return str(client.call("destination", **place)["namespace"])
    raise NotPermitted(
        f"{document.path} was exported from {origin.namespace[:200]}, {reason}; "
        "nothing was imported",
        hint="name the destination with --namespace; all its holders then get the whole file",
    )


def _writable_place(client: Caller, namespace: str, agent: str | None) -> tuple[str, list[str]]:
    """A namespace's federation and regions. Raises if the agent cannot write there."""
    place = {"namespace": namespace, "agent": agent}
    client.call("import_history_add", **place)  # without blocks, it only checks the rights
    here = client.call("import_history", **place)
    return here["federation"], here["regions"]
