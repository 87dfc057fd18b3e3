"""Moves a retiring node's vote, with a request to the root's holders."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import trio

from hive.api.admin.orgs import open_request
from hive.api.charters import draft_charter
from hive.api.governance import decide, read_index
from hive.api.retirement.plan import Plan
from hive.errors import QuorumNotMet, StateError
from hive.federation.requests import (
    APPROVED,
    PENDING,
    VOTERS,
    Request,
    charter_of,
    fingerprint_of,
)
from hive.node.concurrency.waiting import until
from hive.node.presentation.views import View
from hive.node.trust import signing
from hive.protocol.consensus.service import SubmitCharter

POLL_S: Final = 0.5
CHANGE_S: Final = 120


async def move_vote(plan: Plan, awaited: str, wait_s: int) -> View | None:
    """Returns the request if it is still pending. `awaited` is its fingerprint, if known."""
    node = plan.node
    if plan.is_voter:
        await read_index(node)
        request = await _find(plan, awaited) or await _draft(plan)
        if request.state == PENDING:
            shown = await open_request(node, request)
            awaited = fingerprint_of(request, node.identity.org_requests.ledger.founded)
            deadline = trio.current_time() + wait_s
            while (request := await _find(plan, awaited) or request).state == PENDING:
                if trio.current_time() >= deadline:
                    return shown
                await trio.sleep(POLL_S)
        if request.state != APPROVED:
            reason = f" ({request.reason})" if request.reason else ""
            raise StateError(f"the request to change the voters is {request.state}{reason}")
        await decide(node, SubmitCharter(charter_of(request).to_body()))

    def has_left() -> bool:
        return all(voter.node != plan.subject.node for voter in node.governance.status().voters)

    if not await until(has_left, POLL_S, CHANGE_S):
        raise QuorumNotMet("the voters have not changed yet", hint="see `hive governance status`")
    return None


async def _find(plan: Plan, awaited: str) -> Request | None:
    """The newest request for this change that can still take effect, or that was awaited."""
    ledger = plan.node.identity.org_requests.ledger
    log = plan.node.governance.status()
    for entry in reversed(await ledger.entries()):
        request = entry.request
        if request is None or (request.kind, request.root) != (VOTERS, ledger.founded.root.id):
            continue
        charter = charter_of(request).charter
        is_current = charter.generation == log.generation and charter.index >= log.target.index
        is_same = [voter.node for voter in charter.voters] == plan.new_voters
        is_awaited = fingerprint_of(request, ledger.founded) == awaited
        if is_current and is_same and (is_awaited or request.state in (PENDING, APPROVED)):
            return request
    return None


async def _draft(plan: Plan) -> Request:
    node = plan.node
    if node.governance.status().target != plan.target:
        raise StateError("the voters have changed meanwhile")
    file = await signing.run(draft_charter, node, VOTERS, [id.hex() for id in plan.new_voters])
    draft = node.identity.org_requests.ledger.draft(VOTERS, VOTERS)
    return replace(draft, card=file.signed.charter.to_body())
