"""Helpers that several test files of this package use."""

from __future__ import annotations

from copy import deepcopy

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import SupersedeBody, parse_body_untrusted, searchable_text
from hive.memory.deltas.delta import Kind
from hive.protocol.commands import Author, Authored
from hive.protocol.ports import Row
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World

NOTES = "commons/notes"
SALT = bytes(32)


class Cluster:
    """`a` is the only issuer, so it can write alone. `b` and `c` are its peers."""

    def __init__(self):
        self.federation = found("acme", threshold=1)
        self.world, self.boots = World(self.federation), 0
        self.ann, self.bob = (self.federation.orgs["acme"].agent(name) for name in ("ann", "bob"))
        self.a = self._start_a(None)
        self.b, self.c = (self.world.add("acme", name) for name in ("acme-b", "acme-c"))
        self.connect()

    def _start_a(self, store):
        self.boots += 1
        agents = (self.ann, self.bob)
        return self.world.add(
            "acme", "acme-a", agents=agents, is_issuer=True, store=store, boot=self.boots
        )

    def snapshot(self):
        return deepcopy(self.a.store)

    def revert(self, snapshot):
        """Restarts `a` from a snapshot, isolated from its peers."""
        self.world.stop(self.a)
        self.world.run(1)
        self.a = self._start_a(deepcopy(snapshot))
        self.world.partition([self.a], [self.b, self.c])
        self.world.run(1)

    def connect(self, seconds=8):
        self.world.heal()
        self.world.join_all(self.a, self.b, self.c)
        self.world.run(seconds)

    def written(self, request):
        self.world.run_until(lambda: request in self.a.answers, 30)
        self.world.run(0.1)
        assert isinstance(self.a.answers[request], Authored), self.a.answers[request]
        return self.a.answers[request].ids

    def remember(self, *texts, agent=None, namespace=NOTES):
        request = self.world.remember(self.a, agent or self.ann, *texts, namespace=namespace)
        return self.written(request)

    def forget(self, id):
        return self.written(self.world.forget(self.a, self.ann, id))

    def write(self, kind, body, *parents, agent=None):
        command = Author((agent or self.ann).record.inception, NOTES, (Draft(kind, body, parents),))
        return self.written(self.world.ask(self.a, command))[0]

    def update(self, id, text, agent=None):
        return self.write(Kind.SUPERSEDE, SupersedeBody(SALT, id, text, ""), id, agent=agent)

    def assert_everywhere(self, *expected):
        for node in (self.a, self.b, self.c):
            assert sorted(text for text, _ in texts(node)) == sorted(expected), node.name
            assert not node.peer.core.quarantine.proofs()
        assert len(set(self.world.digests())) == 1


def texts(node):
    deltas = [held.delta for held in node.store.rows_after(Row(0), 10_000) if held.delta.body]
    found = [(searchable_text(parse_body_untrusted(d.header.kind, d.body)), d) for d in deltas]
    return [(text, delta) for text, delta in found if text]
