"""Operator operations that move data in and out: evidence bundles and backups."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Annotated, Final

import trio

from hive.api import exports
from hive.api.audit.recording import record_copy
from hive.api.calls.arguments import Encoded, Id
from hive.api.calls.call import Call
from hive.api.calls.drafts import refused
from hive.api.calls.operation import Cost, operation
from hive.api.calls.pacing import from_base64
from hive.api.projects.recovery import may_import
from hive.batches import batched_by_size
from hive.errors import ConfigError, HiveError, StateError
from hive.memory.deltas.delta import parse_delta_untrusted
from hive.memory.namespaces import unchosen_children
from hive.node.concurrency.pacing import paced_map
from hive.node.monitoring.federation import copies
from hive.node.monitoring.resources import key_backups
from hive.node.namespace_aliases import real_namespace
from hive.node.presentation.labels import listed_names
from hive.node.presentation.views import View, absent_count
from hive.paths import read_path
from hive.protocol.commands import Import, Imported
from hive.store.backups.backup import back_up

IMPORT_BYTES: Final = 2**20
IMPORT_COUNT: Final = 256
"""Deltas of a bundle that go through ingress at a time."""


@operation(read_only=True, cost=Cost.NAMESPACE)
async def bundle(
    call: Call,
    ids: Sequence[Id] = (),
    namespace: str | None = None,
    place: Annotated[str, "The `next` of the previous part of a large namespace."] = "",
    children: Annotated[
        bool | None, "Also export the child namespaces. If there are any, you must choose."
    ] = None,
) -> View:
    """Export some deltas, or a namespace, as an evidence bundle that verifies offline."""
    wanted = None if namespace is None else call.namespace(real_namespace(call.node, namespace))
    named = await paced_map(call.find, ids)
    for held in named:
        call.disclose(held.delta.header.namespace, [held.delta.id])
    namespaces, below = [wanted] if wanted else [], list[str]()
    if wanted:
        below = await trio.to_thread.run_sync(exports.children_of, call.node.store, wanted)
        if below and children is None:
            raise unchosen_children(wanted, below)
    if children:
        namespaces, below = [*namespaces, *below], []
    for name in namespaces:
        call.disclose(name, is_whole=True)
    return await exports.export(call.node, named, namespaces, place, call.quote, below)


@operation(cost=Cost.ANSWER)
async def take_bundle(call: Call, bundle: Annotated[Encoded, "The bundle in base64."]) -> View:
    """Run a bundle's records and deltas through ingress, like those of a peer."""
    try:
        untrusted = await from_base64(bundle)
    except ValueError:
        raise ConfigError("the bundle is not base64", hint="see `hive --help`") from None
    records, deltas = await trio.to_thread.run_sync(exports.opened, untrusted)
    envelopes = tuple(deltas.values())
    if call.node.settings.strict_interest:
        await trio.to_thread.run_sync(_require_interest, call, envelopes)
    outcomes = await call.node.admit(records)
    count_absent = partial(absent_count, call.node.store, deltas)
    before = await trio.to_thread.run_sync(count_absent)
    for batch in _batches(tuple(filter(partial(may_import, call), envelopes))):
        first_row = call.node.store.last_row() + 1
        answer = await call.node.driver.ask(Import(batch))
        call.node.driver.followers.confirm(range(first_row, call.node.store.last_row() + 1))
        if not isinstance(answer, Imported):
            raise refused(answer)
    absent = await trio.to_thread.run_sync(count_absent)
    if absent and call.node.access.policies.retired:
        outcomes = (*outcomes, *await trio.to_thread.run_sync(_retired_in, call, envelopes))
    return {
        "count": len(envelopes),
        "admitted": max(0, before - absent),
        "absent": absent,
        "outcomes": list(outcomes),
    }


def _namespaces_of(envelopes: Sequence[bytes]) -> list[str]:
    return list(dict.fromkeys(parse_delta_untrusted(each).header.namespace for each in envelopes))


def _require_interest(call: Call, envelopes: Sequence[bytes]) -> None:
    """No later forget would reach a copy outside a strict interest."""
    for name in filter(call.node.settings.is_outside_strict_interest, _namespaces_of(envelopes)):
        raise StateError(
            f"{name!r} is outside this node's strict interest, so nothing was imported",
            hint="import it on a node that replicates it, or add it to `interest` in config.toml "
            "and restart this node",
        )


def _retired_in(call: Call, envelopes: Sequence[bytes]) -> list[str]:
    names = _namespaces_of(envelopes)
    return [f"{each} is retired" for each in names if call.node.access.policies.is_retired(each)]


def _batches(envelopes: Sequence[bytes]) -> Iterator[tuple[bytes, ...]]:
    """Ingress checks a batch in one step of the event loop."""
    return map(tuple, batched_by_size(envelopes, len, IMPORT_BYTES, IMPORT_COUNT))


@operation(cost=Cost.STORE)
async def backup(
    call: Call,
    path: str,
    allow_damage: Annotated[bool, "Keep the copy although some entries are damaged."] = False,
) -> View:
    """Write a consistent copy of the running store, verify it, and say what it lacks."""
    call.warnings += copies.lag_warnings(call.node)
    await record_copy(call, "backup", await call.node.places.namespaces())
    await call.node.graph.await_hidden_edits()
    write = partial(back_up, allow_damage=allow_damage, hidden=call.node.retention.hidden_ids())
    contents = await trio.to_thread.run_sync(write, call.node.store, read_path(path))
    return {
        "path": path,
        "deltas": contents.delta_count,
        "chains": contents.chain_count,
        "bytes": contents.file_bytes,
        "verified": not contents.damage,
        **({"damage": list(contents.damage)} if contents.damage else {}),
        "lacks": await _lacks(call),
    }


async def _lacks(call: Call) -> View | None:
    """None if a damaged key file or store prevents the check, which must not fail the backup."""
    node = call.node
    try:
        survey = await copies.take_survey(node)
    except HiveError as error:
        call.warnings.append(f"cannot tell what this backup lacks: {error}")
        return None
    keys = copies.missing_keys(node, survey)
    call.warnings += copies.data_warnings(node, survey) + copies.key_warnings(keys)
    if outdated := await trio.to_thread.run_sync(key_backups.outdated_keys, node):
        call.warnings.append(
            f"the key backup is outdated ({listed_names(outdated)}): run `hive keys backup FILE`"
        )
    return {"namespaces": copies.missing_namespaces(survey), "keys": keys}
