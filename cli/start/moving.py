"""`hive join --move` and `hive init --move`: show the plan, ask, and run `hive.moving`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, cast

import trio

from hive.addresses import format_address
from hive.api.admin.moving import Survey
from hive.client.client import connect
from hive.custody.passphrase import Passphrase
from hive.errors import HiveError, StateError, innermost
from hive.federation.invites import OrgInvite, parse_invite
from hive.memory.namespaces import COMMONS
from hive.moving.plan import Offer, Plan, assertions_of
from hive.moving.settings import dropped_settings, keeps_residency
from hive.moving.switch import KEPT_FOLDER, Switch
from hive.moving.transfer import transfer
from hive.node.config import NodeConfig
from hive.node.home import first_settings, initialise
from hive.node.issuer.enrolment import read_node_invite
from hive.node.namespace_aliases import alias_notice
from hive.node.orgs.joining import require_usable_invite
from hive.node.ownership import require_owner
from hive.trust.capability import ALL_ACTIONS, covers_namespace

from ..common.detached import delaying_starts, stop_node
from ..common.new_node import check_listen, start_node
from ..common.output import entries, unbroken
from ..common.progress import bar
from ..common.session import STORE_WAIT_S, Session

Join = Callable[[Path, str, str, Passphrase | None], bool]
"""Joins in a folder, with a first agent of this name and any default region. False if approval is
still pending."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveOptions:
    into: str
    listen: str = ""
    advertise: str = ""
    proxy: str = ""
    outbox: bool = False
    is_dry_run: bool
    is_confirmed: bool
    is_up: bool
    is_quiet: bool = False
    """Prints a shorter plan and no result, because the move is one step of another command."""


def move_home(session: Session, invite: str, options: MoveOptions, join: Join) -> None:
    """Runs whatever remains of the move."""
    require_owner(session.home)
    offer, switch = Offer.of(invite), Switch(session.home)
    if switch.is_committed or switch.old.settings().federation == offer.federation:
        _finish_again(session, switch, options)
        return
    if not switch.new.exists:
        _require_usable(invite, switch.new.path)
    passphrase = _passphrase(session, switch)
    _move(session, offer, _survey(session, passphrase), passphrase, options, join)


def _require_usable(text: str, new_home: Path) -> None:
    """Raises for an expired invite, as joining would after the plan."""
    if isinstance(invite := parse_invite(text), OrgInvite):
        require_usable_invite(invite, new_home)
    else:
        read_node_invite(text, new_home)


def found_and_move(session: Session, typed: dict[str, Any], options: MoveOptions) -> None:
    """Like `move_home`, into a new federation. `typed` has arguments for `initialise`."""
    switch = Switch(session.home)
    if switch.is_committed:
        _finish_again(session, switch, options)
        return
    old, passphrase = switch.old.settings(), _passphrase(session, switch)
    survey = _survey(session, passphrase)
    may_need_new_keys = survey.get("has_standbys") or survey.get("has_stolen_keys")
    if survey["is_personal"] and not may_need_new_keys:
        _finish_again(session, switch, options, "a federation of its own")
        return
    kept = {"name": old.name, "org_name": survey["org"], "region": survey["region"]}
    listen = format_address((old.listen, old.tls_port))
    founding: dict[str, Any] = kept | {"listen": listen, "advertise": old.advertise} | typed
    held = assertions_of(*(agent for agent in survey["agents"] if not agent["revoked"]))
    assertions = founding["assertions"] = tuple(
        dict.fromkeys((*typed.get("assertions", ()), *held))
    )
    org, begun = founding["org_name"], switch.new.settings() if switch.new.exists else None
    rights = tuple((name, ALL_ACTIONS) for name in founding["namespaces"] or (org, COMMONS))
    is_same = begun and not begun.bootstrap and begun.namespace == rights[0][0]
    federation = begun.federation if begun and is_same else ""

    def found(path: Path, agent: str, region: str, passphrase: Passphrase | None) -> bool:
        initialise(path, agent_name=agent, passphrase=passphrase, **founding)
        return True

    options = replace(
        options, listen=founding["listen"], advertise=founding["advertise"], proxy=old.proxy
    )
    offer = Offer(
        federation, org, "", (), rights, (COMMONS,), is_new_org=True, assertions=assertions
    )
    _move(session, offer, survey, passphrase, options, found)


def _passphrase(session: Session, switch: Switch) -> Passphrase | None:
    # Override `home`, because the session skips the prompt for the keyring of a running node.
    return replace(session, home=switch.old.keys).passphrase(switch.old.keys)


def _move(
    session: Session,
    offer: Offer,
    survey: Survey,
    passphrase: Passphrase | None,
    options: MoveOptions,
    join: Join,
) -> None:
    switch = Switch(session.home)
    agent = switch.old.settings().agent or "me"
    network = first_settings("node", agent, options.listen, options.advertise, ())
    network = replace(network, proxy=options.proxy, outbox=options.outbox)
    below = (offer.node_name or agent) if survey["is_personal"] and not offer.merges(survey) else ""
    into = options.into or switch.destination or offer.default_prefix(below)
    switch.require_continuing(offer.federation, into)
    plan = Plan(offer, survey, into, agent)
    region = survey["region"] if keeps_residency(plan) and switch.old.settings().residency else ""
    session.say(_described(plan, switch, network, is_brief=options.is_quiet))
    session.warn(survey)
    check_address = partial(
        check_listen, session, options.listen, offer.addresses, is_up=True, proxy=options.proxy
    )
    if options.is_dry_run:
        check_address()
        session.emit({"dry_run": True, **_report(plan, switch)}, "Nothing was changed.")
        return
    if not options.is_confirmed:
        session.confirm("Move this home?")
    with _resumable():
        switch.folder.mkdir(mode=0o700, exist_ok=True)
        if not (switch.new.exists or join(switch.new.path, agent, region, passphrase)):
            return
    if is_default := bool(below) and not (options.into or switch.destination or offer.is_new_org):
        plan = Plan(offer, survey, offer.personal_prefix(switch.new.settings().name, agent), agent)
        if plan.into != into:
            session.say(f"The invite is reusable, so this home moves into {plan.into} instead.")
    plan.must_be_vacant = is_default
    report = _report(plan, switch) | {"federation": switch.new.settings().federation}
    with delaying_starts(session.home):
        if was_running := session.is_node_running():
            stop_node(session, STORE_WAIT_S)
        try:
            with _resumable():
                check_address()
                plan = trio.run(transfer, switch, plan, network, passphrase, partial(bar, "Moving"))
        except HiveError:
            if was_running and switch.old.exists:
                start_node(session, passphrase)
            raise
        switch.finish()
        report |= {"into": plan.into, "entries": plan.survey["kinds"], "agents": list(plan.agents)}
        if was_running or options.is_up:
            report |= start_node(session, passphrase)
    if not options.is_quiet:
        count = sum(plan.survey["namespaces"].values())
        lines = [
            f"Moved this home into {plan.into}, with {entries(count)}.",
            f"federation: {report['federation']}",
        ]
        if "pid" in report:
            lines.append("The node runs until `hive down`.")
        session.emit({"dry_run": False, **report}, "\n".join(map(unbroken, lines)))
    _report_revoked(session, survey, plan, switch)
    if count := plan.unsent_count:
        session.say(f"Some writes were refused or still wait ({count:,}): see `hive outbox list`.")
    if "pid" not in report:
        session.say("Next: `hive up`, so that the organisation's nodes get every memory.")
    if taken := list(plan.offer.taken_names):
        session.say(
            f"{offer.org} has different agents with these names: {_some(taken)}. Yours and their "
            f"tokens end here, and {agent} takes over their memories."
        )
    has_standbys = survey.get("has_standbys") and offer.is_new_org
    if has_standbys or not (survey["is_personal"] or plan.is_following):
        invite = "`hive invite NAME --writer`"
        if has_standbys:
            invite = "`hive invite NAME --standby` (or --writer)"
        session.say(
            f"For each other node, one at a time: {invite} here, then "
            "`hive join INVITE --move` there."
        )
    session.say("Back up the new keys and data: earlier backups belong to the old federation.")


def _report_revoked(session: Session, before: Survey, plan: Plan, switch: Switch) -> None:
    known = {each["name"] for each in before["agents"] if each["revoked"]}
    if ended := [
        x["name"] for x in plan.survey["agents"] if x["revoked"] and x["name"] not in known
    ]:
        session.say(f"These agents had been revoked, so their tokens end here: {_some(ended)}.")
    if switch.old.revoked_writes.exists():
        session.say(
            f"Writes after a revocation were left out, and are in {switch.old.revoked_writes}. "
            "Forgets do not reach that file: read it, then remove it."
        )
    if plan.unknown_revocations:
        session.say(
            "The node that moved first did not know that these were revoked: "
            f"{_some(plan.unknown_revocations)}. Check that `hive agent list` there says so."
        )


def _finish_again(
    session: Session, switch: Switch, options: MoveOptions, where: str = "the invite's federation"
) -> None:
    if not (switch.is_committed or (session.home / KEPT_FOLDER).exists()):
        raise StateError(f"this home is already in {where}", hint="use it as it is")
    started: dict[str, Any] = {}
    if not options.is_dry_run:
        with delaying_starts(session.home):
            switch.finish()
            if options.is_up and not session.is_node_running():
                started = start_node(session, session.passphrase(switch.old.keys))
    text = "The move is complete." if switch.old.exists else "Only the last step remains."
    if not options.is_quiet:
        session.emit({"dry_run": options.is_dry_run, "home": str(session.home), **started}, text)


def _survey(session: Session, passphrase: Passphrase | None) -> Survey:
    with connect(session.home, passphrase) as client:
        return cast("Survey", client.call("move_survey"))


def _report(plan: Plan, switch: Switch) -> dict[str, Any]:
    return {
        "home": str(switch.old.path),
        "federation": plan.offer.federation,
        "org": plan.offer.org,
        "into": plan.into,
        "aliases": plan.aliases(switch.old.settings().namespace),
        "entries": plan.survey["kinds"],
        "agents": list(plan.agents),
    }


def _destination(plan: Plan, aliases: dict[str, str], *, is_brief: bool) -> list[str]:
    org, survey = plan.offer.org, plan.survey
    if plan.is_merging:
        return [
            f"This home's memories join those of your other machine, in {plan.offer.personal}. "
            f"Entries: {sum(survey['namespaces'].values()):,}. The move cannot be undone."
        ]
    if is_brief and plan.offer.is_new_org:
        return [
            f"Joining moves this home: your memories go below {plan.into}, which only your own "
            "machines hold. The move cannot be undone."
        ]
    return [
        f"This home moves into {plan.into}, earlier versions included. Entries: "
        f"{sum(survey['namespaces'].values()):,}; namespaces: {len(survey['namespaces']):,}.",
        *(f"  {old} becomes {new}; agents can keep the old name" for old, new in aliases.items()),
        f"Who can read them: the operator of every node of {org}, and every agent of {org} that "
        f"may recall in {plan.into}.",
        f"{org} is a new organisation, so at first that is only this machine."
        if plan.offer.is_new_org
        else f"That includes every agent with default rights. {org}'s nodes keep copies, its "
        "agents can change or forget them, and its policies can share them.",
        "The move cannot be undone. To keep a memory out, forget it first.",
    ]


def _described(plan: Plan, switch: Switch, network: NodeConfig, *, is_brief: bool) -> str:
    """Even a brief description names all that is lost."""
    settings, org, survey = switch.old.settings(), plan.offer.org, plan.survey
    aliases = plan.aliases(settings.namespace)
    lines = _destination(plan, aliases, is_brief=is_brief)
    if plan.is_following:
        lines.append(f"This node follows {org}: it adds only the entries that are missing there.")
        lines.append("Agents that were revoked meanwhile stay out, with their tokens and writes.")
    if not survey["is_personal"]:
        lines.append(
            f"Only what {survey['org']} wrote moves, as far as this node holds it. Other "
            f"organisations' entries ({survey['foreign_count']:,}) are deleted here."
        )
    if lost := survey.get("dropped"):
        lines += ["These are dropped:", *(f"  {each}" for each in lost)]
    if count := survey["pending_count"]:
        lines.append(f"Writes that await approval ({count}) are lost: see `hive policy pending`.")
    if COMMONS in aliases:
        lines.append(f"On this node, `{COMMONS}` will mean your own tree, not the federation's.")
    elif any(covers_namespace(COMMONS, each) for each in survey["namespaces"]):
        lines.append(
            f"Your `{COMMONS}` becomes the private {plan.namespace(COMMONS)}. Afterwards, "
            f"`{COMMONS}` is the federation's, which other organisations read."
        )
    for name in () if is_brief else plan.offer.shared:
        if name.partition("/")[0] in aliases and name != COMMONS:
            lines.append(" ".join(alias_notice(name, plan.namespace(name))))
    if left := [each["name"] for each in survey["agents"] if each["name"] not in plan.agents]:
        lines.append(
            f"These agents are not issued again; {plan.default_agent} takes over their memories: "
            f"{_some(left)}."
        )
    if outside := [
        each["name"]
        for each in survey["agents"]
        if each["name"] in plan.agents and not each["custody_class"].startswith("file")
    ]:
        lines.append(f"The new keys of these agents are not in a device: {_some(outside)}.")
    if uncertified := [
        each["name"]
        for each in survey["agents"]
        if each["name"] in plan.agents and plan.kept_assertions(each) != assertions_of(each)
    ]:
        lines.append(
            f"These agents lose assertions, which a policy may require: {_some(uncertified)}."
        )
    if plan.widened_agents:
        lines.append(f"{plan.default_agent} gains rights, so its tokens are not kept.")
    if not (survey["is_personal"] or plan.is_following or survey.get("is_issuer", True)):
        lines.append(
            "This node is not the issuer's, and may have missed revocations. Move that one first, "
            f"or check that none of these agents was revoked: {_some(list(plan.agents))}."
        )
    announced = ("listen", "udp_port", "tls_port") if is_brief else ()  # as the new address
    if dropped := [x for x in dropped_settings(settings, network, plan) if x not in announced]:
        lines.append(f"These settings are dropped: {', '.join(dropped)}.")
    if settings.retention:
        lines.append("Retention rules apply only on this node.")
    if switch.old.peers.is_file() and switch.old.peers.stat().st_size:
        lines.append("This home's peers stay behind with their copies, out of reach of forgets.")
    return "\n".join(lines)


def _some(names: list[str]) -> str:
    return ", ".join(names[:10]) + (f" and {len(names) - 10:,} more" if names[10:] else "")


@contextmanager
def _resumable() -> Iterator[None]:
    """Unwraps the error of a node's task, and says that nothing is lost."""
    try:
        yield
    except (HiveError, BaseExceptionGroup) as raised:
        error = innermost(raised)
        if isinstance(error, HiveError):
            error.hint = f"{error.hint.rstrip('.')}. Nothing is lost: repeat the command to go on"
        raise error from None
