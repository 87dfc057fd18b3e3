"""Helpers that several test files of this package use."""

from types import SimpleNamespace

from hive.protocol.coordination.messages import Change, OrderRequest
from hive.protocol.coordination.orderer import Orderer
from hive.protocol.coordination.table import Table
from hive.wire.clock import Now

KEY = bytes(16)


class Rig:
    def __init__(self):
        self.disk = {}
        self.restart()

    def restart(self):
        self.table = Table(SimpleNamespace(meta=self.disk.get), "tasks")
        self.orderer = Orderer(self.table, 1)

    def ask(self, verb, nonce, at_s=1, key=KEY, confirmed_ms=None, **change):
        self.orderer.submit(
            b"peer", OrderRequest("tasks", 1, nonce, verb, (Change(key, **change),))
        )
        batch = self.orderer.decide(Now(at_s * 10**6, at_s * 10**6), confirmed_ms)
        for write in self.table.writes(batch.position, batch.pages):
            self.disk[write.name] = getattr(write, "value", None)
        self.table.apply(batch.position, batch.pages)
        return {reply.nonce: reply.status for _, reply in batch.replies}
