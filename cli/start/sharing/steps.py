"""What every form of `hive mcp share` does: show the effect, ask, bind the project and report."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from hive.memory.projects import UNNAMED_ORG
from hive.memory.sharing import State
from hive.node.projects.repositories import Repository
from hive.wire.clock import iso_time

from ...common.session import Session

STAYS_PRIVATE: Final = "Not shared: your personal memories, conversations and other projects."
CLAIMS_STAY: Final = "Claims do not move with the project; --dry-run shows how to use them there."
REVOCATION_COST: Final = (
    "Members exchange memories without the founder, because they sign freshness statements for "
    "each other. The cost: members who have not yet heard of a revocation or an expulsion keep "
    "sharing with that machine."
)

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

    def status(self) -> dict[str, Any]:
        return self.call("project_status")

    def report(self, status: Status) -> None:
        name, namespace = self.repository.name, status["namespace"]
        others = people(status["partners"], status["founder"]) or "your organisation"
        state = f"shared with {others}" if status["is_shared"] else "private"
        lines = [f"{name} is {state}, in {namespace}."]
        if status["invited"]:
            lines.append(f"Invited: {people(status['invited'], status['founder'])}.")
        lines += _delivery_lines(status["delivery"], status["founder"])
        if status["partners"]:
            lines += server_lines(status["servers"], status["partners"])
        lines += filter(None, (status["notice"], status["stall"]))
        if status["pending_count"]:
            lines.append(f"Entries still on their way there: {status['pending_count']:,}.")
        elif status["is_shared"] and status["private_count"]:
            lines.append(
                f"Private memories of this project: {status['private_count']:,}. "
                f"`hive mcp share --namespace {namespace}` offers to share them, except files "
                "that were imported without a namespace. "
                f"To share such a file, run `hive import PATH --namespace {namespace}`."
            )
        if self.is_dry_run and (status["is_shared"] or status["invited"]):
            lines.append(_claims_line(namespace))
        if status["is_off"]:
            lines.append("Memory is turned off here; `hive mcp off --undo` turns it on.")
        self.session.emit(status, "\n".join(lines))

    def describe(self, preview: Status, target: str, receivers: str) -> list[str]:
        """The node's preview of a binding or an invite."""
        lines = [f"{receivers} will receive, in {target}:"]
        for namespace, count in preview["present"].items():
            place = "there" if namespace == target else f"in {namespace}"
            lines.append(f"  the memories {place} ({count:,}), with earlier versions and links")
        for namespace, count in preview["relocated"].items():
            lines.append(f"  your memories in {namespace} ({count:,}), without earlier versions")
        lines += [f"    {text!r}" for text in preview["examples"]]
        total = sum(preview["present"].values()) + sum(preview["relocated"].values())
        if rest := total - len(preview["examples"]):
            lines.append(f"    and {rest:,} more, which `hive list --namespace NAME` shows")
        if count := preview["statement_count"]:
            lines.append(f"  your disputes, confirmations, invalidations and links ({count:,})")
        lines.append(f"  every memory that your hosts store in {self.repository.name} from now on")
        lines.append(STAYS_PRIVATE)
        if staying := [f"{what} ({count:,})" for what, count in preview["staying"].items()]:
            lines.append(f"Also not shared: {', '.join(staying)}.")
        return [*lines, _claims_line(target) if self.is_dry_run else CLAIMS_STAY]

    def bind(self, namespace: str, founder: str = "", agreed: Iterable[str] = ()) -> None:
        """Asks first, unless the user has `agreed` to every organisation that receives it.

        An invite does not say which of those are servers, so a server needs a new agreement.
        """
        status = self.status()
        planned = self.call("project_bind", namespace=namespace, dry_run=True)
        others = [*planned["partners"], *planned["invited"]]
        servers = servers_to_preview(status, others)
        changes = _change_lines(planned, status)
        if changes or not (others and set(others) <= set(agreed) - set(servers)):
            receivers = people(others, founder or status["founder"]) or "Your organisation"
            lines = self.describe(planned["preview"], namespace, receivers)
            if others:
                lines += server_lines(servers, others)
            if not self.agrees([*lines, *changes], "Share it?"):
                return
        self.report(self.call("project_bind", namespace=namespace, founder=founder))

    def stop(self) -> None:
        """It needs no confirmation, because it sends and erases nothing that others hold."""
        status = self.status()
        namespace = status["paused"] or status["namespace"]
        founder = status["founder"]
        lines = []
        if status["invited"]:
            lines.append(f"The invite for {people(status['invited'], founder)} is cancelled.")
        if status["is_shared"] or status["partners"]:
            lines += [
                "Your hosts continue privately with your own memories.",
                f"Kept by {people(status['partners'], founder) or 'your organisation'}: all that "
                "you shared in this project until now, except what is still in the outbox.",
            ]
        can_erase = status["partners"] and status["state"] != State.PAUSED_DEPARTED
        if can_erase:
            lines += [
                _erasure_line(status, namespace),
                "Your node still receives their memories, but your hosts no longer get them.",
            ]
        elif status["partners"]:
            lines.append(
                "You are no longer a member, so only they can erase it, with `hive org forget`."
            )
        if status["is_shared"] and status["has_other_nodes"]:
            server = " or the server" if set(status["servers"]) & set(status["partners"]) else ""
            lines.append(f"Your other machines stop when they next reach this one{server}.")
        if self.is_dry_run:
            self.agrees(lines or filter(None, [status["stall"]]), "")
            return
        after = self.call("project_unshare")
        for earlier in after.get("withdrawable", ()):
            if earlier != namespace:
                lines += [
                    f"Your partners keep what you shared earlier in {earlier}.",
                    _erasure_line(after | {"other_projects": []}, earlier),
                ]
        if can_erase and after["pending_count"]:
            lines.append(
                f"Do not erase anything in {namespace} while `hive mcp share` reports entries on "
                "their way: they have no private copy yet."
            )
        for line in lines:
            self.session.say(line)
        self.report(after | {"kept_by": status["partners"]})


def _claims_line(namespace: str) -> str:
    return (
        "Claims do not move with the project, and new ones are refused unless the shared namespace "
        f'is coordinated. To have them again, write the lines `namespace = "{namespace}"` and '
        "`coordinated = true` to a file, and run `hive policy propose FILE --approve` once the "
        "others have joined. Each of them then runs `hive policy approve ID`. All writes to the "
        "project then stop while the voters are off, so prefer a namespace that has only claims."
    )


def _change_lines(planned: Status, status: Status) -> list[str]:
    """What a binding ends or merges."""
    lines = []
    if partners := people(planned["ends_with"], status["founder"]):
        lines.append(
            f"This ends your sharing with {partners} in {status['paused'] or status['namespace']}, "
            "because a project has one namespace. They keep what you shared there, and your hosts "
            "no longer get what they store there. To keep everybody together, decline, and invite "
            "the new partner with `hive mcp share NAME`."
        )
    if planned["continues"]:
        lines.append(
            f"This repository continues the project {planned['continues']}. The two become one, "
            "so sharing or stopping applies to all of its memories and clones."
        )
    return lines


def _erasure_line(status: Status, namespace: str) -> str:
    """The forget would also erase another project's memories, with their private originals."""
    if others := ", ".join(status["other_projects"]):
        return (
            f"You still share {others} in {namespace}. Stop that too, in its repository, before "
            "you erase anything there."
        )
    line = f"To erase that too: hive forget --namespace {namespace} --org {status['org']} --links"
    if status["has_other_nodes"] and status["servers"]:
        line += (
            "\nBefore that, let your other machines come online and make their private copies. "
            "Otherwise they lack these memories until they reach this machine directly."
        )
    return line


def _delivery_lines(delivery: Status, founder: str) -> list[str]:
    lines = []
    for contact in delivery["contacts"]:
        at_ms = contact["last_contact_ms"]
        earlier = iso_time(at_ms) if at_ms else "none recorded"
        name = people([contact["org"]], founder)
        lines.append(f"Last contact with {name}: {'now' if contact['is_in_contact'] else earlier}.")
    if lines:
        since_ms = delivery["waiting_since_ms"]
        since = f", waiting since {iso_time(since_ms)}" if since_ms else ""
        lines.append(f"Writes that no partner has yet: {delivery['waiting_count']:,}{since}.")
    return lines


def servers_to_preview(status: Status, receivers: Sequence[str]) -> list[str]:
    """The team's servers, and the receivers that will be servers once they have joined."""
    return [*status["servers"], *(name for name in status["invited_servers"] if name in receivers)]


def server_lines(servers: Sequence[str], receivers: Sequence[str]) -> list[str]:
    """Says which servers can read a project, or that the team's server does not carry it."""
    if servers and not set(servers) & set(receivers):
        return [
            f"The server {servers[0]} does not have this project, so it travels only between "
            f"machines that reach each other. `hive mcp share {servers[0]}` changes that."
        ]
    return [
        f"{name} is a server: it keeps a copy of this project, and whoever runs it can read that "
        "and write in it."
        for name in servers
        if name in receivers
    ]


def people(orgs: Iterable[str], founder: str) -> str:
    return ", ".join(founder if founder and each == UNNAMED_ORG else each for each in orgs)
