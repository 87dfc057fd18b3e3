"""Tells the issuer of the agents that another node has issued, so that it can list and revoke them.

A record otherwise travels only with its agent's writes. One report suffices, because the first node
and its full standbys share what they learn. No key or token is reported.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final

import trio

from hive.batches import batched
from hive.errors import HiveError, NotPermitted
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.facades.all import Facades
from hive.node.identity.agent_directory import AgentDirectory
from hive.node.issuer.service import IssuerService
from hive.node.issuer.standby import STANDBY_META
from hive.node.reporting.logs import Log
from hive.node.standbys.agents.identities import SharedRecords
from hive.node.standbys.channel import Admit, Session
from hive.node.standbys.issuer_proof import proof_subject, proves_issuer_key
from hive.node.standbys.messages import AgentReport, IssuerProof
from hive.node.standbys.replica import PAGE_BYTES, RecordBundle, admit_all
from hive.node.standbys.rounds import Rounds
from hive.node.standbys.service import Standbys
from hive.node.trust import signing
from hive.trust.identity.standbys import is_under_current_issuer_key
from hive.wire.ids import PeerId, RecordId

AGENTS_PER_REPORT: Final = 250
REPEAT_S: Final = 6 * 3_600
"""An issuer that was restored from a backup has lost some reports."""
RETRIES: Final = delays_s(2, 600)
RELINK_GAP_S: Final = 10
WAIT_S: Final = 2


class AgentReports:
    """Both sides. `routes` lists the ways to the organisation's other nodes."""

    def __init__(
        self,
        facades: Facades,
        standbys: Standbys,
        directory: AgentDirectory,
        issuer: IssuerService,
        routes: Callable[[], Sequence[str]],
        admit: Admit,
        log: Log,
    ) -> None:
        self._facades = facades
        self._standbys = standbys
        self._channel = standbys.channel
        self._directory = directory
        self._issuer = issuer
        self._routes = routes
        self._admit = admit
        self._log = log
        self._rounds = Rounds()
        self._session: Session | None = None
        self._session_record = facades.own.record
        self._unreported: list[bytes] = []
        self._repeat_at_s = -math.inf
        self._attempted_at_s = -math.inf
        self._is_reporting = False
        """False on a node that is offline, takes reports itself or has just reached no issuer."""
        self._channel.handlers[IssuerProof.LABEL] = self._answer_proof
        self._channel.handlers[AgentReport.LABEL] = self._answer_report

    # On the issuer's node.

    def _takes_reports(self) -> bool:
        """A standby that has only the issuer key would not pass them on."""
        is_first = not self._issuer.reader.meta(STANDBY_META)
        return self._standbys.is_member or (is_first and self._issuer.is_open)

    async def _answer_proof(self, session: Session, untrusted: bytes) -> IssuerProof:
        if not self._takes_reports() or (issuer := self._issuer.issuer()) is None:
            return IssuerProof()
        subject = proof_subject(session)
        return IssuerProof(await signing.run(issuer[1].sign, IssuerProof.LABEL, subject))

    async def _answer_report(self, session: Session, untrusted: bytes) -> AgentReport:
        if not self._takes_reports():
            raise NotPermitted("this node takes no reports")
        report = AgentReport.from_body_untrusted(untrusted)
        if report.records:
            await admit_all(self._admit, report.records)
            self._standbys.changed(SharedRecords.name, filter(self._directory.has, report.series))
        suffices = self._directory.has if report.records else self._has_standing_record
        return AgentReport(tuple(series for series in report.series if not suffices(series)))

    def _has_standing_record(self, series: bytes) -> bool:
        """A renewal matters here only if it moved the agent away from a key that was replaced."""
        trust = self._facades.trust
        signed = self._directory.newest(series)
        parent = trust.chain_of(RecordId(signed.record.parent_record)) if signed else None
        if parent is None or trust.is_locally_revoked(parent):
            return False
        newest = trust.node_chain(parent.identity) or parent
        return newest.key == parent.key and is_under_current_issuer_key(trust, parent)

    # On any other node.

    def changed(self, agents: Iterable[bytes]) -> None:
        if self._is_reporting:
            self._unreported += agents
            self._rounds.request()

    async def flush(self) -> None:
        """Waits briefly until the issuer knows the changes so far."""
        if self._is_reporting:
            await self._rounds.wait(self._rounds.request(), trio.current_time() + WAIT_S)

    def links_opened(self, peers: Collection[PeerId]) -> None:
        """Reports again if the issuer may have returned. A restored one keeps only its name."""
        network = self._facades.network
        for contact in filter(None, map(network.contact, peers)):
            may_be_issuer = self._session is None or contact.chain.name == self._session.peer.name
            if may_be_issuer and network.is_of_own_org(contact):
                self._repeat_at_s = -math.inf
                self._rounds.schedule(self._attempted_at_s + RELINK_GAP_S)

    async def run(self) -> None:
        failures = Failures()
        self._rounds.request()
        while True:
            number = await self._rounds.next()
            self._attempted_at_s = trio.current_time()
            if is_done := self._takes_reports():
                self._is_reporting = False
            else:
                is_done = await self._attempt()
                self._is_reporting = is_done
            self._rounds.finish(number, is_success=is_done)
            if is_done:
                failures.reset()
            else:
                self._repeat_at_s = -math.inf
            pause_s = REPEAT_S if is_done else failures.next_pause_s(RETRIES)
            self._rounds.schedule(trio.current_time() + pause_s)

    async def _attempt(self) -> bool:
        self._is_reporting = True
        agents = self._unreported
        self._unreported = []
        try:
            if trio.current_time() >= self._repeat_at_s:
                self._repeat_at_s = trio.current_time() + REPEAT_S
                agents = self._directory.local_agents()
        except HiveError as error:
            self._log.write("error", "agents_not_reported", reason=str(error))
            return False
        if not agents or (self._session and await self._report_by(self._session.route, agents)):
            return True
        for route in self._routes():
            if await self._report_by(route, agents):
                return True
        return False

    async def _report_by(self, route: str, agents: Sequence[bytes]) -> bool:
        try:
            if self._session is None or self._session_record != self._facades.own.record:
                # The handshake shows a rotated key, so that the issuer asks for the new records.
                self._session_record = self._facades.own.record
                self._session = await self._connect(route)
            for batch in batched(agents, AGENTS_PER_REPORT):
                await self._report(self._session, batch)
        except HiveError as error:
            self._session = None
            self._log.write("debug", "agents_not_reported", reason=str(error))
        return self._session is not None

    async def _connect(self, route: str) -> Session:
        """Any node could accept reports and discard them, so it must prove that it is an issuer."""
        session = await self._channel.open(route)
        if not await proves_issuer_key(self._channel, self._facades.trust, session):
            raise NotPermitted(f"{session.peer.name} takes no reports")
        self._standbys.digests.follow_issuer(session.peer.identity)
        return session

    async def _report(self, session: Session, agents: Sequence[bytes]) -> None:
        offered = tuple(series for agent in agents for series in self._directory.series_of(agent))
        missing = await self._ask(session, AgentReport(offered))
        refused = []
        while missing:
            records = RecordBundle(self._facades.trust, session.known_records)
            sent = []
            while missing and records.size < PAGE_BYTES:
                sent.append(missing.pop())
                if signed := self._directory.newest(sent[-1]):
                    records.add([signed.id])
            refused += await self._ask(session, AgentReport(tuple(sent), tuple(records.envelopes)))
        if refused:
            raise NotPermitted(f"{session.peer.name} refused {len(refused)} agent records")

    async def _ask(self, session: Session, report: AgentReport) -> list[bytes]:
        reply = await self._channel.ask(session, report)
        return list(AgentReport.from_body_untrusted(reply).series)
