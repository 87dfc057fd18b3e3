"""`hive agent`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from ..command import command, group
from ..custody import CUSTODY, call_with_custody
from ..inputs import ALLOW, INVITE_BYTES_MAX, NAMESPACE, read_file_bounded
from ..output import table
from ..session import Session
from ..times import moment


@group("agent", example="hive agent list")
def agent() -> None:
    """Issue, list and renew this node's agents and their permissions."""


@command("issue", example="hive agent issue scribe --allow acme/research=remember,recall")
@click.argument("name", type=NAMESPACE)
@click.option(
    "--allow",
    "allowed",
    type=ALLOW,
    multiple=True,
    metavar="PREFIX=ACTIONS",
    help="Grant a capability (repeatable).  [default: all the issuer's, without assertions]",
)
@click.option("--region", "regions", multiple=True, help="Allow use only from this region.")
@click.option(
    "--assertion",
    "assertions",
    multiple=True,
    help="An assertion that the issuer makes about the agent.",
)
@click.option(
    "--hours",
    type=click.IntRange(1, 24),
    default=24,
    show_default=True,
    help="Lifetime of the first record. It is renewed automatically until `hive revoke`.",
)
@click.option(
    "--custody",
    metavar="URI",
    default="file",
    show_default=True,
    help="Where the agent's key is: `file`, `ssh-agent`, a pkcs11: URI or a vault:// URI.",
)
@click.option(
    "--ssh-key",
    "ssh_keys",
    multiple=True,
    metavar="KEY",
    help="Comment or fingerprint of an ssh-agent key. Pass twice: the key, then its successor.",
)
def issue(
    session: Session,
    name: str,
    allowed: tuple[dict[str, Any], ...],
    regions: tuple[str, ...],
    assertions: tuple[str, ...],
    hours: int,
    custody: str,
    ssh_keys: tuple[str, ...],
) -> None:
    """Issue an agent with a subset of the issuer's or this node's capabilities.

    A node invited with `issue_agent` can grant only the capabilities it holds. The agent's key is
    generated on this node and stays there. Alternatively, use a token, Vault or the ssh-agent at
    the node's `SSH_AUTH_SOCK`; a one-hour session key then signs on its behalf. The agent's record
    is renewed automatically while the node is running.
    """
    if (custody == "ssh-agent") != (len(ssh_keys) == 2):
        raise click.UsageError(
            "--custody ssh-agent and two --ssh-key options must be used together"
        )
    if (regions or assertions) and not allowed:
        raise click.UsageError("--region and --assertion require --allow")
    capabilities = [
        {**each, "regions": list(regions), "assertions": list(assertions)} for each in allowed
    ]
    made = call_with_custody(
        session,
        "agent_issue",
        "" if custody in ("file", "ssh-agent") else custody,
        name=name,
        capabilities=capabilities,
        hours=hours,
        ssh_keys=list(ssh_keys),
    )
    session.emit(made, _shown([made]))


@command("join", example="hive agent join scout.invite")
@click.argument("invite", type=click.Path(path_type=Path, dir_okay=False, allow_dash=True))
@CUSTODY
def join(session: Session, invite: Path, custody: str = "") -> None:
    """Enrol an agent with an invite, on a node that cannot issue agents.

    INVITE is a file created by `hive invite NAME --kind agent` on a node that holds the issuer key,
    or `-` for stdin. The agent's key is generated on this node and stays there.
    """
    untrusted = read_file_bounded(invite, INVITE_BYTES_MAX)
    made = call_with_custody(
        session, "agent_join", custody, invite=untrusted.decode("utf-8", "replace")
    )
    session.emit(made, _shown([made]))


@command("list", example="hive agent list --json")
def list_(session: Session) -> None:
    """List this node's agents and their capabilities."""
    found = session.call("agents")
    session.emit(found, _shown(found["agents"]))
    if not found["agents"]:
        session.say("No agents yet. Run `hive doctor` to see how to add one.")


@command("renew", example="hive agent renew scribe")
@click.argument("name", type=NAMESPACE)
def renew(session: Session, name: str) -> None:
    """Renew an agent's record now, keeping its key and capabilities."""
    made = session.call("agent_renew", name=name)
    session.emit(made, _shown([made]))


def _shown(agents: list[dict[str, Any]]) -> str:
    rows = []
    for each in agents:
        rights = "; ".join(
            f"{right['prefix'] or 'everywhere'}: {','.join(right['actions'])}"
            + (f" from {','.join(right['regions'])}" if right["regions"] else "")
            for right in each["capabilities"]
        )
        state = "valid until" if each["valid"] else "not valid, expiry"
        rows.append(
            (
                each["name"],
                each["inception"][:12],
                f"{state} {moment(each['not_after_ms'])}",
                rights,
            )
        )
    return table(rows)


for _command in (issue, join, list_, renew):
    agent.add_command(_command)
