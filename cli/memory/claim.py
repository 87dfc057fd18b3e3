"""`hive claim`."""

from __future__ import annotations

from typing import Any

import click

from ..common.command import command
from ..common.inputs import NAMESPACE, Duration, WholeSeconds
from ..common.output import table
from ..common.session import Session
from ..common.times import moment
from .options import acting_agent, given, scope_option


@command("claim", example="hive claim task-17 --ttl 300")
@click.argument("name", required=False)
@click.option("--namespace", "-n", type=NAMESPACE, help="Where the name is claimed.")
@click.option(
    "--ttl",
    "ttl_s",
    type=Duration(WholeSeconds()),
    help="How long: seconds, or such as 5m. Default: 60.",
)
@click.option("--renew", type=int, metavar="FENCE", help="Extend the claim with this number.")
@click.option("--release", type=int, metavar="FENCE", help="End the claim with this number.")
@click.option("--end", "ends", is_flag=True, help="End the claim without its number.")
@click.option("--list", "lists", is_flag=True, help="List the claims made through this node.")
@scope_option
@acting_agent
def claim(
    session: Session,
    renew: int | None,
    release: int | None,
    ends: bool = False,
    lists: bool = False,
    **options: Any,
) -> None:
    """Claim a name for a time, or renew, release or list claims.

    Prints the fencing number, which is higher for each new holder. Fails if the name is held.
    """
    if lists == (options["name"] is not None):
        raise click.UsageError("give either NAME or --list")
    others = (renew, release, options["ttl_s"])
    if (ends or lists) and (ends == lists or others != (None, None, None)):
        raise click.UsageError("--end and --list take no --renew, --release, --ttl or each other")
    if lists:
        found = session.call("claim_list", **given(options))
        session.emit(found, _shown(found["claims"]))
        session.say("Claims made through other nodes are not listed.")
        return
    if ends:
        done = session.call("claim_end", **given(options))
    elif release is not None:
        if renew is not None or options["ttl_s"] is not None:
            raise click.UsageError("--release cannot be combined with --renew or --ttl")
        done = session.call("claim_release", fence=release, **given(options))
    elif renew is not None:
        done = session.call("claim_renew", fence=renew, **given(options))
    else:
        done = session.call("claim", **given(options))
    session.emit(done, str(done["fence"]) if release is None and not ends else "Released.")
    if release is None and not ends:
        session.say_expiry(done)


def _shown(claims: list[dict[str, Any]]) -> str:
    rows = [
        (x["name"], x["namespace"], x["holder"], str(x["fence"]), moment(x["expires_at_ms"]))
        for x in claims
    ]
    return table([("name", "namespace", "holder", "fence", "until"), *rows]) if rows else ""
