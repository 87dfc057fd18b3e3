"""The parts of a subject request's scope that this node cannot search.

The scope is every namespace at or below a prefix that the organisation may hold. For example, a
node in the US stores nothing of `acme/eu` if a policy keeps that in the EU. Finding no match there
proves nothing, so the search warns, and the case's certificate is incomplete.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import Final, NamedTuple

from hive.api.calls.call import Call
from hive.memory.erasure.terms import Term
from hive.policy.regions import admits
from hive.trust.capability import covers_namespace
from hive.wire.ids import digest


class Cause(StrEnum):
    OTHER_REGION = "other_region"
    OUTSIDE_INTEREST = "outside_interest"
    CATCHING_UP = "catching_up"
    DAMAGED = "damaged"


_EXPLANATIONS: Final = {
    Cause.OTHER_REGION: "it may not be stored in this node's region; repeat the request on a node "
    "in a region that holds it",
    Cause.OUTSIDE_INTEREST: "this node's `interest` does not cover it; repeat the request on a "
    "node that replicates it",
    Cause.CATCHING_UP: "this node is still catching up; repeat the request when `hive status` "
    "shows that it has finished",
    Cause.DAMAGED: "some entries are damaged; run `hive repair`, and repeat the request",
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
        return self.cause in (Cause.CATCHING_UP, Cause.DAMAGED)

    @property
    def warning(self) -> str:
        return f"{self.prefix or 'the store'} was not fully searched: {_EXPLANATIONS[self.cause]}"

    def without(self, term: Term) -> Gap:
        """The gap at the nearest ancestor whose name lacks the term, which a case must not keep."""
        prefix = self.prefix
        while prefix and term.is_in_namespace(prefix):
            prefix = prefix.rpartition("/")[0]
        return Gap(prefix, self.cause)


def gap_with_id(id: str, prefix: str) -> Gap | None:
    return next((gap for cause in Cause if (gap := Gap(prefix, cause)).id == id), None)


def scope_gaps(call: Call, prefix: str) -> list[Gap]:
    """The gaps that are known before any entry is read."""
    node = call.node
    access = node.access
    boundaries = {prefix, *access.holders.prefixes(node.own.org), *access.rules.region_prefixes()}
    held = [
        name
        for name in sorted(boundaries)
        if name and covers_namespace(prefix, name)
        if access.is_holder(name) and not access.policies.is_retired(name)
    ]
    gaps: list[Gap] = []
    for name in held:
        if not admits(access.rules.regions(name), node.own.region):
            cause = Cause.OTHER_REGION
        elif not _is_covered(name, node.settings.interest or ("",)):
            cause = Cause.OUTSIDE_INTEREST
        else:
            continue
        if not _is_covered(name, (gap.prefix for gap in gaps if gap.cause is cause)):
            gaps.append(Gap(name, cause))
    if node.networking.first_catch_up.is_pending() or access.policies.is_incomplete():
        gaps.append(Gap(prefix, Cause.CATCHING_UP))
    return gaps


def _is_covered(name: str, prefixes: Iterable[str]) -> bool:
    return any(covers_namespace(prefix, name) for prefix in prefixes)
