"""Lists and cancels the open invites of this node and its standbys."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Literal, TypedDict

from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.standby_delivery import deliver_to_standbys
from hive.errors import NotFound
from hive.federation.invites import ORG
from hive.node.concurrency.committing import commit_in_order
from hive.node.presentation.labels import listed_names
from hive.node.standbys.kinds.invites import Invites
from hive.node.standbys.kinds.org_requests import OrgRequests


class OpenInvite(TypedDict):
    """An invite without its secret. `used` of its `uses` are spent."""

    name: str
    kind: str
    uses: int
    used: int
    expires_ms: int


class OpenInvites(TypedDict):
    """Sorted by expiry."""

    invites: list[OpenInvite]


class CancelledInvites(Warned):
    """As they were before the call."""

    cancelled: list[OpenInvite]


@operation(read_only=True, cost=Cost.ANSWER)
async def invite_list(
    call: Call,
    expired: Annotated[
        bool, "List the expired node and agent invites instead. A new invite clears that list."
    ] = False,
) -> OpenInvites:
    """List the invites of this node and its standbys that can still be used."""
    await call.node.standbys.settled()
    ledger = call.node.identity.issuer_service.invites
    requests = call.node.identity.org_requests.ledger
    found = [
        OpenInvite(
            name=each.invite.name,
            kind=each.invite.kind,
            uses=each.uses_max,
            used=ledger.used_count(each),
            expires_ms=each.invite.not_after_ms,
        )
        for each in (ledger.expired if expired else ledger.open)(call.now_ms)
    ]
    found += [
        OpenInvite(name=invite.name, kind=ORG, uses=1, used=0, expires_ms=invite.not_after_ms)
        for entry in await requests.entries()
        if (invite := requests.usable_invite(entry)) and entry.is_open and not expired
    ]
    return {"invites": sorted(found, key=lambda invite: (invite["expires_ms"], invite["name"]))}


@operation(destructive=True, cost=Cost.ANSWER)
async def invite_cancel(
    call: Call,
    name: str,
    kind: Annotated[Literal["node", "agent", "org"] | None, "Default: every kind."] = None,
) -> CancelledInvites:
    """Cancel the open invites for a name. Members that have joined with them stay."""
    listed = (await invite_list(call))["invites"]
    found = [each for each in listed if each["name"] == name and kind in (None, each["kind"])]
    if not found:
        hint = "run `hive invite --list` on the node that made the invite"
        raise NotFound(f"this node has no open invite for {name[:80]!r}", hint=hint)
    await _cancel(call, found)
    return {"cancelled": found}


async def cancel_exposed_invites(call: Call, holder: str, *, is_dry_run: bool) -> None:
    """Cancels every open invite, because the thief of a standby has their secrets."""
    if found := (await invite_list(call))["invites"]:
        names = listed_names(invite["name"] for invite in found)
        call.warnings.append(f"this cancels the open invites, which {holder} has: {names}")
        if not is_dry_run:
            await _cancel(call, found)


async def _cancel(call: Call, invites: Sequence[OpenInvite]) -> None:
    node = call.node
    for invite in invites:
        if invite["kind"] == ORG:
            await node.identity.org_requests.ledger.withdraw(invite["name"])
        else:
            write = node.identity.issuer_service.cancel_invite(invite["name"], invite["kind"])
            await commit_in_order(node.store, [write])
    node.kinds.invites.publish()
    kinds = (OrgRequests.name if invite["kind"] == ORG else Invites.name for invite in invites)
    for kind in dict.fromkeys(kinds):
        await deliver_to_standbys(call, kind, "the invite may still work there")
