"""Limits the records that an issuer signs per day, per identity and in total.

A stolen key could otherwise flood peers with renewals. Counts come from the records themselves, so
they survive a restart.
"""

from __future__ import annotations

from dataclasses import dataclass

from hive.errors import ConfigError, NotPermitted
from hive.trust.records import DAY_MS, AgentRecord, NodeRecord
from hive.trust.state import TrustState


@dataclass(frozen=True, slots=True, kw_only=True)
class IssuanceLimitConfig:
    """Bounds of one desk; every one is a count of records that begin within a day."""

    identity_count_max: int = 24
    """Of one identity. Two are enough; less stops a thief sooner and a hasty operator too. 4–200.
    """
    rebirth_count_max: int = 4
    """New identities for copies of one node, by its name. More fills the node quota sooner. 1–64.
    """
    org_count_max: int = 16_384
    """Of all together: below what a peer keeps of one org, so that a thief of many keys leaves
    room for enrolments. Agents times three is enough. 100–10^6."""

    def __post_init__(self) -> None:
        if min(self.identity_count_max, self.rebirth_count_max, self.org_count_max) < 1:
            raise ConfigError("an issuance limit must be positive", hint="increase the limit")


class IssuanceLimit:
    """What one desk may still re-sign today."""

    def __init__(self, trust: TrustState, config: IssuanceLimitConfig) -> None:
        self._trust = trust
        self._config = config

    def require(self, old: NodeRecord | AgentRecord, now_ms: int, *, is_rebirth: bool) -> None:
        """Raises `NotPermitted` where the identity or its organisation had its share of the day."""
        recent = self._recent(old.org, now_ms)
        if len(recent) >= self._config.org_count_max:
            raise NotPermitted(
                f"the organisation was issued {len(recent)} records within a day",
                hint="revoke any agents whose keys were stolen; renewals resume as the 24-hour "
                "window advances",
            )
        if is_rebirth:
            self._require_few_copies(old, recent)
            return
        count = sum(record.inception == old.inception for record in recent)
        if count >= self._config.identity_count_max:
            raise NotPermitted(
                f"{old.name} was renewed {count} times within a day",
                hint=f"try again later; if its key was stolen, run `hive revoke {old.name}`",
            )

    def _require_few_copies(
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

    def _recent(self, org: bytes, now_ms: int) -> list[NodeRecord | AgentRecord]:
        """The records of nodes and agents of the org that begin within the last day."""
        found = []
        for kind in (NodeRecord, AgentRecord):
            for signed in self._trust.records_of(kind):
                record = signed.record
                assert isinstance(record, NodeRecord | AgentRecord)
                if record.org == org and record.not_before_ms > now_ms - DAY_MS:
                    found.append(record)
        return found
