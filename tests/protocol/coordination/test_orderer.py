from hive.protocol.coordination.messages import Status, Verb
from tests.protocol.coordination.helpers import Rig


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
