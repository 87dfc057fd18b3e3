"""Extends a subject request to the outboxes of the organisation's other nodes.

A request searches those that answer, and names the nodes with a match or without an answer. An
erasure's certificate has a gap until each node has reported an outbox without a write that the
case may concern. The case records such a report among its tags, so the node stays confirmed after
it goes offline.
"""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable, Container, Sequence
from functools import partial
from typing import Final, TypeAlias

import trio

from hive.api.calls.call import Call
from hive.api.erasure.cases import TAG_BYTES, Case, add_tags
from hive.api.erasure.holders import Holders
from hive.api.erasure.scope_gaps import Cause, Gap
from hive.api.erasure.selection import Selection
from hive.errors import HiveError
from hive.node.concurrency import turns
from hive.node.monitoring.topology import state_of
from hive.node.outbox.search import PASS_WAIT_S, OutboxQuery, OutboxReport
from hive.node.presentation.labels import listed_names
from hive.node.standbys.channel import Session
from hive.protocol.roster.members import Member
from hive.wire.ids import digest, peer_id

ASKED_AT_ONCE: Final = 32
SEARCH_WAIT_S: Final = 5
_CLEAR: Final = OutboxReport(0, has_remnants=False)

Ask: TypeAlias = Callable[[OutboxQuery], Awaitable[OutboxReport]]


async def search_outboxes(
    call: Call, selection: Selection, prefix: str, command: str, case: Case | None = None
) -> bool:
    """Warns of the matches in the other outboxes, and of those not searched. True if any match."""
    query = OutboxQuery(bytes.fromhex(case.id) if case else b"", 0, prefix, selection.term.text)

    async def search(member: Member, ask: Ask) -> OutboxReport:
        """A node with an empty outbox does not get the term."""
        report = await ask(OutboxQuery(b"", sys.maxsize))
        return await ask(query) if report.write_count else report

    others = _other_nodes(call)
    live = [member for member in others if _is_live(call, member)]
    reports = await _ask_all(call, live, search, SEARCH_WAIT_S)
    if names := [member.name for member, report in reports.items() if report.write_count]:
        call.warnings.append(
            "writes with the term stay among the held edits or in the outbox of "
            f"{listed_names(names)}; repeat `hive subject {command}` there"
        )
    absent = selection.mark.absent if selection.mark else {}  # another warning names those
    silent = [each.name for each in others if each not in reports and each.node.hex() not in absent]
    if silent:
        call.warnings.append(
            f"the outbox of {listed_names(silent)} was not searched; repeat "
            f"`hive subject {command}` there"
        )
    clear = [member.node for member, report in reports.items() if not report.write_count]
    if case:
        await add_tags(call, case, [_tag(case, id) for id in (call.node.own.inception, *clear)])
    return bool(names)


async def outbox_gaps(call: Call, case: Case, awaited: Container[str], wait_s: int) -> list[Gap]:
    """`awaited` are the nodes that keep the certificate incomplete anyway, by hex inception."""
    node = call.node

    def is_confirmed(id: bytes) -> bool:
        return _tag(case, id) in case.tags

    async def check(member: Member, ask: Ask) -> OutboxReport:
        """A confirmed node can still have a match, if a repeated request had a wider prefix."""
        before_ms = 0 if is_confirmed(member.node) else case.opened_at_ms
        return await ask(OutboxQuery(bytes.fromhex(case.id), before_ms))

    asked = [
        member
        for member in _other_nodes(call)
        if member.node.hex() not in awaited
        if _is_live(call, member) or not is_confirmed(member.node)
    ]
    reports = await _ask_all(call, asked, check, wait_s + PASS_WAIT_S)
    own = node.roster.find(node.own.inception)
    if own and not is_confirmed(node.own.inception):  # another standby ran the search
        ask_here = partial(node.outbox_search.report, region=node.own.region)
        reports[own.member] = await check(own.member, ask_here)
    clear = [member for member, report in reports.items() if report == _CLEAR]
    await add_tags(call, case, [_tag(case, member.node) for member in clear])
    silent = [member for member in asked if member not in reports and not is_confirmed(member.node)]
    unclear = [member for member in reports if member not in clear]
    if silent or unclear:
        names = listed_names(member.name for member in (*unclear, *silent))
        call.warnings.append(f"the certificate does not cover the outbox of {names}")
    causes = ((Cause.OUTBOX_UNANSWERED, silent), (Cause.QUEUED_ELSEWHERE, unclear))
    return [Gap("", cause) for cause, members in causes if members]


def _tag(case: Case, node: bytes) -> str:
    return digest("hive/outbox-clear", bytes.fromhex(case.id) + node)[:TAG_BYTES].hex()


def _other_nodes(call: Call) -> list[Member]:
    holders, own = Holders(call), call.node.own
    return [
        entry.member
        for entry in call.node.roster.reachable_entries()
        if entry.member.org == own.org and entry.member.node != own.inception
        if not (entry.is_removed or holders.retirement(entry))
    ]


def _is_live(call: Call, member: Member) -> bool:
    peer = peer_id(member.node, member.org)
    return call.node.network.is_connected(peer) or state_of(call.node, peer) == "alive"


async def _ask_all(
    call: Call,
    members: Sequence[Member],
    exchange: Callable[[Member, Ask], Awaitable[OutboxReport]],
    wait_s: float,
) -> dict[Member, OutboxReport]:
    """The reports of the nodes that answer in time. A stopped node asks nobody."""
    node = call.node
    limiter = trio.CapacityLimiter(ASKED_AT_ONCE)
    reports: dict[Member, OutboxReport] = {}

    async def ask(session: Session, query: OutboxQuery) -> OutboxReport:
        untrusted = await node.standbys.channel.ask(session, query, wait_s)
        return OutboxReport.from_body_untrusted(untrusted)

    async def visit(member: Member) -> None:
        async with limiter:
            try:
                with trio.move_on_after(wait_s):
                    session = await node.holdings.connect(member.node)
                    reports[member] = await exchange(member, partial(ask, session))
            except HiveError as error:
                node.log.write("debug", "outbox_unanswered", peer=member.name, reason=str(error))

    with turns.waiting():
        async with trio.open_nursery() as nursery:
            for member in members if node.address else ():
                nursery.start_soon(visit, member)
    return {member: reports[member] for member in members if member in reports}
