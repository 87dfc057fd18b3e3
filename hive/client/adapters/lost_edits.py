"""Finds the edits of a text file that a concurrent edit on another node displaced.

Outside coordinated namespaces, two nodes can both replace one version. The versions then form a
tree, and only one branch is current. An edit counts as lost until that branch repeats it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence

from hive.api.calls.results import Memory


def lost_lines(versions: Sequence[Memory], text_of: Callable[[Memory], str]) -> list[str]:
    """Added lines after `+ ` and removed ones after `- `. The first version is the current one."""
    by_id = {each["id"]: each for each in versions}
    replaced = {each["supersedes"] for each in versions}
    tips = [each for each in versions[1:] if each["id"] not in replaced]
    if not tips:
        return []
    trunk = list(_ancestry(versions[0]["id"], by_id))
    kept = [Counter(text_of(by_id[id]).splitlines()) for id in trunk]
    lost: list[str] = []
    for tip in reversed(tips):
        fork = next((trunk.index(id) for id in _ancestry(tip["id"], by_id) if id in trunk), None)
        base = Counter[str]() if fork is None else kept[fork]
        lines = Counter(text_of(tip).splitlines())
        added, removed = lines - base, base - lines
        for later in kept[:fork]:
            added &= lines - later
            removed &= later - lines
        lost += [*(f"- {line}" for line in removed), *(f"+ {line}" for line in added)]
    return list(dict.fromkeys(lost))


def _ancestry(id: str, by_id: Mapping[str, Memory]) -> Iterator[str]:
    while id in by_id:
        yield id
        id = by_id[id]["supersedes"] or ""
