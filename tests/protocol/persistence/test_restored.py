"""Restoring an older backup does not undo the truncations caused by revocations and forks."""

from __future__ import annotations

from copy import deepcopy

from hive.protocol.messages import Forks, Records
from hive.protocol.ports import PutFork, PutRecord, Write
from hive.trust.envelope import parse_untrusted
from hive.trust.records import RevocationRecord
from tests.protocol.peer_history import digest_of, history, observer, tell


def test_restoring_a_backup_reapplies_later_revocations_and_fork_proofs() -> None:
    past = history()
    later = [each for each in past.messages if isinstance(each, Forks) or _revokes(each)]
    world, node = observer(past.federation)
    tell(world, node, [each for each in past.messages if each not in later])
    older = deepcopy(node.store)
    before = digest_of(node)
    tell(world, node, later)
    assert digest_of(node) != before
    carried: list[Write] = [
        PutRecord(parse_untrusted(envelope).id, envelope) for envelope in node.store.records()
    ]
    carried += [
        PutFork(fork.id, fork.chain, fork.sequence, fork.generation, fork.proof)
        for fork in node.store.forks()
    ]
    older.apply(carried)
    for is_restored in (False, True):
        _, restored = observer(past.federation, store=deepcopy(older), is_restored=is_restored)
        assert (digest_of(restored) == digest_of(node)) == is_restored


def _revokes(message: object) -> bool:
    return isinstance(message, Records) and any(
        isinstance(parse_untrusted(each).record, RevocationRecord) for each in message.envelopes
    )
