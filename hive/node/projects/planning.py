"""Selects what a relocation takes along. The preview and the relocation use the same plan."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import field, replace
from typing import Final

import trio

from hive.graph.marks import stance_of
from hive.lazy_dataclass import dataclass
from hive.memory.conversations import MESSAGE_KIND
from hive.memory.credentials import credential_in, texts_in
from hive.memory.deltas.bodies import Body, Content, InvalidateBody, LinkBody, LinkBodyV2
from hive.memory.deltas.delta import Header, Kind
from hive.memory.deltas.log import Head, Held
from hive.memory.erasure.passages import source_name
from hive.memory.life_cycle import VERSION_KINDS
from hive.memory.moved import with_new_ends
from hive.memory.namespaces import is_namespace
from hive.memory.private_mark import is_marked_private
from hive.memory.projects import is_whole_org
from hive.memory.reissue import first_signed_ms, is_relocated, original_id
from hive.memory.relocation import HistoryCopy
from hive.memory.sharing import GENERATED_NAME
from hive.node.concurrency.pacing import paced_map
from hive.node.memories.screening import refuses_credentials
from hive.node.presentation import views
from hive.node.projects.copies import Copies, CopyFinder, Finding
from hive.node.projects.layouts import Layout
from hive.node.projects.private_imports import ImportedMemories, private_memories
from hive.policy.regions import admits
from hive.trust.capability import covers_namespace
from hive.trust.identity.departures import departures
from hive.wire.ids import DeltaId, RecordId

CHAT_MESSAGES: Final = "chat messages"
PROGRAM_STATE: Final = "items of agent frameworks"
OTHER_PROJECTS: Final = "entries that may be personal or of another project"
CREDENTIALS: Final = "entries with a credential"
MARKED_PRIVATE: Final = "imported memories that are marked private"
IMPORTED_BY_DEFAULT: Final = "memories from files that were imported without a namespace"
IMPORTED_ELSEWHERE: Final = (
    "memories that another of your machines may have imported; run this command there too"
)
LINKS: Final = "links and entities"
_SUFFIX: Final = re.compile(r"\.(\d+|private)$")


@dataclass(slots=True)
class Plan:
    entries: list[Held] = field(default_factory=list)
    """The current versions and the statements to reissue."""
    staying: Counter[str] = field(default_factory=Counter)
    """How many entries stay where they are, by a description of them."""
    with_credentials: list[Held] = field(default_factory=list)
    """Those that stay because they contain a credential."""
    private_files: dict[str, Held] = field(default_factory=dict)
    """The files that stay because they were imported by default, each with one of its memories."""


async def own_heads(node: Finding, roots: Iterable[str]) -> list[Head]:
    """This organisation's author logs at and below some namespaces."""

    def is_ours(head: Head) -> bool:
        last = node.store.delta(head.delta)
        return last is not None and (
            node.trust.org_of(RecordId(last.delta.header.leaf)) == node.own.org
        )

    names = dict.fromkeys(name for root in roots for name in node.store.namespaces(root))
    found = await paced_map(lambda name: list(filter(is_ours, node.store.heads(name))), names)
    return [head for heads in found for head in heads]


async def own_entries(node: Finding, finder: CopyFinder, roots: Sequence[str]) -> list[Held]:
    """The stored and queued entries that have a body, each after those that it can name."""
    logs = (views.log_of(node.store, head) for head in await own_heads(node, roots))
    ids = await paced_map(lambda held: held.delta.id, (held for log in logs for held in log))
    ids += [
        queued.id
        for queued in node.outbox.entries.values()
        if any(covers_namespace(root, queued.write.namespace) for root in roots)
    ]
    found = filter(None, await paced_map(finder.get, ids))
    return sorted((held for held in found if held.delta.body), key=writing_order)


def writing_order(held: Held) -> tuple[int, int]:
    header = held.delta.header
    stage = 0 if header.kind in VERSION_KINDS else 2 if header.kind == Kind.INVALIDATE else 1
    return stage, header.hlc


async def plan_relocation(
    node: Finding,
    finder: CopyFinder,
    layout: Layout,
    sources: Sequence[str],
    invitee: bytes,
    only: ImportedMemories | None = None,
) -> Plan:
    """What the project's home lacks of the entries in `sources`.

    `invitee` is a member organisation that is about to gain the home. With `only`, the plan has
    just those memories and the statements about them, although their files were private.
    """
    private = None if only else await private_memories(node, finder, layout)
    receivers = {*node.facades.access.receivers(layout.home), invitee}
    receivers.difference_update(departures(node.trust))  # a former member can bring nothing
    plan = Plan()
    seen: set[bytes] = set()
    arriving: set[bytes] = set()
    for held in await own_entries(node, finder, sources):
        await trio.lowlevel.checkpoint()
        header = held.delta.header
        if held.delta.id in seen or not is_by_person(node, finder, header):
            continue
        copies = await finder.of(held)
        seen.update(copies.deltas)
        if only and not only.includes(copies, _file_name(held)):
            subjects = subjects_of(views.body_of(held.delta))
            if arriving.isdisjoint(subjects):
                continue
        for version in copies.memory.missing_from(layout.in_home(header.namespace)):
            current = copies.deltas[version.id]
            reason = why_it_stays(node, layout, current)
            if not reason and not _is_the_projects(layout, copies):
                reason = OTHER_PROJECTS
            if not reason and private and private.includes(copies, _file_name(held)):
                reason = IMPORTED_BY_DEFAULT
                plan.private_files.setdefault(_file_name(current), current)
            if not reason and _file_name(held) and _is_private_elsewhere(finder, layout, copies):
                reason = IMPORTED_ELSEWHERE
            if reason == CREDENTIALS:
                plan.with_credentials.append(current)
            if reason:
                plan.staying[reason] += 1
            elif await _has_its_subjects(node, finder, layout, current, arriving, receivers):
                plan.entries.append(current)
                arriving.update(copies.deltas)
    return plan


def _is_private_elsewhere(finder: CopyFinder, layout: Layout, copies: Copies) -> bool:
    """Whether only another node's import history can tell if a private memory may be shared."""
    if layout.is_private or finder.is_local(copies.first_header):
        return False
    shared = layout.home, *layout.closed
    return not any(layout.root_of(name) in shared for name in copies.memory.lives)


def _file_name(held: Held) -> str:
    """The file that a memory cites, or else the source that its row gave it."""
    content = views.content_in(held.delta)
    return source_name(content) or content.source if content else ""


def plan_history(
    node: Finding, copies: Copies, layout: Layout | None, shared: Sequence[str] = ()
) -> HistoryCopy | None:
    """The earlier versions that the project's home needs. A shared home gets none.

    They come from the namespaces `shared`, or else from all closed ones.
    """
    if not (layout and layout.is_private):
        return None
    memory = copies.memory
    shared = shared or [name for name in memory.lives if layout.root_of(name) in layout.closed]
    if (history := memory.history_to_copy(layout.in_home(memory.namespace), shared)) is None:
        return None
    earlier = [
        version
        for version in history.earlier
        if not why_it_stays(node, layout, copies.deltas[version.id])
    ]
    return history._replace(earlier=earlier) if earlier else None


def is_by_person(node: Finding, finder: CopyFinder, header: Header) -> bool:
    """In a company, the organisation's other nodes are colleagues' and not the person's own."""
    personal = node.settings.namespace
    is_personal = is_whole_org(personal) or covers_namespace(personal, header.namespace)
    return is_personal or finder.is_local(header)


def _is_the_projects(layout: Layout, copies: Copies) -> bool:
    """Whether a memory is this project's. A stop also copies those of unknown project."""
    header = copies.first_header
    root = layout.root_of(header.namespace)
    if root == layout.home or (root in layout.closed and layout.is_private):
        return True
    if any(layout.root_of(name) and not layout.is_joint(name) for name in copies.memory.lives):
        return True
    shared = layout.root_of(copies.memory.namespace)
    if layout.is_private and shared in layout.closed and _is_named_after(shared, header.namespace):
        return True  # this repository may be a fresh clone of that one, under a new name
    return bool(root) and layout.is_surely_ours(header.namespace, first_signed_ms(header))


def _is_named_after(shared: str, private: str) -> bool:
    """Whether hive named both namespaces for one repository, apart from a suffix such as `.2`."""
    name = shared.rpartition("/")[2]
    stems = [_SUFFIX.sub("", segment) for segment in private.split("/")]
    return bool(GENERATED_NAME.fullmatch(name)) and _SUFFIX.sub("", name) in stems


async def _has_its_subjects(
    node: Finding,
    finder: CopyFinder,
    layout: Layout,
    held: Held,
    arriving: set[bytes],
    receivers: set[bytes],
) -> bool:
    """A statement about a memory is shared only if that memory is, or its author can bring it."""
    for id in () if layout.is_private else subjects_of(views.body_of(held.delta)):
        if id in arriving:
            continue
        if subject := finder.get(id):
            if layout.root_of((await finder.of(subject)).memory.namespace) != layout.home:
                return False
            continue
        theirs = _stored_in_project(node, layout, id) if _was_shared(layout, held) else None
        if theirs is None or node.trust.org_of(RecordId(theirs.delta.header.leaf)) not in receivers:
            return False
        if not await partners_entry(node, finder, layout, id):
            return False
    return True


def _stored_in_project(node: Finding, layout: Layout, id: DeltaId) -> Held | None:
    """An entry, or else a copy of it, in one of the project's namespaces."""
    stored = filter(None, map(node.store.delta, (id, *node.store.reissues_of(id))))
    return next((held for held in stored if layout.root_of(held.delta.header.namespace)), None)


async def partners_entry(
    node: Finding, finder: CopyFinder, layout: Layout, id: DeltaId
) -> DeltaId | None:
    """The id by which a statement in the project's home names a partner's entry.

    The partner may bring the entry later, even after withdrawing it. Until then, that is the id of
    its first original. None if the entry has ended.
    """
    held = _stored_in_project(node, layout, id)
    if held is None or finder.get(held.delta.id):
        return None
    memory = (await finder.for_author_of(held).of(held)).memory
    if not (memory.heads or memory.is_withdrawn):
        return None
    at_home = memory.copies_in(layout.in_home(held.delta.header.namespace), held.delta.id)
    return next((copy.id for copy in at_home if copy.has_body), original_id(held.delta))


def _was_shared(layout: Layout, statement: Held) -> bool:
    header = statement.delta.header
    return is_relocated(header) or layout.root_of(header.namespace) in layout.closed


def subjects_of(body: Body | None) -> list[DeltaId]:
    """The entries that a link or an invalidation is about."""
    found = [DeltaId(body.target)] if isinstance(body, InvalidateBody) else []

    def note(id: DeltaId) -> DeltaId:
        found.append(id)
        return id

    if body:
        with_new_ends(body, note)
    return found


def why_never_shared(content: Content | None) -> str:
    """Describes a memory that is no knowledge about the project; empty for any other entry."""
    if content and (content.verbatim or not content.indexed):
        return PROGRAM_STATE
    return CHAT_MESSAGES if content and content.kind == MESSAGE_KIND else ""


def why_it_stays(node: Finding, layout: Layout, held: Held) -> str:
    """Describes an entry that may not go to the project's home; empty if it may."""
    header = held.delta.header
    access = node.facades.access
    destination = layout.in_home(header.namespace)
    body = views.body_of(held.delta)
    content = views.content_in(held.delta)
    is_coming_home = layout.is_private and layout.root_of(header.namespace) in layout.closed
    if body is None:
        return "damaged entries"
    if not is_coming_home:  # hosts go on reading these where they are
        if reason := why_never_shared(content):
            return reason
        if not (content or _is_about_an_entry(body) or _was_shared(layout, held)):
            return LINKS
    if not is_namespace(destination):
        return "entries whose namespace would get too long"
    if node.retention.has_ended(replace(header, namespace=destination)):
        return "entries older than the destination's retention period"
    if not _stays_in_regions(node, layout, header.namespace, destination):
        return "entries that may not leave their regions"
    if content and content.key is not None and access.policies.of(destination).coordination:
        return "keys that the destination coordinates"
    is_shared = not (layout.is_private and access.is_private(destination))
    if is_shared and content and is_marked_private(content):
        return MARKED_PRIVATE
    refuses = refuses_credentials(node.settings, access.policies, destination, is_shared=is_shared)
    return CREDENTIALS if refuses and credential_in(texts_in(held.delta.body)) else ""


def _is_about_an_entry(body: Body) -> bool:
    if isinstance(body, LinkBody | LinkBodyV2):
        return stance_of(body.relation, body.object) is not None
    return isinstance(body, InvalidateBody)


def _stays_in_regions(node: Finding, layout: Layout, source: str, destination: str) -> bool:
    rules = node.facades.access.rules
    if not (allowed := rules.regions(source)):
        return True
    regions: Sequence[str] = rules.regions(destination)
    if layout.is_private and not regions:
        members = node.facades.roster.local_members()
        regions = [member.region for member in members if member.org == node.own.org]
    return bool(regions) and all(admits(allowed, region) for region in regions)


def unlinked_copies(entries: Iterable[Held], layout: Layout) -> Iterator[list[bytes]]:
    """Groups each version with its unlinked copies, which have its text, source and date."""
    groups: dict[tuple[object, ...], list[Held]] = {}
    for held in entries:
        header = held.delta.header
        if not is_relocated(header) and (content := views.content_in(held.delta)):
            date_ms = content.created_at_ms or first_signed_ms(header)
            dated = replace(content, created_at_ms=date_ms, supersedes=None)
            groups.setdefault((layout.in_home(header.namespace), dated), []).append(held)
    for group in groups.values():
        oldest = {held.delta.header.namespace: held.delta.id for held in reversed(group)}
        if len(oldest) > 1:
            yield list(oldest.values())
