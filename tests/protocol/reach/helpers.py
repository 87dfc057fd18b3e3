"""Helpers that several test files of this package use."""

from dataclasses import replace

from hive.protocol import events as ev
from hive.protocol.config import PeerConfig
from hive.protocol.reach.asker import Gather
from hive.protocol.reach.kinds import RecallQuestion
from hive.protocol.reach.messages import SIGNED_LABEL, Question, Request, Response
from hive.wire.schema import label_of_untrusted
from simulations.peers.invariants.reach import evaluated
from tests.support.policy.policy_world import Governed
from tests.support.protocol.peer_federation import key

OTTER = RecallQuestion(text="otter", count=100)


class Reaching(Governed):
    """`thin` keeps nothing of acme, and prefers `eu` to `us`. `alter` changes eu's answers."""

    def __init__(self):
        self.alter, self.responses, self.slow, self.jobs = lambda response: response, [], (), []
        super().__init__()
        self.thin = self.start("acme-thin", "eu-west", config=PeerConfig(interest=("commons",)))
        self.run(5)
        self.ids = set(self.write(self.eu, "acme/x/deep").ids)
        self.run(1)

    def _perform_one(self, node, effect):
        if isinstance(effect, ev.Evaluate):
            self.jobs.append(evaluated(node.store, effect))
            if node.name not in self.slow:
                self.ask(node, self.jobs.pop())
        if isinstance(effect, ev.SendFrame) and label_of_untrusted(effect.payload) == "answer":
            self.responses.append(Response.from_body_untrusted(effect.payload))
            if node is self.eu:
                effect = replace(effect, payload=self.alter(self.responses[-1]).to_body())
        super()._perform_one(node, effect)

    def begin(self, node=None):
        node = node or self.thin
        agent = self.agents[node.name].record.inception
        return self.ask(node, Gather(agent, OTTER, {"acme/x": True}, 4_000_000))

    def gather(self, node=None):
        return self.answer(node or self.thin, self.begin(node))

    def put(self, node, *, agent=None, signed_for=None, holder=None, prefix="acme", **changes):
        """Sends a question without the asker's own checks, and returns the last response."""
        record = self.agents[(agent or node).name]
        request = Request("recall", OTTER.to_body(), record.id, self.now(node).wall_us // 1000)
        request = replace(request, **changes)
        subject = request.subject((signed_for or node).peer.core.own.peer)
        signature = key(record.record.name).sign(SIGNED_LABEL, subject)
        body = Question(1, request, signature, ((prefix, True),)).to_body()
        self._deliver(holder or self.eu, ev.FrameReceived(node.peer.core.own.peer, body))
        self.run(0.1)
        return self.responses[-1] if self.responses else None


def outcomes(gathered):
    return {each.chain.name: each.reason for each in gathered.outcomes}


def found(gathered):
    return {delta.id for each in gathered.outcomes for delta in each.findings.deltas}
