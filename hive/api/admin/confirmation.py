"""Lets the operator confirm that a restored node lacks no revocation."""

from __future__ import annotations

from typing import Annotated, TypedDict

from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.governance import decide, signed_alone
from hive.errors import StoreError
from hive.node.monitoring.federation.lost_voters import is_lone_copy_of_voter
from hive.node.monitoring.federation.recovery import unconfirmed_members
from hive.protocol.certified_log.charter import RESET
from hive.protocol.commands import Done
from hive.protocol.consensus.service import SubmitCharter
from hive.protocol.recovery.revocation_check import ConfirmRevocations


class Unconfirmed(TypedDict):
    """Whom this node did not renew before the call."""

    was_unconfirmed: bool
    nodes: Annotated[list[str], "Unrevoked nodes of this organisation, with the agents on them."]
    orgs: Annotated[list[str], "Other organisations, if this node holds a root key."]


@operation(destructive=True, cost=Cost.ANSWER)
async def confirm_revocations(call: Call, dry_run: bool = False) -> Unconfirmed:
    """State that this node lacks no revocation, so that it renews others again after a restore."""
    node = call.node
    nodes, orgs = unconfirmed_members(node)
    was_unconfirmed = bool(nodes or orgs) or node.access.confirmation.is_in_doubt(node.own.org)
    was_unconfirmed |= node.revocation_state.is_in_doubt
    if not dry_run and not isinstance(await node.driver.ask(ConfirmRevocations()), Done):
        raise StoreError("the confirmation could not be stored", hint="run `hive doctor`")
    if not dry_run:
        await node.revocation_state.confirm()
        node.networking.first_catch_up.stop_awaiting_partners()
        await _take_over_vote(call)
    return {"was_unconfirmed": was_unconfirmed, "nodes": nodes, "orgs": orgs}


async def _take_over_vote(call: Call) -> None:
    """Resets the log of a lone home whose former identity was the voter.

    No other node can have a later entry, so the reset drops no policy.
    """
    node = call.node
    if not is_lone_copy_of_voter(node):
        return
    if charter := await signed_alone(node, RESET):
        await decide(node, SubmitCharter(charter))
    else:
        call.warnings.append("writes under a policy resume after `hive governance reset`")
