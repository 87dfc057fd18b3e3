"""The `[clients]` table of a scenario, its features, and the report of which pairs of them met."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import combinations
from typing import Final

from hive.errors import ConfigError

from .script import RECOVERY_VERBS

FAULTS: Final = (
    *("crash", "partition", "revert", "revoke", "skew", "away", "jump"),
    *("join", "replace", "rotate"),
)
OTHER_FAULTS: Final = (
    *("absent-founder", "offline", "restore-backup", "retire-node", "hand-over"),
    *("rotate-issuer", "roll-setting", "full-disk", "hung-disk"),
    *("over-quota", "backlog", "narrow-interest"),
    *("interrupt-reads", "lose-namespace", "revert-beside", "misreport", "revoke-apart"),
    "grouped-writes",
    *RECOVERY_VERBS,
)
"""A run counts these too."""
DEPLOYMENT_FEATURES: Final = ("pool", "standby", "sync", "token", "residency", "full-disk")
FEATURES: Final = (
    *("put", "ttl", "scope", "update", "tag", "remove", "invalidate", "dispute", "link"),
    *("forget", "forget-key", "forget-tag", "forget-scope", "erase-subject", "prove"),
    *("policy", "approve", "reach", "outbox", "coordinate", "claim", "export", "backup"),
    *("retire", "quota", "refusal", "audit", *FAULTS, "move-org", *DEPLOYMENT_FEATURES),
)
SHARING: Final = "sharing"
"""It has scripts and a model of its own, and so no row in the table of pairs."""
OPTIONAL_FEATURES: Final = (*(name for name in FEATURES if name != "reach"), SHARING)
COMPLETE_ROWS: Final = ("outbox", "coordinate", *DEPLOYMENT_FEATURES)
"""In a long sweep, these features must meet all others."""
LONG_SWEEP_RUN_COUNT: Final = 300
CANNOT_MEET: Final = {
    "reach + residency": "no node without a copy may read the regional namespace",
    "link + coordinate": "an orderer orders only keys, and a link has none",
    "link + claim": "a claim counts for the key of the same name, and a link has none",
}
UNATTENDED_DAYS_MAX: Final = 3_653
GUEST_COUNT_MAX: Final = 16
STEP_COUNT_MAX: Final = 500
"""The checks read one page of each listing, which this many steps cannot fill."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientSettings:
    length: int = 0
    """The number of steps in a script. 0 disables this table."""
    without: tuple[str, ...] = ()
    """Features that no seed draws."""
    coordinated: bool = False
    """The script has only faults, while concurrent workers use a coordinated namespace."""
    slow_links: bool = False
    """The script has only slow lines, crashes and bulk writes."""
    captures: bool = False
    """The script captures conversations, shares namespaces and erases people."""
    floods: bool = False
    """The script has partners flood a node that has little disk and index memory."""
    relays: bool = False
    """The script has requests between nodes that only dial out."""
    standbys: bool = False
    """The script changes shared state at two issuer nodes, and then destroys one."""
    pool: bool = False
    """The script disrupts a pool of three nodes, while concurrent clients use it."""
    retirements: bool = False
    """The script replaces nodes in each role with `retire`, while agents write."""
    unattended_days: int = 0
    """If above 0, the script is `length` absences of organisations, spread over this many days."""
    guests: int = 0
    """The organisations that join and exit in those days."""
    revocations: bool = False
    """The script is `length` episodes in which a revoked identity could return."""

    def __post_init__(self) -> None:
        if not 0 <= self.length <= STEP_COUNT_MAX:
            raise ConfigError(f"length must be 0 to {STEP_COUNT_MAX}")
        if not 0 <= self.unattended_days <= UNATTENDED_DAYS_MAX:
            raise ConfigError(f"unattended_days must be 0 to {UNATTENDED_DAYS_MAX}")
        if (
            not 0
            <= self.guests
            <= (min(self.length, GUEST_COUNT_MAX) if self.unattended_days else 0)
        ):
            hint = "guests also need unattended_days"
            raise ConfigError(
                f"guests must be 0 to {GUEST_COUNT_MAX}, and at most length", hint=hint
            )
        if self.revocations and (self.without or self.coordinated or self.unattended_days):
            raise ConfigError("revocations can be combined only with length")
        if self.unattended_days and self.without:
            raise ConfigError("without cannot be combined with unattended_days")
        if self.unattended_days and self.coordinated:
            raise ConfigError("coordinated cannot be combined with unattended_days")
        if self.slow_links and any(
            (self.coordinated, self.revocations, self.unattended_days, self.without)
        ):
            raise ConfigError("slow_links cannot be combined with the other kinds of script")
        others = self.coordinated, self.revocations, self.slow_links, self.unattended_days
        if self.captures and (any(others) or self.without):
            raise ConfigError("captures can be combined only with length")
        if self.floods and (any(others) or self.without or self.captures):
            raise ConfigError("floods can be combined only with length")
        if self.relays and (any(others) or self.without or self.captures or self.floods):
            raise ConfigError("relays can be combined only with length")
        is_other = self.captures or self.floods or self.relays
        if self.standbys and (any(others) or self.without or is_other):
            raise ConfigError("standbys can be combined only with length")
        if self.pool and replace(self, pool=False) != ClientSettings(length=self.length):
            raise ConfigError("pool can be combined only with length")
        if self.retirements and replace(self, retirements=False, length=0) != ClientSettings():
            raise ConfigError("retirements can be combined only with length")
        if unknown := [name for name in self.without if name not in OPTIONAL_FEATURES]:
            hint = f"one of: {', '.join(OPTIONAL_FEATURES)}"
            raise ConfigError(f"without: cannot leave out {unknown[0]}", hint=hint)

    @property
    def has_every_feature(self) -> bool:
        is_other = self.coordinated or self.unattended_days or self.revocations or self.slow_links
        is_other = is_other or self.captures or self.floods or self.relays or self.standbys
        return self.length > 0 and not (self.without or self.pool or self.retirements or is_other)


def pairs_of(features: Iterable[str]) -> list[str]:
    """The names under which an outcome counts the pairs, such as `put + ttl`."""
    return [" + ".join(pair) for pair in combinations(sorted(set(features), key=FEATURES.index), 2)]


def missing_pairs(counts: Mapping[str, int]) -> list[str]:
    """The required pairs of features that never acted on the same memory in a sweep."""
    wanted = (x for x in pairs_of(FEATURES) if {*x.split(" + ")} & {*COMPLETE_ROWS})
    return [each for each in wanted if not (each in CANNOT_MEET or counts.get(each))]


def pairs_report(counts: Mapping[str, int]) -> list[str]:
    """A triangular table of the pairs among an outcome's `sometimes`; empty if it has none."""
    pairs = pairs_of(FEATURES)
    if not (met := [counts[each] for each in pairs if counts.get(each)]):
        return []
    width = max(2, len(str(max(met)))) + 1
    lines = ["", f"{len(met)} of {len(pairs)} pairs of features met; memories on which they did:"]
    for at, name in enumerate(FEATURES):
        row = (f"{other} + {name}" for other in FEATURES[:at])
        cells = (counts.get(each) or ("x" if each in CANNOT_MEET else ".") for each in row)
        lines.append(f"{at + 1:2} {name:13}{''.join(f'{x:>{width}}' for x in cells)}".rstrip())
    lines.append(" " * 16 + "".join(f"{at:{width}}" for at in range(1, len(FEATURES))))
    return [*lines, *(f"x: {pair} cannot meet: {why}" for pair, why in CANNOT_MEET.items())]
