from dataclasses import replace

import pytest

from hive.errors import ProtocolViolation
from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.consensus.history.checkpoint import TrustedCheckpoint
from hive.protocol.consensus.service import Propose
from hive.wire.version import NEW_FORMATS
from tests.protocol.consensus.consensus_world import Governed
from tests.protocol.consensus.history.helpers import grow, upgraded


@pytest.mark.parametrize("is_forged", [False, True])
def test_a_newcomer_accepts_only_the_history_of_its_invite(is_forged):
    """Threat (malicious peer): Giving a newcomer another history with former voters' keys.
    Defence: Its invite names a checkpoint.
    """
    hive = Governed(voters=0)
    voter, _, newcomer = hive.nodes
    hive.world.stop(newcomer)
    hive.submit(voter, "enable", [voter])
    hive.until(lambda: hive.ask(voter, Propose(UPGRADE, bytes([NEW_FORMATS]))).outcome.ok)
    grow(hive)
    invited = TrustedCheckpoint.of(hive.log(voter).ledger)
    grow(hive)
    invited = replace(invited, voters_hash=bytes(32)) if is_forged else invited
    newcomer.disk.store.apply([invited.to_write()])
    hive.start(newcomer)
    log = hive.log(newcomer)
    if is_forged:
        hive.until(lambda: "invite's checkpoint" in log.sync.last_refusal)
        assert log.is_catching_up
        assert log.index == 1
    else:
        hive.until(lambda: log.index and not log.is_catching_up)
        assert log.ledger.position.first > invited.index
        assert hive.count(newcomer) == 24


def test_an_invite_refuses_an_older_or_another_checkpoint():
    hive = upgraded(Governed(nodes=2, voters=1))
    grow(hive)
    ledger = hive.log(hive.nodes[0]).ledger
    invited, entry = TrustedCheckpoint.of(ledger), ledger.load(ledger.position.checkpoint).entry
    invited.check([ledger.load(1)], entry)
    for other in (replace(entry, term=9), replace(entry, index=entry.index - 1)):
        with pytest.raises(ProtocolViolation):
            invited.check([ledger.load(1)], other)
