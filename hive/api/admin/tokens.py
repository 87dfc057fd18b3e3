"""Operator operations that create, list and revoke bearer tokens."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Final, TypedDict

from hive.api.calls.arguments import ITEM_COUNT_MAX, Offset
from hive.api.calls.call import Call, Caller, find_agent
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.standby_delivery import find_with_standbys, not_stored
from hive.errors import StoreError
from hive.node.credentials.tokens import ID_DIGITS, StoredToken, is_expired, new_token, token_hash
from hive.node.postponed import Feature
from hive.node.standbys.agents.tokens import SharedTokens
from hive.trust.records import RevocationRecord
from hive.trust.revocation import ROTATED
from hive.wire.ids import Inception

LIFETIME_S_MAX: Final = 100 * 365 * 86_400


class TokenInfo(TypedDict):
    """A token without its secret."""

    id: str
    agent: str
    label: str
    created_at_ms: int
    expires_at_ms: int | None
    expired: bool


class NewToken(TokenInfo):
    """The only result that contains the secret."""

    token: str


class RevokedToken(TokenInfo):
    """The token as it was."""

    unreached: Annotated[list[str], "The standbys on which it may work until they reconnect."]


class TokenList(TypedDict):
    """The valid tokens, oldest first, and then those that expired in the last seven days."""

    tokens: list[TokenInfo]
    has_more: bool


@operation(cost=Cost.ANSWER)
async def token_create(
    call: Call,
    agent: Annotated[str | None, "The agent that it names. Default: the node's own."] = None,
    expires_in_s: Annotated[int, Range(1, LIFETIME_S_MAX)] | None = None,
    label: Annotated[str, Range(0, 200), "A note on what the token is for."] = "",
) -> NewToken:
    """Create a bearer token for an agent. The node keeps only its hash."""
    await call.node.standbys.settled()
    inception = find_agent(call.node, agent)
    await call.node.agents.renew_if_expiring(inception, call.now_ms)
    holder = Call(call.node, call.shared, Caller(inception), None, True)
    return (await create_tokens(call, {inception: holder.chain.name}, expires_in_s, label))[0]


async def create_tokens(
    call: Call, agents: Mapping[Inception, str], expires_in_s: int | None, label: str
) -> list[NewToken]:
    """One token for each agent, stored in one transaction. `agents` gives their names."""
    await call.node.postponed.finish(Feature.TOKENS)
    secrets = [new_token() for _ in agents]
    stored = [
        StoredToken(
            sha256=token_hash(secret),
            agent=name,
            inception=inception.hex(),
            label=label,
            created_at_ms=call.now_ms,
            expires_at_ms=call.now_ms + expires_in_s * 1_000 if expires_in_s else 0,
        )
        for secret, (inception, name) in zip(secrets, agents.items(), strict=True)
    ]
    await call.shared.tokens.add(*stored)
    call.node.standbys.changed(SharedTokens.name, map(_key, stored))
    if unreached := ", ".join(await call.node.standbys.flush()):
        call.warnings.append(
            f"{unreached} not reached: new tokens work there after it reconnects. "
            "If it is connected, run `hive doctor` there"
        )
    return [{**_info(each), "token": secret} for each, secret in zip(stored, secrets, strict=True)]


@operation(read_only=True, cost=Cost.ANSWER)
async def token_list(
    call: Call,
    agent: Annotated[str | None, "Only the tokens of this agent, even if it is revoked."] = None,
    offset: Offset = 0,
    limit: Annotated[int, Range(1, ITEM_COUNT_MAX)] = ITEM_COUNT_MAX,
) -> TokenList:
    """List the node's tokens, without their secrets."""
    await call.node.standbys.settled()
    await call.node.postponed.finish(Feature.TOKENS)
    inception = find_agent(call.node, agent).hex() if agent else ""
    without = [] if agent else revoked_agents(call)
    found = call.shared.tokens.listed(
        inception, offset, limit + 1, is_shared=call.node.standbys.is_member, without=without
    )
    return {"tokens": [_info(each) for each in found[:limit]], "has_more": len(found) > limit}


@operation(destructive=True, cost=Cost.ANSWER)
async def token_revoke(call: Call, id: Annotated[str, "Its id, or the token."]) -> RevokedToken:
    """Revoke a token. Open connections and waiting calls that use it fail too."""
    await call.node.postponed.finish(Feature.TOKENS)
    tokens = call.shared.tokens

    async def find() -> StoredToken:
        return tokens.find(id)

    token = await find_with_standbys(call, find)
    hashes = [token["sha256"]]
    failure = None
    try:
        await tokens.revoke(hashes)
    except StoreError as error:
        failure = error
    unreached = await call.node.standbys.deliver_revoked_tokens(hashes)
    if failure:
        raise not_stored(call, "revocation", failure, unreached, "hive token list")
    if names := ", ".join(unreached):
        call.warnings.append(f"{names} not reached: the token may work there until it reconnects")
    return {**_info(token), "unreached": unreached}


def revoked_agents(call: Call) -> list[str]:
    """The inceptions in hex of the revoked agents with tokens, unless they have a later record."""
    node = call.node
    revocations = filter(None, map(node.trust.signed, node.trust.revocation_ids()))
    subjects = dict.fromkeys(
        record.subject.hex()
        for signed in revocations
        if isinstance(record := signed.record, RevocationRecord)
        if record.org == node.own.org and record.reason != ROTATED
    )
    return [
        subject
        for subject in subjects
        if call.shared.tokens.all(subject, count=1)
        if all(node.records.is_revoked(each.id) for each in node.trust.named(subject, call.now_ms))
    ]


def _key(token: StoredToken) -> bytes:
    return bytes.fromhex(token["sha256"])


def _info(token: StoredToken) -> TokenInfo:
    return {
        "id": token["sha256"][:ID_DIGITS],
        "agent": token["agent"],
        "label": token["label"],
        "created_at_ms": token["created_at_ms"],
        "expires_at_ms": token["expires_at_ms"] or None,
        "expired": is_expired(token),
    }
