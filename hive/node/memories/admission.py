"""The checks that come before the first effect of a write.

Direct, queued, imported, restored and moved writes all pass `require_admissible`, and a queued one
passes it again when it is sent. Ingress repeats some of the checks, but it judges 64 deltas at a
time, so by itself it could refuse a call after storing a part of it.

`require_open` is the only check of whether a project is still shared where a write goes. Held
writes, the signed deltas of a backup and the reissues that repair a fork are admitted in other
ways, so they pass it by itself.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple, Protocol

from hive.errors import ConfigError, MalformedFrame, NotPermitted, Refused, StateError
from hive.memory.credentials import secret_in, texts_in
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import ACTION_OF, PARENT_COUNT_MAX, Header, Kind
from hive.memory.deltas.expiry import expires_at_ms, expiry_in
from hive.memory.erasure import subject_requests
from hive.memory.sharing import Role
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.config import NodeConfig
from hive.node.facades.all import Facades
from hive.node.memories.screening import credential_warning, refuses_credentials
from hive.node.runtime.driver import Driver
from hive.policy.decisions import ALLOW, DENY, Decision
from hive.protocol.events import RefusedNews
from hive.protocol.limits.quota import size_of_draft
from hive.protocol.refusals import (
    LAW_DENIED,
    NAMESPACE_RETIRED,
    NOT_COVERED,
    OVER_QUOTA,
    REASONS,
    REVOKED,
    Refusal,
)
from hive.store.lmdb.store import LmdbStore
from hive.trust.capability import FORGET_ANY, FORGET_OWN, INVALIDATE, RECALL, SUPERSEDE
from hive.trust.identity.issuing import names_of
from hive.trust.verification.chain import Chain
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId

_DENIALS: Final = frozenset(each.code for each in (NOT_COVERED, LAW_DENIED, REVOKED))
_REQUESTS: Final = f"/{subject_requests.SEGMENT}"


class Naming(NamedTuple):
    """The namespace that a write's caller gave, and when. The default is an implicit write."""

    namespace: str = ""
    at_ms: float = math.inf


IMPLICIT: Final = Naming()


class SharingStopped(StateError):
    """An implicit write was refused, because its project is no longer shared there."""


class _Layout(Protocol):
    def root_of(self, namespace: str) -> str: ...

    def role_of(self, namespace: str) -> Role | None: ...

    def in_home(self, namespace: str) -> str: ...


class _Sharing(Protocol):
    def closed_to(self, namespace: str, naming: Naming) -> _Layout | None: ...

    def is_closed(self, namespace: str) -> bool: ...

    def is_shared(self, namespace: str) -> bool: ...


class Sharer(Protocol):
    """The part of a node that knows where its projects are shared."""

    @property
    def relocator(self) -> _Sharing: ...


class Admitting(Sharer, Protocol):
    """The parts of a node that the checks need."""

    settings: NodeConfig
    store: LmdbStore
    facades: Facades
    driver: Driver


class _Summary(NamedTuple):
    kind: Kind
    size: int
    credential: str
    sets_expiry: bool


class Admission(NamedTuple):
    warnings: list[str]
    is_allowed: bool
    """False if the policy wants some of the drafts approved."""


async def require_admissible(
    node: Admitting,
    agent: Chain,
    namespace: str,
    drafts: Iterable[Draft],
    *,
    naming: Naming = IMPLICIT,
    is_restore: bool = False,
    pool_settings: Sequence[NodeConfig] = (),
    name_of: Callable[[int], str] = lambda at: f"write {at + 1}",
) -> Admission:
    """Raises a `HiveError` if what this node knows rules out any of the drafts.

    The need for approval is no refusal. A restore keeps the expiries that were accepted earlier.
    `pool_settings` are those of the other nodes of a pool, which must allow the write too.
    """

    def summarise(draft: Draft) -> _Summary:
        body = require_sayable(draft)
        size, sets_expiry = size_of_draft(draft, len(body)), _sets_expiry(node, draft)
        secret = secret_in(texts_in(body))
        return _Summary(draft.kind, size, secret, sets_expiry and not is_restore)

    if not (summaries := await paced_map(summarise, drafts)):
        return Admission([], is_allowed=True)
    kinds = [each.kind for each in summaries]
    settings = (node.settings, *pool_settings)
    try:
        sets_expiry = any(each.sets_expiry for each in summaries)
        is_allowed = require_rights(node, agent, namespace, kinds, sets_expiry)
        require_interest(node, settings, namespace, kinds)
        credentials = [each.credential for each in summaries]
        warnings = _screen(node, pool_settings, namespace, credentials, name_of)
        require_quota(node, agent, namespace, kinds, sum(each.size for each in summaries))
    except Refused as error:  # the metrics, the log and `doctor` count it as they would at ingress
        refusal = Refusal(REASONS[error.reason], f"{agent.name} in {namespace}")
        node.driver.report(RefusedNews(refusal, None, b""))
        raise
    return Admission(warnings + require_open(node, namespace, kinds, naming), is_allowed)


def is_erasure(namespace: str, kinds: Sequence[int]) -> bool:
    """Whether a write has only forgets, or requests for erasure."""
    return kinds.count(Kind.FORGET) == len(kinds) or namespace.endswith(_REQUESTS)


def require_open(
    node: Sharer, namespace: str, kinds: Sequence[int], naming: Naming = IMPLICIT
) -> list[str]:
    """Raises `SharingStopped` for an implicit write where sharing has stopped or is paused.

    A write is implicit unless its caller named the namespace after this node knew of the stop. Such
    a write gets a warning, which this returns. Forgets and requests for erasure always pass.
    """
    if is_erasure(namespace, kinds):
        return []
    if layout := node.relocator.closed_to(namespace, naming):
        root = layout.root_of(namespace)
        message = f"this project is no longer shared in {root}"
        if layout.role_of(namespace) is not Role.LEFT:
            message = f"sharing in {root} is paused: see `hive mcp share`"
        hint = f"to stay with the project, write it with --namespace {layout.in_home(namespace)}"
        raise SharingStopped(message, hint=hint)
    if node.relocator.is_closed(namespace):
        return [f"sharing has stopped or is paused in {namespace}, but its holders receive this"]
    return []


def may_reissue(node: Sharer, header: Header) -> bool:
    """Whether `require_open` lets the repair of a fork write a delta again in its namespace."""
    naming = Naming(header.namespace, hlc_wall_ms(header.hlc))
    try:
        require_open(node, header.namespace, [header.kind], naming)
    except SharingStopped:
        return False
    return True


def require_quota(
    node: Admitting, agent: Chain, namespace: str, kinds: Sequence[Kind], size: int
) -> None:
    """`size` is the sum of `size_of_draft`."""
    if limit := node.facades.writes.exceeded_quota(agent, namespace, kinds, size):
        raise error_of(Refusal(OVER_QUOTA, limit))


def error_of(refusal: Refusal) -> Refused:
    reason = refusal.reason
    return Refused(reason.code, reason.step, detail=refusal.explanation, hint=reason.remedy)


def missing_right(node: Admitting, agent: Chain, action: int, namespace: str) -> Refused:
    """The error for a write that no capability of the agent covers."""
    right = ",".join(names_of(action))
    return Refused(
        NOT_COVERED.code,
        NOT_COVERED.step,
        message=f"{agent.name} may not write to {namespace}: it lacks the right `{right}` there "
        f"({NOT_COVERED.code})",
        hint=how_to_grant(node, agent.org, action, namespace),
    )


def how_to_grant(node: Admitting, org: bytes, action: int, namespace: str) -> str:
    """A hint with the command that lets an agent of the organisation `org` perform an action.

    The command also grants the rights without which that action would still be refused.
    """
    if org not in node.facades.access.holders.owners(namespace):
        return (
            f"Your organisation does not own {namespace}. "
            "`hive capabilities` lists where this agent may write."
        )
    if action & FORGET_ANY:
        action |= FORGET_OWN
    if action & (INVALIDATE | SUPERSEDE | FORGET_OWN):
        action |= RECALL  # an agent cannot name an entry that it may not read
    rights = ",".join(names_of(action))
    return (
        "An agent keeps the rights that it was issued with. "
        f"Create one that has this right with `hive agent issue NAME --allow {namespace}={rights}`."
    )


def is_denial(error: Exception) -> bool:
    """Whether a right or a rule caused an error, as opposed to an outage, a limit or a conflict."""
    return (
        error.reason in _DENIALS if isinstance(error, Refused) else isinstance(error, NotPermitted)
    )


def require_sayable(draft: Draft) -> bytes:
    """The encoded body. Raises `ConfigError` where the format has no room for a draft."""
    if len(draft.parents) > PARENT_COUNT_MAX:
        raise ConfigError(
            "too many parents",
            hint=f"at most {PARENT_COUNT_MAX}, counting a replaced version, an expiry and a task",
        )
    try:
        return draft.body.to_body()
    except MalformedFrame as error:
        raise ConfigError(
            f"the memory cannot be written: {error}", hint="shorten the longest fields"
        ) from None


def require_interest(
    node: Admitting, settings: Sequence[NodeConfig], namespace: str, kinds: Sequence[Kind]
) -> None:
    """Refuses a write outside a strict interest, except a forget in a namespace stored here."""
    if not any(config.is_outside_strict_interest(namespace) for config in settings):
        return
    if not (set(kinds) == {Kind.FORGET} and node.store.heads(namespace, 1)):
        is_own = node.settings.is_outside_strict_interest(namespace)
        which = "this node" if is_own else "another pool member"
        raise StateError(
            f"{namespace} is outside {which}'s strict interest, so nothing was written",
            hint="write through a node that replicates it, or add it to `interest` in "
            f"config.toml and restart {'this' if is_own else 'that'} node",
        )


def require_rights(
    node: Admitting, agent: Chain, namespace: str, kinds: Sequence[Kind], sets_expiry: bool = False
) -> bool:
    """Checks capabilities and policies. Returns False if the policy wants a write approved.

    An expiry is a forget in advance, so it needs a policy that allows forgets outright.
    """
    access, region = node.facades.access, node.facades.own.region
    now_ms, has_policy = clocks.read().wall_us // 1_000, access.policies.of(namespace)

    def decide(kind: Kind) -> Decision:
        return access.decide_write(agent, kind, namespace, region, now_ms)

    is_allowed = True
    for kind in dict.fromkeys(kinds):
        if not agent.allows(ACTION_OF[kind], namespace, region, now_ms):
            raise missing_right(node, agent, ACTION_OF[kind], namespace)
        if access.policies.is_retired(namespace):
            raise error_of(Refusal(NAMESPACE_RETIRED, namespace))
        if has_policy and (decision := decide(kind)).effect != ALLOW:
            if decision.effect == DENY:
                raise error_of(Refusal(LAW_DENIED, decision.reason))
            is_allowed = False
    if has_policy and sets_expiry and (decision := decide(Kind.FORGET)).effect != ALLOW:
        raise NotPermitted(
            f"a memory in {namespace} cannot have an expiry: {decision.reason}",
            hint="leave the expiry out; `valid_until` ends a memory without erasing it",
        )
    return is_allowed


def _sets_expiry(node: Admitting, draft: Draft) -> bool:
    """False for a version that keeps or postpones the expiry of the one that it replaces."""
    if not (at_ms := expiry_in(draft.parents)):
        return False
    if draft.kind != Kind.SUPERSEDE:
        return True
    queued = node.facades.approvals.drafts.queued.get(id := DeltaId(draft.parents[0]))
    replaced = queued.held.delta.header if queued else node.facades.history.header_of(id)
    return not (replaced and 0 < expires_at_ms(replaced) <= at_ms)


def is_screened(node: Admitting, namespace: str, pool_settings: Sequence[NodeConfig] = ()) -> bool:
    """Whether this node, or another of its pool, refuses credentials in a namespace."""
    policies = node.facades.access.policies
    is_shared = node.relocator.is_shared(namespace)
    return any(
        refuses_credentials(settings, policies, namespace, is_shared=is_shared)
        for settings in (node.settings, *pool_settings)
    )


def _screen(
    node: Admitting,
    pool_settings: Sequence[NodeConfig],
    namespace: str,
    found: Sequence[str],
    name_of: Callable[[int], str],
) -> list[str]:
    """Warns of the kinds of credential that were found, or refuses them."""
    if not any(found):
        return []
    placed = [f"{kind} in {name_of(at)}" for at, kind in enumerate(found) if kind]
    refuses = is_screened(node, namespace, pool_settings)
    return [credential_warning(namespace, placed if len(found) > 1 else found, refuses=refuses)]
