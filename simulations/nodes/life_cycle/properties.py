"""Checks that need no model: they compare a node's answers with each other.

- A refusal leaves every read as it was.
- `get`, `list`, `recall` and an export agree.
- Every denial in an audited namespace is logged.
- Erased text is in no answer. `proofs` checks that it is in no file.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

import trio

from hive.client.client import Client
from hive.errors import HiveError, NotFound, NotYetReplicated, QuorumNotMet, StateError
from hive.importers.exporting import export_lines
from hive.node.pool.service import PoolUnavailable

from ..reference.model import REMOVED, Write
from ..reference.ordered_keys import Key
from ..script import Step, agent_name
from ..session import Session
from ..world_link import WorldLink
from .proofs import markers_in
from .reads import (
    PAGE_COUNT,
    is_modelled,
    is_unavailable,
    is_unconfirmed,
    row_of,
    rows_of,
    when_stable,
)


@dataclass(frozen=True, slots=True)
class Reads:
    """What a node answered, by operation."""

    key: Key | None
    answers: dict[str, list[Any]]


async def all_reads(session: Session, node: str, key: Key | None) -> Reads | None:
    """None if the node cannot answer at once. `key` is a coordinated key to read too."""
    if session.keys.prefixes and not session.world.is_connected:
        return None
    call, model = partial(session.call, node), session.observer.model(node)
    answers: dict[str, list[Any]] = {}
    try:
        page = await call("list", count=PAGE_COUNT)
        answers["list"] = rows_of(page["memories"])
        answers["links"] = [each["id"] for each in (await call("kg_links", count=100))["links"]]
        if key and session.keys.has_arrived(key, model):
            answers["get by key"] = await _get(session, node, namespace=key[0], key=key[1])
    except HiveError as error:
        if session.is_calm or not (is_unavailable(error) or _is_unordered(error)):
            raise
        return None
    answers["outbox"] = sorted(each.id for each in model.holdings.outbox)
    return None if is_unconfirmed(page) else Reads(key, answers)


def _is_unordered(error: HiveError) -> bool:
    return isinstance(error, QuorumNotMet | NotYetReplicated)


async def _get(session: Session, node: str, **arguments: Any) -> list[Any]:
    try:
        return [row_of(await session.call(node, "get", **arguments))]
    except NotFound:
        return []


async def check_unchanged(session: Session, step: Step, before: Reads) -> None:
    """Call it after a refusal, if nothing else has reached the node since `before`."""
    model = session.observer.model(step.node)
    after = await all_reads(session, step.node, before.key)
    later = session.observer.model(step.node)
    if after and (later.holdings, later.expired) == (model.holdings, model.expired):
        for name in sorted(before.answers.keys() & after.answers.keys()):
            check = f"{name} after a refusal: {step.verb}"
            session.expect("L1", step.node, check, after.answers[name], before.answers[name])


async def check_agreement(session: Session, node: str) -> None:
    """Compares an export, `recall` and `get` with the listing."""
    call, expect = partial(session.call, node), partial(session.expect, "L1", node)

    async def check() -> None:
        page = await call("list", count=PAGE_COUNT)
        if is_unconfirmed(page):
            return  # a later read may reach the orderer
        listed = [each for each in page["memories"] if is_modelled(each["namespace"])]
        writes = session.observer.writes
        session.touch(filter(None, (writes.get(each["id"]) for each in listed)), "export")
        export = await trio.to_thread.run_sync(export_lines, Client(WorldLink(session, node)))
        exported = (x for x in map(json.loads, export.lines) if x["id"] in writes)
        found = sorted((each["id"], each["text"]) for each in exported)
        expected = sorted((x["id"], x["text"]) for x in listed)
        expect("export and list", found, expected)
        if not session.observer.holdings(node).queued:  # a recall has only one agent's
            hits = await call("recall", text="note", count=len(page["memories"]) + 10, fold=False)
            recalled, noted = (
                sorted(rows_of(x for x in each if "note" in x["text"]))
                for each in (hits["hits"], listed)
            )
            if not is_unconfirmed(hits):
                expect("recall and list", recalled, noted)
        rows = rows_of(listed)
        for each in listed:
            found = await _get(session, node, id=each["id"])
            # After concurrent updates the listing has both, and `get` returns the later one.
            is_right = found and (found[0] in rows or found[0][1] == REMOVED)
            expect(f"get and list: {each['id']}", found, found if is_right else [row_of(each)])

    await when_stable(session, node, check)


def logged_target(session: Session, step: Step) -> Write | None:
    """The step's target, if its node has logged that."""
    model = session.observer.model(step.node)
    found = model.find(session.ids.get(int(step.options["of"]), ""))
    return found if found in model.holdings.logged else None


def _other_reads(write: Write) -> Iterator[tuple[str, dict[str, Any]]]:
    """Calls of the operations whose answers the model does not predict."""
    by_id, namespace, entity = {"id": write.id}, {"namespace": write.namespace}, {"entity": "note"}
    for operation in ("show", "lineage", "dependents", "lineage_bundle", "audit_reads"):
        yield operation, by_id
    for operation in ("log", "authored", "remembered", "key_prefixes"):
        yield operation, namespace
    yield "get_many", {**namespace, "keys": [write.key or "door"]}
    yield "bundle", {**namespace, "children": True}
    for operation in ("kg_query", "kg_timeline", "kg_contradictions"):
        yield operation, entity
    yield "kg_query", {}
    yield "kg_match", {"match": ["?text likes note", "?text liked ?other"]}  # for its suggestions
    yield "subject_find", {"term": "Mara"}
    yield "subject_export", {"term": "Mara", "allow_broad": True}
    yield "find_paths", {"source": write.text or "note", "target": "note"}
    yield "changes", {"from_start": True, "wait_s": 0, "count": 100}
    yield "dashboard_search", {"text": "note", "count": 50}
    yield "context", {}
    yield "taxonomy", {}
    yield "policy_history", {}
    yield "cut_off_list", {}
    yield "outbox_list", {}


async def check_other_reads(session: Session, step: Step) -> str:
    """No answer may quote a forgotten or expired text, also before its removal. A subject request
    is the exception for expired texts, because it must report whatever is stored."""
    if (target := logged_target(session, step)) is None:
        return "skipped"

    async def check() -> None:
        model = session.observer.model(step.node)
        kept = markers_in([*model.kept_texts()])
        forgotten = markers_in([x.text for x in model.forgotten]) - kept
        ended = forgotten | (markers_in([x.text for x in model.expired]) - kept)
        actions = (await session.call(step.node, "policy_pending"))["actions"]
        shown = [("policy_action", {"id": each["id"]}) for each in actions]
        for operation, arguments in (*_other_reads(target), *shown):
            with suppress(NotFound, StateError):  # the target may be erased, or no memory
                result = await session.call(step.node, operation, **arguments)
                gone = forgotten if operation.startswith("subject_") else ended
                quoted = (markers_in(_decoded(result)) - markers_in(arguments)) & gone
                found = sorted(each.decode() for each in quoted)
                session.expect("P11", step.node, f"erased text in {operation}", found, [])
                # No disk is damaged here, so this would be a lost entry or a false alarm.
                alarms = [text for text in result.get("warnings", ()) if "damaged entries" in text]
                session.expect("P8", step.node, f"damage reported by {operation}", alarms, [])

    await when_stable(session, step.node, check)
    return "done"


def _decoded(result: dict[str, Any]) -> object:
    return [result, base64.b64decode(result.get("bundle", "")).decode("latin-1")]


async def check_denied_reads(session: Session, step: Step) -> str:
    """An agent or a task without rights tries each way to read the step's target."""
    if (target := logged_target(session, step)) is None:
        return "skipped"
    node, namespace = step.node, target.namespace
    caller: dict[str, Any] = {"agent": agent_name("outsider", node)}
    calls: list[tuple[str, dict[str, Any]]] = [
        ("get", {"id": target.id}),
        ("get", {"namespace": namespace, "key": target.key or "door"}),
        ("history", {"id": target.id}),
        ("list", {"prefix": namespace}),
        ("recall", {"text": "note", "prefix": namespace}),
    ]
    waiting = {"must_see": [target.id], "must_see_timeout_s": 0.01}
    if step.options.get("with") == "must-see":
        calls = [(operation, arguments | waiting) for operation, arguments in calls]
    calls += [("forget", {"ids": [target.id]}), ("forget", {"namespace": namespace, "key": "door"})]

    async def check() -> None:
        if step.options.get("with") == "task":
            scope = {"prefix": f"{step.org}/elsewhere", "actions": ["recall", "forget_any"]}
            token = await session.call(node, "task_token", agent="", task="snoop", **scope)
            caller.update(agent=None, bearer=token["token"])
        for operation, arguments in calls:
            await session.world.advance(0.002)  # so that each entry has its own time
            since_ms = session.world.now_ms
            try:
                result = await session.call(node, operation, **caller, **arguments)
            except PoolUnavailable:
                raise  # an outage is no denial: the node has looked at no right and no memory
            except HiveError:
                result = {}
            leaked = sorted(each.decode() for each in markers_in(result))
            session.expect("L1", node, f"text in a denied {operation}", leaked, [])
            await check_denial(session, step, namespace, operation, since_ms)
        if session.observer.knows_audit(node, namespace):
            session.touch([target], "audit")

    await when_stable(session, node, check)
    return "done"


async def check_denial(
    session: Session, step: Step, namespace: str, operation: str, since_ms: int
) -> None:
    """Call it after a denied call. A node that cannot sign its read log must log that instead."""
    node = step.node
    is_held = session.deployment.may_hold(node, namespace)
    is_held &= not session.observer.model(node).is_retired(namespace)
    if is_held and session.observer.knows_audit(node, namespace):
        if node in session.deployment.pool:
            await session.world.advance(0.05)  # for the primary's entry to arrive
        page = await session.call(node, "audit_log", prefix=namespace, outcome="denied", count=20)
        pool = session.deployment.pool  # its primary answers a forget
        nodes = filter(session.is_serving, pool) if node in pool else [node]
        names = [session.world.node(member).own.name for member in nodes]
        own = (x for x in page["reads"] if x["node_name"] in names and x["at_ms"] >= since_ms)
        is_logged = operation in [each["operation"] for each in own]
        if not (is_logged or session.is_calm):
            is_logged = any(x["event"] == "read_not_recorded" for x in session.world.log(node))
        session.expect("P18", node, f"denial is logged: {operation}", is_logged, True)
