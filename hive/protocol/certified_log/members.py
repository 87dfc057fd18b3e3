"""The log's part of the roster: the admitted nodes and the revocations, in log order.

Node records are not gossiped, so no node knows them all. Each node reports those that the roster
lacks, and an issuer knows every node that it enrolled.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Final

from hive.protocol.certified_log.application import (
    Application,
    Applied,
    Outcome,
    Proposer,
    Validation,
)
from hive.protocol.certified_log.entries import Command
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX, Ledger
from hive.protocol.core import Core
from hive.protocol.roster.members import EXPIRED_KEPT_MS, ListedNodes, Member
from hive.protocol.settings.governance import GovernanceConfig
from hive.trust.records import IssuerRecord, NodeRecord, RevocationRecord
from hive.wire.clock import Now
from hive.wire.codec import Array, Octets
from hive.wire.ids import DIGEST_BYTES, Inception, RecordId
from hive.wire.schema import Many, Record, record

REPORT_COUNT_MAX: Final = 64


@record("governance-members", 1, bytes_max=STATE_BYTES_MAX)
class Roster(Record):
    """Nodes and revocation ids: the additions of a command, or all of them in a snapshot."""

    nodes: Annotated[tuple[Member, ...], Many(2**20)] = ()
    revocations: Annotated[
        tuple[RecordId, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), 2**22)
    ] = ()


class Members(Application):
    """Maintains the roster, and proposes the nodes and revocations that are missing from it."""

    name = "members"
    kinds = idempotent_kinds = ("members",)

    def __init__(
        self,
        core: Core,
        config: GovernanceConfig,
        ledger: Ledger,
        requests: Proposer,
        listed: ListedNodes,
    ) -> None:
        self._core, self._config, self._ledger, self._requests = core, config, ledger, requests
        self.listed = listed
        self.nodes = listed.nodes
        self.revocations = listed.revocations
        self._is_reporting = False
        self._noticed: dict[Inception, None] = {}

    def validate(self, command: Command, check: Validation) -> str:
        roster = Roster.from_body_untrusted(command.payload)
        if not 0 < len(roster.nodes) + len(roster.revocations) <= 2 * REPORT_COUNT_MAX:
            return "the report is empty or too long"
        records = [check.record(each) for each in roster.revocations]
        chains = [check.chain(each.record) for each in roster.nodes]
        if not all(each and isinstance(each.record, RevocationRecord) for each in records):
            return "a listed record is not a revocation"
        described = tuple(Member.of(each) for each in chains if each and each.kind == "node")
        listed = tuple(
            replace(each, may_issue=True) if each.node == command.node else each
            for each in roster.nodes
        )
        if described != listed:
            return "a listed node does not match a valid record"
        # Every node that has met a newcomer reports it if the voters are slow.
        has_news = any(self._is_news(each, command.node) for each in roster.nodes)
        has_news |= any(each not in self.revocations for each in roster.revocations)
        return "" if has_news or not check.is_leader else "the roster already has all of this"

    def _is_news(self, member: Member, reporter: bytes) -> bool:
        listed = self.nodes.get(member.node)
        is_correction = listed and (listed.node, listed.record) == (reporter, member.record)
        return member != listed if is_correction else member.replaces(listed)

    def apply(self, command: Command, at: Applied) -> str:
        self._add(Roster.from_body_untrusted(command.payload), command.node, at.at_ms)
        oldest_ms = at.at_ms - EXPIRED_KEPT_MS
        for each in list(self.nodes.values()):
            if each.not_after_ms < oldest_ms and each.fenced_after_ms < at.at_ms:
                del self.nodes[each.node]
        return ""

    def _add(self, roster: Roster, reporter: bytes = b"", at_ms: int = 0) -> None:
        for member in roster.nodes:
            if self._is_news(member, reporter):
                self.nodes[member.node] = member
        for revocation in roster.revocations:
            self.revocations.setdefault(revocation, at_ms)

    def snapshot(self) -> bytes:
        return Roster(tuple(self.nodes.values()), tuple(self.revocations)).to_body()

    def restore(self, state: bytes) -> None:
        self.nodes.clear()
        self.revocations.clear()
        self._add(Roster.from_body_untrusted(state) if state else Roster())

    def is_complete(self, now: Now) -> bool:
        """Whether every live node that this node knows is on the roster with its newest record."""
        return not self.listed.still_expected(now) and not self._unlisted(now)

    def _own_report(self, unlisted: list[Member], now: Now) -> list[Member]:
        """This node's entry, if the roster lacks it or is wrong about its issuer key."""
        core = self._core
        listed = self.nodes.get(core.own.inception)
        own = next((each for each in unlisted if each.node == core.own.inception), listed)
        if own is None or core.member_chain(RecordId(own.record), now) is None:
            return []
        may_issue = any(
            isinstance(each.record, IssuerRecord) and core.custody.holds(each.record.key.digest)
            for each in core.trust.records_of(IssuerRecord)
        )
        own = replace(own, may_issue=may_issue)
        return [] if own == listed else [own]

    def _unlisted(self, now: Now) -> list[Member]:
        found: dict[Inception, Member] = {}
        for signed in self._core.trust.records_of(NodeRecord):
            if chain := self._core.member_chain(signed.id, now):
                member = Member.of(chain)
                if member.replaces(found.get(member.node) or self.nodes.get(member.node)):
                    found[member.node] = member
        return list(found.values())

    def poll(self, now: Now) -> None:
        if now.monotonic_us < (self.deadline or 0):
            return
        if self._is_reporting or not self._ledger.position.is_synced:
            self.deadline = now.monotonic_us + self._config.retry_us
            return
        self.deadline = now.monotonic_us + self._config.anchor_us
        # Other nodes get one interval to report themselves.
        unlisted, own = self._unlisted(now), self._core.own.inception
        nodes = self._own_report(unlisted, now)
        nodes += [each for each in unlisted if each.node != own and each.node in self._noticed]
        self._noticed = dict.fromkeys(each.node for each in unlisted)
        is_voter = self._core.own.peer in self._ledger.voters.configuration.electorate
        known = self._core.trust.revocation_ids() if is_voter else ()
        revocations = [each for each in known if each not in self.revocations]
        if nodes or revocations:
            self._is_reporting = True
            roster = Roster(tuple(nodes[:REPORT_COUNT_MAX]), tuple(revocations[:REPORT_COUNT_MAX]))
            self._requests.propose(self.name, roster.to_body(), now, self._reported)

    def _reported(self, outcome: Outcome) -> None:
        self._is_reporting = False
