"""The `[governance]` section of a scenario."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from hive.errors import ConfigError
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX

from .aggregates import AGGREGATE_SITUATIONS
from .backdating import BACKDATING_SITUATIONS
from .lying_voter import LIES
from .policies import RACES
from .reads import READ_SITUATIONS

GOVERNANCE_SITUATIONS: Final = (
    *(f"voter lied: {lie}" for lie in LIES),
    *("leader changed", "voters changed", "snapshot installed", "log reset"),
    *("log pruned", "final answer from roots", "answer needs an archive"),
    *("late write hidden", "policy activated", "policy replaced", "commons governed"),
    *(f"policy race: {race}" for race in RACES),
    *AGGREGATE_SITUATIONS,
    *READ_SITUATIONS,
    *BACKDATING_SITUATIONS,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class GovernanceSettings:
    """The voters of the governance log, and the operations that use it during the faults."""

    voters: int = 0
    """The number of voters, which are the first nodes. 0 disables governance."""
    faults: int = 0
    """How many lying voters the charter tolerates."""
    liars: int = 0
    """How many voters lie."""
    lies: tuple[str, ...] = LIES
    """The attacks, of which each lying voter draws one."""
    operations: int = 8
    """Increments of the replicated counter. Reads on other nodes follow each one."""
    voter_changes: int = 0
    backdated_writes: int = 0
    races: tuple[str, ...] = ()
    """The faults that may strike during a policy change; each seed draws one.

    Empty means no policy.
    """
    aggregates: int = 0
    """The number of aggregate queries. The log is then also reset, so set `operations` to 0."""
    reads: int = 0
    """Rounds of local and federation-wide reads of an audited namespace."""
    backdated_forgets: int = 0
    """If 1, a node backdates a forget to evade an approval policy."""
    commons_policy: bool = False
    """Whether a policy governs the commons, so that every writer there needs a lease."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if name not in ("lies", "races") and getattr(self, name) < 0:
                raise ConfigError(f"{name} must not be negative")
        if self.backdated_forgets > 1:
            raise ConfigError("backdated_forgets must be 0 or 1")
        if self.voters and not max(3 * self.faults, self.liars) < self.voters <= VOTER_COUNT_MAX:
            raise ConfigError(
                f"voters must exceed liars and 3 × faults, and be at most {VOTER_COUNT_MAX}"
            )
        if self.aggregates and (self.operations or self.races or not self.voters):
            raise ConfigError("aggregates need voters, and neither operations nor races")
        if self.reads and not self.voters:
            raise ConfigError("reads need voters, because a policy turns the read log on")
        if any(race not in RACES for race in self.races):
            raise ConfigError("races must name known races", hint=f"some of: {', '.join(RACES)}")
        if not self.lies or any(lie not in LIES for lie in self.lies):
            raise ConfigError("lies must name known behaviours", hint=f"some of: {', '.join(LIES)}")
