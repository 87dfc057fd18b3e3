"""`hive claim`."""

from __future__ import annotations

from typing import Any

import click

from ..common.command import command
from ..common.inputs import NAMESPACE
from ..common.session import Session
from .options import acting_agent, given, scope_option


@command("claim", example="hive claim task-17 --ttl 300")
@click.argument("name")
@click.option("--namespace", "-n", type=NAMESPACE, help="Where the name is claimed.")
@click.option("--ttl", "ttl_s", type=int, metavar="SECONDS", help="How long. Default: 60.")
@click.option("--renew", type=int, metavar="FENCE", help="Extend the claim with this number.")
@click.option("--release", type=int, metavar="FENCE", help="End the claim with this number.")
@scope_option
@acting_agent
def claim(session: Session, renew: int | None, release: int | None, **options: Any) -> None:
    """Claim a name for a time, or renew or release the claim.

    Prints the fencing number, which is higher for each new holder. Fails if the name is held.
    """
    if release is not None:
        if renew is not None or options["ttl_s"] is not None:
            raise click.UsageError("--release cannot be combined with --renew or --ttl")
        done = session.call("claim_release", fence=release, **given(options))
    elif renew is not None:
        done = session.call("claim_renew", fence=renew, **given(options))
    else:
        done = session.call("claim", **given(options))
    session.emit(done, str(done["fence"]) if release is None else "Released.")
