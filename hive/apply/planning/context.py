"""What every part of the planner reads, and the rule for voting that they share."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hive.apply.desired import Desired, Member
from hive.apply.observed import Observed, Row
from hive.apply.record import Record
from hive.apply.steps import Step, manual, waiting, waiting_for
from hive.federation.requests import OPPOSED, PENDING, REJECTED
from hive.lazy_dataclass import dataclass


@dataclass(frozen=True, slots=True)
class Context:
    desired: Desired
    observed: Observed
    record: Record
    own: Member
    now_ms: int

    @property
    def is_holder(self) -> bool:
        return self.own.name in self.observed.root.holders

    def pending(self, kind: str) -> list[Row]:
        """The requests of a kind that can be voted on."""
        requests = (each for each in self.observed.requests if "fingerprint" in each)
        return [each for each in requests if (each["kind"], each["state"]) == (kind, PENDING)]

    def rejected(self, kind: str) -> list[Row]:
        """The rejected requests of this organisation, and others' that it voted against."""
        of_kind = (each for each in self.observed.requests if each["kind"] == kind)
        return [each for each in of_kind if each["state"] in (REJECTED, OPPOSED)]

    def without_members(self, subject: str, names: Iterable[str]) -> Step | None:
        """The step for a subject that names an organisation which is no member now."""
        members = [self.desired.members[name] for name in sorted(set(names))]
        absent = [member for member in members if not self.observed.is_member(member)]
        if gone := [member.name for member in absent if self.observed.org(member)]:
            return manual(subject, f"{', '.join(gone)} is no longer a member: edit the file")
        if absent:
            names = [member.name for member in absent]
            return waiting(subject, f"after {', '.join(names)} has joined")
        return None

    def without_vote(self, subject: str, equal: Sequence[Row], offline: str) -> Step | None:
        """The step of a voter that cannot or need not vote now on the `equal` requests.

        `offline` is the next command if its keys are elsewhere, and there is no request yet.
        """
        name = self.own.name
        for request in equal:
            if name in request.get("rejected_by", ()):
                return manual(subject, "this organisation rejected it", approve_command(request))
        lacking = [request for request in equal if name in request["waiting_for"]]
        if equal and not lacking:
            return waiting_for(subject, equal[0]["waiting_for"])
        if not self.observed.own["has_root_key"]:
            command = f"{approve_command(lacking[0])} --dir KEYRING" if lacking else offline
            return manual(subject, "this node lacks the root key", command)
        return None

    def waiting_for_holders(self, subject: str, equal: Sequence[Row]) -> Step:
        holders = equal[0]["waiting_for"] if equal else self.observed.root.holders
        return waiting_for(subject, holders)


def approve_command(request: Row) -> str:
    return f"hive org approve {request['name']} --fingerprint {request['fingerprint']}"
