"""Takes the ready steps of a plan, until none is left. It decides nothing itself.

Every step is one call of an operation that is safe to repeat, and the next plan comes from the
node's state. So a run can be killed at any point. A secret is the exception, because the node does
not show it again: the record notes it before the call, and a later run replaces one that has not
reached its file.
"""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import field, replace
from pathlib import Path
from typing import Any, Final, Protocol
from urllib.parse import quote

from hive.apply import record as records
from hive.apply.desired import Desired, Member
from hive.apply.observed import observe
from hive.apply.planning import plan, require_federation
from hive.apply.record import Delivery, Record
from hive.apply.steps import JOIN, START, Action, Status, Step, ready, waiting
from hive.errors import ConfigError, HiveError, NotPermitted, QuorumNotMet, TransportError
from hive.files import replace_file
from hive.lazy_dataclass import dataclass
from hive.node.clocks import now_ms
from hive.node.home import Home
from hive.node.identity.provisioning import federation_of, is_complete
from hive.node.ownership import require_owner

_TRY_COUNT_MAX: Final = 2
"""In one round. A step can fail once because another organisation has just taken it."""


class Machine(Protocol):
    """The home's node, and what a command does before that runs."""

    def call(self, operation: str, /, **arguments: Any) -> dict[str, Any]: ...

    def is_running(self) -> bool: ...

    def start(self) -> None: ...

    def org_id(self) -> str:
        """The id of an organisation that has not joined yet."""

    def join(self, desired: Desired, member: Member) -> str:
        """See `hive.apply.joining.join`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    allowed: Collection[str] = ()
    secrets: Path | None = None
    starts_node: bool = False


@dataclass(slots=True)
class Outcome:
    """The last plan, and what the run has done so far."""

    steps: list[Step] = field(default_factory=list)
    is_accepted: bool = False
    done: list[Step] = field(default_factory=list)
    errors: list[HiveError] = field(default_factory=list)
    """Those of the steps that have failed in the last round."""
    warnings: list[str] = field(default_factory=list)

    def has(self, *statuses: Status) -> bool:
        return any(step.status in statuses for step in self.steps)

    @property
    def is_complete(self) -> bool:
        return all(step.status in (Status.HOLDS, Status.UNLISTED) for step in self.steps)

    @property
    def waiting_for(self) -> list[str]:
        return sorted({name for step in self.steps for name in step.waiting_for})


class Runner:
    """`consent` gets the plan of files that the home has not accepted, and says whether to."""

    def __init__(
        self,
        home: Home,
        desired: Desired,
        machine: Machine,
        options: Options,
        consent: Callable[[Outcome], bool],
    ) -> None:
        self._home = home
        self._desired = desired
        self._machine = machine
        self._options = options
        self._consent = consent
        self._record = Record()
        self._restored_ms = 0
        self.outcome = Outcome()

    def preview(self) -> Outcome:
        """Makes the plan, and changes nothing. Raises `ConfigError` for a file that is refused."""
        self._load()
        self._plan()
        return self.outcome

    def run_round(self) -> Outcome:
        """Does all that this organisation can do now."""
        self._load()  # a refused file must not even create the lock
        require_owner(self._home.path)
        with records.locked(self._home.path):
            self._load()
            tries = Counter[tuple[str, str]]()
            results: dict[tuple[str, str], Step | HiveError] = {}
            while self._plan_and_accept():
                due = [
                    step
                    for step in self.outcome.steps
                    if step.status is Status.READY and tries[_key(step)] < _TRY_COUNT_MAX
                    if not isinstance(results.get(_key(step)), Step)
                ]
                if not due:
                    self._report(results)
                    break
                for step in due:
                    tries[_key(step)] += 1
                    results[_key(step)] = self._try(step)
        return self.outcome

    # Planning.

    def _load(self) -> None:
        if is_complete(self._home):
            require_federation(self._desired, federation_of(self._home))
        self._record = records.load(self._home.path, self._desired.federation)
        self._record.require_not_older(self._desired)

    def _plan(self) -> None:
        self._restored_ms = self._record.restored_ms
        if not is_complete(self._home):
            steps = [self._joining_step()]
        elif self._machine.is_running():
            steps = self._plan_at_node()
        elif self._options.starts_node:
            steps = [ready("this node", "start it", Action(START))]
        else:
            steps = [replace(waiting("this node", "it is not running"), command="hive up")]
        self.outcome.steps = steps
        self.outcome.is_accepted = self._record.has_accepted(self._desired, self._restored_ms)

    def _joining_step(self) -> Step:
        member = self._desired.member_with_id(self._machine.org_id())
        if not member.invited_by:
            hint = "add `invited_by`. A founder's home comes from `hive init`"
            raise member.line.error(f"{member.name} has not joined, and has no sponsor", hint)
        address = self._desired.members[member.invited_by].address
        text = f"ask {member.invited_by} at {address} to admit it"
        return ready(f"member {member.name}", text, Action(JOIN, {"member": member}))

    def _plan_at_node(self) -> list[Step]:
        observed = observe(self._machine.call, self._desired, self._home.settings().agent)
        self._restored_ms = observed.own["restored_ms"]
        return plan(
            self._desired,
            observed,
            self._record,
            now_ms=now_ms(),
            allowed={*self._options.allowed, *self._record.allowed},
            has_secrets_folder=self._options.secrets is not None,
        )

    def _plan_and_accept(self) -> bool:
        """Plans, and records the acceptance and what holds. False if the operator declines."""
        self._plan()
        record, outcome = self._record, self.outcome
        if not outcome.is_accepted:
            if not self._consent(outcome):
                if outcome.is_complete:
                    # The run succeeds, so the operator takes the earlier files to be replaced.
                    self._save(replace(record, accepted="", allowed=()))
                return False
            record = record.accepting(self._desired, self._restored_ms)
            outcome.is_accepted = True
        held = {step.subject: step.after for step in outcome.steps if step.status is Status.HOLDS}
        codes = (step.code for step in outcome.steps if step.code in self._options.allowed)
        self._save(
            replace(
                record,
                allowed=tuple(dict.fromkeys((*record.allowed, *codes))),
                held={**record.held, **held},
            )
        )
        return True

    def _save(self, record: Record) -> None:
        if record != self._record:
            records.save(self._home.path, record)
            self._record = record

    def _report(self, results: dict[tuple[str, str], Step | HiveError]) -> None:
        """Replaces the steps that are still ready after they were tried."""
        outcome = self.outcome
        outcome.errors = []
        for index, step in enumerate(outcome.steps):
            if step.status is not Status.READY:
                continue
            result = results[_key(step)]
            if isinstance(result, Step):
                outcome.steps[index] = result
            elif isinstance(result, TransportError | QuorumNotMet):
                outcome.steps[index] = waiting(step.subject, str(result))
            else:
                outcome.steps[index] = Step(step.subject, Status.FAILED, str(result))
                outcome.errors.append(result)

    # Acting.

    def _try(self, step: Step) -> Step | HiveError:
        """Returns the error, or what to show if the next plan has the same step again."""
        assert step.action is not None
        if step.action.operation == JOIN:
            if pending := self._join(step.subject, step.action.arguments["member"]):
                return pending
            result: dict[str, Any] = {}
        elif step.action.operation == START:
            self._machine.start()
            result = {}
        else:
            try:
                result = self._call(step.subject, step.action)
            except HiveError as error:
                return error
        self.outcome.warnings += result.get("warnings", ())
        if result.get("changed", True):
            self.outcome.done.append(step)
        return waiting(step.subject, "it has not taken effect yet", result.get("waiting_for", ()))

    def _join(self, subject: str, member: Member) -> Step | None:
        """Returns the step that says what the request waits for, unless it is approved."""
        sponsor = member.invited_by
        try:
            detail = self._machine.join(self._desired, member)
        except (NotPermitted, TransportError) as error:
            # Anybody can forge a refusal of a pinned invite, so none is final.
            return waiting(subject, f"{sponsor} must apply: {error}", [sponsor])
        holders: Sequence[str] = detail.partition("waiting for ")[2].split(", ")
        known = [name for name in holders if name in self._desired.members]
        return waiting(subject, detail, known or [sponsor]) if detail else None

    def _call(self, subject: str, action: Action) -> dict[str, Any]:
        if action.secret_file:
            return self._deliver_secret(subject, action)
        if action.operation == "agent_issue" and subject not in self._record.issued:
            self._save(replace(self._record, issued=(*self._record.issued, subject)))
        result = self._machine.call(action.operation, **action.arguments)
        if action.operation == "governance_draft":
            self._machine.call("governance_apply", charter=result["charter"])
        return result

    def _deliver_secret(self, subject: str, action: Action) -> dict[str, Any]:
        folder = self._options.secrets
        assert folder is not None
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        path = folder / quote(action.secret_file, safe="")
        if path.is_symlink() or not os.access(folder, os.W_OK):
            hint = "pass a private folder that you can write to"
            raise ConfigError(f"{path} is a link, or cannot be written", hint=hint)
        earlier = self._record.deliveries.get(subject, Delivery(action.terms))
        self._note(subject, earlier._replace(is_begun=True))
        result = self._machine.call(action.operation, **action.arguments)
        secret: str = result.pop("invite", "") or result.pop("token")
        replace_file(path, f"{secret.strip()}\n".encode(), mode=0o600)
        made = result["id"] if "id" in result else str(result["expires_ms"])
        self._note(subject, Delivery(action.terms, made, is_begun=False))
        return result

    def _note(self, subject: str, delivery: Delivery) -> None:
        deliveries = {**self._record.deliveries, subject: delivery}
        self._save(replace(self._record, deliveries=deliveries))


def _key(step: Step) -> tuple[str, str]:
    return step.subject, step.text
