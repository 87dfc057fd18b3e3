"""Helpers that several test files of this package use."""

import hashlib

from hive.protocol.messages import Deltas, Records
from hive.protocol.seals.head_pages import HeadPageBatch
from hive.trust.envelope import sign_record
from hive.trust.records import SealEntry
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.trust.seals.paged_seals import paged
from tests.protocol.peer_history import AT_MS, HOUR_MS, log, observer, pen, tell
from tests.support.protocol.peer_federation import EU, found, key

LOG_COUNT = 12


def others(count):
    """Entries of logs that no node of the test holds."""
    return [SealEntry(hashlib.sha256(b"%d" % n).digest(), 1, bytes(32)) for n in range(count)]


def draft(federation, subject, seal, at_ms=AT_MS):
    acme = federation.orgs["acme"].record
    return make_revocation(
        federation=federation.id,
        org=acme.record.inception,
        signer_record=acme.id,
        subject=subject,
        generation=0,
        reason=COMPROMISED,
        at_ms=at_ms,
        seal=seal,
    )


class Scene:
    """Logs of two deltas each, and a revocation that keeps the first delta of all but one log."""

    def __init__(self, kind="node", other_count=1_500):
        self.federation = federation = found("acme", "bell", threshold=1)
        acme = federation.orgs["acme"]
        agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
        writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
        author = pen(federation, agent, writer)
        self.logs = [log(author, "a", "b", namespace=f"commons/{n}") for n in range(LOG_COUNT)]
        self.world, self.node = observer(federation)
        self.tell(Records((agent.to_bytes(), writer.to_bytes())))
        subject = {"agent": agent, "node": writer, "issuer": acme.issuer, "org": acme.record}[kind]
        kept = [SealEntry(first.header.chain, 1, first.id) for first, _ in self.logs[1:]]
        seal = [*kept, *others(other_count)]
        record, self.pages = paged(draft(federation, subject.record.inception, seal))
        self.revocation = sign_record(record, key("acme-org"))

    def tell(self, *messages):
        tell(self.world, self.node, messages)

    def send_deltas(self):
        self.tell(*(Deltas(tuple(each.to_bytes() for each in deltas)) for deltas in self.logs))

    def revoke(self, pages):
        batches = (HeadPageBatch((page,)) for page in pages)
        self.tell(Records((self.revocation.to_bytes(),)), *batches)

    def lengths(self):
        heads = (self.node.store.head(first.header.chain) for first, _ in self.logs)
        return [head.sequence if head else 0 for head in heads]

    def restart(self):
        self.world, self.node = observer(self.federation, store=self.node.store)


SEALED = [0] + [1] * (LOG_COUNT - 1)
