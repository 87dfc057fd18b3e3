"""`hive agent`."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

import click

from hive.batches import batched
from hive.decoding import decode_text

from ..common.command import command, group
from ..common.custody import CUSTODY, call_with_custody
from ..common.grants import allow_option, assertion_option, hours_option
from ..common.inputs import (
    INVITE_BYTES_MAX,
    NAMESPACE,
    NEW_FILE,
    OLD_FILE,
    Duration,
    read_file_bounded,
)
from ..common.output import table
from ..common.session import Session
from ..common.times import moment

BATCH_COUNT: Final = 1_000
NAMES_BYTES_MAX: Final = 16 * 1024 * 1024
PRIVATE_ACTIONS: Final = (
    "remember",
    "recall",
    "link",
    "invalidate",
    "entity",
    "supersede",
    "forget_own",
)


@group("agent", example="hive agent list")
def agent() -> None:
    """Issue, list and renew this node's agents and their permissions."""


@command("issue", example="hive agent issue scribe --allow acme/research=remember,recall")
@click.argument("name", type=NAMESPACE)
@allow_option(
    help="Grant a capability (up to 16 times).  "
    "[default: the issuer's, without forget_any, issue_agent and assertions]"
)
@click.option("--region", "regions", multiple=True, help="Allow use only from this region.")
@assertion_option(help="An assertion that the issuer makes about the agent.")
@hours_option(help="Lifetime of the first record. It is renewed automatically until `hive revoke`.")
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
@click.option("--public-key", help="From `hive agent keygen`: the agent keeps its own key.")
@click.option(
    "--if-missing",
    is_flag=True,
    help="Succeed if the agent exists, is valid, and has these rights and this key.",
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
    public_key: str | None = None,
    if_missing: bool = False,
) -> None:
    """Issue an agent with a subset of the issuer's or this node's capabilities.

    A node invited with `issue_agent` can grant only the capabilities it holds. The agent's key is
    generated on this node and stays there. Alternatively, use a token, Vault or the ssh-agent at
    the node's `SSH_AUTH_SOCK`; a one-hour session key then signs on its behalf. The agent's record
    is renewed automatically while the node is running.

    Use --if-missing in set-up scripts, but not to sign up users: a second person with the same name
    would get the first one's agent and memories.
    """
    if (custody == "ssh-agent") != (len(ssh_keys) == 2):
        raise click.UsageError(
            "--custody ssh-agent and two --ssh-key options must be used together"
        )
    if public_key == "":  # an unset shell variable must not put the key on the node
        raise click.UsageError("--public-key is empty")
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
        **({"public_key": public_key} if public_key else {}),
        if_missing=if_missing,
    )
    session.emit(made, _shown([made]))
    if made.get("changed") is False:
        session.say(f"The agent {name} already exists with these rights. Nothing changed.")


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


@command(
    "issue-many",
    example="hive agent issue-many names.txt --private acme/users --tokens --json",
)
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False, allow_dash=True))
@allow_option(help="Grant a capability to every agent (repeatable).")
@click.option(
    "--private",
    type=NAMESPACE,
    metavar="PREFIX",
    help="Let each agent write, recall and forget its own memories under PREFIX/NAME.",
)
@assertion_option(help="An assertion about every agent.")
@click.option("--tokens", is_flag=True, help="Also create and print a bearer token for each.")
def issue_many(
    session: Session,
    file: Path,
    allowed: tuple[dict[str, Any], ...],
    private: str | None,
    assertions: tuple[str, ...],
    tokens: bool,
) -> None:
    """Issue an agent with a derived key for each name in FILE (one a line, `-` for stdin).

    Agents are issued 1,000 at a time. If a batch fails, the agents issued before it are still
    printed.
    """
    if not (allowed or private):
        raise click.UsageError("give the agents their rights with --allow or --private")
    names = decode_text(read_file_bounded(file, NAMES_BYTES_MAX), errors="replace").split()
    if not names:
        raise click.UsageError(f"{file} contains no names")

    def item(name: str) -> dict[str, Any]:
        own = [{"prefix": f"{private}/{name}", "actions": PRIVATE_ACTIONS}] if private else []
        rights = [{**each, "assertions": list(assertions)} for each in (*own, *allowed)]
        return {"name": name, "capabilities": rights}

    issued: list[dict[str, str]] = []
    try:
        with session.client() as client:
            for batch in batched(names, BATCH_COUNT):
                items = [item(name) for name in batch]
                issued += client.call("agent_issue_many", items=items, tokens=tokens)["agents"]
    finally:
        if issued:
            session.emit({"agents": issued}, table([tuple(each.values()) for each in issued]))


@command("list", example="hive agent list --prefix support- --idle-for 30d")
@click.option("--prefix", help="Only names that start with this text.")
@click.option("--assertion", help="Only agents with this assertion.")
@click.option(
    "--used-within",
    "used_within_s",
    metavar="DURATION",
    type=Duration(),
    help="Only agents that made a call this recently, such as 15m or 12h.",
)
@click.option(
    "--idle-for",
    "idle_for_s",
    metavar="DURATION",
    type=Duration(),
    help="Only agents that made no call for this long, such as 30d.",
)
@click.option("--after", metavar="NAME", help="Continue after this name.")
@click.option(
    "--limit", type=click.IntRange(1, BATCH_COUNT), help="Agents on one page.  [default: 1000]"
)
def list_(session: Session, **options: Any) -> None:
    """List this node's agents by name, with their rights, assertions and last use.

    An issuer's node then lists the agents on the organisation's other nodes.
    """
    given = {name: value for name, value in options.items() if value}
    found = session.call("agents", **given)
    listed = [*found["agents"], *found.get("other_agents", ())]
    session.emit(found, _shown(listed))
    if found.get("next"):
        session.say(f"There are more. Continue with --after {found['next']}.")
    elif not listed and given:
        session.say("No agent matches.")
    elif not listed:
        session.say("No agents yet. Run `hive doctor` to see how to add one.")


@command("keygen", example="hive agent keygen scribe.key", has_home=False)
@click.argument("file", type=NEW_FILE)
def keygen(session: Session, file: Path) -> None:
    """Create the key file of an agent that signs its own writes, and print its public key.

    Run it where the agent runs, and give the public key to `hive agent issue --public-key`. If FILE
    exists, this only prints its public key.
    """
    from hive.client.signing.key_file import AgentKey

    with AgentKey(file) if file.exists() else AgentKey.create(file) as key:
        session.emit({"public_key": key.public_key}, key.public_key)


@command(
    "reset-position", example="hive agent reset-position scribe.key acme/notes", has_home=False
)
@click.argument("file", type=OLD_FILE)
@click.argument("namespace", type=NAMESPACE)
def reset_position(session: Session, file: Path, namespace: str) -> None:
    """Let a key file's next write in NAMESPACE continue from wherever its node's log ends.

    Signed writes that the node has not confirmed are dropped. Do this only if you trust the node:
    one that kept such a write can afterwards prove a fork, which quarantines the agent.
    """
    from hive.client.signing.key_file import AgentKey

    with AgentKey(file) as key:
        key.reset_position(namespace)
    session.emit({"namespace": namespace}, f"The next write in {namespace} follows the node's log.")


@command("renew", example="hive agent renew scribe")
@click.argument("name", type=NAMESPACE)
def renew(session: Session, name: str) -> None:
    """Renew an agent's record now, keeping its key and capabilities."""
    made = session.call("agent_renew", name=name)
    session.emit(made, _shown([made]))


@command("set-namespace", example="hive agent set-namespace scribe acme/research")
@click.argument("name", type=NAMESPACE)
@click.argument("namespace", type=NAMESPACE)
def set_namespace(session: Session, name: str, namespace: str) -> None:
    """Confirm or change the default namespace of a restricted agent.

    Its memories stay where they are.
    """
    chosen = session.call("agent_set_namespace", name=name, namespace=namespace)
    readers = ", which other organisations get too" if chosen["shared"] else ""
    session.emit(chosen, f"The default namespace of {name} is {chosen['namespace']}{readers}.")


def _shown(agents: list[dict[str, Any]]) -> str:
    rows = []
    for each in agents:
        rights = "; ".join(
            f"{right['prefix'] or 'everywhere'}: {','.join(right['actions'])}"
            + (f" from {','.join(right['regions'])}" if right["regions"] else "")
            + (f" asserting {','.join(right['assertions'])}" if right["assertions"] else "")
            for right in each["capabilities"]
        )
        used = f"used {moment(ms)}" if (ms := each.get("last_use_ms")) else "no recorded use"
        if each.get("key") == "elsewhere":
            used = f"on {each['node'] or 'another node'}"
        rows.append((each["name"], each["inception"][:12], _state(each), used, rights))
    return table(rows)


def _state(agent: dict[str, Any]) -> str:
    expiry = moment(agent["not_after_ms"])
    if agent["valid"]:
        return f"valid until {expiry}"
    if agent.get("revoked"):
        return "not valid, revoked"
    if agent.get("key") == "elsewhere":
        return "not revoked"
    return (
        "idle, renewed on use"
        if agent.get("key") in ("derived", "client")
        else f"not valid, expiry {expiry}"
    )


for _command in (issue, issue_many, join, keygen, list_, renew, reset_position, set_namespace):
    agent.add_command(_command)
