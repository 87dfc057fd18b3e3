"""The lines of a plan."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import field
from enum import StrEnum
from typing import Any, Final

from hive.lazy_dataclass import dataclass

JOIN: Final = "join"
START: Final = "start"
"""The two actions that are no operations, because no node runs yet."""


class Status(StrEnum):
    HOLDS = "holds"
    READY = "ready"
    """This node can take the step now."""
    GUARDED = "guarded"
    """It is ready, but needs its code in `--allow`."""
    MANUAL = "manual"
    """It needs an edit of the file, or a command that `hive apply` never runs."""
    WAITING = "waiting"
    FAILED = "failed"
    UNLISTED = "unlisted"
    """It exists, but the file does not have it."""


@dataclass(frozen=True, slots=True)
class Action:
    """A call of an operation."""

    operation: str
    arguments: Mapping[str, Any] = field(default_factory=dict)
    secret_file: str = ""
    """The name of the file that receives the result's invite or token."""
    terms: str = ""
    """Identifies what that invite offers."""


@dataclass(frozen=True, slots=True)
class Step:
    """The state of one subject, such as `root` or `agent scribe`."""

    subject: str
    status: Status
    text: str = ""
    action: Action | None = None
    waiting_for: tuple[str, ...] = ()
    """The organisations, nodes or approvers that must act."""
    command: str = ""
    risks: tuple[str, ...] = ()
    """Why the action needs `--allow`."""
    before: str = ""
    """Identifies the state that the action changes. It must differ after every change."""
    after: str = ""
    """Identifies what the file wants."""
    code: str = ""


def holds(subject: str, after: str = "") -> Step:
    return Step(subject, Status.HOLDS, after=after)


def ready(
    subject: str,
    text: str,
    action: Action,
    *,
    risks: Iterable[str] = (),
    before: str = "",
    after: str = "",
) -> Step:
    return Step(subject, Status.READY, text, action, risks=tuple(risks), before=before, after=after)


def waiting(subject: str, text: str, waiting_for: Iterable[str] = ()) -> Step:
    return Step(subject, Status.WAITING, text, waiting_for=tuple(waiting_for))


def waiting_for(subject: str, names: Iterable[str], verb: str = "apply") -> Step:
    distinct = sorted(set(names))
    return waiting(subject, f"{', '.join(distinct)} must {verb}", distinct)


def manual(subject: str, text: str, command: str = "") -> Step:
    return Step(subject, Status.MANUAL, text, command=command)


def unlisted(subject: str, text: str = "", command: str = "") -> Step:
    return Step(subject, Status.UNLISTED, text, command=command)
