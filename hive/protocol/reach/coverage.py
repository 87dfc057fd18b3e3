"""Tracks who answered for which prefix. Each namespace is answered by at most one node."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.namespaces import is_namespace
from hive.protocol.reach.messages import (
    ANSWERED,
    PREFIX_COUNT_MAX,
    REFUSED,
    STATUS_OF,
    enclosing,
    parent_in,
)
from hive.wire.ids import PeerId

NEW_PREFIX_COUNT_MAX: Final = 128
"""The most sub-prefixes into which one holder's answer may split the question."""


@dataclass(slots=True)
class Branch:
    """The progress of a question for one prefix, excluding sub-prefixes with their own branch.

    A branch with an empty `reason` is left out of the report.
    """

    reason: str
    node: PeerId | None = None
    """The node that `reason` is about."""
    is_open: bool = False
    tried: tuple[PeerId, ...] = ()
    lookup_until_us: int | None = None


def is_selected(selection: Mapping[str, bool], namespace: str) -> bool:
    return selection.get(enclosing(selection, namespace), False)


class Coverage:
    """The `Branch` of each prefix of one question. Prefixes that this node lacks start open."""

    def __init__(
        self, own: PeerId, selection: Mapping[str, bool], reasons: Mapping[str, str]
    ) -> None:
        self.branches = {prefix: Branch("") for prefix in ("", *selection, *reasons)}
        for prefix, reason in reasons.items():
            if reason == "not_held":
                self.branches[prefix] = Branch("no_holder", is_open=True)
            elif reason != "not_permitted":  # a refusal must look like an absent namespace
                self.branches[prefix] = Branch(reason, own)

    def open(self) -> dict[str, Branch]:
        return {prefix: branch for prefix, branch in self.branches.items() if branch.is_open}

    def selection(self, prefixes: Collection[str]) -> dict[str, bool]:
        """Maps these prefixes to True, and the branches directly below them to False.

        The longest matching prefix decides whether a namespace is asked for; see `is_selected`.
        """
        return {
            each: each in prefixes
            for each in sorted(self.branches)
            if each in prefixes or parent_in(self.branches, each) in prefixes
        }

    def split(self, asked: Mapping[str, bool], untrusted: Collection[str]) -> None:
        """Adds a branch for each sub-prefix in a holder's answer; raises `MalformedFrame`."""
        new = sorted(each for each in untrusted if each not in self.branches)
        if len(new) > min(NEW_PREFIX_COUNT_MAX, PREFIX_COUNT_MAX - len(self.branches)):
            raise MalformedFrame("the answer has too many prefixes")
        if not all(is_namespace(each) and is_selected(asked, each) for each in new):
            raise MalformedFrame("the answer has a prefix that was not asked for")
        for prefix in new:
            parent = self.branches[enclosing(self.branches, prefix)]
            if parent.is_open:
                self.branches[prefix] = replace(parent)

    def settle(self, node: PeerId, asked: Mapping[str, bool], reasons: Mapping[str, str]) -> None:
        """Records a holder's reasons. An answer or a refusal closes a branch."""
        for prefix, branch in self.open().items():
            reason = reasons.get(enclosing(reasons, prefix), "failed")
            if is_selected(asked, prefix) and reason != "not_held":
                branch.reason, branch.node = reason, node
                branch.is_open = STATUS_OF[reason] not in (ANSWERED, REFUSED)

    def is_answered_by(self, node: PeerId, namespace: str) -> bool:
        branch = self.branches[enclosing(self.branches, namespace)]
        return branch.node == node and STATUS_OF[branch.reason] == ANSWERED
