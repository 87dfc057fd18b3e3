"""Every operation runs on a home whose every field has a marker, and no marker escapes.

A marker may leave as stored text that knows its delta (`hive.memory.stored_text`), in a bundle of
deltas from `Call.quote`, or as an echo of the request. A new operation is tested as soon as it has
a row in `tests/support/api/valid_calls.py`.
"""

import base64
import json
import re
from contextlib import closing, contextmanager, suppress
from functools import partial
from unittest.mock import patch

import pytest

from hive.api import service
from hive.api.idempotency_keys import IdempotentCalls, LoneKeyTable, Saved
from hive.api.read_gate import ReadGate, changes_nothing
from hive.api.registry import find_operation
from hive.errors import HiveError
from hive.memory.stored_text import Stored, sources_in
from hive.node import clocks
from hive.wire.ids import DeltaId
from simulations.nodes.retirements.templates import set_policy
from tests.support.api import valid_calls
from tests.support.api.valid_calls import (
    GUARDED,
    HERE,
    NAMES,
    NODE,
    REPOSITORY,
    VALID_CALLS,
    Request,
)

pytestmark = pytest.mark.integration

MARK = "zorblat"
MARKER = re.compile(rf"{MARK}[a-z]*|quillfeather")
"""The valid calls use the second as a subject's name."""
BASE64 = re.compile(r"[A-Za-z0-9+/]{100,}=*")
KEY, SUBJECT, ENTITY, ALIAS = f"{MARK}dir/{MARK}key", "valve", f"{MARK}entity", "V1"
FEDERATED = {"reach": "federation"}
OTHER_ARGUMENTS = {
    "recall": [
        {"text": SUBJECT},
        {"text": "Which parts does the boiler have?", "count": 1},
        {"text": "gasket", "include_superseded": True},
        FEDERATED,
    ],
    "search": [{"text": "gasket"}],
    "context": [{"prompt": "Order a rubber gasket ring"}, {"prompt": SUBJECT}, {"topic": "gasket"}],
    "dashboard_graph": [{"entity": name} for name in (None, SUBJECT, ALIAS, "valves")],
    "dashboard_match": [{"match": [f"?s {MARK}relation ?o"]}, {"match": ["valves absent ?o"]}],
    "dashboard_search": [{"text": "gasket"}, {"text": ""}],
    "changes": [{"query": "gasket"}, {"query": f"{SUBJECT} {MARK}relation"}],
    "lineage": [FEDERATED],
    "list": [{"brief": True}],
    "get": [{"key": KEY}, {"key": "absent"}],
    "kg_query": [
        *({"entity": name} for name in (None, SUBJECT, ALIAS, "valves")),
        {"entity": SUBJECT, "relation": "absent"},
        {"entity": SUBJECT, "count": 1},
        {"entity": SUBJECT, **FEDERATED},
        {"entity": None, "disagreements": True},
    ],
    "kg_match": [
        *({"match": [f"?s {MARK}relation ?o"], "proof": proof} for proof in (False, True)),
        {"match": [f'"{ALIAS}" {MARK}relation* ?o']},
        {"match": ["valves absent ?o"]},
    ],
    "kg_timeline": [{"entity": SUBJECT}],
    "kg_contradictions": [{"entity": None}],
    "find_paths": [{"source": SUBJECT, "target": ALIAS}, {"source": SUBJECT, "target": "absent"}],
    "entity_get_by_alias": [{"alias": ALIAS}, {"alias": "v1", "follow": True}],
    "entity_register": [{"aliases": [ALIAS]}],
    "entity_merge": [{"name": ALIAS, "into": ALIAS}],
    "remember": [{"key": KEY, "if_absent": True}, {"key": KEY, "if_version": "0" * 64}],
    "update": [{"if_current": True}],
    "forget": [{"ids": None, "key": KEY, "dry_run": True, **HERE}],
    "forget_matching": [{"tags": ["seals"], "dry_run": True}],
    "project_invite": [{"dry_run": True}],
    "subject_find": [{"term": ALIAS}, {"term": "gasket"}],
    "subject_export": [{"term": ALIAS}, {"term": "gasket"}],
    "subject_erase": [{"term": ALIAS, "dry_run": True, "allow_broad": True}],
}
"""Changes to an operation's valid call that reach the marked entries, or an error about them."""


def markers_in(value):
    text = value if isinstance(value, str) else json.dumps(value)
    return set(MARKER.findall(text.lower()))


def leaves(value):
    """The strings and the stored values of an answer, with its keys."""
    if isinstance(value, Stored | str):
        yield value
    elif isinstance(value, dict):
        yield from leaves([*value, *value.values()])
    elif isinstance(value, list | tuple):
        for item in value:
            yield from leaves(item)


def encoded_markers(answer):
    found = set()
    for text in leaves(answer):
        if isinstance(text, str) and BASE64.fullmatch(text):
            with suppress(ValueError):  # it only looks like base64
                found |= markers_in(base64.b64decode(text).decode("latin-1"))
    return found


def marked_memory(name, text):
    """Each field has a marker of its own, such as `zorblatoldtitle`."""
    mark = MARK + name
    return {
        "text": f"{text} {mark}text",
        "title": f"{mark}title",
        "source": f"{mark}source",
        "kind": f"{mark}kind",
        "tags": ["seals", f"{mark}tag"],
        "metadata": {f"{mark}name": [f"{mark}value"], "id": "not an id"},
        **HERE,
    }


async def write_marked_entries(samples):
    """Returns the id of an entry of each kind, and in each state."""

    async def write(operation, **arguments):
        return (await samples.call(operation, **arguments))["id"]

    async def link(subject, name):
        fields = {field: f"{MARK}{name}{field}" for field in ("object", "observer")}
        said = {"relation": f"{MARK}relation", "observed_by": fields["observer"], **HERE}
        return await write("link", subject=subject, object=fields["object"], **said)

    parent = await write("remember", **marked_memory("parent", "A gasket was ordered."))
    old = await write("remember", key=KEY, **marked_memory("old", "The gasket is fine."))
    listed = (
        f"The {SUBJECT} needs:\n- a rubber gasket ring, {MARK}item\n- machine oil\n- two springs"
    )
    new = await write("remember", key=KEY, parents=[parent], **marked_memory("new", listed))
    child = await write("remember", parents=[new], **marked_memory("child", "Fit the gasket."))
    ids = [parent, old, new, child, await link(SUBJECT, "first"), await link(SUBJECT, "second")]
    ids += [await link(ALIAS, "first"), await link(f"{SUBJECT}s {MARK}similar", "third")]
    ids += [await link(f"{MARK}twin", "third"), await link(f"{MARK.title()}Twin", "fourth")]
    many = (
        {"subject": "boiler", "relation": f"has part {MARK}list", "object": f"p{n}"}
        for n in range(30)
    )
    await samples.call("link_many", links=list(many), **HERE)
    project = await samples.call("project", repository=REPOSITORY)
    await samples.memory(namespace=project["namespace"])
    return [
        *ids,
        await write("entity_register", name=ENTITY, aliases=[ALIAS, f"{MARK}alias"], **HERE),
        await write("kg_invalidate", id=parent, reason=f"{MARK}invalidation"),
        await write("dispute", id=new, because=f"{MARK}dispute"),
        await write("dispute", id=ids[4], because=f"{MARK}doubt"),
        await write("confirm", id=new, because=f"{MARK}confirmation"),
    ]


async def forget_with_copies(samples):
    """A forget whose result quotes the erased memory, and another that has its text."""
    text = f"Greta {MARK}patient has shingles and stays at home."
    await samples.memory(text=f"{text} Cover is arranged.")
    await samples.memory(text=text, key="absence")
    return Request("forget", {"key": "absence", **HERE})


async def check_special_states(checker, samples, ids):
    """Reads that have text only while something is queued, pending, ordered or offered."""
    world = samples.world
    await checker.check(Request("get", {"id": ids[2], **FEDERATED}))
    assert (await checker.check(await forget_with_copies(samples)))["copies"]

    request = await valid_calls.prepare(samples, "subject_decline")
    await samples.call("subject_decline", **request.arguments | {"reason": f"{MARK}reply"})
    asked = await checker.check(Request("subject_requests", {"id": request.arguments["id"]}))
    assert asked["requests"][0]["reason"]

    id = await samples.memory(namespace="acme/reviewed")
    rules = '[approval]\napprovers = ["acme"]\nthreshold = 1\nactions = ["forget"]'
    await set_policy(world, "acme/reviewed", rules)
    await checker.check(Request("forget", {"ids": [id]}))
    await checker.check(Request("remember", {"text": f"{MARK}draft", "namespace": GUARDED}))
    for action in (await samples.call("policy_pending"))["actions"]:
        assert markers_in(await checker.check(Request("policy_action", {"id": action["id"]})))
        await samples.call("policy_approve", id=action["id"])

    ordered = {"key": f"{MARK}lock", "namespace": "acme/locks"}
    await set_policy(world, "acme/locks", "coordinated = true")
    replaced = await samples.memory(**ordered)
    await samples.memory(**ordered)
    update = Request("update", {"id": replaced, "text": "Taken", "if_current": True})
    assert markers_in((await checker.check(update))["error"])


def variants(request, ids):
    """The valid call, then the same call aimed at the marked entries."""
    operation = find_operation(request.operation)
    arguments = dict(request.arguments)
    if operation.read_only:
        arguments.pop("count", None)
    changes = [{}, *OTHER_ARGUMENTS.get(operation.name, ())]
    if operation.agents and "id" in arguments and operation.needs:
        # The conditional writes go first, while the entries still have their own markers.
        changes += [{**change, "id": id} for change in reversed(changes) for id in ids]
    return [request._replace(arguments=arguments | change) for change in changes]


class Checker:
    """Sends requests as the HTTP server does, and collects what is wrong with their answers."""

    def __init__(self, world, released):
        self.world = world
        self.faults = []
        self.seen = set()
        """The markers that have left as stored text."""
        self.sent = []
        self.released = released

    async def send(self, request, retry_key):
        """The answer with its types, or the texts of the error."""
        name, arguments = request.operation, request.arguments

        async def run(api):
            if not has_retry_key(request):
                return await api.call(name, arguments, api.identify(None, request.agent))
            caller = api.as_agent(request.agent or "")
            with closing(LoneKeyTable(api.node.home.path, confirmed_ms=clocks.now_ms)) as table:
                call = partial(api.call, name, arguments)
                asked = retry_key, find_operation(name), arguments, caller
                response = await IdempotentCalls(api).respond(table, *asked, call)
            return json.loads(response.body) if isinstance(response, Saved) else response

        try:
            return await self.world.machines[request.node].serve(name, run)
        except HiveError as error:
            return {"error": error.args, "hint": str(error.hint)}

    def report(self, request, how, markers):
        if markers:
            self.faults.append(f"{request.operation}: {sorted(markers)} {how}")

    async def check(self, request):
        retry_key = str(len(self.sent))
        self.released.clear()
        answer = await self.send(request, retry_key)
        self.sent.append((request, retry_key, answer))
        calls = [call for name, call in self.released if name == request.operation]
        if not (calls or "error" in answer):
            self.faults.append(f"{request.operation}: the answer did not pass the read gate")
        self._check_types(request, answer, calls)
        if changes_nothing(find_operation(request.operation), request.arguments):
            await self._check_withheld(request, answer)
        return answer

    def _check_types(self, request, answer, calls):
        store = self.world.node(request.node).store
        echoed = markers_in(request.arguments) | encoded_markers(request.arguments)

        def markers_of(id):
            held = store.delta(DeltaId(id)) if id else None
            return markers_in(held.delta.body.decode("latin-1")) if held else set()

        for value in leaves(answer):
            if not isinstance(value, Stored):
                self.report(request, "left as a plain string", markers_in(value) - echoed)
                continue
            self.seen |= markers_in(value)
            if known := markers_of(value.source.id):  # else it is erased, or in no log yet
                self.report(request, "names the wrong delta", markers_in(value) - known)
        quoted = (markers_of(bytes.fromhex(id)) for call in calls for id in call.quoted)
        unquoted = encoded_markers(answer).difference(echoed, *quoted)
        self.report(request, "left encoded, without `Call.quote`", unquoted)
        if not any(call.disclosed for call in calls):
            undisclosed = encoded_markers(answer) - echoed
            self.report(request, "left encoded, without `Call.disclose`", undisclosed)

    async def _check_withheld(self, request, first):
        """Hides every entry after the handler of the last attempt has read it."""
        if not (markers_in(first) or encoded_markers(first)):
            return
        node = self.world.node(request.node)
        ids = {held.delta.id for held in node.store.rows_after(0, 10_000)}
        ids |= {source.id for source in sources_in(first) if source.id}
        with hiding_before_the_gate(node.peer.core.hidden, ids):
            answer = await self.send(request, "")
        left = markers_in(answer) | encoded_markers(answer)
        self.report(request, "left although hidden", left - markers_in(request.arguments))

    async def check_repeats(self):
        for request, retry_key, first in self.sent:
            operation = find_operation(request.operation)
            is_saved = has_retry_key(request) and "error" not in first
            if request.node == NODE and (is_saved or changes_nothing(operation, request.arguments)):
                answer = await self.send(request, retry_key)
                echoed = set() if is_saved else markers_in(request.arguments)
                left = markers_in(answer) | encoded_markers(answer)
                self.report(request, "left after the erasure", left - echoed)

    def check_files(self):
        for file in self.world.node(NODE).home.path.rglob("*"):
            if file.is_file() and MARK.encode() in file.read_bytes().lower():
                self.faults.append(f"{file.name} has a marker after the erasure")


def has_retry_key(request):
    operation = find_operation(request.operation)
    needs_operator = operation.name.startswith("policy_")  # only it is an approver here
    is_change = not changes_nothing(operation, request.arguments)
    return operation.agents and is_change and not needs_operator


@contextmanager
def hiding_before_the_gate(hidden, ids):
    conclude = service.conclude_write
    added = []

    async def hide(call, operation, result):
        added.extend(ids)
        for id in ids:
            hidden.add(id)
        return await conclude(call, operation, result)

    with patch.object(service, "conclude_write", hide), patch.object(service, "ATTEMPT_COUNT", 1):
        yield
    for id in added:
        hidden.remove(id)


@pytest.fixture
def released(monkeypatch):
    """The operation's name and the call, for each answer that the read gate releases."""
    calls = []
    release = ReadGate.release

    def recording(gate, result):
        calls.append((gate._operation.name, gate._call))
        return release(gate, result)

    monkeypatch.setattr(ReadGate, "release", recording)
    return calls


async def erase_everything(samples):
    for action in (await samples.call("policy_pending"))["actions"]:
        await samples.call("policy_withdraw", id=action["id"])
    erased = await samples.call("subject_erase", term=MARK, allow_broad=True)
    assert {entry["outcome"] for entry in erased["entries"]} == {"forgotten"}
    await samples.call("compact")


def test_stored_text_leaves_only_by_its_type_and_never_after_its_erasure(in_world, released):
    async def scenario(world):
        samples = await valid_calls.furnish(world, f"Pump seven {MARK}sample leaks")
        ids = await write_marked_entries(samples)
        bodies = (world.node(NODE).store.delta(bytes.fromhex(id)).delta.body for id in ids)
        written = markers_in(b" ".join(bodies).decode("latin-1"))
        checker = Checker(world, released)

        async def run(name):
            valid, *others = variants(await valid_calls.prepare(samples, name), ids)
            if name == "outbox_discard":  # its entry is queued now
                assert markers_in(await checker.check(Request("outbox_list", {}, valid.node)))
            assert "error" not in (answer := await checker.check(valid)), (name, answer)
            for request in others:
                await checker.check(request)

        reads = [name for name in VALID_CALLS if find_operation(name).is_read]
        for name in reads:  # first, because the writes replace the marked entries
            await run(name)
        assert checker.seen >= written
        assert markers_in(await checker.check(Request("dashboard_entries", {"ids": ids})))
        await check_special_states(checker, samples, ids)
        for name in VALID_CALLS:
            if name not in (*reads, "stop"):
                await run(name)
        await erase_everything(samples)
        await checker.check_repeats()
        checker.check_files()
        await run("stop")
        assert not checker.faults, "\n".join(dict.fromkeys(checker.faults))

    in_world(scenario, names=NAMES)
