"""Runs `claim` steps. The `coordination` scenario checks concurrent claims; here they meet the
other features, and must not affect any memory."""

from __future__ import annotations

from typing import Final

from ..script import Step
from ..session import Session
from . import properties
from .clients import FORBIDDEN, answer_of

TTL_S: Final = 30
MARGIN_MS: Final = 1_000
"""This close to a claim's end, either answer is right."""


class Claims:
    def __init__(self, session: Session) -> None:
        self._session, self._world = session, session.world
        self._held_until_ms: dict[tuple[str, str], int] = {}
        self._possible_until_ms: dict[tuple[str, str], int] = {}
        """Also counts the claims that a fault may have ended, or a failed call may have won."""

    def doubt_all(self) -> None:
        """A lost table or a wrong clock can end claims early."""
        self._held_until_ms.clear()

    async def run(self, step: Step) -> str:
        """Claims a name, and then perhaps renews or ends it. Returns the outcome."""
        session, name = self._session, (step.namespace, step.options["key"])
        if not session.deployment.may_write(step.node, step.namespace):
            return "skipped"
        place = {"agent": step.agent, "namespace": name[0], "name": name[1]}
        before = session.observer.model(step.node)
        reads = await properties.all_reads(session, step.node, None)
        began_ms = self._world.now_ms
        answer = await answer_of(session, step.node, "claim", ttl_s=TTL_S, **place)
        self._expect(step, answer.outcome, self._outcomes(step, name, began_ms), answer.detail)
        if answer.outcome == "done":
            self._held_until_ms[name] = answer.result["expires_at_ms"]
            keyed = (x for x in before.seen_by(None).readable if (x.namespace, x.key) == name)
            session.touch(keyed, "claim")
            await self._check_listed(step, answer.result["fence"])
            if then := step.options.get("then"):
                place |= {} if then == "end" else {"fence": answer.result["fence"]}
                ttl = {"ttl_s": TTL_S} if then == "renew" else {}
                answer = await answer_of(session, step.node, f"claim_{then}", **place, **ttl)
                self._expect(step, answer.outcome, ("done",), answer.detail)
                self._held_until_ms[name] = answer.result.get("expires_at_ms", 0) if ttl else 0
        if answer.outcome == "done" or answer.outcome == "unavailable":
            is_released = answer.outcome == "done" and step.options.get("then") in (
                "release",
                "end",
            )
            self._possible_until_ms[name] = 0 if is_released else self._world.now_ms + TTL_S * 1_000
        after = session.observer.model(step.node)
        if reads and (after.holdings, after.expired) == (before.holdings, before.expired):
            await properties.check_unchanged(session, step, reads)
        return answer.outcome if answer.outcome in ("done", "unavailable") else "refused"

    async def _check_listed(self, step: Step, fence: int) -> None:
        found = await self._session.call(step.node, "claim_list", agent=step.agent)
        if self._session.is_calm or "warnings" not in found:
            is_listed = fence in [each["fence"] for each in found["claims"]]
            self._session.expect("C1", step.node, "claim is listed", is_listed, True)

    def _outcomes(self, step: Step, name: tuple[str, str], began_ms: int) -> tuple[str, ...]:
        session, policy = self._session, self._session.policies.of(step.namespace)
        is_retired = session.observer.model(step.node).is_retired(step.namespace)
        refusals = (*FORBIDDEN, "pending", "StateError")
        if policy is None:
            return ("done", "Conflict", *refusals)
        if step.options.get("as") == "outsider" or policy.approval == "write" or is_retired:
            return refusals
        ordered = self._ordered_outcomes(name, began_ms)
        if policy.is_coordinated:
            return ordered
        # Without a policy, only a lone holder or a pool orders claims.
        deployment = session.deployment
        holders = [node for node in self._world.names if deployment.may_hold(node, name[0])]
        if any(self._world.org_of(node) != step.org for node in holders):
            return ("StateError",)
        has_changes = bool(session.lost) or not set(holders) <= set(deployment.nodes)
        if has_changes and not session.is_calm:  # the node may not know who has joined or left
            return ("StateError", *ordered)
        return ordered if step.node in deployment.pool or len(holders) == 1 else ("StateError",)

    def _ordered_outcomes(self, name: tuple[str, str], began_ms: int) -> tuple[str, ...]:
        if self._world.now_ms + MARGIN_MS < self._held_until_ms.get(name, 0):
            return ("Conflict",)
        may_be_held = began_ms - MARGIN_MS < self._possible_until_ms.get(name, 0)
        return ("done", "Conflict") if may_be_held else ("done",)

    def _expect(self, step: Step, outcome: str, allowed: tuple[str, ...], detail: str) -> None:
        is_right = outcome in allowed or (outcome == "unavailable" and not self._session.is_calm)
        expected = outcome if is_right else " or ".join(allowed)
        self._session.expect("C1", step.node, f"outcome of claim: {detail}", outcome, expected)
