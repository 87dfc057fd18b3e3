"""`hive mcp install`."""

from __future__ import annotations

from contextlib import ExitStack, closing, suppress
from typing import TYPE_CHECKING

import click

from hive.errors import HiveError, NotFound, StoreError
from hive.files import inherit_owner
from hive.node.layout import CONFIG_FILE

from ..common.command import command
from ..common.output import STORE, counted, plain
from ..common.session import Session
from ..mcp.hosts import APPROVAL, INSTALLABLE

if TYPE_CHECKING:
    from ..mcp.installing import Setup
    from ..mcp.settings_files import SettingsFile


@command("install", example="hive mcp install codex --capture")
@click.argument("host", type=click.Choice(list(INSTALLABLE), case_sensitive=False))
@click.option("--approve", is_flag=True, help="Let the host use hive's tools and hooks unasked.")
@click.option("--capture", is_flag=True, help="Also store each finished conversation.")
@click.option(
    "--agent", help="The host's agent, created if necessary.  [default: its present one, or HOST]"
)
@click.option("--dry-run", is_flag=True, help="Print the changes and make none.")
@click.option("--undo", is_flag=True, help="Remove hive from the host's settings. Memories stay.")
def install(
    session: Session,
    host: str,
    approve: bool,
    capture: bool,
    agent: str | None,
    dry_run: bool,
    undo: bool,
) -> None:
    """Add hive's tools and hooks to an MCP host, and check that they work.

    The host gets an agent of its own, and in each git repository that project's memories and your
    personal ones. The rest of its settings stays as it is. A repeat keeps the agent, and replaces
    the other options.
    """
    from ..mcp.installing import Setup, edit, installed_agent
    from ..mcp.proof import prove

    about = INSTALLABLE[host]
    if undo and (approve or capture or agent):
        raise click.UsageError("--undo removes everything: omit the other options")
    if capture and not about.events[2]:
        raise click.UsageError(f"--capture cannot read the conversations of {about.title}")
    if approve and host == "cursor":
        raise click.UsageError("Cursor waives approval only in its own settings: omit --approve")
    kept = "" if agent or undo else installed_agent(host)
    if kept not in ("", host):
        _require_kept_agent(session, host, kept)
    setup = Setup(host, session.home, agent or kept or host, approve, capture)
    files, notes, checks = edit(setup, undo=undo), [], []
    refusal = _refusal_of(files, setup, undo=undo)
    if not dry_run:
        if refusal:
            raise refusal
        if not undo:
            notes = _prepare(session, setup)
            files = edit(setup, undo=undo)  # that took seconds, and a running host saves settings
        with ExitStack() as rollback:
            for each in files:
                each.save(each.after())
                rollback.callback(each.save, each.before)
            checks = [] if undo else prove(setup)
            rollback.pop_all()
    if approve and about.unasked:
        notes.append(f"Approval is waived. {APPROVAL}")
    steps = [about.step, *([] if approve else filter(None, [about.unasked]))]
    if dry_run:
        steps = ["repeat without --dry-run. No file was changed."] if files and not refusal else []
    elif undo:
        steps = [f"restart {about.title}."] if files else []
    changes = [{"path": str(each.path), "diff": each.diff()} for each in files]
    lines = [_summary(about.title, len(changes), is_dry_run=dry_run, is_undone=undo)]
    lines += [change["diff"] if dry_run else f"  {change['path']}" for change in changes]
    lines += [f"Checked: {'; '.join(checks)}."] if checks else []
    lines += [" ".join(notes)] if notes else []
    lines += [f"Next: {step}" for step in steps]
    result = {"host": host, "agent": setup.agent, "dry_run": dry_run, "changes": changes}
    result |= {"checks": checks, "notes": notes, "steps": steps}
    session.emit(result, plain("\n".join(lines)))
    if refusal:  # only now, because its hint tells the user to make the printed changes
        session.say(f"error: {refusal}; {refusal.hint}")
        click.get_current_context().exit(STORE)


def _require_kept_agent(session: Session, host: str, agent: str) -> None:
    """Creating a lost agent again would replace its restricted rights with all of the user's."""
    if (session.home / CONFIG_FILE).exists():
        with suppress(NotFound), session.client() as client:
            client.call("destination", agent=agent)
            return
    raise NotFound(
        f"{INSTALLABLE[host].title} uses the agent {agent}, which this home does not have",
        hint=f"first run `hive agent issue {agent} --allow PREFIX=ACTIONS`; or pass "
        f"`--agent {agent}` to create it with all of your rights",
    )


def _refusal_of(files: list[SettingsFile], setup: Setup, *, undo: bool) -> StoreError | None:
    """The error for the first of the files that is read-only."""
    by_hand = "make the changes that --dry-run prints"
    if not undo:
        by_hand += f", after `hive init` if needed and `hive agent issue {setup.agent}`"
    try:
        for file in files:
            file.require_writable(by_hand)
    except StoreError as error:
        return error
    return None


def _summary(title: str, file_count: int, *, is_dry_run: bool, is_undone: bool) -> str:
    if not file_count:
        state = "not installed" if is_undone else "already installed"
        return f"hive is {state} in {title}. No file needs a change."
    if is_dry_run:
        result = "Would remove hive from" if is_undone else "Would install hive in"
    else:
        result = "Removed hive from" if is_undone else "Installed hive in"
    return f"{result} {title}, by changing {counted(file_count, 'file')}:"


def _prepare(session: Session, setup: Setup) -> list[str]:
    """Creates the home, the running node and the agent as needed, and describes them."""

    from ..mcp.capture import send
    from ..mcp.connection import LocalNode

    with closing(LocalNode(session)) as node:
        node.ensure("", may_create=True)
    if not (folder := session.home / "mcp").exists():  # with it, hosts may replace the node
        folder.mkdir(mode=0o700, exist_ok=True)
        inherit_owner(folder)
    with session.client() as client:
        try:
            client.call("destination", agent=setup.agent)
        except NotFound:
            # The user's own rights, so that each host can correct what another wrote.
            grants = [
                {"prefix": x["prefix"], "actions": sorted({*x["actions"]} - {"issue_agent"})}
                for x in client.capabilities()["grants"]
            ]
            try:
                client.call("agent_issue", name=setup.agent, capabilities=grants)
            except HiveError as error:
                error.hint += "; or name an existing agent with --agent"
                raise
    notes = [f"{INSTALLABLE[setup.host].title} writes as the agent {setup.agent}."]
    if setup.captures:
        place = send(session, setup.agent, "", [])
        notes.append(f"Conversations go to {place}, which only your organisation's nodes hold.")
    elif INSTALLABLE[setup.host].events[2]:
        notes.append("Conversations are not stored: that needs --capture, at each install.")
    return notes
