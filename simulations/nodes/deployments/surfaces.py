"""Reads one order from one node, in each way in which stored text can leave a node."""

from __future__ import annotations

import base64
import json
import shutil
from collections.abc import Iterable, Mapping
from typing import Any, Final

import trio

from hive.api.change_stream import ChangeStream
from hive.api.service import Api
from hive.client.client import Client
from hive.errors import HiveError, NotFound
from hive.importers.exporting import export_lines

from ..session import Session
from ..world_link import WorldLink
from .guarantees import EFFECT_S_MAX, Order, retry

POLL_S: Final = 0.5
POLLED: Final = ("get", "history", "show", "list", "context", "log", "recall", "search")
"""These are cheap. The other surfaces are read once, when these have given their last answer."""
FILES: Final = ("export", "backup")


def agent_reads(order: Order, id: str) -> dict[str, tuple[str, dict[str, Any]]]:
    """The operation and the arguments of each surface that an agent can use."""
    by_id = {"id": id}
    place = {"prefix": order.namespace}
    query = {"text": order.customer, **place}
    feed = {"from_start": True, **place}
    return {
        **{name: (name, by_id) for name in ("get", "history", "show", "lineage", "lineage_bundle")},
        **{name: (name, place) for name in ("list", "context")},
        **{name: (name, {"namespace": order.namespace}) for name in ("log", "authored")},
        **{name: (name, query) for name in ("recall", "search")},
        "exact recall": ("recall", {"exact": True, **query}),
        "feed": ("changes", feed),
        "watch": ("changes", {"query": f"Order of {order.customer}", **feed}),
    }


def operator_reads(order: Order) -> dict[str, tuple[str, dict[str, Any]]]:
    subject = {"term": order.customer, "prefix": order.namespace, "allow_broad": True}
    return {
        "bundle": ("bundle", {"namespace": order.namespace, "children": False}),
        "dashboard": ("dashboard_search", {"text": order.customer}),
        "subject export": ("subject_export", subject),
    }


def quotes(result: Mapping[str, Any], order: Order) -> bool:
    bundle = base64.b64decode(result.get("bundle", ""))
    return order.marker in json.dumps(result) or order.marker.encode() in bundle


class Surfaces:
    """It reads as the node's operator."""

    def __init__(self, session: Session, node: str, order: Order, id: str) -> None:
        self._session = session
        self._machine = session.world.machines[node]
        self._node = node
        self._order = order
        self._reads = agent_reads(order, id) | operator_reads(order)
        self.names = (*self._reads, "stream", *FILES)

    async def showing(self, names: Iterable[str]) -> tuple[list[str], bool]:
        """Those of the surfaces that show the order, and whether the node answered all."""
        showing = []
        has_answered = True
        for name in names:
            try:
                showing += [name] if await self._shows(name) else []
            except HiveError as error:
                has_answered &= isinstance(error, NotFound)
        return showing, has_answered

    async def _shows(self, name: str) -> bool:
        if name == "stream":
            return quotes(await self._machine.serve(name, self._first_page), self._order)
        if name == "export":
            client = Client(WorldLink(self._session, self._node))
            export = await trio.to_thread.run_sync(export_lines, client, (), self._order.namespace)
            return any(self._order.marker in line for line in export.lines)
        if name == "backup":
            return await self._is_in_new_backup()
        operation, arguments = self._reads[name]
        return quotes(await self._session.call(self._node, operation, **arguments), self._order)

    async def _first_page(self, api: Api) -> Mapping[str, Any]:
        arguments = self._reads["feed"][1]
        _, page = await ChangeStream.open(api, arguments, api.identify(None, None))
        return page

    async def _is_in_new_backup(self) -> bool:
        folder = self._machine.home.path.with_name("new-backup")
        await self._session.call(self._node, "backup", path=str(folder))
        files = [path.read_bytes() for path in folder.rglob("*") if path.is_file()]
        shutil.rmtree(folder)
        return any(self._order.marker.encode() in content for content in files)

    async def await_shown(self, seconds: float) -> bool:
        """Whether the node serves the order within this time."""

        async def arrive() -> str:
            return "" if (await self.showing(POLLED))[0] else "not served"

        if await retry(arrive, seconds):
            return False
        await self.showing(["feed"])  # its first read stores a key, which a hung disk would delay
        return True

    async def check_hidden(self, check: str) -> None:
        """Call it when a forget of the order can reach the node.

        The node may refuse reads instead. It is then watched for the whole time.
        """
        deadline = trio.current_time() + EFFECT_S_MAX
        while True:
            is_last = trio.current_time() >= deadline
            showing, has_answered = await self.showing(POLLED)
            if is_last or (has_answered and not showing):
                break
            await trio.sleep(POLL_S)
        others, _ = await self.showing(name for name in self.names if name not in POLLED)
        self._session.expect("P11", self._node, check, showing + others, [])
