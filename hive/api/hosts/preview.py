"""Lists what other people would receive if a project were shared in a namespace."""

from __future__ import annotations

from collections import Counter
from functools import partial
from typing import Annotated, Final, TypedDict

from hive.api.calls.call import Call
from hive.memory.credentials import credential_in, texts_in
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.queries.filters import NO_FILTER
from hive.memory.stored_text import TextSource, stored
from hive.node.concurrency.pacing import paced_map
from hive.node.memories.screening import NAMED_COUNT_MAX
from hive.node.presentation import views
from hive.node.projects.layouts import Layout
from hive.node.projects.planning import OTHER_PROJECTS, Plan, own_entries, why_never_shared
from hive.policy.decisions import ALLOW
from hive.trust.capability import covers_namespace

EXAMPLE_COUNT: Final = 5
EXAMPLE_LENGTH: Final = 70
FILE_COUNT_MAX: Final = 50


class Preview(TypedDict):
    """What a binding or an invite shares, besides all that hosts store afterwards."""

    present: Annotated[dict[str, int], "The memories that are there, by namespace."]
    relocated: Annotated[dict[str, int], "Those whose current version goes there, by namespace."]
    statement_count: Annotated[int, "The disputes, confirmations, invalidations and links."]
    examples: Annotated[list[str], "The start of the oldest texts."]
    staying: Annotated[dict[str, int], "What stays where it is, by a description."]


async def preview_of(
    call: Call, layout: Layout, *, with_present: bool, invitee: bytes = b"", joining: str = ""
) -> Preview:
    """`with_present` is for an invite, which also gives away what the namespace has.

    `joining` is the namespace in another federation for which the layout's home stands in.
    """
    node = call.node
    plan = await node.relocator.plan(layout, invitee=invitee)
    contents = await paced_map(lambda held: views.content_in(held.delta), plan.entries)
    memories = [held for held, content in zip(plan.entries, contents, strict=True) if content]
    present = await _current_memories(call, layout) if with_present else []
    pairs = zip(plan.entries, contents, strict=True)
    texts = [held for held, content in pairs if content and not content.is_removal]
    examples = [*present[:EXAMPLE_COUNT], *texts][:EXAMPLE_COUNT]
    if memories and _is_refused_by_policy(call, layout.home):
        call.warnings.append(
            f"The policy of {layout.home} refuses or holds new memories, so yours may stay where "
            "they are: see `hive policy show`."
        )
    name_credentials(call, plan)
    _name_private_files(call, plan, joining or layout.home)
    return Preview(
        present=dict(Counter(held.delta.header.namespace for held in present)),
        relocated=dict(Counter(held.delta.header.namespace for held in memories)),
        statement_count=len(plan.entries) - len(memories),
        examples=[_example(call, held) for held in examples],
        staying=dict(plan.staying),
    )


def name_credentials(call: Call, plan: Plan) -> None:
    """Tells the caller which entries stay behind for a credential, by their ids."""
    call.warnings += [
        f"{held.delta.id.hex()[:12]} stays in {held.delta.header.namespace}, because it contains "
        f"what looks like {credential_in(texts_in(held.delta.body))}."
        for held in plan.with_credentials[:NAMED_COUNT_MAX]
    ]
    if rest := [held.delta.id.hex()[:12] for held in plan.with_credentials[NAMED_COUNT_MAX:]]:
        call.warnings.append(f"These stay behind for a credential too: {', '.join(rest)}.")


def _name_private_files(call: Call, plan: Plan, namespace: str) -> None:
    if not plan.private_files:
        return
    names = sorted(plan.private_files)[:FILE_COUNT_MAX]
    for held in map(plan.private_files.__getitem__, names):
        call.disclose(held.delta.header.namespace, [held.delta.id])
    surplus = len(plan.private_files) - len(names)
    more = f" and {surplus:,} more" if surplus else ""
    call.warnings.append(
        "These files stay private, because they were imported without a namespace: "
        f"{', '.join(names)}{more}. To share a file or a folder afterwards, run "
        f"`hive import PATH --namespace {namespace}`."
    )


def _is_refused_by_policy(call: Call, namespace: str) -> bool:
    """Asks for the default agent, which signs each copy that the memory's author cannot."""
    node = call.node
    agent = node.agents.find(node.settings.agent)
    record = node.agents.record_of(agent) if agent else None
    if not (record and (chain := node.facades.records.live_chain(record))):
        return False
    decision = node.access.decide_write(chain, Kind.MEMORY, namespace, node.own.region, call.now_ms)
    return decision.effect != ALLOW


def _example(call: Call, held: Held) -> str:
    call.disclose(held.delta.header.namespace, [held.delta.id])
    return stored(views.text_of(call.quote(held))[:EXAMPLE_LENGTH], TextSource.of(held.delta))


async def _current_memories(call: Call, layout: Layout) -> list[Held]:
    """Oldest first, with the queued ones."""
    reader = call.node.relocator.finder().reader
    namespaces = call.namespaces(layout.home)
    count = sum((await call.node.indexer.counts(namespaces)).values()) + len(reader.writes)
    select = partial(call.node.indexer.select, namespaces, NO_FILTER)
    ids = await reader.page(select, layout.home, NO_FILTER, (count + 1, None, 0))
    return list(filter(None, await paced_map(reader.get, reversed(ids))))


async def private_contents(call: Call, layout: Layout) -> list[str]:
    """Describes what a project's namespace holds besides its knowledge, in any version."""
    node = call.node
    entries = await own_entries(node, node.relocator.finder(), [layout.home])
    found = set(
        await paced_map(lambda held: why_never_shared(views.content_in(held.delta)), entries)
    )
    if any(covers_namespace(layout.home, root) for root, _ in layout.joint):
        found.add(OTHER_PROJECTS)
    return sorted(found - {""})
