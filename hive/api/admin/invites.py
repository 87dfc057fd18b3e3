"""Lists and cancels the open invites of this node."""

from __future__ import annotations

from typing import Annotated, Literal, TypedDict

from hive.api.calls.call import Call
from hive.api.calls.operation import operation
from hive.errors import NotFound
from hive.federation.invites import ORG
from hive.node.concurrency.committing import commit_in_order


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


class CancelledInvites(TypedDict):
    """As they were before the call."""

    cancelled: list[OpenInvite]


@operation(read_only=True)
async def invite_list(call: Call) -> OpenInvites:
    """List the invites that this node made and that can still be used."""
    ledger = call.node.identity.issuer_service.invites
    found = [
        OpenInvite(
            name=each.invite.name,
            kind=each.invite.kind,
            uses=each.uses_max,
            used=ledger.used_count(each),
            expires_ms=each.invite.not_after_ms,
        )
        for each in ledger.open(call.now_ms)
    ]
    found += [
        OpenInvite(name=invite.name, kind=ORG, uses=1, used=0, expires_ms=invite.not_after_ms)
        for entry in await call.node.identity.org_requests.ledger.entries()
        if (invite := entry.unused_invite) and entry.is_open
    ]
    return {"invites": sorted(found, key=lambda each: each["expires_ms"])}


@operation(destructive=True)
async def invite_cancel(
    call: Call,
    name: str,
    kind: Annotated[Literal["node", "agent", "org"] | None, "Default: every kind."] = None,
) -> CancelledInvites:
    """Cancel the open invites for a name. Members that have joined with them stay."""
    identity, listed = call.node.identity, (await invite_list(call))["invites"]
    found = [each for each in listed if each["name"] == name and kind in (None, each["kind"])]
    if not found:
        hint = "run `hive invite --list` on the node that made the invite"
        raise NotFound(f"this node has no open invite for {name[:80]!r}", hint=hint)
    for each in found:
        if each["kind"] == ORG:
            await identity.org_requests.ledger.withdraw(name)
        else:
            write = identity.issuer_service.cancel_invite(name, each["kind"])
            await commit_in_order(call.node.store, [write])
    return {"cancelled": found}
