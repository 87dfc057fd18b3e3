"""Decides which part of a question this node may answer, for its own agents and for others'.

An asking node does not know which namespaces exist, so questions and answers refer to prefixes. A
*boundary* (see `_boundaries`) is a prefix at which ownership, policy, residency, the agent's rights
or this node's interest change. Each boundary covers the namespaces below it, down to the next one,
and gets one reason code.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple

from hive.protocol.core import Core
from hive.protocol.reach.messages import enclosing, parent_in
from hive.protocol.state.namespace_scan import namespaces_under
from hive.trust.capability import covers_namespace
from hive.trust.verification.chain import Chain
from hive.wire.clock import Now


class Reader(NamedTuple):
    """A verified agent, the region of its node, and the time."""

    agent: Chain
    region: str
    at_ms: int


class Share(NamedTuple):
    """A reason code for each selected prefix, and the stored namespaces to answer from."""

    reasons: dict[str, str]
    namespaces: tuple[str, ...]


class ReadAccess:
    """The access rule for questions that return content. Other kinds of question override
    `is_entitled` and `permits`."""

    def __init__(self, core: Core, interest: Callable[[], tuple[str, ...]]) -> None:
        self.core = core
        self._interest = interest

    def is_entitled(self, reader: Reader, prefix: str) -> bool:
        """Whether the agent may ask about a prefix, and learn that a policy withholds it."""
        return self.core.access.has_recall_right(reader.agent, prefix, reader.at_ms, reader.region)

    def permits(self, reader: Reader, namespace: str) -> bool:
        """Whether a namespace that this node holds may contribute to the answer."""
        if self.core.access.is_past_window(namespace, reader.at_ms):
            return False
        return self.core.access.may_recall(reader.agent, namespace, reader.at_ms, reader.region)

    def share(
        self, reader: Reader, selection: Mapping[str, bool], now: Now, *, is_remote: bool
    ) -> Share:
        """Decides for each selected prefix whether this node answers, and from which namespaces."""
        selected = {
            prefix: selection.get(enclosing(selection, prefix), False)
            for prefix in sorted({*selection, *self._boundaries(reader)})
        }
        stored: dict[str, list[str]] = {}
        for name in namespaces_under(self.core.reader, filter(selected.get, selected)):
            stored.setdefault(enclosing(selected, name), []).append(name)
        reasons: dict[str, str] = {}
        namespaces: list[str] = []
        for prefix in filter(selected.get, selected):
            reason = self._obstacle(reader, prefix, now, is_remote=is_remote)
            if not reason:
                reason, permitted = self._permitted(reader, prefix, stored.get(prefix, []))
                namespaces += permitted
            # Omit a sub-prefix that has the same reason as its parent, so that names under a
            # refused prefix stay secret. The asking node keeps the sub-prefixes that it does not
            # hold, because each may have different holders.
            is_needed = prefix in selection or (reason == "not_held" and not is_remote)
            if is_needed or reasons.get(parent_in(reasons, prefix)) != reason:
                reasons[prefix] = reason
        return Share(reasons, tuple(sorted(namespaces)))

    def _boundaries(self, reader: Reader) -> list[str]:
        core = self.core
        other_branch = core.policies.other_branch
        return [
            *(other_branch.prefixes if other_branch else ()),
            *core.access.holders.prefixes(reader.agent.org),
            *core.access.rules.holder_prefixes(),
            *core.access.rules.region_prefixes(),
            *(each.prefix for each in reader.agent.capabilities),
            *(each for each in self._interest() if self._may_name(reader, each)),
        ]

    def _may_name(self, reader: Reader, prefix: str) -> bool:
        """Whether the reader may learn that this prefix is in this node's interest. Interests are
        private, because they reveal which namespaces were written to."""
        is_bound_by_rule = self.core.access.rules.regions(
            prefix
        ) == self.core.access.rules.declared_regions(prefix)
        return bool(prefix) and is_bound_by_rule and self.permits(reader, prefix)

    def _obstacle(self, reader: Reader, prefix: str, now: Now, *, is_remote: bool) -> str:
        core = self.core
        if not self.is_entitled(reader, prefix):
            return "not_permitted"
        if not core.access.may_be_in((reader.region,), prefix):
            return "residency"
        is_wanted = any(covers_namespace(each, prefix) for each in self._interest())
        if not is_wanted or not core.access.may_hold(core.own.peer, prefix):
            return "not_held"
        if is_remote and not (core.freshness.is_fresh(now) or core.access.is_private(prefix)):
            return "stale"
        return "no_lease" if is_remote and not core.access.gate.has_lease(prefix, now) else ""

    def _permitted(self, reader: Reader, prefix: str, stored: list[str]) -> tuple[str, list[str]]:
        """Returns a reason code and the permitted namespaces. Each namespace is checked, because a
        Cedar rule can treat namespaces under one prefix differently."""
        permitted = [name for name in stored if self.permits(reader, name)]
        if not permitted and not self.permits(reader, prefix):
            return "policy", []
        return "ok" if permitted == stored else "partly_withheld", permitted
