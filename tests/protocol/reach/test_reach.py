"""Asking and retrying, between whole peers in virtual time."""

from dataclasses import replace

import pytest

from hive.memory.deltas.delta import parse_delta_untrusted
from hive.protocol.reach.verification import SLICE_COUNT, Verification
from tests.protocol.reach.helpers import found, outcomes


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


def test_a_holder_that_is_no_contact_is_found_in_the_dht(world, monkeypatch):
    monkeypatch.setattr(type(world.thin.peer.replication), "is_mesh", False)
    world.run(25)
    contacts = world.thin.peer.handshakes
    for node in (world.eu, world.us):
        contacts.retire(node.peer.core.own.peer)
    reads = world.thin.peer.directories.main.providers.counts.reads
    assert found(world.gather()) == world.ids
    assert world.thin.peer.directories.main.providers.counts.reads > reads
