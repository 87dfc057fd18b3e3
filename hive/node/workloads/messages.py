"""How an organisation's nodes share workload rules and ask the issuer for a workload's agent.

Like renewals, these travel on anonymous streams, so each part carries its own authentication.
Request and reply are signed by their nodes' keys and the rules by an issuer's. The seed is
encrypted to a key in the request, and checked against its digest in the rules.

Stores keep the rules in `meta` under `workload-rules`, and each rule's last JWKS under
`workload-keys/`. A rule's claims, subject claim and scopes are entries of `audiences` that start
with a zero byte. With claims or a subject claim, each of its `algorithms` starts with `claims:`.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.errors import HiveError, NotPermitted, ResourceError
from hive.node.workloads.rules import RULE_COUNT_MAX, TEXT_BYTES_MAX, Rule
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.wire.codec import Array, Flag, Integer, Octets, Text, encode
from hive.wire.ids import DIGEST_BYTES, Digest, digest
from hive.wire.schema import Many, Record, record

RULES_BYTES_MAX: Final = 256 * 1_024

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Signature = Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]
_Text = Annotated[str, Text(TEXT_BYTES_MAX)]


class AgentCapReached(NotPermitted):
    """A rule has created all the agents that it may. Sent to clients as `NotPermitted`."""

    REPLY_CODE: Final = "agent_cap"


@record("workload-rules", 1, bytes_max=RULES_BYTES_MAX)
class RuleSet(Record):
    """All rules of an organisation. A node keeps the set with the highest `version`."""

    version: Annotated[int, Integer()]
    seed_digest: _Id
    rules: Annotated[tuple[Rule, ...], Many(RULE_COUNT_MAX)]
    issuer_record: _Id
    signature: _Signature

    def subject(self) -> Digest:
        """What the issuer signs."""
        rules = tuple(each.to_plain() for each in self.rules)
        return digest(
            self.LABEL, encode((self.version, self.seed_digest, rules, self.issuer_record))
        )


@record("workload-request", 1, bytes_max=2_048)
class WorkloadRequest(Record):
    """Asks for rules newer than `version` and, with a `rule` id, for the agent of a subject.

    The JWT is not sent, because the receiver could use it to impersonate the workload.
    """

    node_record: _Id
    exchange_key: _Id
    version: Annotated[int, Integer()]
    rule: _Text
    workload: _Text
    signature: _Signature

    def subject(self) -> Digest:
        """What the node signs."""
        fields = self.node_record, self.exchange_key, self.version, self.rule, self.workload
        return digest(self.LABEL, encode(fields))


@record("workload-reply", 1, bytes_max=2 * RULES_BYTES_MAX)
class WorkloadReply(Record):
    """The reply to a `WorkloadRequest`.

    `sealed` is empty, or holds an exchange key, a nonce, and the encrypted seed and rule set.
    `refusal` is a message, optionally after a code and a colon.
    """

    is_issuer: Annotated[bool, Flag()]
    sealed: Annotated[bytes, Octets(0, RULES_BYTES_MAX + 256)]
    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 64)]
    refusal: Annotated[str, Text(1_024)]
    hint: Annotated[str, Text(1_024)]
    may_retry: Annotated[bool, Flag()]
    node_record: _Id
    signature: _Signature

    def subject(self, request: WorkloadRequest) -> Digest:
        """What the node signs. It covers the request, whose exchange key is used once."""
        fields = self.is_issuer, self.sealed, self.records, self.refusal, self.hint, self.may_retry
        return digest(self.LABEL, encode((request.subject(), *fields, self.node_record)))

    def error(self) -> HiveError:
        """Why the reply has no usable record."""
        code, _, message = self.refusal.partition(": ")
        if code == AgentCapReached.REPLY_CODE:
            return AgentCapReached(message, hint=self.hint)
        kind = ResourceError if self.may_retry or not self.refusal else NotPermitted
        return kind(self.refusal or "the issuer sent no valid record", hint=self.hint or "retry")
