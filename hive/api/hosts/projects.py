"""Operations that find a repository's project, turn hive off for it, and reach its partners."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final, Required, TypedDict

import trio

from hive.api import outbox
from hive.api.calls.call import OPERATOR, Call
from hive.api.calls.later_rights import follow_first_machine
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.calls.schema import Range
from hive.api.hosts.stalls import org_names, stall_notice
from hive.api.memories.writing import remember_many
from hive.api.projects import project_named
from hive.api.standby_delivery import deliver_to_standbys
from hive.errors import ConfigError, HiveError
from hive.memory.namespaces import is_namespace
from hive.node.concurrency import turns
from hive.node.concurrency.waiting import until
from hive.node.network.start_up import POLL_S, START_UP_S, await_catch_up
from hive.node.projects.project_table import ProjectEntry
from hive.node.projects.repositories import (
    DIGEST_LENGTH,
    FORMER_ORIGIN_COUNT_MAX,
    NAME_LENGTH_MAX,
    Repository,
)
from hive.node.standbys.kinds.projects import ProjectChoices
from hive.trust.identity.invite import ADDRESS_COUNT_MAX

RECONNECT_S: Final = 15
RELAY_QUERY_INTERVAL_S: Final = 2

_Segment = Annotated[str, Range(0, NAME_LENGTH_MAX)]
_Digest = Annotated[str, Range(0, DIGEST_LENGTH)]


class RepositoryId(TypedDict, total=False):
    """A git repository as `hive mcp` identifies it: two names, and digests."""

    name: Required[_Segment]
    folder: Required[_Segment]
    path: Required[_Digest]
    origin: _Digest
    released_origin: _Digest
    inode: _Digest
    history: _Digest
    former_origins: Annotated[Sequence[_Digest], Range(0, FORMER_ORIGIN_COUNT_MAX)]
    written_origin: _Digest


class ProjectView(Warned):
    """Where an installed host reads and writes."""

    name: Annotated[str, "The argument `project` of reads."]
    namespace: Annotated[str, "Where its memories are written."]
    personal: str
    bound: Annotated[str, "The namespace that `hive mcp share` chose, if any."]
    other_names: list[str]
    read_names: Annotated[list[str], "Names that it reads, and never shares."]
    former_personal: Annotated[list[str], "Earlier personal namespaces of your other machines."]
    left: Annotated[list[str], "Namespaces in which it is no longer shared."]
    uncopied: Annotated[list[str], "Those of `left` that it reads until its memories are copied."]
    founder: Annotated[str, "The person whose organisation is called `home`."]
    is_off: bool
    is_paused: bool
    paused: Annotated[str, "A shared namespace that it reads, but does not write."]
    notice: Annotated[str, "Why sharing is paused, and how to go on."]
    stall: Annotated[str, "Reports old unsent writes or a changed origin, with the remedy."]


class Reconnection(TypedDict):
    """Whether a node of the organisation has answered."""

    reached: bool
    relay_lacks_project: Annotated[
        bool, "It answered through a relay, but no holder is in contact."
    ]


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def project(
    call: Call,
    repository: RepositoryId | None = None,
    wait_s: Annotated[
        float,
        Range(0, START_UP_S),
        "The longest wait for a node that has just started to catch up.",
    ] = 0,
) -> ProjectView:
    """Find the project of a git repository."""
    if wait_s:
        deadline = trio.current_time() + wait_s
        await await_catch_up(call.node.facades, call.node.networking.listener.greeted_at_s, wait_s)
        with trio.move_on_at(deadline):
            await call.node.standbys.settled()
    if repository is None:
        return project_view(call, "")
    entry = await open_entry(call, repository)
    await announce(call)
    return project_view(call, entry.name)


@operation(cost=Cost.ANSWER)
async def project_switch(call: Call, repository: RepositoryId, is_off: bool) -> ProjectView:
    """Turn hosts' tools, hooks and capture off or on for a repository, here and on standbys."""
    entry = await open_entry(call, repository)
    clone = Repository(**repository).clone
    switch = entry.switch
    switch = switch.turned_off(clone, call.now_ms) if is_off else switch.turned_on(call.now_ms)
    await call.node.projects.put(entry._replace(switch=switch))
    await deliver_to_standbys(call, ProjectChoices.name, "hive stays on there" if is_off else "")
    return project_view(call, entry.name)


@operation(cost=Cost.ANSWER)
async def project_reconnect(
    call: Call,
    org: str,
    addresses: Annotated[Sequence[str], Range(1, ADDRESS_COUNT_MAX)],
    namespace: Annotated[
        str, "An answer through a relay counts only if a node in contact holds this namespace."
    ] = "",
) -> Reconnection:
    """Contact a member at the addresses of its invite, and wait for its answer."""
    node = call.node
    await node.networking.listener.greet_inviter(addresses)

    is_relayed = False  # two nodes behind NATs never become contacts

    def is_reached() -> bool:
        reached = node.deliveries.reached_orgs() - {node.own.org}
        has_carrier = not namespace or not reached.isdisjoint(node.access.receivers(namespace))
        return org in map(org_names(node).get, reached) or (is_relayed and has_carrier)

    with trio.move_on_after(RECONNECT_S), turns.waiting():
        while not await until(is_reached, 5 * POLL_S, RELAY_QUERY_INTERVAL_S):
            orgs = [id for id, name in org_names(node).items() if name == org]
            is_relayed = is_relayed or await node.identity.org_requests.answers_through_relay(orgs)
    return {"reached": is_reached(), "relay_lacks_project": is_relayed and not is_reached()}


async def open_entry(call: Call, repository: RepositoryId) -> ProjectEntry:
    given = Repository(**repository)
    fields = [field for field in given if field and isinstance(field, str)]
    fields += given.former_origins
    if not all(given[:3]) or any("/" in field or not is_namespace(field) for field in fields):
        raise ConfigError("the repository is invalid", hint="each field is one namespace segment")
    if not all(digest.isalnum() for digest in (given.origin, *given.former_origins) if digest):
        raise ConfigError("the repository's origin is invalid", hint="give a digest in hex")
    entry = await call.node.projects.open(given, call.namespace(None))
    entry = await call.node.relocator.decision_markers.follow_for(entry)
    await follow_first_machine(call, entry.sharing)
    await call.node.relocator.follow_bindings()
    await call.node.relocator.follow_arrivals()
    return entry


def project_view(call: Call, name: str) -> ProjectView:
    project = project_named(call, name)
    return {
        "name": project.name,
        "namespace": project.namespace,
        "personal": project.personal,
        "bound": project.bound,
        "other_names": list(project.other_names),
        "read_names": list(project.read_names),
        "former_personal": list(project.former_personal),
        "left": list(project.left),
        "uncopied": list(project.uncopied),
        "founder": project.founder,
        "is_off": project.is_off,
        "is_paused": project.is_paused,
        "paused": project.paused,
        "notice": project.notice,
        "stall": stall_notice(call, project),
    }


def has_other_nodes(call: Call) -> bool:
    own = call.node.own
    return any(
        x.org == own.org and x.node != own.inception for x in call.node.roster.local_members()
    )


async def announce(call: Call, *, is_inviting: bool = False) -> str:
    """Tells this person's other nodes what they cannot derive. Returns why it could not.

    The next call tries again.
    """
    node, namespace = call.node, call.node.projects.announcement_namespace
    if not (texts := node.projects.unannounced()) or not (is_inviting or has_other_nodes(call)):
        return ""
    if not node.access.is_private(namespace):
        return f"{namespace} is not private"
    use = outbox.Use(is_visible=node.settings.outbox, may_queue=node.settings.outbox)
    try:
        own = Call(node, call.shared, OPERATOR, None, read_only=False, outbox_use=use)
        await node.agents.use(own.agent)
        await remember_many(
            own, [{"text": each, "indexed": False} for each in texts], namespace, once=True
        )
    except HiveError as error:
        node.log.write("warning", "projects_not_announced", reason=str(error))
        return str(error)
    return ""
