"""`hive confirm-revocations`."""

from __future__ import annotations

import click

from ..common.command import command
from ..common.session import Session


@command("confirm-revocations", example="hive confirm-revocations --yes")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
def confirm_revocations(session: Session, yes: bool) -> None:
    """State that a restored node lacks no revocation.

    A backup lacks the revocations made after it, so a restored issuer or root holder renews nobody
    else until a peer of another organisation has sent its own. Without such a peer, first repeat
    every `hive revoke`, `hive org expel` and `hive workload remove` since the backup.

    The same holds after a revert to a snapshot. A reverted or copied node that reaches no other
    node of its organisation also refuses its older tokens and invites: first revoke and cancel
    those again. On the federation's only node, the command also resumes writes under a policy.
    """
    with session.client() as client:
        found = client.call("confirm_revocations", dry_run=True)
        for kind in ("nodes", "orgs"):
            if found[kind]:
                session.say(f"These {kind} will be renewed again: {', '.join(found[kind])}.")
        if not found["was_unconfirmed"]:
            session.say(
                "Nobody is waiting for a confirmation by this node. After a restore, run the "
                "command on the node where `hive doctor` reports `revocations_unconfirmed`."
            )
        if not yes:
            session.confirm("Does this node know of every revocation?")
        session.emit(client.call("confirm_revocations"), "Confirmed this node's revocations.")
