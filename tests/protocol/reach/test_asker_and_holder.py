"""Asking, retrying and authorising, between whole peers in virtual time."""

from dataclasses import replace

import pytest

from hive.memory.deltas.delta import parse_delta_untrusted
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords
from hive.protocol.config import PeerConfig
from hive.protocol.reach.asker import Gather
from hive.protocol.reach.holder import ORG_JOB_COUNT_MAX
from hive.protocol.reach.kinds import RecallQuestion
from hive.protocol.reach.messages import SIGNED_LABEL, Question, Request, Response
from hive.protocol.reach.verification import SLICE_COUNT, Verification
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


@pytest.fixture
def world():
    return Reaching()


def outcomes(gathered):
    return {each.chain.name: each.reason for each in gathered.outcomes}


def found(gathered):
    return {delta.id for each in gathered.outcomes for delta in each.findings.deltas}


def refusal(reason, prefix=""):
    return Response(1, ((prefix, reason),))


def test_one_holder_is_asked_and_nothing_is_subscribed_to(world):
    more = world.write(world.eu, "acme/x", *(f"otter {n}" for n in range(70))).ids
    gathered = world.gather()
    assert outcomes(gathered) == {"acme-eu": "ok"}
    assert found(gathered) == world.ids | set(more)
    world.run(40)
    assert not world.thin.store.namespaces()


def test_a_silent_holder_is_reported_replaced_and_then_avoided(world):
    world.slow = ("acme-eu",)
    gathered = world.gather()
    assert outcomes(gathered) == {"acme-eu": "timeout", "acme-us": "ok"}
    assert found(gathered) == world.ids
    assert outcomes(world.gather()) == {"acme-us": "ok"}


def test_the_deadline_holds_when_nobody_answers(world):
    world.slow = ("acme-eu", "acme-us")
    request = world.begin()
    world.run(4)
    gathered = world.thin.answers[request]
    assert outcomes(gathered) == dict.fromkeys(world.slow, "timeout")
    assert gathered.branches["acme/x"].reason == "timeout"


def test_the_verified_part_of_a_long_answer_is_kept_at_the_deadline(world, monkeypatch):
    world.write(world.eu, "acme/x", *(f"otter {n}" for n in range(40)))
    step = Verification.step
    monkeypatch.setattr(Verification, "step", lambda self, now: self.deltas or step(self, now))
    monkeypatch.setattr("hive.protocol.reach.asker.SLICE_PAUSE_US", 10**6)
    (outcome,) = world.gather().outcomes
    assert (len(outcome.findings.deltas), outcome.findings.is_truncated) == (SLICE_COUNT, True)


@pytest.mark.parametrize("fault", ["body", "signature", "garbage", "namespace", "prefix"])
def test_an_answer_that_does_not_verify_is_replaced(world, fault):
    """Threat (malicious peer): Forging query results.
    Defence: The asker verifies each delta.
    """
    other = world.eu.store.delta(world.write(world.eu, "acme/y").ids[0]).delta.to_bytes()

    def alter(response):
        if fault == "prefix":
            return replace(response, reasons=(*response.reasons, ("acme/x/\x1b", "ok")))
        (good,) = response.envelopes
        bad = {
            "body": good.replace(b"otter", b"utter"),
            "signature": good.replace(parse_delta_untrusted(good).proof.signature, bytes(64)),
            "garbage": b"garbage",
            "namespace": other,
        }
        return replace(response, envelopes=(good, bad[fault]))

    world.alter = alter
    gathered = world.gather()
    assert outcomes(gathered) == {"acme-eu": "unverified", "acme-us": "ok"}
    assert found(gathered) == world.ids


def test_the_holder_authenticates_the_agent(world):
    """Threat (malicious peer): Querying as another's agent.
    Defence: The agent signs each question.
    """
    thin, invalid = world.thin, refusal("agent_not_valid")
    assert world.put(thin).envelopes
    assert world.put(thin, signed_for=world.us) == invalid
    assert world.put(world.bell, agent=thin) == invalid
    assert world.put(thin, at_ms=1) == refusal("clock_skew")
    assert world.put(thin, kind="later") == world.put(thin, prefix="/") == refusal("unsupported")
    revocation = world.federation.orgs["acme"].revocation(world.agents[thin.name], world.now_us)
    world.answer(world.eu, world.ask(world.eu, AdmitRecords((revocation,))))
    assert world.put(thin) == invalid


def test_the_holder_enforces_ownership_and_residency_and_names_nothing_inside(world):
    for prefix in ("acme", "acme/x/deep", "acme/absent"):
        assert world.put(world.bell, prefix=prefix) == refusal("not_permitted", prefix)
    world.enact("acme/x", 'regions = ["eu-*"]')
    assert world.put(world.us) == Response(1, (("acme", "ok"), ("acme/x", "residency")))
    world.slow = ("acme-eu",)
    assert outcomes(world.gather()) == {"acme-eu": "timeout"}


def test_a_grant_that_ends_during_the_search_releases_nothing(world):
    world.enact("acme/x", 'readers = ["bell"]')
    assert found(world.gather(world.bell)) == world.ids
    world.slow = ("acme-eu",)
    world.put(world.bell)
    world.enact("acme/x")
    world.answer(world.eu, world.ask(world.eu, world.jobs.pop()))
    assert world.responses[-1] == refusal("not_permitted", "acme")
    assert not world.bell.store.namespaces()


def test_a_memory_forgotten_during_the_search_is_not_sent(world):
    world.slow = ("acme-eu",)
    world.put(world.thin)
    world.forget(world.eu, world.agents["acme-eu"], *world.ids, namespace="acme/x/deep")
    world.run(0.1)
    world.answer(world.eu, world.ask(world.eu, world.jobs.pop()))
    assert world.responses == [Response(1, (("acme", "ok"),))]


def test_a_holder_that_may_have_missed_a_policy_or_revocation_declines(world, monkeypatch):
    world.enact("acme/x", 'readers = ["bell"]')
    world.isolate(world.eu)
    world.run(12)
    gathered = world.gather(world.bell)
    assert outcomes(gathered)["acme-us"] == "no_lease"
    assert not found(gathered)
    monkeypatch.setattr(type(world.us.peer.core.freshness), "is_fresh", lambda *_: False)
    assert world.put(world.thin, holder=world.us).reasons == (("acme", "ok"), ("acme/x", "stale"))
    monkeypatch.setattr(type(world.us.peer.core.freshness), "own_statements", lambda _: [])
    assert world.put(world.thin, holder=world.us) == refusal("stale")


def test_one_organisation_cannot_fill_the_holder(world):
    world.slow = ("acme-eu",)
    for _ in range(ORG_JOB_COUNT_MAX):
        assert world.put(world.bell, prefix="commons") is None
    assert world.put(world.bell, prefix="commons") == refusal("busy")
    world.slow = ()
    assert outcomes(world.gather()) == {"acme-eu": "ok"}


def test_a_holder_that_is_no_contact_is_found_in_the_dht(world, monkeypatch):
    monkeypatch.setattr(type(world.thin.peer.replication), "is_mesh", False)
    world.run(25)
    contacts = world.thin.peer.handshakes
    for node in (world.eu, world.us):
        contacts.retire(node.peer.core.own.peer)
    reads = world.thin.peer.directories.main.providers.counts.reads
    assert found(world.gather()) == world.ids
    assert world.thin.peer.directories.main.providers.counts.reads > reads
