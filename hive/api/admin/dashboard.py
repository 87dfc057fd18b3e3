"""Operator operations that open and close the dashboard, and the views that only it needs."""

from __future__ import annotations

from typing import Annotated, Final, NotRequired, Protocol, TypedDict

from hive.api.admin.dashboard_graph import StatedLink, with_states
from hive.api.calls.arguments import Prefix
from hive.api.calls.call import Call, CallScope
from hive.api.calls.drafts import question
from hive.api.calls.mistakes import namespace_warnings
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Hit, NamespaceCount, Recollection, Warned
from hive.api.calls.schema import Range
from hive.api.charters import org_names
from hive.api.graph.arguments import named_delta
from hive.api.memories.reading import Count, recollection, taxonomy
from hive.api.memories.scoping import internal_namespaces
from hive.errors import StateError
from hive.node.concurrency.pacing import paced_map
from hive.node.monitoring import status
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.protocol import commands
from hive.protocol.refusals import REASONS
from hive.trust.records import DAY_MS
from hive.wire.ids import Digest, Inception

NAMESPACE_COUNT_MAX: Final = 1_000


class DashboardLink(TypedDict):
    """`url` contains `token`. `launch_url` works once, and is for a browser's command line."""

    url: str
    launch_url: str
    token: str
    expires_at_ms: int


class DashboardHost(Protocol):
    """What `hive.server.dashboard` provides."""

    async def open(self, port: int, lifetime_s: int) -> DashboardLink: ...

    async def close(self) -> bool: ...


HOSTS: Final[dict[Node, DashboardHost]] = {}
"""A daemon registers here while it runs. An embedded node has no entry."""


class Found(TypedDict):
    """Memories, best first, and the rest of a recall's result."""

    memories: list[Hit]
    links: NotRequired[list[StatedLink]]
    recall: NotRequired[Recollection]
    named: NotRequired[Annotated[str, "The id of which the text is the start."]]


class NamespaceView(NamespaceCount):
    """Empty `regions` means everywhere; `policy` is the namespace of the innermost policy."""

    holders: list[str]
    regions: list[str]
    retention_days: int | None
    policy: str | None


class Namespaces(Warned):
    """The namespace tree, each parent before its children."""

    namespaces: list[NamespaceView]
    total: int
    truncated: bool


@operation(cost=Cost.ANSWER)
async def dashboard_open(
    call: Call,
    port: Annotated[int, Range(0, 65_535), "0 keeps the last port if it is free."] = 0,
    expires_in_s: Annotated[int, Range(1, 7 * 86_400)] = 12 * 3_600,
) -> DashboardLink:
    """Serve the dashboard on loopback, and create a token that reads everything on this node."""
    if call.node not in HOSTS:
        raise StateError("the dashboard needs a running node", hint="run `hive dashboard`")
    return await HOSTS[call.node].open(port, expires_in_s)


@operation(cost=Cost.ANSWER)
async def dashboard_close(call: Call) -> View:
    """Stop serving the dashboard and revoke all of its tokens."""
    return {"closed": call.node in HOSTS and await HOSTS[call.node].close()}


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_summary(call: Call) -> View:
    """Report the node's state and its refusals. Unlike `status`, it is cheap enough to poll."""
    report, refused = status.status(call.node, Digest(b"")), call.node.metrics.refused
    return {
        **{
            key: report[key]
            for key in ("node", "freshness", "writes", "policy", "forks", "stalled")
        },
        "orgs": sorted(set(org_names(call.node).values())),
        "refusals": [
            {
                "code": code,
                "step": reason.step,
                "count": refused[code],
                "cause": reason.cause,
                "remedy": reason.remedy,
            }
            for code, reason in REASONS.items()
            if refused[code]
        ],
    }


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_search(call: Call, text: str, prefix: Prefix = "", count: Count = 20) -> Found:
    """Search everything that this node stores. Unlike `recall`, it needs no agent."""
    call.scope = CallScope(prefix, is_internal=internal_namespaces(call))
    text, namespaces = question(text), call.namespaces(prefix)
    call.warnings += namespace_warnings(call, prefix, {})
    result: Found = {"memories": []}
    if named := named_delta(call, text.strip().lower()):
        result["named"] = named.delta.id.hex()
    if not (namespaces and text.strip()):
        return result
    asked = commands.Recall(Inception(b""), text, prefix, count, folds=True, now_ms=call.now_ms)
    answer = await call.node.storage.recaller.recall(asked, namespaces)
    found = await recollection(call, answer, asked, None, final=False)
    if found["hits"] or found["links"]:
        result["memories"] = found["hits"]
        result["links"] = with_states(found["links"], call.now_ms)
        result["recall"] = {**found, "hits": [], "links": []}
    return result


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_namespaces(call: Call, prefix: Prefix = "") -> Namespaces:
    """List up to 1,000 namespaces with their counts, holders, regions and retention."""
    call.scope = CallScope(prefix, is_internal=internal_namespaces(call))
    node, names, tree = call.node, org_names(call.node), await taxonomy(call, prefix)
    call.warnings += namespace_warnings(call, prefix, {})

    def view(counted: NamespaceCount) -> NamespaceView:
        name = counted["namespace"]
        policies = node.access.policies.of(name).active.policies
        return {
            **counted,
            "holders": sorted(names.get(org, org.hex()) for org in node.access.holders.of(name)),
            "regions": list(node.access.rules.regions(name)),
            "retention_days": node.access.rules.retention_ms(name) // DAY_MS or None,
            "policy": policies[-1].namespace if policies else None,
        }

    return {
        "namespaces": await paced_map(view, tree["namespaces"][:NAMESPACE_COUNT_MAX]),
        "total": tree["total"],
        "truncated": len(tree["namespaces"]) > NAMESPACE_COUNT_MAX,
    }
