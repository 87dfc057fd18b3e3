"""What a set-up file says. `reading` makes these values, and has checked them."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from hive.batches import batched
from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.policy.model import Policy
from hive.wire.codec import encode
from hive.wire.ids import digest

FORMAT: Final = 1
PLAIN: Final = "node"
WRITER: Final = "writer"
STANDBY: Final = "standby"
_CODE_BYTES: Final = 20


class Line(NamedTuple):
    """A place in a file."""

    file: str
    number: int

    def error(self, problem: str, hint: str = "") -> ConfigError:
        return ConfigError(f"{self.file}, line {self.number}: {problem}", hint=hint)


class Right(NamedTuple):
    """One capability. Its actions and assertions are sorted, so that equal rights compare equal."""

    prefix: str
    actions: tuple[str, ...]
    assertions: tuple[str, ...] = ()

    def as_argument(self) -> dict[str, Any]:
        return {
            "prefix": self.prefix,
            "actions": list(self.actions),
            "assertions": list(self.assertions),
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class DesiredNode:
    name: str
    role: str = PLAIN
    region: str = ""
    zone: str = ""
    cell: str = ""
    rights: tuple[Right, ...] = ()
    """For a writer. Empty means all that its issuer has."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DesiredAgent:
    name: str
    rights: tuple[Right, ...]
    has_token: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Member:
    """An organisation, with the least rights that it must have."""

    name: str
    id: str
    line: Line
    address: str
    invited_by: str
    attempt: int
    """Counts its invites. One that was cancelled or rejected cannot be used again."""
    private: tuple[str, ...]
    shared: tuple[str, ...]
    regions: tuple[str, ...]
    assertions: tuple[str, ...]
    node_quota: int
    nodes: tuple[DesiredNode, ...]
    agents: tuple[DesiredAgent, ...]

    @property
    def namespaces(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*self.private, *self.shared)))

    @property
    def first_node(self) -> DesiredNode:
        """The first of its nodes that has no role."""
        plain = (node for node in self.nodes if node.role == PLAIN)
        return next(plain, DesiredNode(name=f"{self.name[:62]}-1"))


class Root(NamedTuple):
    """The root's holders, sorted, and how many of them decide."""

    holders: tuple[str, ...]
    threshold: int

    def __str__(self) -> str:
        return f"{', '.join(self.holders)} ({self.threshold})"


class DesiredPolicy(NamedTuple):
    policy: Policy
    start: Line
    """Where the policy's text starts."""


class Version(NamedTuple):
    """One file's revision, and the digest of its text and of its policies."""

    revision: int
    digest: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Desired:
    """The shared file and, if there is one, the private file. What they omit is left alone."""

    federation: str
    federation_line: Line
    versions: Mapping[str, Version]
    """By the kind of file: `shared` or `private`."""
    checkpoint: str
    members: Mapping[str, Member]
    root: Root | None
    voters: tuple[str, ...]
    """Each as ORG/NODE, sorted."""
    faults: int | None
    issuers: tuple[str, ...]
    policies: tuple[DesiredPolicy, ...]

    @property
    def revision(self) -> int:
        return self.versions["shared"].revision

    @property
    def digest(self) -> str:
        """What the operator accepts. It does not depend on the files' names or order."""
        return code_of("files", sorted(self.versions.items()))

    def member_with_id(self, id: str) -> Member:
        """The organisation of the home that applies the file. Raises `ConfigError`."""
        for member in self.members.values():
            if member.id == id:
                return member
        raise self.federation_line.error(
            f"no member has this home's id, {id}",
            "add the lines that `hive org entry NAME` prints, or choose another home with --home",
        )


def code_of(purpose: str, *values: object) -> str:
    """A digest for people to compare and to type. `values` are strings, numbers and sequences."""
    hashed = digest(f"hive/apply-{purpose}", encode(_as_tuples(values)))[:_CODE_BYTES]
    return "-".join(batched(base64.b32encode(hashed).decode().lower(), 4))


def _as_tuples(value: Any) -> Any:
    return tuple(map(_as_tuples, value)) if isinstance(value, list | tuple) else value
