"""Changes the voters with a request to the root's holders, so that no charter file travels."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated

from hive.api.admin.orgs import approve_request, pending_requests, request_view
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.charters import draft_charter, is_current, is_in_force
from hive.api.governance import decide, read_index
from hive.errors import HiveError, NotPermitted, StateError
from hive.federation.file import holds_root
from hive.federation.requests import APPROVED, PENDING, REJECTED, VOTERS, Request, charter_of
from hive.node.node import Node
from hive.node.orgs.survey import Located
from hive.node.presentation.views import View
from hive.node.trust import signing
from hive.protocol.certified_log.charter import Charter
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX
from hive.protocol.consensus.service import SubmitCharter


@operation(destructive=True, cost=Cost.ANSWER)
async def governance_request(
    call: Call,
    voters: Annotated[Sequence[str], "Nodes, each as NAME, ORG/NAME or id."],
    faults: Annotated[int, Range(0, VOTER_COUNT_MAX)] | None = None,
    issuers: Annotated[Sequence[str], "Organisations that issue freshness statements."] = (),
    charter_index: Annotated[
        int, "Fail unless `governance_status` still returns this `charter_index`."
    ] = 0,
) -> View:
    """Ask the root's holders for these voters, and approve. Each holder makes the same call.

    The call that adds the last approval puts the change into effect.
    """
    node, ledger = call.node, call.node.identity.org_requests.ledger
    if not holds_root(node.trust, node.keyring):
        raise NotPermitted("this node holds no root key", hint="use a root holder's first node")
    await read_index(node)
    draft = await signing.run(draft_charter, node, VOTERS, voters, faults, issuers)
    charter = draft.signed.charter
    if is_in_force(node, charter):
        return {"name": VOTERS, "kind": VOTERS, "state": APPROVED, "changed": False}
    stored = [entry.request for entry in await ledger.entries() if entry.request]
    decided = [Located(each, ledger.org_name) for each in stored if each.state != PENDING]
    pending, _ = await pending_requests(node, "")
    if charter_index not in (0, node.governance.status().target.index):
        raise StateError("the voters have changed meanwhile", hint="see `hive governance voters`")
    equal = [each for each in (*decided, *pending) if _asks_for(node, each.request, charter)]
    located = await _vote(call, equal)
    if located is None:
        request = replace(ledger.draft(VOTERS, VOTERS), card=charter.to_body())
        await ledger.open(request)
        located = await approve_request(node, Located(request, ledger.org_name))
    if located.request.state == APPROVED:
        await decide(node, SubmitCharter(charter_of(located.request).to_body()))
    return request_view(node, located) | {"changed": _has_changed(located, equal)}


def _has_changed(located: Located, before: Sequence[Located]) -> bool:
    return located.request.state == APPROVED or located not in before


def _asks_for(node: Node, request: Request, own: Charter) -> bool:
    """Whether a request's charter can take effect now, and has the terms of our own draft.

    Each node drafts another charter, because it has its own date and position in the log.
    """
    if (request.kind, request.root) != (VOTERS, own.root):
        return False
    try:
        theirs = charter_of(request).charter
    except HiveError:
        return False  # `hive org requests` shows its problem
    keys = [{replace(voter, since_ms=0) for voter in each.voters} for each in (theirs, own)]
    # A later `since_ms` would let a copy of the node vote in its place.
    since_ms = {voter.node: voter.since_ms for voter in own.voters}
    return (
        is_current(node, theirs)
        and (keys[0], theirs.faults, theirs.issuers) == (keys[1], own.faults, own.issuers)
        and all(voter.since_ms <= since_ms[voter.node] for voter in theirs.voters)
    )


async def _vote(call: Call, equal: Sequence[Located]) -> Located | None:
    """Votes until a request is approved. Returns that one, or else one that has our vote."""
    own = call.node.identity.org_requests.ledger.org_name
    if approved := [each for each in equal if each.request.state == APPROVED]:
        return approved[0]
    for located in equal:
        if located.request.state == REJECTED or own in located.request.rejected_by:
            raise StateError(
                f"{', '.join(located.request.rejected_by)} rejected this change of the voters",
                hint="once the holders agree, make it with `hive governance voters`",
            )
    counted = None
    for located in equal:
        if located.request.state != PENDING:
            continue
        try:
            after = await approve_request(call.node, located)
        except HiveError as error:
            if not located.address:
                raise
            call.warnings.append(str(error))
            continue
        if after.request.state == APPROVED:
            return after
        if counted is None or after != located:
            counted = after
    return counted
