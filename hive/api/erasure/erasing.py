"""Carries out a selection: forgets this organisation's entries, and asks for the others."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from hive.api.calls.admission import decide, require_storable
from hive.api.calls.call import Call
from hive.api.calls.drafts import forgetting, require_forgettable
from hive.api.erasure.passages import record_passages
from hive.api.erasure.pending import as_target, require_droppable
from hive.api.erasure.receipts import org_names
from hive.api.erasure.requests import Request, send_request, stored_requests
from hive.api.erasure.rights import may_forget
from hive.api.erasure.selection import Match, Selection
from hive.api.outbox.erasure import discard_queued
from hive.errors import HiveError, Refused
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.forget_marks import ending
from hive.memory.deltas.log import Held
from hive.memory.erasure.subject_requests import reference_to
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation.erased_scopes import shown_name
from hive.node.presentation.labels import listed_names
from hive.policy.decisions import APPROVAL
from hive.protocol.refusals import APPROVAL_REQUIRED
from hive.trust.identity.departures import departures
from hive.wire.ids import DeltaId

_PENDING_ACTION: Final = re.compile(r"pending action ([0-9a-f]+)")


class Erasure:
    """Erases one selection. A failure in one namespace is recorded, and does not stop the others.

    `outcomes` has what happened to each entry, or in a dry run what would.
    """

    def __init__(self, call: Call, selection: Selection, answering: Request | None) -> None:
        self._call, self._selection, self._answering = call, selection, answering
        self._departed = departures(call.node.trust)
        self._emptied: list[Held] = []
        self._own_copies: dict[DeltaId, Held] = {}
        """The entries for which no log accepts a forget, after an exit."""
        self.outcomes: dict[DeltaId, str] = {}
        self.pending_actions: list[str] = []
        self.problems: list[str] = []

    async def plan(self) -> None:
        await paced_map(self._plan, self._selection.groups)
        if names := sorted({held.delta.header.namespace for held in self._own_copies.values()}):
            self._call.warnings.append(
                f"in {listed_names(names)}, only your organisation's nodes erase their copies: "
                "it, or the namespace's last owner, has left the federation"
            )
        matched = {each.namespace for each in self._selection.matches}
        scopes = [name for name in self._selection.scopes if name not in matched]
        self._emptied = list(filter(None, await paced_map(self._erased_entry_in, scopes)))

    def _erased_entry_in(self, scope: str) -> Held | None:
        """An entry for a marked forget to name, if reads still show this empty scope."""
        call, store = self._call, self._call.node.store
        if shown_name(store, scope) != scope or call.node.kinds.abandoned.is_abandoned(scope):
            return None
        firsts = (x for head in store.heads(scope) for x in store.chain_slice(head.chain, 1, 1))
        erased = (held for held in firsts if not held.delta.body)
        return next((held for held in erased if may_forget(call, [held])), None)

    def _plan(self, group: list[Match]) -> None:
        self.outcomes |= {each.id: "forgotten" for each in group if each.is_queued}
        if not (group := [each for each in group if not each.is_queued]):
            return
        call, first, outcome = self._call, group[0], "failed"
        if first.action:
            with self._recording(f"cannot forget in {first.namespace}"):
                require_droppable(call, first.action)
                outcome = "forgotten"
        elif first.held.delta.header.kind == Kind.FORGET:
            outcome = "permanent"
        elif call.node.kinds.abandoned.is_ownerless(first.namespace):
            self._own_copies |= {each.id: each.held for each in group}
            outcome = "forgotten"
        elif first.org != call.node.own.org and first.org not in self._departed:
            holders = call.node.access.holders.of(first.namespace)
            is_covered = self._answering and self._answering.sender in holders
            outcome = "left_to_sender" if is_covered else "requested"
        else:  # for a former member's entry, the error names `hive org forget`
            with self._recording(f"cannot forget in {first.namespace}"):
                for each in group:
                    require_forgettable(call.node, call.agent, call.chain.leaf, each.held)
                if call.node.access.exit_refusal(first.namespace):
                    self._own_copies |= {each.id: each.held for each in group}
                outcome = "forgotten"
        self.outcomes |= {each.id: outcome for each in group}

    async def predict(self, reason: str) -> None:
        """For a dry run: marks the entries whose forget would be refused or held for approval."""
        for namespace, draft in self._forgets(reason):
            outcome = "failed"
            with self._recording(f"cannot forget in {namespace}"):
                await self._call.check(namespace, (draft,))
                await require_storable(self._call, namespace, (draft,))
                self._call.require_no_outage(namespace)
                is_held = decide(self._call, Kind.FORGET, namespace).effect == APPROVAL
                outcome = "awaiting_approval" if is_held else "forgotten"
            self.outcomes |= dict.fromkeys(getattr(draft.body, "targets", ()), outcome)

    def _forgets(self, reason: str) -> list[tuple[str, Draft]]:
        targets = {
            each.id: as_target(self._call, each.id, each.action.proposal)
            if each.action
            else each.held
            for each in self.having("forgotten")
            if not (each.is_queued or each.id in self._own_copies)
        }
        scope_position = self._selection.term.scope_position
        return [
            (namespace, ending(draft, scope_position(namespace)))
            for namespace, draft in forgetting([*targets.values(), *self._emptied], reason)
        ]

    def having(self, *outcomes: str) -> list[Match]:
        return [each for each in self._selection.matches if self.outcomes[each.id] in outcomes]

    async def forget(self, reason: str) -> None:
        erased = [each.held for each in self.having("forgotten") if not each.action]
        await record_passages(self._call, erased)
        queued = [each.id for each in self._selection.matches if each.is_queued]
        await discard_queued(self._call.node, queued, is_certified=True)
        if self._own_copies:
            outcome = "failed"
            with self._recording("cannot erase this node's copies"):
                await self._call.node.kinds.abandoned.erase(list(self._own_copies.values()))
                outcome = "forgotten"
            self.outcomes |= dict.fromkeys(self._own_copies, outcome)
        for namespace, draft in self._forgets(reason):
            outcome = "failed"
            with self._recording(f"cannot forget in {namespace}"):
                try:
                    await self._call.write(namespace, (draft,))
                    outcome = "forgotten"
                except Refused as error:
                    action = _PENDING_ACTION.search(str(error))
                    if error.reason != APPROVAL_REQUIRED.code or action is None:
                        raise
                    self.pending_actions.append(action[1])
                    outcome = "awaiting_approval"
            self.outcomes |= dict.fromkeys(getattr(draft.body, "targets", ()), outcome)

    async def request(self, case: bytes) -> None:
        """Asks other organisations for the entries that this case has not asked for yet."""
        call, term = self._call, self._selection.term
        if not (foreign := self.having("requested")):
            return
        sent = {ref for each in await sent_requests(call, case) for ref in each.entries}
        new: dict[tuple[bytes, str], list[Delta]] = defaultdict(list)
        for each in foreign:
            if reference_to(each.held.delta) not in sent:
                new[each.org, each.namespace].append(each.held.delta)
        for (org, namespace), deltas in new.items():
            outcome = "failed"
            with self._recording(f"cannot ask {org_names(call).get(org, '?')} about {namespace}"):
                await send_request(call, case, org, term, deltas)
                outcome = "requested"
            self.outcomes |= {delta.id: outcome for delta in deltas}

    async def remove_bytes(self, *, is_due: bool) -> None:
        """Runs an erasure pass now, instead of within `erase_within_s`.

        `is_due` says that text outside any delta was removed.
        """
        await self._call.node.held_review.drop_forgotten()
        if is_due or self._call.node.storage.eraser.pending_count:
            with self._recording("the text is forgotten, but still in this node's files"):
                await self._call.node.storage.eraser.erase()

    @contextmanager
    def _recording(self, what: str) -> Iterator[None]:
        try:
            yield
        except HiveError as error:
            if not any(each.startswith(f"{what}:") for each in self.problems):
                self.problems.append(f"{what}: {error}; {error.hint}")


async def sent_requests(call: Call, case: bytes) -> list[Request]:
    found = await stored_requests(call)
    return [each for each in found if (each.sender, each.case) == (call.node.own.org, case)]
