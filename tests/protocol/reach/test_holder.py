from hive.protocol.commands import AdmitRecords
from hive.protocol.limits.jobs import ORG_JOB_COUNT_MAX
from hive.protocol.reach.messages import Response
from tests.protocol.reach.helpers import found, outcomes


def refusal(reason, prefix=""):
    return Response(1, ((prefix, reason),))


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
