"""Keeps imported entries from readers and authors that they did not have before.

Hive's own exports return to their namespaces, without the entries that partners wrote. Entries
that another product marked as private stay out of shared namespaces.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence, Set
from dataclasses import replace
from typing import Final

from hive.errors import ConfigError, NotPermitted, Refused
from hive.graph.model import Fact
from hive.importers.model import UNKNOWN_ORIGIN, Caller, Document, Item, Origin
from hive.memory.namespaces import is_namespace
from hive.memory.private_mark import is_marked_private
from hive.trust.capability import covers_namespace, is_narrower_place

_PARTNERS: Final = "entries by {}, which only `--namespace` signs as your own"


def by_namespace(
    client: Caller, documents: Sequence[Document], agent: str | None
) -> dict[str, list[Document]]:
    """For an import that names no namespace. Raises `NotPermitted` if it must name one."""
    default = client.call("destination", agent=agent)["namespace"]
    found: dict[str, list[Document]] = defaultdict(list)
    has_exports = any(document.origins for document in documents)
    org = client.call("capabilities", agent=agent)["org"] if has_exports else ""
    refusals: list[NotPermitted] = []
    for document in documents:
        if not document.origins:
            found[default].append(document)
            continue
        values: dict[str, set[Item | Fact]] = defaultdict(set)
        left_out = document.left_out.copy()
        for origin, exported in document.origins.items():
            if _is_own(client, origin, org, agent):
                values[_checked_namespace(client, document, origin, agent)].update(exported)
            else:
                left_out[_PARTNERS.format(origin.org_name[:64] or "a partner")] += len(exported)
                refusals.append(_partners_error(document, origin))
        everything: set[Item | Fact] = {*document.items, *document.links}
        if others := everything.difference(*document.origins.values()):
            values[default] |= others
        for number, (namespace, wanted) in enumerate(values.items() or [(default, set())]):
            part = _part(document, wanted, has_others=namespace == default)
            found[namespace].append(replace(part, left_out=Counter() if number else left_out))
    if refusals and not any(part.items or part.links for parts in found.values() for part in parts):
        raise refusals[0]
    return found or {default: []}


def without_private(document: Document) -> Document:
    """The document for a shared namespace: without private memories, and the links to them."""
    if not (private := set(filter(is_marked_private, document.items))):
        return document
    everything: set[Item | Fact] = {*document.items, *document.links}
    part = _part(document, everything - private, has_others=True)
    part.memory_links = [
        fact
        for fact in document.memory_links
        if private.isdisjoint(map(document.ids.get, (fact.subject, fact.object)))
    ]
    part.left_out = document.left_out + Counter(
        {
            "memories with `scope: private`, because the namespace is shared": len(private),
            "links to private memories": len(document.memory_links) - len(part.memory_links),
        }
    )
    return part


def _is_own(client: Caller, origin: Origin, org: str, agent: str | None) -> bool:
    """Whether the importing organisation `org` wrote an entry, perhaps before it moved."""
    if origin.is_foreign:
        return False
    if origin.org_name in ("", org):
        return True
    if not (is_namespace(origin.namespace) and covers_namespace(origin.org_name, origin.namespace)):
        return False
    # A move renames the organisation, and leaves its former namespaces as aliases.
    return "alias" in client.call("destination", namespace=origin.namespace, agent=agent)


def _partners_error(document: Document, origin: Origin) -> NotPermitted:
    return NotPermitted(
        f"{document.path} was exported from {origin.namespace[:200]}, and has only entries of "
        f"other organisations, such as {origin.org_name[:64]}; nothing was imported",
        hint="name the destination with --namespace; they are then signed as your own, and all its "
        "holders get the whole file",
    )


def _part(document: Document, wanted: Set[Item | Fact], *, has_others: bool) -> Document:
    has_item = [item in wanted for item in document.items]
    has_link = [fact in wanted for fact in document.links]
    return replace(
        document.part(has_item, has_link),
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
