"""`hive policy`."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import click

from hive.decoding import decode_text, line_of
from hive.errors import ConfigError, LineError

from ..common.command import command, group
from ..common.flags import warn, warn_ignored
from ..common.inputs import WholeSeconds, read_file_bounded
from ..common.output import entries, plain, table, unbroken
from ..common.session import Session
from ..common.times import moment
from .policy_text import action_content, describe_decision, describe_policies

FILE_BYTES_MAX: Final = 1024 * 1024
SHOWN_DIGITS: Final = 16

_NEW_LOG: Final = (
    "a policy needs a governance log, so this starts one, which cannot be turned off. This node is "
    "its only voter, and must run for every approval and for writes under a policy. With a pool "
    "of three or more, the pool's nodes vote instead"
)
_FILE: Final = click.Path(path_type=Path, dir_okay=False, allow_dash=True)
_namespace = click.option(
    "-n", "--namespace", default="", help="For a .cedar file.  [default: the one its rules name]"
)
_approver = click.option("--agent", help="Vote as this agent.  [default: as the organisation]")
_comment = click.option("--comment", default="", help="A note that every organisation can read.")
_wait = click.option(
    "--wait",
    "wait_s",
    type=WholeSeconds(0, 60),
    default=20,
    show_default=True,
    help="Seconds to wait for an approved action to take effect.",
)


@group("policy", example="hive policy show")
def policy() -> None:
    """Check, propose, approve and inspect namespace policies."""


@command("check", example="hive policy check eu.toml")
@click.argument("file", type=_FILE)
@_namespace
@click.option("--as-owner", is_flag=True, help="Also check that this node could propose it.")
def check(session: Session, file: Path, namespace: str, as_owner: bool) -> None:
    """Check a policy's syntax, rules and tests.

    FILE is a TOML policy, a .cedar file of rules, or `-` for stdin. This needs no node unless you
    pass --as-owner. A mistake is reported with its line, and exit code 2.
    """
    from hive.policy import dead_rules, document

    if not as_owner:
        warn_ignored("without --as-owner", "--home", "--passphrase-fd")
    with _reading(file, namespace) as source:
        found = document.check_new(source)
        dead_rules.require_none(found)
        if as_owner:
            session.call("policy_diff", source=source)
    data = {"namespace": found.namespace, "settings": found.settings(), "tests": len(found.tests)}
    data["warnings"] = [_renumbered(each, file, source) for each in dead_rules.untested(found)]
    session.emit(data, f"The policy for {found.namespace} is valid. Tests passed: {data['tests']}.")


@command("test", example="hive policy test eu.toml")
@click.argument("file", type=_FILE)
@_namespace
def test(session: Session, file: Path, namespace: str) -> None:
    """Run a policy's own tests and show each decision."""
    from hive.policy import dead_rules, document

    warn_ignored("here: the tests need no node", "--home", "--passphrase-fd")
    with _reading(file, namespace) as source:
        results = [
            {"name": each.name, "line": each.line, "passed": each.expect == effect}
            | {"expect": each.expect, "decision": effect, "reason": reason}
            for each, (effect, reason) in document.run_tests(document.parse(source))
        ]
        rows = [
            ("ok" if each["passed"] else "FAILED", each["name"], each["decision"], each["reason"])
            for each in results
        ]
        session.emit({"tests": results}, table(rows) or "The policy has no [[tests]].")
        found = document.check_new(source)
        dead_rules.require_none(found)
    for warning in dead_rules.untested(found):
        warn(_renumbered(warning, file, source))


@command("diff", example="hive policy diff eu.toml")
@click.argument("file", type=_FILE)
@_namespace
def diff(session: Session, file: Path, namespace: str) -> None:
    """Show what a policy would change, and which nodes would erase data."""
    with _reading(file, namespace) as source:
        found = session.call("policy_diff", source=source)
    session.emit(found, "\n".join([plain(found["diff"]) or "No change.", *_warnings(found)]))


@command("propose", example="hive policy propose eu.toml --approve")
@click.argument("file", type=_FILE, required=False)
@_namespace
@click.option("--from-settings", is_flag=True, help="Convert `residency` and `retention` settings.")
@click.option("--approve", is_flag=True, help="Also sign your organisation's approval.")
@click.option("-y", "--yes", is_flag=True, help="Start the governance log without asking.")
@_wait
def propose(
    session: Session,
    file: Path | None,
    namespace: str,
    from_settings: bool,
    yes: bool,
    **options: Any,
) -> None:
    """Propose a policy to replace the current one of its namespace.

    If there is no governance log, the only root holder's node starts one; in a terminal, it asks
    first. Every organisation in the federation can read the policy's text.

    A policy that is in force with the same text and owners is not proposed again. With --approve,
    equal pending proposals get your vote instead of a rival, so every owner can run this command.
    """
    if from_settings == (file is not None):
        raise click.UsageError("give either FILE or --from-settings")
    if not options["approve"]:
        warn_ignored("without --approve", "--wait")
    if file is None:
        warn_ignored("with --from-settings", "--namespace")
        _propose_settings(session, options, yes)
        return
    with _reading(file, namespace) as source:
        _confirm_new_log(session, session.call, source, yes)
        found = session.call("policy_propose", source=source, **options)
    session.emit(found, describe_action(found))


def _confirm_new_log(
    session: Session, call: Callable[..., dict[str, Any]], source: str, yes: bool
) -> None:
    """Without a terminal it only warns, because the manual's scripts have no `--yes`."""
    if call("policy_diff", source=source).get("starts_log"):
        warn(_NEW_LOG)
        if not yes and session.can_ask:
            session.confirm("Start the governance log?")


def _propose_settings(session: Session, options: dict[str, Any], yes: bool) -> None:
    from hive.policy import document

    made, left = [], {}
    with session.client() as client:
        for source in client.call("policy_from_settings")["sources"]:
            try:
                _confirm_new_log(session, client.call, source, yes)
                made.append(client.call("policy_propose", source=source, **options))
            except ConfigError as error:  # another owner's prefix, or one above a pending proposal
                left[document.parse(source).namespace] = f"{error}; {error.hint}"
    notes = [unbroken(f"Not proposed for {name}: {reason}") for name, reason in left.items()]
    text = "\n\n".join([*map(describe_action, made), *notes]) or "There are no settings to convert."
    session.emit({"actions": made, "not_proposed": left}, text)


@command("retire", example="hive policy retire acme/chat/2027-q1 --dry-run")
@click.argument("namespace")
@click.option("--dry-run", is_flag=True, help="Show what would be deleted, and propose nothing.")
@click.option("-y", "--yes", is_flag=True, help="Propose it without asking.")
@_wait
def retire(session: Session, namespace: str, dry_run: bool, yes: bool, wait_s: int) -> None:
    """Delete a namespace and all below it on every node, for ever.

    This proposes a policy with `retired = true` and signs your organisation's approval. Once the
    other owners and approvers agree, every node purges the namespace, including its headers and
    its read log, and refuses writes there.
    """
    namespace = namespace.removesuffix("/*")
    found = session.call("policy_retire", namespace=namespace)
    if found.get("starts_log"):
        warn(_NEW_LOG)
    held = [f"{name}: {entries(count)}" for name, count in found["deltas"].items()]
    text = "\n".join([*(held or [f"This node holds nothing of {namespace}."]), *_warnings(found)])
    if dry_run:
        session.emit(found, f"{text}\nNothing was changed.")
        return
    if not yes:
        session.confirm(f"{text}\nRetire {namespace}? This cannot be undone.")
    found = session.call("policy_retire", namespace=namespace, dry_run=False, wait_s=wait_s)
    session.emit(found, describe_action(found["action"]))


@command("pending", example="hive policy pending")
@click.argument("id", required=False)
@click.option("--agent", help="Show only what this agent may see.  [default: everything]")
def pending(session: Session, id: str | None, agent: str | None) -> None:
    """List the open actions, or show one with its content and what a forget would erase."""
    viewer = {"agent": agent} if agent else {}
    if id is None:
        found = session.call("policy_pending", **viewer)
        session.emit(
            found, "\n\n".join(map(describe_action, found["actions"])) or "Nothing is pending."
        )
        return
    found = session.call("policy_action", id=id, **viewer)
    session.emit(found, "\n".join([describe_action(found), *action_content(found)]))


@command("approve", example="hive policy approve 3fa85f6457174562")
@click.argument("id")
@_approver
@_comment
@_wait
def approve(session: Session, **arguments: Any) -> None:
    """Sign an approval of a policy change, write or forget."""
    found = session.call("policy_approve", **arguments)
    session.emit(found, describe_action(found))


@command("reject", example="hive policy reject 3fa85f6457174562")
@click.argument("id")
@_approver
@_comment
def reject(session: Session, **arguments: Any) -> None:
    """Sign a rejection, which ends the action once too few approvers are left."""
    found = session.call("policy_reject", **arguments)
    session.emit(found, describe_action(found))


@command("withdraw", example="hive policy withdraw 3fa85f6457174562")
@click.argument("id")
def withdraw(session: Session, id: str) -> None:
    """Withdraw a pending action that this node proposed."""
    found = session.call("policy_withdraw", id=id)
    session.emit(found, describe_action(found))


@command("show", example="hive policy show acme/eu")
@click.argument("namespace", default="")
def show(session: Session, namespace: str) -> None:
    """Show all policies, or those that a namespace inherits and their combined effect."""
    found = session.call("policy_show", namespace=namespace.removesuffix("/*"))
    session.emit(found, describe_policies(found))
    if not found["policies"]:
        session.say_nothing_found()


@command("explain", example="hive policy explain acme/healthcare --agent scribe")
@click.argument("namespace")
@click.option(
    "--action",
    default="recall",
    show_default=True,
    help="The action to ask about, such as remember, forget or link.",
)
@click.option("--agent", help="The agent to ask about.  [default: the node's default agent]")
@click.option("--region", default="", help="Suppose that the agent is in this region.")
def explain(session: Session, namespace: str, **arguments: Any) -> None:
    """Say whether an agent may do something in a namespace, and why."""
    found = session.call("policy_explain", namespace=namespace.removesuffix("/*"), **arguments)
    session.emit(found, describe_decision(found))


@command("history", example="hive policy history acme/eu")
@click.argument("namespace", default="")
def history(session: Session, namespace: str) -> None:
    """List policy versions and recent decisions, with who approved them."""
    found = session.call("policy_history", namespace=namespace.removesuffix("/*"))
    session.emit(
        found, "\n\n".join(map(describe_action, found["actions"])) or "Nothing was proposed yet."
    )
    if not found["actions"]:
        session.say_nothing_found()


@contextmanager
def _reading(file: Path, namespace: str) -> Iterator[str]:
    """Yields a file as policy text, and adds its name to errors about a line."""
    from hive.policy import document

    is_cedar = _is_cedar(file)
    if namespace and not is_cedar:
        raise click.UsageError("--namespace is for .cedar files; a TOML policy names its own")
    try:
        text = document.normalise(_decode(read_file_bounded(file, FILE_BYTES_MAX)))
        source = document.from_cedar(text, namespace.removesuffix("/*")) if is_cedar else text
    except LineError as error:
        raise ConfigError(f"{file}, {error}", hint=error.hint) from None
    try:
        yield source
    except LineError as error:
        message = _renumbered(str(error), file, source)
        raise ConfigError(f"{file}, {message}", hint=error.hint) from None


def _is_cedar(file: Path) -> bool:
    return file.suffix.lower() == ".cedar"


def _renumbered(message: str, file: Path, source: str) -> str:
    """Turns a message's line of the policy text `source` into the line of the user's file.

    They differ for a .cedar file, because its policy text has settings above the rules.
    """
    if not _is_cedar(file):
        return message
    added_count = 2 if source.split("\n")[1].endswith("'''") else 1
    return re.sub(r"^line (\d+)", lambda at: f"line {max(1, int(at[1]) - added_count)}", message)


def _decode(content: bytes) -> str:
    try:
        return decode_text(content)
    except UnicodeDecodeError as error:
        line = line_of(error)
        raise LineError(f"line {line}: this is not UTF-8", hint="save it as UTF-8") from None


def _warnings(changes: dict[str, Any]) -> list[str]:
    return [f"warning: {unbroken(each)}" for each in changes.get("warnings", ())]


def describe_action(action: dict[str, Any]) -> str:
    """An action's state, votes and next step."""
    id, state = action["id"][:SHOWN_DIGITS], action["state"]
    version = f", version {action['epoch']}" if action["epoch"] else ""
    lines = [
        f"{id}  {action['kind']} in {action['namespace']}: {state}{version}",
        f"proposed by {action['proposer']}, {moment(action['proposed_at_ms'])}",
    ]
    if departed := action.get("departed"):
        lines.append(f"erases memories of {departed}, which is no longer a member")
    for vote in action["votes"]:
        comment = f": {vote['comment']}" if vote["comment"] else ""
        lines.append(f"{'approved' if vote['approves'] else 'rejected'} by {vote['by']}{comment}")
    if state == "pending":
        lines += [
            f"needs {each['threshold']} of {', '.join(each['approvers'])}; has {each['approved']}"
            for each in action["needs"]
        ]
        lines.append(f"to approve: hive policy approve {id}")
        if gone := ", ".join(action.get("waits_for_departed", ())):
            lines.append(f"still counts {gone}, which is no longer a member: see `hive doctor`")
    elif state == "prepared":
        lines.append(f"not active yet; waiting for {', '.join(action['waiting_for']) or 'voters'}")
    elif state == "approved":
        lines.append(f"not yet durable; to check again: hive policy pending {id}")
    elif action["epoch"]:
        lines.append(f"activated {moment(action['changed_at_ms'])}")
    if action.get("changed") is False:
        lines.append(
            f"nothing changed: this policy was already {'approved' if version else 'proposed'}"
        )
    lines += [action["note"]] if "note" in action else action.get("warnings", ())
    lines += [f"stored as {each}" for each in action.get("ids", ())]
    return "\n  ".join([*map(unbroken, lines), *_warnings(action.get("changes", {}))])


for _each in (
    check,
    test,
    diff,
    propose,
    retire,
    pending,
    approve,
    reject,
    withdraw,
    show,
    explain,
    history,
):
    policy.add_command(_each)
