"""Names the sources that are near a `hive forget --source` that matches nothing."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterable, Iterator
from contextlib import suppress
from difflib import SequenceMatcher
from itertools import islice
from pathlib import Path, PurePath
from typing import TYPE_CHECKING, Final

from hive.errors import HiveError, NotFound

from ..common.output import plain
from ..common.session import Session
from .options import paths_of

if TYPE_CHECKING:
    from hive.api.memories.imported import SourceHistory
    from hive.client.client import Client

SIMILARITY_MIN: Final = 0.8
"""One wrong letter in five."""
NAMED_COUNT_MAX: Final = 5
READ_COUNT_MAX: Final = 1_000
"""So many memories are read for the names of their sources."""


def report_near_sources(session: Session, source: str, agent: str | None, *, dry_run: bool) -> None:
    """Raises `NotFound` if an imported source is near, and otherwise names near `source` fields.

    A source that was imported is no mistake, so repeating its forget succeeds.
    """
    from hive.api.memories.imported import SourceHistory

    history = SourceHistory(session.home, [""])
    if any(next(history.claims(form), None) for form in (source, *paths_of(source))):
        return
    with session.client() as client:
        imported = _near(source, _imported_names(client, history, agent))
        memories = islice(client.memories(agent=agent), 0 if imported else READ_COUNT_MAX)
        labels = _near(source, (_without_line(memory["source"]) for memory in memories))
    question = plain(f"Did you mean {' or '.join(map(shlex.quote, imported or labels))}?")
    if imported and not dry_run:
        raise NotFound(f"no source is called {plain(source)}; nothing was erased", hint=question)
    if imported or labels:
        session.say(question)


def _imported_names(client: Client, history: SourceHistory, agent: str | None) -> Iterator[str]:
    """The history has only digests, so the names come from the disk and from the memories."""
    from hive.importers.hashed_paths import PathFinder

    finder = PathFinder()
    home = Path(os.path.expanduser("~"))
    too_wide = {home, *home.parents}
    for hashed, _ in set().union(*history.paths.values()):
        with suppress(OSError):  # a folder cannot be listed
            if hashed.startswith("/") and (path := finder.find(hashed)):
                yield from map(str, {Path(path), *Path(path).parents} - too_wide)
    for id in islice(history.newest_ids(), READ_COUNT_MAX):
        with suppress(HiveError):  # it is erased or a link, or the agent may not read it
            name = _without_line(client.call("get", id=id, agent=agent)["source"])
            yield from (name, name.partition("/")[0]) if name else ()


def _without_line(source: str) -> str:
    return re.sub(r":\d+$", "", source)


def _near(source: str, names: Iterable[str]) -> list[str]:
    """Those that differ in folder, case, extension or a letter. `day-17` is not near `day-18`."""
    wanted = PurePath(_without_line(source)).stem.casefold()

    def is_near(name: str) -> bool:
        stem = PurePath(name).stem.casefold()
        if re.findall(r"\d+", stem) != re.findall(r"\d+", wanted):
            return False
        return SequenceMatcher(None, stem, wanted).ratio() >= SIMILARITY_MIN

    forms = [source, *paths_of(source)]
    parts = {part for form in forms for part in enumerate(PurePath(form).parts)}
    near = sorted(filter(is_near, set(names).difference(forms, [""])))
    near.sort(key=lambda name: -len(set(enumerate(PurePath(name).parts)) & parts))
    return near[:NAMED_COUNT_MAX]
