"""Limits the records that an issuer signs per day, per identity and in total.

A stolen key could otherwise flood peers with renewals. Counts come from the records themselves, so
they survive a restart.
"""

from __future__ import annotations

from typing import Final

from hive.errors import ConfigError, NotPermitted
from hive.lazy_dataclass import dataclass
from hive.node.presentation.labels import full_label
from hive.trust.links import org_of
from hive.trust.records import DAY_MS, AgentRecord, NodeRecord
from hive.trust.verification.checks import begins_ms
from hive.trust.verification.state import TrustState

MEMBERS_PER_SHARE: Final = 4_096


@dataclass(frozen=True, slots=True, kw_only=True)
class IssuanceLimitConfig:
    """The most records that one issuer service signs in a day."""

    identity_count_max: int = 24
    """Records per identity and day; two are normal. A lower value stops a thief sooner, but also an
    operator who rotates often. 4–200."""
    rebirth_count_max: int = 4
    """New identities per day for clones of one node. A higher value lets a thief fill the node
    quota sooner. 1–64."""
    org_count_max: int = 16_384
    """Records per day for the whole organisation. The limit grows by this amount with every 4,096
    nodes and agents. 100–10^6."""

    def __post_init__(self) -> None:
        if min(self.identity_count_max, self.rebirth_count_max, self.org_count_max) < 1:
            raise ConfigError("an issuance limit must be positive", hint="increase the limit")


class IssuanceLimit:
    """Enforces the daily limits on the records that one issuer service signs."""

    def __init__(self, trust: TrustState, config: IssuanceLimitConfig) -> None:
        self._trust = trust
        self._config = config

    def require(self, old: NodeRecord | AgentRecord, now_ms: int, *, is_rebirth: bool) -> None:
        """Raises `NotPermitted` if the identity or its organisation has reached its daily limit."""
        issued, members = self._org_counts(old.org, now_ms - DAY_MS)
        if issued >= self._config.org_count_max * (1 + members // MEMBERS_PER_SHARE):
            raise NotPermitted(
                f"the organisation was issued {issued} records within a day",
                hint="revoke any agents whose keys were stolen; renewals resume as the 24-hour "
                "window advances",
            )
        named = self._trust.named(old.name if is_rebirth else old.inception.hex(), now_ms)
        records = (each.record for each in named if each.record.org == old.org)
        recent = [each for each in records if each.not_before_ms > now_ms - DAY_MS]
        if is_rebirth:
            self._require_few_clones(old, recent)
            return
        count = sum(record.inception == old.inception for record in recent)
        if count >= self._config.identity_count_max:
            label = full_label(old.name, old.inception)
            raise NotPermitted(
                f"{old.name} was renewed {count} times within a day",
                hint=f"try again later; if its key was stolen, run `hive revoke {label}`",
            )

    def _require_few_clones(
        self, old: NodeRecord | AgentRecord, recent: list[NodeRecord | AgentRecord]
    ) -> None:
        same = [
            each.inception for each in recent if (type(each), each.name) == (type(old), old.name)
        ]
        count = len(dict.fromkeys(same))
        if count > self._config.rebirth_count_max:
            raise NotPermitted(
                f"{old.name} was issued {count} identities within a day",
                hint="try again later; if its key was stolen, run `hive revoke "
                f"{old.inception.hex()}`",
            )

    def _org_counts(self, org: bytes, since_ms: int) -> tuple[int, int]:
        """How many node and agent records began since `since_ms`, and how many nodes and agents the
        organisation has in the store."""
        trust = self._trust
        if trust.stored is not None:
            return trust.stored.issued_since(org, since_ms), trust.stored.usage(org).member_count
        held = *trust.records_of(NodeRecord), *trust.records_of(AgentRecord)
        return sum(org_of(each) == org and begins_ms(each.record) > since_ms for each in held), 0
