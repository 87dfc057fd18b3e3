"""How operations use the governance log. Its own operations are in `admin.governance`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import trio

from hive.api.charters import draft_charter, find_voter
from hive.errors import ConfigError, QuorumNotMet, StateError
from hive.federation.file import holds_root
from hive.node import clocks
from hive.node.concurrency.waiting import until
from hive.node.facades.governance import SWITCH_HINT
from hive.node.monitoring.writes import describe_voters
from hive.node.node import Node
from hive.node.trust import signing
from hive.protocol.certified_log.application import NO_QUORUM
from hive.protocol.certified_log.charter import ENABLE
from hive.protocol.certified_log.entries import Voter
from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.commands import Command
from hive.protocol.consensus.service import Decided, Propose, ReadIndex, SubmitCharter
from hive.wire.version import NEW_FORMATS

ANSWER_TIMEOUT_S: Final = 30
"""The log times out by itself. This covers an answer that a failing disk holds back."""
KEY_WAIT_S: Final = 10
POLL_S: Final = 0.01


async def decide(node: Node, command: Command) -> int:
    """Runs a governance command; returns its index. Raises `QuorumNotMet` or `StateError`."""
    outcome = NO_QUORUM
    with trio.move_on_after(ANSWER_TIMEOUT_S):
        answer = await node.driver.ask(command)
        assert isinstance(answer, Decided)
        outcome = answer.outcome
    if outcome.is_unavailable:
        raise QuorumNotMet(
            f"{outcome.refusal}; {describe_voters(node)}",
            hint="see `hive governance status`; a proposal may still take effect. If the voters "
            "are lost for good, or this is a restored laptop, run `hive governance reset`",
        )
    if outcome.refusal:
        raise StateError(outcome.refusal, hint="see `hive governance status`")
    return outcome.index


async def propose(node: Node, kind: str, payload: bytes) -> int:
    """Appends a command, and returns its entry's index once this node has applied it."""
    return await decide(node, Propose(kind, payload))


async def read_index(node: Node) -> int:
    """Waits until this node has applied everything that was certified before the call."""
    return await decide(node, ReadIndex())


def can_enable_solo(node: Node) -> bool:
    """Whether there is no governance log, and this node's root key is enough to start one."""
    if node.governance.is_enabled or not holds_root(node.trust, node.keyring):
        return False
    return node.identity.org_requests.ledger.founded.root.record.threshold == 1


def first_voters(node: Node) -> Sequence[Voter]:
    """The members of this node's pool, or of its organisation's only one. Empty for this node.

    Two voters would both have to run, and without a majority the log could not start.
    """
    pools = [node.pool.membership.members] if node.pool else [*node.network.linked_pools().values()]
    members = []
    for member in pools[0] if len(pools) == 1 else ():
        with suppress(ConfigError):  # the record of a long absent member has expired
            members.append(find_voter(node, member.node.hex()))
    running = [member for member in members if node.network.is_connected(member.peer)]
    return members if len(members) > 2 and 2 * len(running) > len(members) else ()


async def enable_solo(node: Node) -> None:
    """Starts the log with `first_voters` and this node's root key, unless it is enabled."""
    if charter := await solo_charter(node):
        await decide(node, SubmitCharter(charter))


async def solo_charter(node: Node) -> bytes | None:
    """What `enable_solo` would submit, if anything. Raises if this node's key is not enough."""
    if node.governance.is_enabled:
        return None
    voters = [voter.node.hex() for voter in first_voters(node)]
    if not (charter := await signed_alone(node, ENABLE, voters)):
        raise StateError(
            "governance is not enabled in this federation",
            hint="the root's holders enable it with `hive governance enable`",
        )
    return charter


async def signed_alone(node: Node, action: str, voters: Sequence[str] = ()) -> bytes | None:
    """A charter that is ready to submit, or None if this node's root key is not enough."""
    file = await signing.run(draft_charter, node, action, voters)
    now_ms = clocks.read().wall_us // 1_000
    is_enough = len(file.signed.signatures) >= file.root(now_ms).threshold
    return file.signed.to_body() if is_enough else None


async def require_protocol(node: Node, protocol: int = NEW_FORMATS) -> None:
    """Upgrades the log now if it is older, as it is just after it was enabled.

    Raises `QuorumNotMet`, or `StateError` if the leader refuses.
    """
    if max(protocol, NEW_FORMATS) <= node.governance.status().protocol:
        return
    try:
        await propose(node, UPGRADE, bytes([node.network.versions.floor]))
    except StateError as error:
        problem = f"the governance log cannot switch to the current formats: {error}"
        raise StateError(problem, hint=SWITCH_HINT) from None


async def require_listed_key(node: Node) -> None:
    """Waits until the log lists a voter's current key: it can follow one rotation at a time."""
    own, status = node.own, node.governance.status

    def is_listed() -> bool:
        return all(each.key == own.key for each in status().voters if each.peer == own.peer)

    if await until(is_listed, POLL_S, KEY_WAIT_S):
        return
    raise QuorumNotMet(
        "this node is a voter, and the governance log lacks its previous key rotation",
        hint="rotate again when `hive governance status` shows that a quorum answers",
    )
