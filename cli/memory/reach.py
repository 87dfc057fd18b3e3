"""The options of a federation-wide query, and its report for the terminal."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

import click

from ..common.flags import warn_ignored
from ..common.inputs import Seconds
from ..common.output import whose
from ..common.session import Session

_EXPLANATIONS: Final = {
    "ok": "answered",
    "outdated": "answered, but that node may lack recent writes and forgets",
    "partly_withheld": "partly withheld by policy",
    "policy": "refused by policy",
    "residency": "refused: it may not be read from this region",
    "not_permitted": "refused: no capability or reader grant covers it",
    "agent_not_valid": "refused: the agent is revoked, expired or on another organisation's node",
    "confidential": "not asked about names from a namespace that its holders may not see",
    "not_held": "does not keep it",
    "not_recorded": "the holder cannot write its read log",
    "no_lease": "the holder cannot confirm the current policy",
    "stale": "the holder's revocations are out of date",
    "clock_skew": "the clocks differ by more than 5 minutes",
    "unsupported": "the holder needs an upgrade",
    "no_holder": "no holder was found; see `hive peers`",
    "unverified": "the answer failed verification",
    "timeout": "timed out",
}


reach_option = click.option(
    "--reach",
    type=click.Choice(["local", "federation"]),
    help="`federation` also asks holders of namespaces not kept here.  [default: local]",
)


def reach_options[F: Callable[..., Any]](function: F) -> F:
    timeout = click.option(
        "--timeout",
        "timeout_s",
        type=Seconds(0, 25),
        metavar="SECONDS",
        help="How long to wait for other nodes.  [default: 5]",
    )
    return reach_option(timeout(function))


def check_reach(options: Mapping[str, Any]) -> None:
    """Warns of `--timeout` for a query that asks no other node."""
    if options.get("reach") != "federation":
        warn_ignored("without `--reach federation`", "--timeout")


def say_reach(session: Session, answer: Mapping[str, Any]) -> None:
    """Says who was asked, and what the answer lacks."""
    if (gap := answer.get("evidence_incomplete")) and not session.is_json:
        session.say(f"Disputes, retractions or links may be missing: {gap}.")
    report = answer.get("reach")
    if report is None or session.is_json:
        return
    for each in report["holders"]:
        who = whose(each.get("label", each["node"]), each["org_name"])
        about = ", ".join(each["prefixes"])
        session.say(f"Asked {who} about {about or 'everything'}: {_explained(each)}.")
    for each in report["prefixes"]:
        if each["reason"] != "ok":
            session.say(f"Incomplete: {each['prefix']}/*: {_explained(each)}.")
    if report["truncated"]:
        session.say("Incomplete: an answer was too large to fetch or to verify in time.")


def _explained(entry: Mapping[str, str]) -> str:
    return _EXPLANATIONS.get(entry["reason"], entry["reason"])
