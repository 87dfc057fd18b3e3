"""The parts of a subject request's scope that this node cannot search.

The scope is every namespace at or below a prefix that the organisation may hold. For example, a
node in the US stores nothing of `acme/eu` if a policy keeps that in the EU. Finding no match there
proves nothing, so the search warns, and the case's certificate is incomplete.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable
from enum import StrEnum
from typing import Final, NamedTuple

from hive.api.calls.call import Call
from hive.memory.erasure.terms import Term
from hive.policy.regions import admits
from hive.policy.table import overlaps
from hive.trust.capability import covers_namespace
from hive.wire.ids import digest


class Cause(StrEnum):
    OTHER_REGION = "other_region"
    OUTSIDE_INTEREST = "outside_interest"
    CATCHING_UP = "catching_up"
    DAMAGED = "damaged"
    OVER_QUOTA = "over_quota"
    HOLDER_ABSENT = "holder_absent"
    ARRIVED_LATER = "arrived_later"
    CUT_OFF_ELSEWHERE = "cut_off_elsewhere"
    QUEUED_ELSEWHERE = "queued_elsewhere"
    OUTBOX_UNANSWERED = "outbox_unanswered"


_EXPLANATIONS: Final = {
    Cause.OTHER_REGION: "it may not be stored in this node's region; repeat the request on a node "
    "in a region that holds it",
    Cause.OUTSIDE_INTEREST: "this node's `interest` does not cover it; repeat the request on a "
    "node that replicates it",
    Cause.CATCHING_UP: "this node is still catching up; repeat the request when `hive status` "
    "shows that it has finished, or on another node if `hive doctor` reports `policy_unreadable`",
    Cause.DAMAGED: "some entries are damaged; run `hive repair`, and repeat the request",
    Cause.OVER_QUOTA: "this node had no room for some entries; raise the limit that `hive doctor` "
    "names, and repeat the request",
    Cause.HOLDER_ABSENT: "a node that may have further entries is out of contact; start or retire "
    "the absent nodes of `hive peers`",
    Cause.ARRIVED_LATER: "entries from before the request have reached this node since; repeat "
    "`hive subject erase` for all of it, which continues the case",
    Cause.CUT_OFF_ELSEWHERE: "a governance reset cut off entries whose text only other nodes "
    "have; repeat the request after their organisation's `hive cut-off restore` or `drop`",
    Cause.QUEUED_ELSEWHERE: "another node's outbox has writes that match, or that the request did "
    "not search; repeat `hive subject erase` here, and on each node that it then names",
    Cause.OUTBOX_UNANSWERED: "a node of this organisation did not report on its outbox; start, "
    "upgrade or retire it",
}


class Gap(NamedTuple):
    prefix: str
    cause: Cause

    @property
    def id(self) -> str:
        """Identifies the gap in a case and in its certificate."""
        return digest("hive/scope-gap", f"{self.cause} {self.prefix}".encode()).hex()

    @property
    def is_temporary(self) -> bool:
        return self.cause not in (Cause.OTHER_REGION, Cause.OUTSIDE_INTEREST)

    @property
    def warning(self) -> str:
        return f"{self.prefix or 'the store'} was not fully searched: {_EXPLANATIONS[self.cause]}"

    def without(self, term: Term) -> Gap:
        return Gap(ancestor_without(term, self.prefix), self.cause)


def ancestor_without(term: Term, prefix: str) -> str:
    """The prefix or its nearest ancestor whose name lacks the term, which a case must not keep."""
    while prefix and term.is_in_namespace(prefix):
        prefix = prefix.rpartition("/")[0]
    return prefix


def gap_with_id(id: str, prefix: str) -> Gap | None:
    return next((gap for cause in Cause if (gap := Gap(prefix, cause)).id == id), None)


def held_boundaries(call: Call, prefix: str) -> list[str]:
    """The prefixes within the scope at which the holders or the regions can change."""
    node = call.node
    access = node.access
    boundaries = {prefix, *access.holders.prefixes(node.own.org), *access.rules.region_prefixes()}
    return [
        name
        for name in sorted(boundaries)
        if name and covers_namespace(prefix, name)
        if access.is_holder(name) and not access.policies.is_retired(name)
    ]


def scope_gaps(call: Call, prefix: str) -> list[Gap]:
    """The gaps that are known before any entry is read."""
    node = call.node
    access = node.access
    gaps: list[Gap] = []
    for name in held_boundaries(call, prefix):
        if not admits(access.rules.regions(name), node.own.region):
            cause = Cause.OTHER_REGION
        elif not _is_covered(name, node.settings.interest or ("",)):
            cause = Cause.OUTSIDE_INTEREST
        else:
            continue
        if not _is_covered(name, (gap.prefix for gap in gaps if gap.cause is cause)):
            gaps.append(Gap(name, cause))
    is_behind = node.networking.first_catch_up.is_pending() or access.policies.is_incomplete()
    if is_behind or any(overlaps(each.namespace, prefix) for each in access.policies.unreadable()):
        gaps.append(Gap(prefix, Cause.CATCHING_UP))
    refused = sorted(node.facades.statistics.over_quota_namespaces())
    names = [name for name in refused if covers_namespace(prefix, name)]
    if names := [name for name in names if not access.policies.is_retired(name)]:
        gaps.append(Gap(posixpath.commonpath(names), Cause.OVER_QUOTA))
    return gaps


def _is_covered(name: str, prefixes: Iterable[str]) -> bool:
    return any(covers_namespace(prefix, name) for prefix in prefixes)
