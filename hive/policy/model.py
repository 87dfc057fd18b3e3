"""One policy, and the effective policy of a namespace.

To add a setting, add a field to `Policy` and its reader to `document.SETTINGS`. The log stores the
file's text, so no format changes, and `show` and `diff` pick the field up. Read it with
`EffectivePolicy.values`, or add a property that says how it is inherited.
List it in `NEWER_SETTINGS` too, because an older node cannot parse the policy.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import asdict, field
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from hive.errors import LineError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Kind
from hive.policy.regions import intersect
from hive.trust.records import DAY_MS
from hive.wire.ids import Inception
from hive.wire.version import (
    AGGREGATES,
    COORDINATION,
    EXTENSIONS,
    OWN_AUTHORITY,
    RECOVERY,
    SCREENING,
)

if TYPE_CHECKING:
    from hive.policy.grants import Grant

ACTION_NAMES: Final[dict[int, str]] = {
    Kind.MEMORY: "remember",
    Kind.LINK: "link",
    Kind.INVALIDATE: "invalidate",
    Kind.ENTITY: "entity",
    Kind.SUPERSEDE: "supersede",
    Kind.FORGET: "forget",
}
WRITE_ACTIONS: Final = tuple(name for name in ACTION_NAMES.values() if name != "forget")
"""What the action group `write` stands for."""
AGGREGATE: Final = "aggregate"
AGENT_ACTIONS: Final = (*ACTION_NAMES.values(), "recall", AGGREGATE)
HOLD: Final = "hold"
"""A node stores the namespace. The table decides this; Cedar rules are about agents."""
CLIENT_CUSTODY: Final = "client"
"""The agent keeps its key and signs for itself."""
CUSTODY_CLASSES: Final = (
    CLIENT_CUSTODY,
    "pkcs11",
    "vault",
    "ssh-agent",
    "file-sealed",
    "file-unlock",
)
NEWER_SETTINGS: Final = {
    "aggregates": AGGREGATES,
    "custody": AGGREGATES,
    "audit_reads": RECOVERY,
    "keep_without_voters": OWN_AUTHORITY,
    "coordinated": COORDINATION,
    "refuse_credentials": SCREENING,
    "retired": RECOVERY,
}
"""The wire protocol that introduced each setting, if policies are older."""
_NO_SETTINGS: Final = (
    "namespace",
    "tests",
    "source",
    "protocol",
    "org_ids",
    "is_parsed",
    "has_known_quorum",
)


def line_of(source: str, key: str, start: int = 1) -> int:
    """The first line from `start` that sets a key or opens its table; else `start`."""
    pattern = re.compile(rf"""[\s\["']*{re.escape(key)}[\s"']*[=\].]""")
    lines = enumerate(source.split("\n")[start - 1 :], start)
    return next((number for number, line in lines if pattern.match(line)), start)


class PolicyError(LineError):
    """A mistake at one line of a policy file."""

    def __init__(self, problem: str, line: int = 1, *, hint: str = "") -> None:
        super().__init__(f"line {line}: {problem}", hint=hint)


@dataclass(frozen=True, slots=True)
class Request:
    """A question for a policy."""

    action: str
    namespace: str
    org: str = ""
    agent: str = ""
    region: str = ""
    """Of the node that the agent uses."""
    assertions: tuple[str, ...] = ()
    owner: bool = True
    """Whether the organisation owns the namespace."""
    cross_region: bool = False
    """Whether a node in another region answers."""
    custody: str = ""
    """The custody class in the agent's record."""


@dataclass(frozen=True, slots=True)
class Expectation:
    """One of a policy's own tests."""

    name: str
    request: Request
    expect: str
    line: int


@dataclass(frozen=True, slots=True)
class Approval:
    """`threshold` of `approvers` (`ORG` or `ORG/AGENT`) approve policy changes and `actions`."""

    approvers: tuple[str, ...]
    threshold: int
    actions: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Policy:
    """One policy file. A setting that the file leaves out is falsy."""

    namespace: str
    description: str = ""
    regions: tuple[str, ...] = ()
    holders: tuple[str, ...] = ()
    readers: tuple[str, ...] = ()
    retention_days: int = 0
    durability: str = ""
    max_lag_seconds: int = 0
    owner_threshold: int = 0
    approval: Approval | None = None
    rules: str = ""
    aggregates: tuple[Grant, ...] = ()
    custody: tuple[str, ...] = ()
    audit_reads: bool = False
    keep_without_voters: bool = False
    coordinated: bool = False
    refuse_credentials: bool | None = None
    """False allows them even where another organisation holds or reads."""
    retired: bool = False

    tests: tuple[Expectation, ...] = ()
    source: str = ""
    protocol: int = EXTENSIONS
    """The oldest wire protocol whose nodes understand the file."""
    org_ids: Mapping[str, Inception] = field(default_factory=dict)
    """The identity behind each of `named_orgs`, fixed when the policy was proposed."""
    unreadable: str = ""
    """Why this node cannot enforce a policy that the voters accepted. See `hive.policy.stored`."""
    is_parsed: bool = True
    """False if the settings of an unreadable policy are assumed."""
    has_known_quorum: bool = True
    """False if this node could read neither `approval` nor `owner_threshold`."""

    @property
    def named_orgs(self) -> tuple[str, ...]:
        """Every organisation that a setting names. A proposal must resolve them all."""
        approvers = self.approval.approvers if self.approval else ()
        names = (*self.holders, *self.readers, *(each.partition("/")[0] for each in approvers))
        return tuple(dict.fromkeys((*names, *(each.org for each in self.aggregates))))

    @property
    def rules_line(self) -> int:
        """The line of the file on which the text of `rules` starts."""
        line = self.line_of("rules")
        starts_below = re.search("""= *('''|\"\"\")$""", self.source.split("\n")[line - 1])
        return line + bool(starts_below)

    def line_of(self, key: str) -> int:
        """The line of the file that sets a key."""
        return line_of(self.source, key)

    def settings(self) -> dict[str, Any]:
        """The settings that the file gives, as JSON values."""
        if not self.is_parsed:
            return {"unreadable": self.unreadable}
        given = {k: value for k, value in asdict(self).items() if value and k not in _NO_SETTINGS}
        if self.refuse_credentials is False:
            given["refuse_credentials"] = False
        return dict(json.loads(json.dumps(given)))


@dataclass(frozen=True, eq=False)
class EffectivePolicy:
    """The policies of a namespace and its ancestors, outermost first. All of them apply."""

    policies: tuple[Policy, ...] = ()

    def values(self, setting: str) -> tuple[Any, ...]:
        """What each policy that gives the setting says, outermost first."""
        return tuple(value for each in self.policies if (value := getattr(each, setting)))

    def grant(self, org: bytes) -> tuple[str, Grant] | None:
        """An organisation's grant of aggregates, with its namespace. Grants never overlap."""
        for policy in self.policies:
            for grant in policy.aggregates:
                if policy.org_ids[grant.org] == org:
                    return policy.namespace, grant
        return None

    @cached_property
    def regions(self) -> tuple[str, ...]:
        """The patterns that every policy allows; empty means everywhere."""
        return intersect(self.values("regions"))

    @cached_property
    def holders(self) -> tuple[Inception, ...]:
        """The organisations that any policy lets store the namespace."""
        return tuple(each.org_ids[name] for each in self.policies for name in each.holders)

    @cached_property
    def readers(self) -> tuple[Inception, ...]:
        """The organisations that any policy lets read the namespace."""
        return tuple(each.org_ids[name] for each in self.policies for name in each.readers)

    @cached_property
    def needs_lease(self) -> bool:
        """Whether even a private namespace needs a lease. If not, a change awaits every writer."""
        return not all(each.keep_without_voters for each in self.policies)

    def is_private_to(self, org: bytes) -> bool:
        """Whether no policy lets another organisation hold or read the namespace."""
        return all(each == org for each in (*self.holders, *self.readers))

    @cached_property
    def allows_credentials(self) -> bool:
        """Whether a policy says `refuse_credentials = false`, and none says `true`."""
        return {policy.refuse_credentials for policy in self.policies} - {None} == {False}

    @cached_property
    def retention_ms(self) -> int:
        """The shortest retention; 0 means unlimited."""
        return int(min(self.values("retention_days"), default=0)) * DAY_MS

    @cached_property
    def durability(self) -> tuple[str, ...]:
        """The durability classes that a write must meet, all of them."""
        return tuple(dict.fromkeys(self.values("durability")))
