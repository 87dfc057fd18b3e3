"""Runs the steps that write or forget, and checks each outcome against the model.

The model of the node before the call says whether it must succeed, what it must write and what it
must erase. A write that is made later, after an approval, is checked when it is committed.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, field, replace
from typing import Any, Final

from hive.errors import HiveError, NotYetReplicated, QuorumNotMet, Refused, StoreError
from hive.wire.clock import hlc_wall_ms

from ..deployments.faults import striking, victim_of
from ..machine import NodeDown
from ..reference.model import Holdings, Model, Write
from ..reference.ordered_keys import ABSENT
from ..reference.policies import Policy
from ..script import Step
from ..session import Session
from . import properties
from .reads import Reader, is_unavailable
from .requests import EDITS, Request, request_of

UNAVAILABLE: Final = (
    *("no_lease", "not_fresh", "quarantined", "being_cut", "policy_unknown", "wrong_epoch"),
    *("law_changed", "leaf_not_valid", "writer_not_valid", "store_failed"),
)
"""The refusals that a fault excuses."""
FORBIDDEN: Final = ("NotPermitted", "NotFound", "not_covered", "law_denied", "namespace_retired")
"""The outcomes of a call that lacks a right, breaks a policy or contains a credential."""
ACCEPTED: Final = ("done", "queued", "pending")
COMMIT_S: Final = 0.002
"""A refusal can come before the commit of what the call had already submitted."""
CONCURRENT_MS: Final = 5
"""Another node's write of this age may have arrived between an update's check and its commit."""
_PENDING_ACTION: Final = re.compile(r"pending action ([0-9a-f]+)")


@dataclass(slots=True)
class Answer:
    outcome: str
    """One of `ACCEPTED`, `unavailable`, a refusal's code or an error's class."""
    detail: str = ""
    result: dict[str, Any] = field(default_factory=dict)
    is_partial: bool = False
    """The call failed, and said that it may have had an effect."""

    @property
    def id(self) -> str:
        return str(self.result.get("id") or next(iter(self.result.get("ids", ())), ""))


async def answer_of(session: Session, node: str, operation: str, **arguments: Any) -> Answer:
    try:
        result = await session.call(node, operation, **arguments)
    except Refused as error:
        outcome = "pending" if error.reason == "approval_required" else error.reason
        outcome = "unavailable" if outcome in UNAVAILABLE else outcome
        return Answer(outcome, str(error), is_partial="already done" in error.hint)
    except (QuorumNotMet, NotYetReplicated) as error:
        if "no orderer answered" in str(error):
            session.without_orderer.add(node)
        is_partial = isinstance(error, QuorumNotMet) and "nothing has changed" not in str(error)
        return Answer("unavailable", str(error), is_partial=is_partial)
    except (NodeDown, StoreError) as error:
        return Answer("unavailable", str(error), is_partial=True)
    except HiveError as error:
        if is_unavailable(error):
            return Answer("unavailable", str(error), is_partial="change was made" in str(error))
        return Answer(type(error).__name__, str(error))
    if result.get("problems"):
        return Answer("unavailable", result["problems"][0], result, is_partial=True)
    if result.get("pending_actions"):
        return Answer("pending", "", result)
    is_queued = any(each.get("queued") for each in (result, *result.get("forgets", ())))
    return Answer("queued" if is_queued else "done", "", result)


class Clients:
    def __init__(self, session: Session) -> None:
        self._session, self._observer, self._keys = session, session.observer, session.keys
        self.revoked: set[str] = set()
        """The names of the revoked agents."""
        self.acknowledged: list[tuple[Step, Write]] = []
        self._steps: dict[str, Step] = {}
        self._writers: dict[Write, str] = {}
        self._unfinished_forgets: list[tuple[list[str], list[Write]]] = []
        """For each forget that waited or met a fault: its actions' id prefixes, and its targets."""

    def asked_to_erase(self, node: str) -> set[Write]:
        """The targets of the unfinished forgets, except those that `node` knows to be rejected."""
        actions = self._session.world.node(node).approvals.actions()
        rejected = [action.id.hex() for action in actions if action.state == "rejected"]
        found = set[Write]()
        for prefixes, targets in self._unfinished_forgets:
            if not any(id.startswith(tuple(prefixes)) for id in rejected):
                found.update(targets)
        return found

    async def run(self, step: Step) -> str:
        """Returns the outcome, for the report."""
        session, node = self._session, step.node
        before = self._observer.model(node)
        request = self._request(step, before)
        if request is None or (request.key and node in session.without_orderer):
            return "skipped"
        self._steps[step.text] = step
        known, policy = set(self._observer.writes), session.policies.of(request.namespace)
        is_predicted = self._is_predicted(step, request, before)
        is_forbidden = self._is_forbidden(step, request, before, policy)
        may_fail = bool(request.errors) or is_forbidden or not session.is_calm
        reads = await properties.all_reads(session, node, request.key) if may_fail else None
        began_ms = session.world.now_ms
        answer = await self._call(step, request)
        after = self._observer.model(node)
        new = [each for id, each in self._observer.writes.items() if id not in known]
        own = [each for each in new if self._is_made_by(each, step, request)]
        if made := self._observer.writes.get(answer.id):
            session.ids[step.number] = made.id
        self.acknowledged += [(step, x) for x in own if answer.outcome in ("done", "queued")]
        self._follow_key(step, request, answer, own)
        if request.erases and answer.outcome in ("pending", "unavailable"):
            actions = answer.result.get("pending_actions") or _PENDING_ACTION.findall(answer.detail)
            self._unfinished_forgets.append((actions, request.erases))
        if answer.outcome == "unavailable" and "strike" in step.options:
            return "struck"  # it may have had any part of its effect
        if own != new or not _is_quiet(before, after, own):
            return "raced"  # the call may have seen either state
        is_excused = answer.outcome == "unavailable" and not session.is_calm
        is_excused |= answer.outcome == "revoked" and step.agent in self.revoked
        if is_predicted and not is_excused:
            allowed = self._outcomes(step, request, policy, is_forbidden)
            expected = answer.outcome if answer.outcome in allowed else " or ".join(allowed)
            check = f"outcome of {step.verb}: {answer.detail}"
            session.expect("L1", node, check, answer.outcome, expected)
        if answer.outcome not in ACCEPTED or (is_forbidden and is_predicted):
            if reads and not answer.is_partial:
                await properties.check_unchanged(session, step, reads)
            if not is_excused:
                session.touch(_touched(request), "quota" if "size" in step.options else "refusal")
            return "unavailable" if answer.outcome == "unavailable" else "refused"
        self._note_features(step, request, made, answer.outcome)
        if answer.outcome != "pending" and is_predicted:
            if made and (ttl_s := int(step.options.get("ttl", 0))):
                is_right = began_ms <= made.expires_at_ms - ttl_s * 1_000 <= session.world.now_ms
                session.expect("L1", node, "time of expiry", is_right, True)
            await self._check_effect(step, request, made, before, after)
        return answer.outcome

    def _view(self, step: Step, model: Model, *, to_erase: bool = False) -> Model:
        """What a call builds on. A forget also reaches the queued writes of other agents."""
        may_queue = "queue" in step.options
        if to_erase:
            return model.seen_by(None, with_forgets=may_queue)
        if not (may_queue or step.verb.startswith("forget")):
            return model
        return model.seen_by(self._observer.author(step.node, step.agent), with_forgets=may_queue)

    def _request(self, step: Step, model: Model) -> Request | None:
        target = self._session.ids.get(int(step.options.get("of", -1)), "")
        request = request_of(step, target, self._view(step, model), self._keys)
        if request and request.erases is not None and model.holdings.queued:
            # It takes what matches for its agent, and what matches with all queued writes.
            whole = self._view(step, model, to_erase=True)
            matched = request_of(step, target, whole, self._keys)
            memories = filter(None, (whole.memory_of(each.id) for each in request.erases))
            erases = [x for each in memories for x in each.history]
            erases += (matched.erases or []) if matched else request.erases
            request.erases = sorted({each.id: each for each in erases}.values())
        return request

    async def _call(self, step: Step, request: Request) -> Answer:
        session, operation = self._session, request.operation
        caller = {} if operation == "subject_erase" else {"agent": step.agent}
        since_ms = session.world.now_ms
        fault: AbstractAsyncContextManager[None] = nullcontext()
        if outage := step.options.get("strike"):
            victim = victim_of(session, step.node, "primary")
            after_ms = step.number % 8 if victim in session.deployment.pool else 0
            fault = striking(session, victim, outage, after_ms)
        async with fault:
            answer = await answer_of(session, step.node, operation, **caller, **request.arguments)
        if answer.outcome not in ACCEPTED:
            await session.world.advance(COMMIT_S)
        if answer.outcome == "unavailable":
            session.undecided.add(step.text)
        elif step.options.get("as") == "outsider" and step.verb.startswith("forget"):
            await properties.check_denial(session, step, request.namespace, operation, since_ms)
        return answer

    def _is_made_by(self, write: Write, step: Step, request: Request) -> bool:
        """False for what a node wrote meanwhile after an approval, a restore or a reconnection."""
        if write.origins or write.author != self._observer.author(step.node, step.agent):
            return False
        if write.kind == "forget":
            return request.erases is not None and not write.is_automatic
        is_edit = step.verb in ("tag", "remove") and write.kind == "version"
        return is_edit or write.text == step.text or write.text.startswith("filler")

    def _is_predicted(self, step: Step, request: Request, model: Model) -> bool:
        """False if the call depends on a state that the run does not know."""
        has_reason = "secret" in step.options and request.erases is not None
        if has_reason and all(each.is_provisional for each in request.erases or ()):
            return False  # a reason is stored, and so screened, only with a stored target
        if (key := request.key) is None:
            versions = request.erases or (request.memory.versions if request.memory else ())
            if self._is_ahead_of_primary(step.node, versions):
                return False
            keys = filter(None, map(self._keys.key_of, versions))
            return not any(map(self._keys.has_undecided_versions, keys))
        is_known = self._keys.has_arrived(key, model) and not self._keys.has_undecided_versions(key)
        return is_known and self._observer.knows_coordination(step.node, key[0])

    def _is_ahead_of_primary(self, node: str, versions: Iterable[Write]) -> bool:
        """The primary runs a pool's writes, and can get an outside write after a follower does."""
        primary = victim_of(self._session, node, "primary")
        if primary == node:
            return False
        outside = [x for x in versions if self._writers.get(x) not in self._session.deployment.pool]
        return any(self._observer.model(primary).memory_of(x.id) is None for x in outside)

    def _follow_key(self, step: Step, request: Request, answer: Answer, own: list[Write]) -> None:
        """Records what the call did to a coordinated key."""
        if (key := request.key) is None:
            return
        values = [each.id for each in own if each.key is not None]
        is_removal = step.verb == "forget-key" and "as" not in step.options
        if not self._observer.knows_coordination(step.node, key[0]):
            self._keys.allow(key, values)  # a reverted node wrote it without the orderer
        elif answer.is_partial:
            self._keys.allow(key, values + [ABSENT] * is_removal)
            if not values and step.node in self._session.deployment.pool:
                self._keys.allow_later(key, step.text)
        elif answer.outcome not in ("done", "queued"):
            self._observer.uncommitted.update(values)
        elif values or is_removal:
            self._keys.commit(key, values[0] if values else ABSENT)

    def _is_forbidden(
        self, step: Step, request: Request, model: Model, policy: Policy | None
    ) -> bool:
        """Whether a right, a policy or the screening of credentials rules out any effect."""
        role, replaces = step.options.get("as"), bool(request.current) and request.erases is None
        if role == "outsider" or "secret" in step.options or model.is_retired(request.namespace):
            return True
        if role == "weak" and (replaces or step.verb not in ("remember", "put")):
            return True
        return bool(policy and policy.denies_supersede and replaces)

    def _outcomes(
        self, step: Step, request: Request, policy: Policy | None, is_forbidden: bool
    ) -> tuple[str, ...]:
        if is_forbidden:  # a call that finds nothing to change may also succeed
            may_find_nothing = request.erases is not None or step.verb in ("tag", "remove")
            conflict = ("Conflict",) * ("if_version" in request.arguments)  # the key looks absent
            return (*request.errors, *FORBIDDEN, *conflict, *("done",) * may_find_nothing)
        if policy is None:
            return (*(request.errors or ACCEPTED), *FORBIDDEN)
        allowed = self._outcomes_under(policy, step, request)
        if request.errors:
            return (*request.errors, *(each for each in allowed if each in FORBIDDEN))
        may_wait = not self._session.is_calm or self._observer.holdings(step.node).queued
        may_queue = "queue" in step.options and may_wait and {*allowed} & {*ACCEPTED}
        return (*allowed, "queued") if may_queue and not request.key else allowed

    def _outcomes_under(self, policy: Policy, step: Step, request: Request) -> tuple[str, ...]:
        policies, current = self._session.policies, request.current
        if request.erases is not None:
            is_foreign = current and current.org != step.org
            needs_lock = request.key and (is_foreign or "if_version" in request.arguments)
            if needs_lock and policy.approval == "forget":
                return ("NotPermitted",)  # a lock cannot wait for an approval
            stored = (policies.of(x.namespace) for x in request.erases if not x.is_provisional)
            if any(each and each.approval == "forget" for each in stored):
                return ("pending",)
            # A forget also erases cut-off versions and pending writes. The model does not track
            # those, so it cannot tell whether one of them needs an approval.
            return ("done", "pending") if policies.may_hold_forgets else ("done",)
        has_ttl = step.options.get("ttl", "0") != "0"
        if policy.approval == "forget" and (has_ttl or request.content.get("expires_at_ms")):
            # An expiry is allowed only where it erases no version sooner than before.
            keeps_expiry = current and current.expires_at_ms
            return ("done", "NotPermitted") if keeps_expiry else ("NotPermitted",)
        supersedes = bool(current) and step.verb in (*EDITS, "put")
        must_wait = policy.approval == "write" or (policy.approval == "supersede" and supersedes)
        if current and not has_ttl and _fields(current, request) == request.content:
            return ("done", "NotPermitted") if must_wait and request.key else ("done",)
        if must_wait:
            return ("NotPermitted",) if request.key else ("pending",)
        return ("done",)

    async def _check_effect(
        self, step: Step, request: Request, made: Write | None, before: Model, after: Model
    ) -> None:
        session, node, to_erase = self._session, step.node, request.erases is not None
        agent = step.agent if after.holdings.queued else None
        reader = Reader(session, node, agent=agent)
        before, after = (self._view(step, each, to_erase=to_erase) for each in (before, after))
        # A queued statement about an erased memory may go with it.
        moot = {
            x for x in before.readable if x.is_provisional and x.kind != "version" and x.targets
        }
        if "if_version" in request.arguments:  # it leaves the queued writes of other agents
            author = self._observer.author(node, step.agent)
            moot |= {x for x in before.readable if x.is_provisional and x.author != author}
        kept = {each.id for each in after.readable}
        erased = sorted(each.id for each in before.readable - moot if each.id not in kept)
        expected = sorted(each.id for each in request.erases or () if each not in moot)
        session.expect("L1", node, f"erased by {step.verb}", erased, expected)
        if made is None:
            await reader.check_listing()
            for key in sorted(
                filter(None, {request.key, *map(self._keys.key_of, _touched(request))})
            ):
                await reader.check_key_if_available(key)
            return
        session.expect(
            "L1", node, f"written by {step.verb}", _fields(made, request), request.content
        )
        id = made.id if made.kind == "version" or not made.targets else made.targets[0]
        if (memory := after.memory_of(id)) is None:
            await reader.check_listing()
            return
        if made.kind == "version":
            current = memory.current and memory.current.id
            session.expect("L1", node, f"current after {step.verb}", current, made.id)
        elif made.kind == "invalidation" and memory.current:
            is_ended = after.state(memory.current) != "current"
            session.expect("L1", node, "ended by invalidate", is_ended, True)
        await reader.check_memory(id)

    def _note_features(
        self, step: Step, request: Request, made: Write | None, outcome: str
    ) -> None:
        session, touched = self._session, _touched(request) + ([made] if made else [])
        features = [name for name in ("ttl", "scope") if name in step.options]
        features += [step.verb] * (step.verb != "remember") + ["approve"] * (outcome == "pending")
        session.touch(touched, *features, *["outbox"] * (outcome == "queued"))
        session.touch(filter(self._keys.key_of, touched), "coordinate")
        policies = ((each, session.policies.of(each.namespace)) for each in touched)
        session.touch((each for each, policy in policies if policy and policy.approval), "policy")

    def check_commits(self) -> None:
        """An update, approved or not, must replace a version that is current on its node."""
        while self._observer.authored:
            node, write, holdings, at_ms = self._observer.authored.pop(0)
            self._writers[write] = node
            if write.is_automatic and not write.origins:
                self._check_automatic_forget(node, write)
            step = None if write.text_from else self._steps.get(write.text)
            if write.origins or (
                step and self._session.ids.setdefault(step.number, write.id) != write.id
            ):
                continue  # written by a restore
            is_blind = step and step.verb == "put" and "if" not in step.options
            if (key := self._keys.key_of(write)) and self._keys.has_undecided_versions(key):
                continue  # the latest stored version may not be the key's value
            if write.kind == "version" and write.targets and not is_blind:
                concurrent = {
                    each
                    for each, writer in self._writers.items()
                    if writer != node and each.kind == "version" and each.id not in write.targets
                    if at_ms - hlc_wall_ms(each.stamp) <= CONCURRENT_MS
                }
                # A pool can commit a write seconds after a separated member has signed it.
                signed_ms = min(at_ms, hlc_wall_ms(write.stamp))
                model = Model(replace(holdings, logged=holdings.logged - concurrent), signed_ms)
                memory, base = model.memory_of(write.targets[0]), model.find(write.targets[0])
                why = "forgotten" if base in model.forgotten else "replaced or expired"
                heads = [id for x in (memory.heads if memory else ()) for id in (x.id, *x.origins)]
                stale = [id for id in write.targets[:1] if id not in heads]
                self._session.expect("L1", node, f"update of a {why} version", stale, [])

    def _check_automatic_forget(self, node: str, forget: Write) -> None:
        """A node may forget by itself only a memory that an earlier forget has ended."""
        others = frozenset(self._observer.writes.values()) - {forget}
        stored = frozenset(each for each in others if not each.is_provisional)
        covered = {each.id for each in Model(Holdings(stored), 0).after_forget}
        is_covered = not covered.isdisjoint(forget.targets)
        named = filter(None, map(self._observer.writes.get, forget.targets))
        puts = [write.id for write in named if write.key is not None and not write.is_update]
        self._session.expect("L1", node, "puts that an automatic forget takes", puts, [])
        self._session.expect("L1", node, "an automatic forget takes a late edit", is_covered, True)
        self._session.report.counts["late edits forgotten"] += 1


def _is_quiet(before: Model, after: Model, own: list[Write]) -> bool:
    """Whether nothing but the call changed the node's writes."""
    old, new = before.holdings, after.holdings
    is_same = (new.logged | new.held_back) - {*own} == old.logged | old.held_back
    is_same &= new.logged - {*own} == old.logged and new.retired == old.retired
    is_same &= new.early == old.early
    return is_same and new.refused <= old.refused and after.expired == before.expired


def _touched(request: Request) -> list[Write]:
    versions = request.memory.versions if request.memory else ()
    return [*(request.erases or ()), *versions, *filter(None, [request.current])]


def _fields(write: Write, request: Request) -> dict[str, object]:
    return {name: getattr(write, name) for name in request.content}
