"""The orderer's decisions and the stored table, without a network."""

from types import SimpleNamespace

from hive.protocol.coordination.messages import Change, OrderRequest, Status, Verb
from hive.protocol.coordination.orderer import Orderer
from hive.protocol.coordination.table import Table, unpack
from hive.wire.clock import Now

KEY = bytes(16)


class Rig:
    def __init__(self):
        self.disk = {}
        self.restart()

    def restart(self):
        self.table = Table(SimpleNamespace(meta=self.disk.get), "tasks")
        self.orderer = Orderer(self.table, 1)

    def ask(self, verb, nonce, at_s=1, key=KEY, **change):
        self.orderer.submit(
            b"peer", OrderRequest("tasks", 1, nonce, verb, (Change(key, **change),))
        )
        batch = self.orderer.decide(Now(at_s * 10**6, at_s * 10**6))
        for write in self.table.writes(batch.position, batch.pages):
            self.disk[write.name] = getattr(write, "value", None)
        self.table.apply(batch.position, batch.pages)
        return {reply.nonce: reply.status for _, reply in batch.replies}


def test_a_writer_whose_lock_expired_cannot_overwrite_the_next_writer():
    rig = Rig()
    assert rig.ask(Verb.LOCK, 1) == {1: Status.OK}
    assert rig.ask(Verb.LOCK, 2) == {}
    assert rig.ask(Verb.LOCK, 2, at_s=7) == rig.ask(Verb.SWAP, 2, at_s=7) == {2: Status.OK}
    assert rig.ask(Verb.SWAP, 1, at_s=7) == {1: Status.CONFLICT}


def test_a_restarted_orderer_recognises_a_repeated_swap():
    rig = Rig()
    rig.ask(Verb.SWAP, 1)
    rig.restart()
    assert rig.ask(Verb.SWAP, 1) | rig.ask(Verb.SWAP, 2) == {1: Status.OK, 2: Status.CONFLICT}


def test_expired_entries_are_removed_from_their_page():
    rig, other = Rig(), bytes(15) + b"x"
    rig.ask(Verb.SWAP, 1, ttl_ms=1)
    rig.ask(Verb.SWAP, 2, at_s=100, key=other)
    assert [each.key for each in unpack(rig.table.pages[0])] == [other]


def test_a_damaged_table_is_rejected_and_replaced_by_the_next_write():
    for suffix in ("/0", "/head"):
        rig = Rig()
        rig.ask(Verb.SWAP, 1)
        (name,) = (each for each in rig.disk if each.endswith(suffix))
        rig.disk[name] = b"x" + rig.disk[name][1:]
        rig.restart()
        assert (rig.table.is_damaged, rig.table.position) == (True, (0, 0))
        rig.ask(Verb.SWAP, 2, key=b"k" * 16)
        rig.restart()
        assert not rig.table.is_damaged
