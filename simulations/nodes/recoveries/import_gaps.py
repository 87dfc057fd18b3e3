"""Imports a table again, on a new disk whose backup predates the first import and a forget.

Guarantee P11: the erased row does not come back unasked. A standby returns the forget's digests.
If only another peer returns the forget, the import must ask. Guarantee P8: once the operator has
accepted the new rows, they arrive, and the next import asks nothing.
"""

from __future__ import annotations

from pathlib import Path

import trio

from hive.client.client import Client
from hive.importers.earlier import Marks, marks_file
from hive.importers.files import read_all
from hive.importers.local_history import request_recheck
from hive.importers.scope import Scope
from hive.importers.writing import Importer
from hive.node.inventory.files import backing_up_files
from hive.node.inventory.restoring import restore_files
from hive.store.import_history import named_location

from .. import homes
from ..copies import await_exchange
from ..deployments.guarantees import Order
from ..deployments.setup import APP_AGENT
from ..world_link import WorldLink
from .recovery import Recovery


class ImportAfterRestore(Recovery):
    async def run(self) -> str:
        session = self._session
        world = self._world
        node = self._node
        self._namespace = f"commons/recovered/{self._step.number}"  # every peer holds it
        erased, kept, accepted, later = self._orders(4)
        home = self._machine.home.path
        backup = homes.backup_folder(self._machine) / "data"
        with backing_up_files(home, backup):
            await homes.back_up(self._machine)
        await self._sync(erased, kept)
        await world.settle()
        page = await session.call(node, "list", prefix=self._namespace)
        ids = [memory["id"] for memory in page["memories"] if memory["text"] == erased.text]
        await session.call(node, "forget", ids=ids)
        await world.settle()
        await await_exchange(session, session.deployment.issuers)

        async with self._backups.new_identity(node):
            await homes.lose_disk(self._machine)
            restore_files(backup, home)
            request_recheck(home)
            await world.restart(node)
            await session.call(node, "confirm_revocations")  # the backup has them all
        await self._settler.settle()

        await self._sync(erased, kept)
        is_back = erased.text in await self._texts(node)
        session.expect("P11", node, "an import after a restore returns a row", is_back, False)
        await self._sync(kept, accepted, accepts_new=True)
        await self._sync(kept, accepted, later)
        found = sorted(set(await self._texts(node)))
        expected = sorted(order.text for order in (kept, accepted, later))
        session.expect("P8", node, "rows of the imports after a restore", found, expected)
        return "done"

    async def _sync(self, *orders: Order, accepts_new: bool = False) -> None:
        await trio.to_thread.run_sync(self._import, orders, accepts_new)

    def _import(self, orders: tuple[Order, ...], accepts_new: bool) -> None:
        """`hive import --source NAME --sync --yes` in a script, perhaps with `--accept-new`."""
        home = self._machine.home.path
        file = home.with_name("orders.csv")
        file.write_text("id,text\n" + "".join(f"{row.number},{row.text}\n" for row in orders))
        (table,), _ = read_all({file: file.name})
        table.path = Path("/exports", file.name)  # a replay needs the same digest of the path
        location = named_location("orders")
        table.named_location = location
        with Marks(marks_file(home)) as marks:
            importer = Importer(
                Client(WorldLink(self._session, self._node)),
                marks,
                [table],
                namespace=self._namespace,
                agent=APP_AGENT,
                sync=True,
                scope=Scope(location, [location]),
            )
            if accepts_new or not importer.unchecked_texts():
                importer.run()
            else:
                self._session.report.counts["imports that ask"] += 1
