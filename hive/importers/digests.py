"""The digest by which an import history knows a link."""

from __future__ import annotations

from hive.graph.model import Fact
from hive.store.import_digests import mark_of


def link_mark(where: str, fact: Fact) -> str:
    return mark_of(where, "link", *fact._replace(observed_by=""))
