"""Stores the new messages of a conversation where no other organisation gets them.

Only the operator may call it, because its answer depends on what was erased in any project. The
write itself is an ordinary `remember_many` by the host's agent.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final, NamedTuple

import trio

from hive.api import outbox
from hive.api.calls.arguments import ITEM_COUNT_MAX, Item
from hive.api.calls.call import Call, Caller, find_agent
from hive.api.calls.content import checked_content
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.calls.schema import Range
from hive.api.projects import project_named
from hive.api.service import Api
from hive.memory.conversations import MESSAGE_KIND
from hive.memory.deltas.bodies import TEXT_BYTES_MAX, ForgetBody
from hive.memory.deltas.delta import Header
from hive.memory.projects import Project
from hive.node.captures import capture_history as history
from hive.node.captures import capture_marks
from hive.node.captures.masking import masked, masked_words, without_credentials
from hive.node.captures.privacy import require_private
from hive.node.concurrency.committing import commit_in_order
from hive.node.node import Node
from hive.node.postponed import Feature
from hive.node.projects.off_periods import said_while_off
from hive.protocol.ports import PutMeta
from hive.truncation import truncate_utf8
from hive.wire.ids import DeltaId, Digest, RecordId

_LOCK: Final = Digest(b"capture")


class Captured(Warned):
    """The namespace of the project's conversations, and the ids of the new messages."""

    namespace: str
    ids: list[str]
    queued: Annotated[bool, "They wait in the outbox."]


class _OwnCaptures(NamedTuple):
    """A host's conversations in a project. Its name is the same after a move, and on each node."""

    agent_name: str
    namespaces: set[str]

    def includes(self, node: Node, header: Header) -> bool:
        author = node.trust.chain_of(RecordId(header.leaf))
        is_same_host = author is None or author.name == self.agent_name
        return is_same_host and header.namespace in self.namespaces


@operation(cost=Cost.ANSWER)
async def capture(
    call: Call,
    items: Annotated[Sequence[Item], Range(0, ITEM_COUNT_MAX), "Messages, tagged by role."] = (),
    project: Annotated[str, "The project's name; empty outside one."] = "",
    author: Annotated[str, "The host's agent. Default: the node's."] = "",
) -> Captured:
    """Store the messages that a project's conversations lack, without secrets.

    It fails if another organisation may hold or read them. Erased messages are left out, and so
    are those from a time when the project was off.
    """
    node, api, host = call.node, Api(call.node), Caller(find_agent(call.node, author))
    await api.prepare(host)
    await node.standbys.settled()
    as_host = Call(node, call.shared, host, None, read_only=True)
    found = project_named(as_host, project)
    namespace = call.namespace(found.conversations)
    result = Captured(namespace=namespace, ids=[], queued=False)
    items = await _without_off_periods(call, project, without_credentials(items))
    if found.is_off:
        return result
    require_private(node, namespace)
    if not items:
        return result
    prefix = Project(found.personal, "").conversations
    names = {namespace, *(f"{prefix}/{name}" for name in found.other_names)}
    own = _OwnCaptures(as_host.chain.name, names)
    async with call.shared.locks.of(_LOCK):
        await _update_history(node, prefix, namespace)
        if not (new := await _new_messages(node, own, items)):
            return result
        require_private(node, namespace)  # a policy may have arrived meanwhile
        request = {"items": list(new.values()), "namespace": namespace, "queue": True}
        with trio.CancelScope(shield=True):
            done = await api.call("remember_many", request, host)
            ids = map(bytes.fromhex, done["ids"])
            await _save(node, list(map(history.entry, new, ids, strict=False)))
        await _update_history(node, prefix, namespace)
    call.warnings += done.get("warnings", ())
    return {**result, "ids": done["ids"], "queued": bool(done.get("queued"))}


async def _without_off_periods(call: Call, project: str, items: Sequence[Item]) -> list[Item]:
    """Records the digests of what it leaves out, because a fork can repeat that with new times."""
    switch = call.node.projects.named(project).switch
    if not (switch.is_off or switch.off_periods):
        return list(items)
    contents = await trio.to_thread.run_sync(lambda: list(map(checked_content, items)))
    verdicts = said_while_off(switch, [content.created_at_ms for content in contents], call.now_ms)
    kept = []
    exclusions = []
    for item, content, was_off in zip(items, contents, verdicts, strict=True):
        if not was_off:
            kept.append(item)
        elif content.created_at_ms or switch.is_off:
            await trio.lowlevel.checkpoint()
            digest = history.digest_of(_stored_text(content.text), content.tags)
            exclusions.append(history.exclusion(digest))
    if exclusions:
        await _save(call.node, exclusions)
    if undated := len(items) - len(kept) - len(exclusions):
        call.warnings.append(f"undated messages left out, as hive may have been off: {undated}")
    return kept


async def _save(node: Node, entries: Sequence[PutMeta]) -> None:
    await commit_in_order(node.store, entries)
    node.kinds.captures.publish(entries)


def _stored_text(text: str) -> str:
    """A mask can be longer than a short password."""
    return truncate_utf8(masked(text), TEXT_BYTES_MAX)


async def _update_history(node: Node, prefix: str, namespace: str) -> None:
    await node.postponed.finish(Feature.CAPTURES)
    store = node.store
    writes = outbox.queued_writes(node).values()
    queued = [(each.id, each.content) for each in writes if each.write.namespace == namespace]

    saved: list[PutMeta] = []

    def update() -> None:
        if first := list(history.missing_entries(store, queued)):
            store.apply(first)
            saved.extend(first)
        for page in history.catch_up(store, prefix):
            store.apply(page)
            saved.extend(page)

    await trio.to_thread.run_sync(update)
    node.kinds.captures.publish(saved)


async def _new_messages(node: Node, own: _OwnCaptures, items: Sequence[Item]) -> dict[str, Item]:
    """Masked, and by their digests."""
    found: dict[str, Item] = {}
    bodies = (each.body for each in outbox.queued_writes(node).values())
    forgetting = {id for each in bodies if isinstance(each, ForgetBody) for id in each.targets}
    for item in items:
        await trio.lowlevel.checkpoint()
        content = checked_content(item)
        earlier_text = masked_words(content.text)  # the form that capture marks have
        text = _stored_text(content.text)
        digests = [history.digest_of(x, content.tags) for x in dict.fromkeys((text, earlier_text))]
        if digests[0] in found or capture_marks.was_erased(node.store, earlier_text, content.tags):
            continue
        copies = [id for each in digests for id in history.copies_of(node.store, each)]
        if forgetting.isdisjoint(copies) and await _are_live_elsewhere(node, copies, own):
            found[digests[0]] = {**item, "text": text, "kind": MESSAGE_KIND}
    return found


async def _are_live_elsewhere(node: Node, copies: Sequence[DeltaId], own: _OwnCaptures) -> bool:
    """False if a copy is the host's own or is erased. A discarded or retired one is absent."""
    for copy in copies:
        id = outbox.real_id(node, copy)
        queued = outbox.queued_writes(node).get(id)
        held = queued.held if queued else node.store.delta(id)
        if held is None or own.includes(node, held.delta.header):
            return False
        if not queued:
            life = await node.lives.of(id)
            if not ((version := life.get(id)) and life.is_readable(version)):
                return False
    return True
