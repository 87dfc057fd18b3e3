"""`hive aggregate` and `hive budget`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from ..common.command import command
from ..common.inputs import TIME, Duration, Seconds
from ..common.output import table
from ..common.session import Session
from .options import acting_agent


@command("aggregate", example='hive aggregate acme/incidents "pump failure" --by tag --top 5')
@click.argument("namespace")
@click.argument("text", default="")
@click.option(
    "--by",
    type=click.Choice(["tag", "relation", "time"]),
    help="Make a histogram. By relation it counts links; by time it needs --since.",
)
@click.option("--top", type=click.IntRange(1), metavar="K", help="Keep the K largest figures.")
@click.option(
    "--label",
    "labels",
    multiple=True,
    help="A tag or relation to count; repeatable.  [default: those that the grant lists]",
)
@click.option("--discover", is_flag=True, help="Find the frequent labels. Also spends delta.")
@click.option(
    "--interval",
    type=click.Choice(["hour", "day", "week", "month", "year"]),
    help="The buckets of --by time, in UTC.  [default: day]",
)
@click.option("--tag", "tags", multiple=True, help="Only memories with this tag; repeatable.")
@click.option("--kind", "kinds", multiple=True, help="Only memories of this kind; repeatable.")
@click.option("--since", type=TIME, help="Only what was created at or after this time.")
@click.option("--until", type=TIME, help="Only what was created at or before this time.")
@click.option(
    "--rho",
    type=float,
    help="The budget to spend; four times as much halves the error.  [default: 1/20 of the grant]",
)
@click.option(
    "--timeout",
    "timeout_s",
    type=Duration(Seconds()),
    default=20.0,
    show_default=True,
    help="Seconds to wait for a holder.",
)
@acting_agent
def aggregate(session: Session, **arguments: Any) -> None:
    """Get noisy counts from a namespace that you may not read.

    Counts the memories in and below NAMESPACE that contain every word of TEXT. The owner's policy
    must grant aggregates to your organisation. Each answer spends part of its privacy budget for
    good, also if you repeat a query.
    """
    found = session.call("aggregate", **arguments)
    session.warn(found)
    rows = [(found["by"], "count", "95% interval")]
    rows += [(f["label"], f["count"], f"{f['low']} to {f['high']}") for f in found["figures"]]
    session.emit(found, table(row if found["by"] else row[1:] for row in rows))
    if found["threshold"]:
        session.say(f"Labels with a noisy count below {found['threshold']} are left out.")
    account = found["budget"]
    session.say(
        f"Cost: rho {_loss(found['cost'])}. "
        f"Remaining: rho {account['remaining']['rho']} of {account['total']['rho']}."
    )


@command("budget", example="hive budget acme/incidents")
@click.argument("namespace", default="")
@acting_agent
def budget(session: Session, **arguments: Any) -> None:
    """Show the privacy budgets for aggregates.

    Owners and askers see the same accounts, from the governance log. Looking costs nothing.
    """
    found = session.call("aggregate_budget", **arguments)
    rows = [
        (
            b["namespace"],
            b["org"],
            b["unit"],
            b["remaining"]["rho"],
            _loss(b["spent"]),
            _loss(b["total"]),
        )
        for b in found["budgets"]
    ]
    header = "namespace", "asker", "unit", "rho left", "spent", "total"
    session.emit(found, table([header, *rows]) if rows else "No policy grants aggregates here.")
    if not rows:
        session.say_nothing_found()
    if not found["current"]:
        session.say("No quorum of voters answered, so recent charges may be missing.")


def _loss(loss: Mapping[str, float]) -> str:
    return f"{loss['rho']} (epsilon {loss['epsilon']:g}, delta {loss['delta']:g})"
