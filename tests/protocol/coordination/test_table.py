"""The stored table, without a network."""

from hive.protocol.coordination.messages import Verb
from hive.protocol.coordination.table import unpack
from tests.protocol.coordination.helpers import Rig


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
