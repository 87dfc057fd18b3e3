"""Sends and answers requests for an organisation's workload rules, or for a workload's agent."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Final

from hive.errors import (
    CustodyUnavailable,
    HiveError,
    MalformedFrame,
    NotPermitted,
    ResourceError,
    TransportError,
)
from hive.node import clocks
from hive.node.facades.records import Records
from hive.node.issuer.service import DEVICE_UNAVAILABLE, IssuerService
from hive.node.relay.dialling import Exchange
from hive.node.trust.signers import Signers
from hive.node.workloads.messages import AgentCapReached, RuleSet, WorkloadReply, WorkloadRequest
from hive.node.workloads.rule_store import RuleStore
from hive.node.workloads.rules import Rule
from hive.protocol.core import OwnNode
from hive.trust.crypto.boxes import KEY_BYTES, NONCE_BYTES, DatagramKey, open_box, seal
from hive.trust.crypto.keys import SEED_BYTES, SIGNATURE_BYTES, verify
from hive.trust.records import NodeRecord
from hive.wire.ids import Digest, RecordId

DEADLINE_S: Final = 3
"""The timeout for each node that is asked."""
_UNSIGNED: Final = bytes(SIGNATURE_BYTES)


class WorkloadExchange:
    """Exchanges rules with any node of the organisation. Only an issuer node creates agents."""

    def __init__(
        self,
        rules: RuleStore,
        own: OwnNode,
        signers: Signers,
        issuer: IssuerService,
        records: Records,
        addresses: Callable[[], Sequence[str]],
        issue: Callable[[Rule, str], Awaitable[RecordId]],
        send: Exchange,
    ) -> None:
        """`issue` gives the record of a subject's agent, and creates the agent if necessary."""
        self._rules, self._own, self._signers, self._issuer = rules, own, signers, issuer
        self._records, self._addresses, self._issue = records, addresses, issue
        self._send = send
        self._issuer_address = ""

    async def sync(self) -> None:
        """Asks the organisation's nodes for newer rules, until one with the issuer's key answers.

        Raises `TransportError` if no such node answers.
        """
        failures = []
        for address in sorted(self._addresses(), key=lambda each: each != self._issuer_address):
            try:
                if (await self._ask(address)).is_issuer:
                    self._issuer_address = address
                    return
            except (TransportError, MalformedFrame, NotPermitted) as error:
                failures.append(f"{error} ({error.hint})" if error.hint else str(error))
        self._issuer_address = ""
        told = "; ".join(failures[:3]) or "none is known"
        raise TransportError(f"no node with the issuer's key answered: {told}", hint="start it")

    async def ask_issuer(self, rule: Rule, subject: str) -> WorkloadReply:
        """Asks for a subject's agent; raises `TransportError`. A relay can read the subject."""
        for is_known in (True, False) if self._issuer_address else (False,):
            if not is_known:
                await self.sync()
            try:
                if (reply := await self._ask(self._issuer_address, rule.id, subject)).is_issuer:
                    return reply
            except (TransportError, MalformedFrame, NotPermitted) as error:
                if not is_known:
                    raise TransportError(str(error), hint=error.hint) from None
        raise TransportError("the issuer's node no longer issues", hint="run `hive doctor` there")

    async def _ask(self, address: str, rule: str = "", subject: str = "") -> WorkloadReply:
        secret = DatagramKey(clocks.entropy(KEY_BYTES))
        fields = self._own.record, secret.public, self._rules.version, rule, subject
        request = WorkloadRequest(*fields, _UNSIGNED)
        request = replace(request, signature=self._sign(request.LABEL, request.subject()))
        untrusted = await self._send(address, request.to_body(), DEADLINE_S)
        reply = WorkloadReply.from_body_untrusted(untrusted)
        if not self._is_from_own_org(reply, reply.subject(request)):
            raise NotPermitted(f"{address}: not a valid node of this organisation")
        if reply.sealed:
            await self._rules.adopt(*_opened(reply.sealed, secret))
        return reply

    def _sign(self, label: str, subject: Digest) -> bytes:
        key = self._signers.find(self._own.key.digest)
        assert key is not None
        return key.signer.sign(label, subject)

    def _is_from_own_org(self, message: WorkloadRequest | WorkloadReply, subject: Digest) -> bool:
        chain = self._records.live_chain(RecordId(message.node_record))
        return (
            chain is not None
            and (chain.kind, chain.org) == (NodeRecord.LABEL, self._own.org)
            and verify(chain.key, message.LABEL, subject, message.signature)
        )

    async def answer(self, untrusted: bytes) -> bytes:
        """The reply; empty unless a valid node of this organisation asks. Raises
        `MalformedFrame`."""
        request = WorkloadRequest.from_body_untrusted(untrusted)
        if not self._is_from_own_org(request, request.subject()):
            return b""
        is_issuer = self._issuer.is_open
        reply = WorkloadReply(is_issuer, b"", (), "", "", False, self._own.record, _UNSIGNED)
        try:
            self._issuer.require_confirmed(RecordId(request.node_record))
            if (rules := self._rules.signed) and self._rules.version > request.version:
                sealed = _sealed(rules, self._rules.seed, request.exchange_key)
                reply = replace(reply, sealed=sealed)
            if request.rule and is_issuer:
                record = await self._record_for(request)
                reply = replace(reply, records=self._issuer.path_to(record))
        except HiveError as error:
            refusal, hint = str(error)[:250], error.hint[:250]
            if isinstance(error, CustodyUnavailable):  # its text names local files and hosts
                refusal, hint = DEVICE_UNAVAILABLE, "retry"
            elif isinstance(error, AgentCapReached):
                refusal = f"{error.REPLY_CODE}: {refusal}"
            may_retry = isinstance(error, ResourceError)
            reply = replace(reply, refusal=refusal, hint=hint, may_retry=may_retry)
        return replace(reply, signature=self._sign(reply.LABEL, reply.subject(request))).to_body()

    async def _record_for(self, request: WorkloadRequest) -> RecordId:
        rule = self._rules.active.get(request.rule)
        if not (rule and request.workload.isprintable() and rule.agent_name(request.workload)):
            raise NotPermitted("the workload rule has changed", hint="try again")
        return await self._issue(rule, request.workload)


def _sealed(rules: RuleSet, seed: bytes, their_key: bytes) -> bytes:
    own, nonce = DatagramKey(clocks.entropy(KEY_BYTES)), clocks.entropy(NONCE_BYTES)
    if (shared := own.shared_with(their_key)) is None:
        raise MalformedFrame("the request has an invalid exchange key")
    return own.public + nonce + seal(shared, nonce, seed + rules.to_body())


def _opened(untrusted: bytes, secret: DatagramKey) -> tuple[RuleSet, bytes]:
    shared, rest = secret.shared_with(untrusted[:KEY_BYTES]), untrusted[KEY_BYTES:]
    is_whole = len(rest) > NONCE_BYTES
    plain = (
        open_box(shared, rest[:NONCE_BYTES], rest[NONCE_BYTES:]) if shared and is_whole else None
    )
    if plain is None:
        raise MalformedFrame("the workload rules cannot be decrypted")
    return RuleSet.from_body_untrusted(plain[SEED_BYTES:]), plain[:SEED_BYTES]
