"""The graph step: after a crash and catch-up, two organisations agree on what was known when."""

from __future__ import annotations

import time
from typing import Any, Final

from hive.testbed.federation import COMMONS
from hive.testbed.member import Member

from .stage import Stage, require

NAMESPACE: Final = f"{COMMONS}/graph"


def before_crash(victim: Member) -> None:
    """Writes and queries a link, so that the crash leaves an outdated graph index behind."""
    _link(victim, "pump-7", "installed_at", "dock-3")
    require(len(_ask(victim)["links"]) == 1, f"{victim.name} does not find its own link")


def while_down(writer: Member) -> int:
    """Writes a fact and then corrects it. Returns a time between the two."""
    first = _link(writer, "dock-3", "operated_by", "North Quay")
    time.sleep(0.002)  # as-of times have a resolution of 1 ms
    writer.call("kg_invalidate", id=first["id"], reason="the contract ended")
    _link(writer, "dock-3", "operated_by", "South Quay")
    return int(first["hlc_ms"])


def compare(stage: Stage, victim: Member, writer: Member, as_of_ms: int) -> None:
    for as_of, operator in ((as_of_ms, "North Quay"), (None, "South Quay")):
        ours, theirs = _ask(victim, as_of), _ask(writer, as_of)
        objects = [link["object"] for link in ours["links"]]
        require(objects == ["dock-3", operator], f"{victim.name} found links to {objects}")
        require(ours["digest"] == theirs["digest"], "the graph digests differ")
        stage.good(
            f"knowledge graph as of {ours['as_of'] or 'now'}: pump-7 → {' → '.join(objects)}, "
            f"digest {ours['digest'][:12]} on both {victim.name} and {writer.name}"
        )


def _link(member: Member, subject: str, relation: str, object: str) -> dict[str, Any]:
    return member.call(
        "link", subject=subject, relation=relation, object=object, namespace=NAMESPACE
    )


def _ask(member: Member, as_of_ms: int | None = None) -> dict[str, Any]:
    return member.call("kg_query", entity="pump-7", depth=2, prefix=NAMESPACE, as_of=as_of_ms)
