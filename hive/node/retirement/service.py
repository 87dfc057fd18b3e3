"""Carries out the steps of a retirement on this node, and asks other nodes for theirs.

A step may take long, so it runs as a job that the requester polls. Every step can be repeated, and
a node that has restarted simply starts it again. A request needs a signature by the issuer key,
whose holder could revoke the node anyway.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import trio

from hive.errors import (
    HiveError,
    MalformedFrame,
    NotPermitted,
    StateError,
    StoreError,
    TransportError,
)
from hive.node.concurrency.waiting import until
from hive.node.home import ISSUER
from hive.node.retirement.agent_transfer import AgentTransfer, answer_rows, has_state_to_move
from hive.node.retirement.contents import HISTORY_KINDS, ask_contents, own_contents
from hive.node.retirement.draining import Drain, answer_lengths
from hive.node.retirement.gate import WriteGate
from hive.node.retirement.holdings import REPLY_S, SurveyingHost
from hive.node.retirement.invite_chains import InviteChainExchange
from hive.node.retirement.key_transfer import receive_keys
from hive.node.retirement.keys import newest_record
from hive.node.retirement.messages import (
    Action,
    Contents,
    KeyTransfer,
    LogLengths,
    Progress,
    Step,
    WantRows,
)
from hive.node.retirement.moved_agents import MovedAgents
from hive.node.standbys.channel import Session
from hive.node.standbys.kinds.workloads import WorkloadRules
from hive.node.standbys.messages import Rows
from hive.node.trust import signing
from hive.protocol.commands import Done
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.recovery.revocation_check import ConfirmRevocations
from hive.trust.crypto.keys import verify
from hive.trust.identity.clones import sources_of
from hive.trust.identity.standbys import has_standby_mark
from hive.trust.links import keys_of
from hive.trust.records import NodeRecord
from hive.trust.revocation import RETIRED
from hive.wire.ids import Inception, digest

JOB_COUNT_MAX: Final = 64
POLL_S: Final = 2
NEWS_S: Final = 15
NEWS_POLL_S: Final = 0.2
AGE_MS_MAX: Final = 300_000
"""A relay could otherwise repeat a request much later."""
ERROR_CHARACTERS_MAX: Final = 2_000


class _Job:
    def __init__(self) -> None:
        self.progress = Progress(is_done=False)
        self.finished = trio.Event()


class RetirementService:
    """Available as `node.retirement`."""

    def __init__(self, node: SurveyingHost, gate: WriteGate) -> None:
        self._node = node
        self.gate = gate
        self.invite_chains = InviteChainExchange(node)
        self.moved_agents = MovedAgents(node)
        self._jobs: BoundedMap[tuple[bytes, str], _Job] = BoundedMap(JOB_COUNT_MAX)
        self._drain: Step | None = None
        """The latest request to drain this node."""
        handlers = node.standbys.channel.handlers
        handlers[Step.LABEL] = self._answer_step
        handlers[LogLengths.LABEL] = self._answer_lengths
        handlers[Contents.LABEL] = self._answer_contents
        handlers[WantRows.LABEL] = self._answer_rows
        handlers[KeyTransfer.LABEL] = self._answer_keys

    async def run(self, at: bytes, action: Action, step: Step) -> Progress:
        """Has a node, perhaps this one, finish a step. Raises a `HiveError` that names it."""
        entry = self._node.roster.find(Inception(at))
        name = entry.member.name if entry else at.hex()
        try:
            progress = await self._run(at, replace(step, action=str(action)))
        except (TransportError, MalformedFrame) as error:
            raise TransportError(f"{name} stopped answering: {error}") from None
        if progress.error:
            raise StateError(f"{name}: {progress.error}")
        return progress

    async def _run(self, at: bytes, step: Step) -> Progress:
        node = self._node
        progress = Progress(is_done=False)
        if at == node.own.inception:
            while not progress.is_done:
                progress = await self._poll(step, node.own.region)
            return progress
        session = await node.holdings.connect(at)
        _, key = node.identity.issuer_service.require_issuer()
        signature = await signing.in_thread(key.sign, Step.LABEL, digest(Step.LABEL, session.key))
        while not progress.is_done:
            request = replace(step, at_ms=signing.record_time_ms(), signature=signature)
            reply = await node.standbys.channel.ask(session, request, REPLY_S)
            progress = Progress.from_body_untrusted(reply)
        return progress

    async def contents_of(self, subject: bytes) -> Contents:
        node = self._node
        if subject == node.own.inception:
            return own_contents(node)
        return await ask_contents(node, await node.holdings.connect(subject))

    async def take_over_rotations(self) -> None:
        """Call it before revoking a node, which may have begun to rotate a shared agent's key."""
        node = self._node
        if node.standbys.is_member:
            await node.renewer.take_over_rotations(node.agent_directory)

    # Requests from other nodes.

    async def _answer_step(self, session: Session, untrusted: bytes) -> Progress:
        step = Step.from_body_untrusted(untrusted)
        issuer = newest_record(self._node, ISSUER)
        subject = digest(Step.LABEL, session.key)
        if not (issuer and verify(keys_of(issuer)[0], Step.LABEL, subject, step.signature)):
            return Progress(error="the request is not signed with the current issuer key")
        if abs(signing.record_time_ms() - step.at_ms) > AGE_MS_MAX:
            return Progress(error="the request is too old; compare the nodes' clocks")
        try:
            return await self._poll(step, session.peer.region)
        except HiveError as error:
            return _failure(error)

    async def _answer_lengths(self, session: Session, untrusted: bytes) -> LogLengths:
        return answer_lengths(self._node, untrusted)

    async def _answer_contents(self, session: Session, untrusted: bytes) -> Contents:
        return own_contents(self._node)

    async def _answer_rows(self, session: Session, untrusted: bytes) -> Rows:
        successor = self._drain.successor if self._drain and self.gate.is_closed else b""
        if session.peer.identity != successor or self._node.standbys.is_member:
            raise NotPermitted("the requester is not this node's successor")
        return await answer_rows(self._node, session, WantRows.from_body_untrusted(untrusted))

    async def _answer_keys(self, session: Session, untrusted: bytes) -> Progress:
        try:
            await receive_keys(self._node, session, untrusted)
        except (HiveError, OSError) as error:
            return _failure(error)
        return Progress()

    # Jobs.

    async def _poll(self, step: Step, region: str) -> Progress:
        key = step.attempt, step.action
        if step.action == Action.DRAIN:
            if not self.gate.is_closed:  # it may have taken writes since
                self._jobs.pop(key)
            self._drain = step
            await self.gate.renew()
        if (job := self._jobs.get(key)) is None:
            job = _Job()
            self._jobs.put(key, job)
            self._node.nursery.start_soon(self._work, job, step, region)
        with trio.move_on_after(POLL_S):
            await job.finished.wait()
        return job.progress

    async def _work(self, job: _Job, step: Step, region: str) -> None:
        try:
            job.progress = await self._perform(step, region)
        except (HiveError, OSError) as error:
            job.progress = _failure(error)
        self._node.log.write("info", "retirement_step", step=step.action, reason=job.progress.error)
        job.finished.set()

    async def _perform(self, step: Step, region: str) -> Progress:
        node = self._node
        match step.action:
            case Action.CHECK:
                drain = Drain(node, await node.holdings.survey(among=step.running), region)
                has_agents = await has_state_to_move(node)
                return Progress(
                    notes=tuple(await drain.obstacles(step.successor)), has_agents=has_agents
                )
            case Action.DRAIN:
                await self.gate.close()
                drain = Drain(node, await node.holdings.survey(among=step.running), region)
                await drain.await_copies(step.successor)
                await drain.await_backup_orderers()
                return Progress(notes=tuple(await drain.obstacles(step.successor)))
            case Action.RELEASE:
                if self._drain is None or self._drain.attempt == step.attempt:
                    await self.gate.open()
            case Action.TAKE_STATE:
                return Progress(notes=tuple(await self._take_state(step.subject)))
            case Action.REVOKE:
                await self._revoke(step)
            case _:
                raise MalformedFrame("the step is unknown", hint="upgrade that node")
        return Progress()

    def _require_staying(self) -> None:
        """Two nodes that retire at once must not count on each other."""
        if self.gate.is_closed:
            raise StateError("it is being retired too")

    async def _take_state(self, subject: bytes) -> list[str]:
        node = self._node
        self._require_staying()
        if not await until(lambda: not node.access.policies.is_incomplete(), NEWS_POLL_S, NEWS_S):
            raise StateError("it is still fetching policies")  # it would drop the rows of regions
        session = await node.holdings.connect(subject)
        contents = await ask_contents(node, session)
        is_informed = await self._await_revocations(contents)
        is_original = is_informed and self._was_copied_from(subject)
        if has_standby_mark(session.peer.capabilities):
            if is_original:  # first, because standbys in doubt exchange nothing
                await self._confirm_revocations()
            await node.standbys.pull_from([session.route])
            await self.invite_chains.learn()
            return []
        kinds = [kind for kind in HISTORY_KINDS if kind in contents.histories]
        kinds += [WorkloadRules.name] if is_original else []
        warnings = await AgentTransfer(node, session, self.moved_agents).run(kinds)
        if is_original:
            await self._confirm_revocations()
        return warnings

    async def _await_revocations(self, contents: Contents) -> bool:
        """Whether gossip has brought every revocation that the retiring node should know."""
        trust = self._node.trust
        wanted = set(contents.revocations)
        has_all = await until(lambda: wanted.issubset(trust.revocation_ids()), NEWS_POLL_S, NEWS_S)
        return has_all and contents.lists_all_revocations

    def _was_copied_from(self, subject: bytes) -> bool:
        own = self._node.trust.signed(self._node.own.record)
        sources = sources_of(own.record) if own and isinstance(own.record, NodeRecord) else []
        return bool(sources) and sources[-1].inception == subject

    async def _confirm_revocations(self) -> None:
        """A copy that has all revocations of its drained original has lost none in its restore."""
        node = self._node
        if not node.access.confirmation.restored_ms:
            return
        if not isinstance(await node.driver.ask(ConfirmRevocations()), Done):
            raise StoreError("the confirmation could not be stored", hint="run `hive doctor`")

    async def _revoke(self, step: Step) -> None:
        node = self._node
        self._require_staying()
        chain = node.trust.node_chain(Inception(step.subject))
        signed = node.trust.recalled(chain.leaf) if chain and chain.org == node.own.org else None
        if signed is None or not isinstance(signed.record, NodeRecord):
            raise StateError("it does not know the retiring node")
        await self.take_over_rotations()
        watch = node.identity.clone_watch
        async with watch.lock:
            revocation = await watch.revoke_member(signed.record, RETIRED, step.kept)
        for warning in await node.secure_seal(revocation):
            node.log.write("warning", "seal_not_copied", reason=warning)


def _failure(error: Exception) -> Progress:
    hint = f" ({error.hint})" if isinstance(error, HiveError) and error.hint else ""
    return Progress(error=f"{error}{hint}"[:ERROR_CHARACTERS_MAX])
