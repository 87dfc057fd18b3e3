"""Runs the steps that write or forget, and checks each outcome against the model.

The model of the node before the call says whether it must succeed, what it must write and what it
must erase. A write that is made later, after an approval, is checked when it is committed.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

from hive.errors import HiveError, QuorumNotMet, Refused

from .model import Model, Write
from .reads import Reader
from .requests import EDITS, Request, request_of
from .script import Step
from .session import Session

UNAVAILABLE: Final = (
    *("no_lease", "not_fresh", "quarantined", "being_cut", "policy_unknown", "wrong_epoch"),
    *("law_changed", "leaf_not_valid", "writer_not_valid"),
)
"""The refusals that a fault excuses."""
CONCURRENT_MS: Final = 5
"""Another node's write of this age may have arrived between an update's check and its commit."""


def temporary_agent(node: str) -> str:
    """A node's second agent, which `revoke` revokes."""
    return f"temp-{node}"


class Clients:
    def __init__(self, session: Session) -> None:
        self._session, self._observer = session, session.observer
        self.approvals: dict[str, str | None] = {}
        """What the policy of a namespace holds for approval; None while that is changing."""
        self.revoked: set[str] = set()
        self.acknowledged: list[tuple[Step, Write]] = []
        self._steps: dict[str, Step] = {}
        self._writers: dict[Write, str] = {}

    async def run(self, step: Step) -> str:
        """Returns the outcome, for the report."""
        session, before = self._session, self._observer.model(step.node)
        target = session.ids.get(int(step.options.get("of", -1)), "")
        if (request := request_of(step, target, before)) is None:
            return "skipped"
        self._steps[step.text] = step
        known = set(self._observer.writes.values())
        outcome, detail, result = await self._call(step, request)
        after = self._observer.model(step.node)
        if made := self._observer.writes.get(result.get("id", "")):
            session.ids[step.number] = made.id
        new = [each for each in self._observer.writes.values() if each not in known]
        self.acknowledged += [(step, each) for each in new if outcome == "done"]
        is_quiet = after.holdings.logged - {*new} == before.holdings.logged
        if not is_quiet or after.expired != before.expired or any(x.origins for x in new):
            return "raced"  # the call may have seen either state
        if outcome == "revoked" and "by" in step.options and step.node in self.revoked:
            return "refused"
        if outcome == "unavailable" and not session.is_calm:
            return outcome
        allowed = self._outcomes(step, request)
        expected = outcome if outcome in allowed else " or ".join(allowed)
        session.expect("L1", step.node, f"outcome of {step.verb}: {detail}", outcome, expected)
        if outcome not in ("done", "pending"):
            return "refused"
        self._note_features(step, request, made, outcome)
        if outcome == "done":
            await self._check_effect(step, request, made, before, after)
        return outcome

    async def _call(self, step: Step, request: Request) -> tuple[str, str, dict[str, Any]]:
        agent = temporary_agent(step.node) if "by" in step.options else ""
        caller = {} if request.operation == "subject_erase" else {"agent": agent}
        try:
            result = await self._session.call(
                step.node, request.operation, **caller, **request.arguments
            )
        except Refused as error:
            outcome = "pending" if error.reason == "approval_required" else error.reason
            return "unavailable" if outcome in UNAVAILABLE else outcome, str(error), {}
        except QuorumNotMet as error:
            self._session.undecided.add(step.text)
            return "unavailable", str(error), {}
        except HiveError as error:
            return type(error).__name__, str(error), {}
        if result.get("problems"):
            return "unavailable", result["problems"][0], result
        return "pending" if result.get("pending_actions") else "done", "", result

    def _namespace(self, step: Step) -> str:
        if "of" in step.options:
            return self._observer.writes[self._session.ids[int(step.options["of"])]].namespace
        return step.namespace

    def _policy(self, namespace: str) -> str | None:
        return self.approvals.get("/".join(namespace.split("/")[:2]), "")

    def _outcomes(self, step: Step, request: Request) -> tuple[str, ...]:
        if request.errors:
            return request.errors
        if request.erases is not None:
            policies = {self._policy(each.namespace) for each in request.erases}
            if "forget" in policies:
                return ("pending",)
            # A forget also names cut-off versions and pending writes, which are not predicted.
            return (
                ("done", "pending") if {None, "forget"} & {*self.approvals.values()} else ("done",)
            )
        policy, current = (
            self._policy(self._namespace(step)),
            request.memory and request.memory.current,
        )
        if policy is None:
            return "done", "pending", "NotPermitted"
        has_ttl = step.options.get("ttl", "0") != "0"
        if policy == "forget" and (has_ttl or request.content.get("expires_at_ms")):
            # An expiry is allowed only where it erases no version sooner than before.
            return (
                ("done", "NotPermitted") if current and current.expires_at_ms else ("NotPermitted",)
            )
        if current and not has_ttl and _fields(current, request) == request.content:
            return ("done",)
        supersedes = bool(current) and step.verb in (*EDITS, "put")
        return (
            ("pending",)
            if policy == "write" or (policy == "supersede" and supersedes)
            else ("done",)
        )

    async def _check_effect(
        self, step: Step, request: Request, made: Write | None, before: Model, after: Model
    ) -> None:
        session, node = self._session, step.node
        erased = sorted(each.id for each in before.readable - after.readable)
        expected = sorted(each.id for each in request.erases or ())
        session.expect("L1", node, f"erased by {step.verb}", erased, expected)
        if made is None:
            await Reader(session, node).check_listing()
            return
        session.expect(
            "L1", node, f"written by {step.verb}", _fields(made, request), request.content
        )
        if ttl_s := int(step.options.get("ttl", 0)):
            is_right = before.now_ms <= made.expires_at_ms - ttl_s * 1_000 <= after.now_ms
            session.expect("L1", node, "time of expiry", is_right, True)
        id = made.id if made.kind == "version" or not made.targets else made.targets[0]
        if (memory := after.memory_of(id)) is None:
            await Reader(session, node).check_listing()
            return
        if made.kind == "version":
            current = memory.current and memory.current.id
            session.expect("L1", node, f"current after {step.verb}", current, made.id)
        elif made.kind == "invalidation" and memory.current:
            is_ended = after.state(memory.current) != "current"
            session.expect("L1", node, "ended by invalidate", is_ended, True)
        await Reader(session, node).check_memory(id)

    def _note_features(
        self, step: Step, request: Request, made: Write | None, outcome: str
    ) -> None:
        touched = [*(request.erases or ()), *(request.memory.versions if request.memory else ())]
        touched += [made] if made else []
        features = [name for name in ("ttl", "scope") if name in step.options]
        features += [step.verb] * (step.verb != "remember") + ["approve"] * (outcome == "pending")
        self._session.touch(touched, *features)
        self._session.touch((x for x in touched if self._policy(x.namespace)), "policy")

    def check_commits(self) -> None:
        """An update, approved or not, must replace a version that is current on its node."""
        while self._observer.authored:
            node, write, holdings, at_ms = self._observer.authored.pop(0)
            self._writers[write] = node
            step = None if write.text_from else self._steps.get(write.text)
            if write.origins or (
                step and self._session.ids.setdefault(step.number, write.id) != write.id
            ):
                continue  # written by a restore
            is_blind = step and step.verb == "put" and "if" not in step.options
            if write.kind == "version" and write.targets and not is_blind:
                concurrent = {
                    each
                    for each, writer in self._writers.items()
                    if writer != node and each.kind == "version" and each.id not in write.targets
                    if at_ms - (each.stamp >> 16) <= CONCURRENT_MS
                }
                model = Model(replace(holdings, logged=holdings.logged - concurrent), at_ms)
                memory, base = model.memory_of(write.targets[0]), model.find(write.targets[0])
                why = "forgotten" if base in model.forgotten else "replaced or expired"
                heads = [id for x in (memory.heads if memory else ()) for id in (x.id, *x.origins)]
                stale = [id for id in write.targets[:1] if id not in heads]
                self._session.expect("L1", node, f"update of a {why} version", stale, [])


def _fields(write: Write, request: Request) -> dict[str, object]:
    return {name: getattr(write, name) for name in request.content}
