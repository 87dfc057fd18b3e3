"""Turns one call into the requests that prepare, sign and commit it. It sends nothing itself.

Its methods are generators: they yield a request and are sent the node's response, so that the sync
and async clients share them.
"""

from __future__ import annotations

import base64
import json
import logging
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final, NamedTuple, TypeAlias

from hive.client.requests import to_json
from hive.client.signing.checks import CHECKS, RequestCheck, mismatch
from hive.client.signing.key_file import AgentKey
from hive.errors import ConfigError, HiveError, MalformedFrame, NotPermitted, Refused, StateError
from hive.memory.deltas.authoring import Unsigned, recompose
from hive.memory.deltas.delta import Delta, parse_delta_untrusted
from hive.node import clocks
from hive.node.identity.records import is_due
from hive.node.issuer.messages import RENEW_AGENT, renewal_subject
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.issuing import identity_of
from hive.trust.records import AgentRecord
from hive.wire.ids import ZERO_DIGEST, Inception, RecordId

RENEWAL_RETRY_MS: Final = 60_000

Json: TypeAlias = dict[str, Any]
Steps: TypeAlias = Generator[tuple[str, Mapping[str, Any]], Json, Json]


class _Batch(NamedTuple):
    unsigned: Unsigned
    deltas: list[Delta]
    plain: Json


class Signer:
    """The caller runs one `steps` at a time."""

    def __init__(self, key: AgentKey) -> None:
        self.key = key
        self._record: AgentRecord | None = None
        self._record_id = RecordId(b"")
        self._default_namespace = ""
        self._retry_at_ms = 0

    def is_needed(self, verb: str) -> bool:
        """False if the call can go straight to the node."""
        return verb in CHECKS or self._is_renewal_due()

    def steps(self, verb: str, arguments: Mapping[str, Any]) -> Steps:
        if self._is_renewal_due():
            yield from self._renew()
        if verb not in CHECKS:
            return (yield verb, arguments)
        plain = json.loads(to_json(verb, arguments))  # as the node sees them
        request = "signing_prepare", {"operation": verb, "arguments": plain}
        result, batches, cited = _parsed((yield request))
        if (yield from self._commit_unconfirmed(batches))["ids"]:
            result, batches, cited = _parsed((yield request))
        if not batches:
            return result
        assert self._record is not None
        check = RequestCheck(plain, cited, self._record.name, self._default_namespace)
        check.require(verb, [delta for batch in batches for delta in batch.deltas])
        logs = self._continued_logs(batches)
        signed = {chain: [self._sign(each) for each in some] for chain, some in logs.items()}
        self.key.advance([(logs[chain][-1].unsigned.head, signed[chain]) for chain in logs])
        waiting = {name: plain[name] for name in ("durability", "timeout_s") if name in plain}
        commit = {"batches": [each for some in signed.values() for each in some], **waiting}
        stored = yield "signing_commit", commit
        self.key.confirm(list(logs))
        return result | {name: stored[name] for name in stored.keys() & {"durability"}}

    def _sign(self, batch: _Batch) -> Json:
        signature = self.key.signer.sign(batch.unsigned.label, batch.unsigned.subject)
        return batch.plain | {"signature": base64.b64encode(signature).decode()}

    # Positions.

    def _continued_logs(self, batches: Sequence[_Batch]) -> dict[bytes, list[_Batch]]:
        """The batches by log; raises unless each starts right after the last signed position."""
        record = self._record
        assert record is not None
        logs: dict[bytes, list[_Batch]] = {}
        for batch in batches:
            first = batch.deltas[0].header
            if (first.author, first.federation) != (record.inception, record.federation):
                raise mismatch("another author or federation")
            earlier = logs.setdefault(first.chain, [])
            end: tuple[int, bytes] = first.sequence - 1, first.previous
            if earlier:
                end = earlier[-1].unsigned.head.sequence, earlier[-1].unsigned.head.delta
            elif position := self.key.position(first.chain, first.namespace):
                end = position.sequence, position.id
            if (first.sequence - 1, first.previous) != end:
                raise StateError(
                    f"the node prepared position {first.sequence} in {first.namespace}, which does "
                    f"not follow the last one that this key signed ({end[0]}); nothing was signed",
                    hint="the node is faulty, or it or the key file was restored from a copy; "
                    + _reset_hint(first.namespace),
                )
            earlier.append(batch)
        return logs

    def _commit_unconfirmed(self, batches: Sequence[_Batch]) -> Steps:
        """Sends again what was signed for these logs, if the node does not have it yet."""
        ids: list[str] = []
        starts = {each.deltas[0].header.chain: each.deltas[0].header for each in batches[::-1]}
        for chain, first in starts.items():
            position = self.key.position(chain, first.namespace)
            if position and position.unconfirmed and first.previous != position.id:
                try:
                    stored = yield "signing_commit", {"batches": position.unconfirmed}
                except (NotPermitted, Refused) as error:
                    error.hint += " This refuses an earlier signed write, which must come first; "
                    error.hint += _reset_hint(first.namespace)
                    raise
                self.key.confirm([chain])
                ids += stored["ids"]
        return {"ids": ids}

    # The agent's record.

    def _is_renewal_due(self) -> bool:
        now_ms = clocks.now_ms()
        return not self._record or (is_due(self._record, now_ms) and now_ms >= self._retry_at_ms)

    def _renew(self) -> Steps:
        """A failure is only logged: the record may be valid for hours, and reads for days."""
        record = self._adopt((yield "signing_renew", {}))
        self._retry_at_ms = clocks.now_ms() + RENEWAL_RETRY_MS
        if is_due(record, clocks.now_ms()):
            zero = ZERO_DIGEST
            subject = renewal_subject(RENEW_AGENT, self._record_id, zero, record.key, zero)
            signature = base64.b64encode(self.key.signer.sign("renewal", subject)).decode()
            try:
                self._adopt((yield "signing_renew", {"signature": signature}))
            except HiveError as error:
                logging.getLogger("hive.client").warning("%s; %s", error, error.hint)
        return {}

    def _adopt(self, response: Json) -> AgentRecord:
        """Accepts a record of this key. The first one pins the identity and default namespace."""
        with _well_formed():
            signed = parse_untrusted(base64.b64decode(response["record"]))
            namespace = str(response["default_namespace"])
        record, key = signed.record, self.key
        if not isinstance(record, AgentRecord) or record.inception != identity_of(
            AgentRecord, Inception(record.org), key.signer.public, key.next_key_digest
        ):
            hint = "use a token of the agent that was issued with this file's public key"
            raise ConfigError(f"the token's agent does not have the key in {key.path}", hint=hint)
        identity = record.federation + record.inception + record.name.encode()
        if key.pin("identity", identity) != identity:
            hint = "create one key file for each agent"
            raise ConfigError(f"{key.path} already belongs to another agent", hint=hint)
        self._default_namespace = key.pin("default_namespace", namespace)
        self._record, self._record_id = record, signed.id
        return record


def _parsed(response: Json) -> tuple[Json, list[_Batch], list[Delta]]:
    """The result, batches and cited deltas of `signing_prepare`."""
    with _well_formed():
        batches = []
        for each in response["batches"]:
            deltas = _deltas(each["deltas"])
            if (unsigned := recompose(deltas)) is None:
                raise mismatch("headers that do not match their bodies or each other")
            plain = {"deltas": each["deltas"], "ticket": each["ticket"]}
            batches.append(_Batch(unsigned, deltas, plain))
        return dict(response["result"]), batches, _deltas(response["cited"])


def _deltas(untrusted: Sequence[str]) -> list[Delta]:
    return [parse_delta_untrusted(base64.b64decode(each)) for each in untrusted]


@contextmanager
def _well_formed() -> Iterator[None]:
    try:
        yield
    except (KeyError, TypeError, ValueError, OverflowError, MalformedFrame) as error:
        raise mismatch(f"a malformed response ({type(error).__name__})") from None


def _reset_hint(namespace: str) -> str:
    return f"if you trust the node, run `hive agent reset-position KEY_FILE {namespace}`"
