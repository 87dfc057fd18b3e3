"""What every form of `hive mcp share` does: show the effect, ask, bind the project and report."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from hive.errors import HiveError
from hive.memory.projects import UNNAMED_ORG
from hive.node.hosts.repositories import Repository

from ...common.session import Session
from .copying import copy_memories, plan_copies

STAYS_PRIVATE: Final = "Not shared: your personal memories, conversations and other projects."

Status = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Sharing:
    """One run of the command."""

    session: Session
    repository: Repository
    is_dry_run: bool
    is_confirmed: bool

    def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        result = self.session.call(verb, repository=self.repository.as_argument(), **arguments)
        self.session.warn(result)
        return result

    def agrees(self, lines: Iterable[str], question: str) -> bool:
        """Shows what would happen. False after a dry run; a refusal aborts the command."""
        self.session.say("\n".join(plan := list(lines)))
        if self.is_dry_run:
            self.session.emit({"dry_run": True, "plan": plan}, "Nothing was changed.")
        elif not self.is_confirmed:
            self.session.confirm(question)
        return not self.is_dry_run

    def describe_copies(self, status: Status, target: str) -> list[str]:
        with self.session.client() as client:
            copies = plan_copies(client, status, target)
        moves = sum(each.is_private for each in copies)
        lines = []
        if moves:
            lines.append(
                f"  your private memories of this project ({moves:,}), which move there; "
                "their earlier versions are erased"
            )
        if rest := len(copies) - moves:
            lines.append(f"  copies of the memories that you shared for it before ({rest:,})")
        return lines

    def copy(self, status: Status) -> dict[str, Any]:
        """Completes a change of namespace. Returns the status with the number of memories."""
        try:
            with self.session.client() as client:
                count = copy_memories(client, status)
        except HiveError as error:
            error.hint += (
                f"; the project now uses {status['namespace']}, and nothing is lost: repeat the "
                "command to copy the rest"
            )
            raise
        return self.call("project_copied") | {"copied": count}

    def report(self, status: Status) -> None:
        name, namespace = self.repository.name, status["namespace"]
        others = people(status["partners"], status["founder"]) or "your organisation"
        state = f"shared with {others}" if status["is_shared"] else "private"
        lines = [f"{name} is {state}, in {namespace}."]
        if status["invited"]:
            lines.append(f"Invited: {people(status['invited'], status['founder'])}.")
        if status["is_off"]:
            lines.append("Memory is turned off here; `hive mcp off --undo` turns it on.")
        self.session.emit(status, "\n".join(lines))

    def describe_binding(
        self, status: Status, target: str, receivers: str, *, has_joined: bool = True
    ) -> list[str]:
        """Before joining, the project's private namespace can have the same name as `target`."""
        return [
            f"{receivers} will receive, in {target}:",
            *self.describe_copies(status, target if has_joined else ""),
            f"  every memory that your hosts store in {self.repository.name} from now on",
            STAYS_PRIVATE,
        ]

    def bind(self, namespace: str, founder: str = "", agreed: Iterable[str] = ()) -> None:
        """Asks first, unless the user has `agreed` to every organisation that receives it."""
        status = self.call("project_status")
        partners = self.call("project_bind", namespace=namespace, dry_run=True)["partners"]
        if not (partners and set(partners) <= set(agreed)):
            receivers = people(partners, founder or status["founder"]) or "Your organisation"
            if not self.agrees(self.describe_binding(status, namespace, receivers), "Share it?"):
                return
        self.report(self.copy(self.call("project_bind", namespace=namespace, founder=founder)))

    def stop(self) -> None:
        """It needs no confirmation, because it sends and erases nothing that others hold."""
        status = self.call("project_status")
        namespace, founder, lines = status["namespace"], status["founder"], []
        if status["invited"]:
            lines.append(f"The invite for {people(status['invited'], founder)} is cancelled.")
        if status["is_shared"]:
            lines += [
                "Your hosts continue with private copies of your own memories.",
                f"Kept by {people(status['partners'], founder) or 'your organisation'}: all that "
                "you stored in this project until now, queued writes included.",
            ]
        if status["partners"]:
            lines += [
                f"To erase that too: hive forget --namespace {namespace} --org {status['org']}",
                "Your node still receives their memories, but your hosts no longer get them.",
            ]
        if status["is_shared"] and status["has_other_nodes"]:
            lines.append("Your other machines stop when they next reach this one.")
        if self.is_dry_run:
            self.agrees(lines, "")
            return
        after = self.call("project_unshare")
        is_unfinished = any(x["is_main"] and not x["is_private"] for x in after["sources"])
        after = self.copy(after) if is_unfinished else after
        for line in lines:
            self.session.say(line)
        self.report(after | {"kept_by": status["partners"]})


def people(orgs: Iterable[str], founder: str) -> str:
    return ", ".join(founder if founder and each == UNNAMED_ORG else each for each in orgs)
