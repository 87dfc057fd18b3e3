"""The records of an aggregate query. Only the `Charge` reaches the governance log."""

from __future__ import annotations

from typing import Annotated, Final

from hive.memory.deltas.bodies import NAME_TEXT_BYTES_MAX, TAG_BYTES_MAX, TAG_COUNT_MAX
from hive.memory.namespaces import is_namespace
from hive.policy.grants import LABEL_COUNT_MAX, RHO_MAX, RHO_MIN, RHO_UNITS, Loss
from hive.protocol.fields import Id, Identity, Number
from hive.trust.crypto.keys import SIGNATURE_BYTES, verify
from hive.trust.verification.chain import Chain
from hive.wire.codec import Array, Fields, Integer, Octets, Text
from hive.wire.ids import NAMESPACE_BYTES_MAX, PEER_ID_BYTES, Digest
from hive.wire.schema import Many, Part, Record, part, record

TAG: Final = "tag"
RELATION: Final = "relation"
TIME: Final = "time"
COST_RHO_MIN: Final = round(RHO_MIN * RHO_UNITS)
QUERY_BYTES_MAX: Final = 256 * 1024
TEXT_BYTES_MAX: Final = 1_024
WAIT_US_MAX: Final = 240_000_000
END_MS: Final = 2**62

Namespace = Annotated[str, Text(NAMESPACE_BYTES_MAX)]
_LABEL: Final = Text(NAME_TEXT_BYTES_MAX)
_SIGNED: Final = Integer(-END_MS, END_MS)
_Tags = Annotated[tuple[str, ...], Array(Text(TAG_BYTES_MAX), TAG_COUNT_MAX)]


@record("aggregate-query", 1, bytes_max=QUERY_BYTES_MAX, kw_only=True)
class Query(Record):
    """What to count. The random `salt` stops readers of the governance log, which holds the query's
    digest, from confirming a guessed query."""

    salt: Id
    namespace: Namespace
    text: Annotated[str, Text(TEXT_BYTES_MAX)] = ""
    tags: _Tags = ()
    kinds: _Tags = ()
    edges_ms: Annotated[tuple[int, ...], Array(_SIGNED, LABEL_COUNT_MAX + 1)] = (-END_MS, END_MS)
    """The half-open range of creation times; for `TIME`, with the bounds between its buckets."""
    by: Annotated[str, Text(16)] = ""
    labels: Annotated[tuple[str, ...], Array(_LABEL, LABEL_COUNT_MAX)] = ()

    @property
    def id(self) -> Digest:
        return self.id_of(self.to_body())

    @property
    def needs_threshold(self) -> bool:
        """Whether the labels come from the data, so that rare ones must be left out."""
        return self.by in (TAG, RELATION) and not self.labels

    @property
    def public_labels(self) -> tuple[str, ...]:
        """The labels of the figures, unless `needs_threshold`. Time buckets use their start."""
        if self.by == TIME:
            return tuple(map(str, self.edges_ms[:-1]))
        return self.labels if self.by else ("",)

    @property
    def is_valid(self) -> bool:
        """Whether the query is well formed. Labels must be distinct, because a repeated one would
        reveal two noisy samples of one count."""
        return (
            is_namespace(self.namespace)
            and self.by in ("", TAG, RELATION, TIME)
            and len(set(self.labels)) == len(self.labels)
            and len(self.edges_ms) > 1
            and list(self.edges_ms) == sorted(set(self.edges_ms))
        )


@record("aggregate-voucher", 1, bytes_max=1_024, kw_only=True)
class Voucher(Record):
    """An agent's consent to spend its organisation's budget on one query, once."""

    org: Identity
    leaf: Id
    asker: Annotated[bytes, Octets(PEER_ID_BYTES, PEER_ID_BYTES)]
    namespace: Namespace
    """The grant's namespace, which is public. The query may name one below it."""
    epoch: Number
    rho: Annotated[int, Integer(COST_RHO_MIN, RHO_MAX * RHO_UNITS)]
    delta: Number
    query: Id
    at_ms: Number

    @property
    def id(self) -> Digest:
        return self.id_of(self.to_body())

    @property
    def cost(self) -> Loss:
        return Loss(self.rho, self.delta)


@record("aggregate-charge", 1, bytes_max=2_048)
class Charge(Record):
    """A signed voucher."""

    voucher: Voucher
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]

    def is_signed_by(self, agent: Chain) -> bool:
        """Whether this is an agent of the paying organisation, and the signature is its own."""
        is_payer = (agent.identity_kind, agent.org) == ("agent", self.voucher.org)
        return is_payer and verify(agent.key, Voucher.LABEL, self.voucher.id, self.signature)


@record("aggregate-request", 1, bytes_max=QUERY_BYTES_MAX)
class AggregateRequest(Record):
    """A query and its charge. After `wait_us` the holder no longer charges the voucher, because the
    answer would arrive too late."""

    charge: Charge
    query: Query
    wait_us: Annotated[int, Integer(0, WAIT_US_MAX)]


@part
class Figures(Part):
    """Noisy counts by label. With probability 0.95, each is within `margin` of the count before
    noise, in which contributions are already bounded."""

    counts: Annotated[
        tuple[tuple[str, int], ...], Array(Fields((_LABEL, _SIGNED)), LABEL_COUNT_MAX)
    ]
    margin: Number
    threshold: Number = 0
    """If not 0, labels with a lower noisy count were left out."""


@record("aggregate-response", 1, bytes_max=2 * 1024 * 1024)
class AggregateResponse(Record):
    """The figures, or else a key of `REASONS`."""

    voucher: Id
    reason: Annotated[str, Text(32)] = ""
    figures: Annotated[tuple[Figures, ...], Many(1)] = ()


REASONS: Final = {
    "not_permitted": "does not allow this agent to ask",
    "budget_spent": "found the budget spent",
    "policy_changed": "has another version of the policy",
    "already_charged": "found the query already charged",
    "clock_skew": "has a clock that differs by over 5 minutes",
    "not_held": "does not keep the whole namespace",
    "stale": "is not ready for reads",
    "no_opendp": "lacks OpenDP",
    "no_quorum": "could not reach the voters",
    "unsupported": "does not understand the query",
    "busy": "is busy",
    "failed": "failed",
    "timeout": "did not answer in time",
}
"""Why a holder gave no figures. A reason given before the charge reveals no query result."""
