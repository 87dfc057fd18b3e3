"""Disputes, retractions, links and watches between whole nodes of three organisations."""

import json
from contextlib import AsyncExitStack
from functools import partial

import pytest
import trio

from hive.errors import ConfigError, NotFound, NotPermitted, StoreError
from hive.graph.evidence.reader import MARKS_PER_ORG
from tests.support.node.node_world import found, living, run, settled, until

pytestmark = pytest.mark.virtual_time

ORGS = ("acme", "bell", "corp")
FAR = {"reach": "federation", "timeout_s": 25}


class Org:
    """Writes wait until every other node that keeps the namespace has the delta."""

    def __init__(self, living, others=()):
        self.living, self.others = living, others

    def __getattr__(self, operation):
        return partial(self.living.call, operation)

    async def write(self, operation, **arguments):
        done = await self.living.call(operation, **arguments)
        done = done["forgets"][0] if operation == "forget" else done
        if done["namespace"].startswith("commons"):
            await until(lambda: all(x.holds(done["id"]) for x in self.others), "replication")
        return done["id"]

    async def say(self, text, namespace="commons/x", **more):
        return await self.write("remember", text=text, namespace=namespace, **more)

    async def link(self, subject, relation, object, namespace="commons/x", **more):
        fact = {"subject": subject, "relation": relation, "object": object}
        return await self.write("link", namespace=namespace, **fact, **more)

    async def hit(self, text, id, **more):
        hits = (await self.recall(text=text, **more))["hits"]
        return next(each for each in hits if each["id"] == id)

    async def now(self):
        await trio.sleep(0.003)  # as-of times have a resolution of 1 ms
        return (await self.log(count=1))["entries"][0]["hlc_ms"]


def check(folder, *cases, narrow=False):
    """Runs cases on one federation. If `narrow`, each node keeps one part of the commons."""

    async def main():
        realm = found(folder)
        async with AsyncExitStack() as stack:
            nodes = []
            for org in ORGS:
                flags = {"interest": (org, f"commons/{org[0]}")} if narrow else {}
                nodes.append(await stack.enter_async_context(living(realm.member(org), **flags)))
            await settled(nodes)
            for case in cases:
                await case(*(Org(each, () if narrow else nodes) for each in nodes))

    run(main)


def column(items, key):
    return [each[key] for each in items]


def pairs(items, *keys):
    return [tuple(each[key] for key in keys) for each in items]


async def a_correction_comes_with_the_fact(acme, bell, corp):
    fact = await acme.say("The harbour pilot boards at buoy four")
    fix = await bell.say("Correction: it is number six", parents=[fact])
    for number in range(8):
        await bell.say(f"Crew {number} was briefed", parents=[fact])
    cited = (await corp.hit("where does the harbour pilot board", fact, count=1))["cited_by"]
    assert pairs(cited[:1], "id", "is_correction", "org_name") == [(fix, True, "bell")]
    assert len(cited) == MARKS_PER_ORG
    newer = await bell.write("update", id=fix, text="It is number seven")
    assert pairs((await corp.get(id=fact))["cited_by"][:1], "id", "text") == [
        (newer, "It is number seven")
    ]
    tight = await corp.hit("harbour pilot boards", fact, budget_tokens=10)
    assert not any(column(tight["cited_by"], "text"))
    await bell.write("kg_invalidate", id=newer)
    assert newer not in column((await corp.get(id=fact))["cited_by"], "id")


async def ended_and_invalidated_memories_say_so(acme, bell, corp):
    valve = await acme.say("Valve nine is safe")
    code = await acme.say("The gate code is 4412", valid_until_ms=1_720_000_000_000)
    before = await acme.now()
    await acme.write("kg_invalidate", id=valve, valid_until="2999", reason="planned")
    assert (await bell.get(id=valve))["state"] == "current"
    ending = await acme.write("kg_invalidate", id=valve, reason="it leaked")
    for seen in (await bell.hit("is valve nine safe", valve), await bell.get(id=valve)):
        assert pairs([seen], "state", "state_reason", "invalidated_by") == [
            ("invalidated", "it leaked", ending)
        ]
    then = await bell.hit("is valve nine safe", valve, as_of=before)
    assert then["state"] == "current"
    assert "invalidated_from_ms" not in then
    old = await bell.hit("gate code", code)
    assert (old["state"], old["state_reason"]) == ("ended", "true until 2024-07-03T09:46:40Z")
    new = await bell.get(id=await acme.say("The lift reopens", valid_from_ms=4_102_444_800_000))
    assert (new["state"], new["state_reason"]) == ("upcoming", "true from 2100-01-01T00:00:00Z")


async def a_dispute_is_visible_and_demotes_nothing(acme, bell, corp):
    claim = await acme.say("Alloy 625 resists seawater")
    await acme.say("Seawater corrodes plain steel")
    ranked = partial(acme.recall, text="alloy seawater", exact=True)
    order, before = pairs((await ranked())["hits"], "id", "score"), await acme.now()
    await bell.write("confirm", id=claim[:10])
    dispute = await corp.write("dispute", id=claim, because="It pitted\nafter a year")
    flood = [{"subject": f"no {n}", "relation": "contradicts", "object": claim} for n in range(60)]
    last = (await bell.link_many(links=flood, namespace="commons/x"))["ids"][-1]
    await until(lambda: all(each.holds(last) for each in bell.others), "the flood")
    await bell.write("dispute", id=claim, because="in private", namespace="bell/notes")

    answer = await ranked()
    hit = answer["hits"][0]
    assert pairs(answer["hits"], "id", "score") == order
    assert sorted(column(hit["disputed_by"], "org_name")) == [*["bell"] * MARKS_PER_ORG, "corp"]
    assert (dispute, "It pitted after a year") in pairs(hit["disputed_by"], "id", "reason")
    assert hit["evidence_truncated"]
    assert hit["confirmed_by"] == []  # the same agent disputed it later
    assert "in private" not in json.dumps(answer)
    assert "in private" in json.dumps(await bell.get(id=claim))
    same = [await x.hit("alloy", claim, exact=True, prefix="commons") for x in (acme, bell, corp)]
    assert len({tuple(column(each["disputed_by"], "id")) for each in same}) == 1
    assert (await acme.hit("alloy", claim, as_of=before))["disputed_by"] == []

    await bell.write("confirm", id=claim, because="We measured again")
    newer = await acme.write("update", id=claim, text="Alloy 625 resists cold seawater")
    memory = await acme.get(id=newer)
    assert pairs(memory["disputed_by"], "id", "earlier_version") == [(dispute, True)]
    assert pairs(memory["confirmed_by"], "org_name", "reason") == [("bell", "We measured again")]
    assert "rests_on" not in memory
    await corp.write("kg_invalidate", id=dispute)
    assert (await acme.get(id=newer))["disputed_by"] == []


async def a_dispute_of_a_folded_copy_shows(acme, bell, corp):
    ids = [await org.say("The tide table lists two lows on Fridays") for org in (acme, bell)]
    disputes = [await corp.write("dispute", id=id, because="three") for id in ids]
    (hit,) = (await corp.search(text="tide table"))["hits"]
    assert sorted(column(hit["disputed_by"], "id")) == sorted(disputes)
    await corp.write("forget", ids=disputes)
    await until(lambda: acme.living.node.store.erased_rows(0, 1), "the erasure")
    assert (await acme.search(text="tide table"))["hits"][0]["disputed_by"] == []


async def both_sides_of_a_contradiction_are_marked(acme, bell, corp):
    ours, theirs = await acme.say("Dock 3 is open"), await bell.say("Dock 3 is closed")
    await bell.link(theirs, "contradicts", ours)
    for id, other in ((ours, theirs), (theirs, ours)):
        assert column((await corp.hit("dock 3", id))["disputed_by"], "memory") == [other]


async def bad_disputes_are_refused(acme, bell, corp):
    secret = await acme.say("A private plan", namespace="acme/plans")
    with pytest.raises(NotFound):
        await bell.dispute(id=secret, because="no", **FAR)
    with pytest.raises(NotPermitted, match="replicated more widely"):
        await acme.dispute(id=secret, because="no", namespace="commons/x")
    with pytest.raises(ConfigError, match="because is empty"):
        await acme.dispute(id=secret, because=" ")
    with pytest.raises(ConfigError, match="not a memory or link"):
        await acme.confirm(id=await acme.write("kg_invalidate", id=secret))


def test_recall_shows_invalidations_disputes_and_corrections(tmp_path):
    check(
        tmp_path,
        a_correction_comes_with_the_fact,
        ended_and_invalidated_memories_say_so,
        a_dispute_is_visible_and_demotes_nothing,
        a_dispute_of_a_folded_copy_shows,
        both_sides_of_a_contradiction_are_marked,
        bad_disputes_are_refused,
    )


async def a_retraction_reaches_a_decision(acme, bell, corp):
    reading = await acme.say("Sensor 12 reads normal")
    report = await bell.say("The boiler is healthy", parents=[reading])
    first = await corp.say("Postpone the inspection", parents=[report], kind="decision")
    decision = await corp.write("update", id=first, text="Postpone the inspection to May")
    flags = partial(corp.hit, "postpone inspection", decision)
    assert "rests_on" not in await flags()
    before = await corp.now()

    await bell.write("dispute", id=reading, because="it is stuck")
    assert pairs((await flags())["rests_on"], "id", "state", "depth") == [(reading, "disputed", 2)]
    assert column((await flags())["rests_on"], "foreign") == [True]
    await acme.write("kg_invalidate", id=reading, reason="faulty sensor")
    assert pairs((await flags())["rests_on"], "state", "reason") == [
        ("invalidated", "faulty sensor")
    ]
    ancestors = (await corp.lineage(id=decision))["ancestors"]
    assert column(ancestors, "state") == ["superseded", "live", "invalidated"]
    assert ancestors[-1]["states"] == ["invalidated", "disputed"]
    assert column((await corp.dependents(id=reading))["dependents"], "id") == [report, decision]
    author = (await corp.get(id=reading))["author"]
    by_author = await corp.dependents(author=author, kind="decision")
    assert pairs(by_author["dependents"], "id", "depth") == [(decision, 2)]
    assert (await corp.dependents(id=first))["dependents"] == []

    await bell.write("forget", ids=[report])
    await until(lambda: corp.living.node.store.erased_rows(0, 1), "the erasure")
    assert column((await flags())["rests_on"], "state") == ["forgotten", "invalidated"]
    assert "boiler" not in json.dumps(await flags())
    assert "rests_on" not in await flags(as_of=before)


async def a_private_source_flags_only_for_its_readers(acme, bell, corp):
    source = await acme.say("The supplier is solvent", namespace="acme/audit")
    order = await acme.say("Order forty pumps", parents=[source])
    await acme.write("kg_invalidate", id=source, reason="bankrupt")
    assert column((await acme.get(id=order))["rests_on"], "id") == [source]
    assert "rests_on" in await acme.hit("order pumps", order, prefix="commons")
    assert "rests_on" not in await bell.get(id=order)


async def a_revoked_key_flags_what_rests_on_it(acme, bell, corp):
    await acme.agent_issue(
        name="scout", capabilities=[{"prefix": "commons", "actions": ["remember"]}]
    )
    rumour = await acme.say("The channel is dredged", agent="scout")
    route = await bell.say("Send the tanker through", parents=[rumour])
    await acme.revoke(name="scout", reason="compromised")
    await until(lambda: bell.living.node.peer.core.trust.revocation_index, "the revocation")
    assert pairs((await bell.get(id=route))["rests_on"], "id", "state") == [(rumour, "revoked")]
    assert (await bell.lineage(id=route))["ancestors"][0]["state"] == "revoked"


async def a_flood_of_children_leaves_room_for_others(acme, bell, corp):
    root = await acme.say("The quay was surveyed")
    items = [{"text": f"note {n}", "parents": [root]} for n in range(40)]
    last = (await bell.remember_many(items=items, namespace="commons/x"))["ids"][-1]
    await until(lambda: acme.living.holds(last), "the flood")
    honest = await corp.say("Build the crane there", parents=[root])
    assert honest in column((await acme.lineage(id=root, count=2))["descendants"], "id")
    assert honest in column((await acme.dependents(id=root, count=2))["dependents"], "id")
    assert honest in column((await acme.get(id=root))["cited_by"], "id")


def test_a_retraction_flags_the_memories_that_depend_on_it(tmp_path):
    check(
        tmp_path,
        a_retraction_reaches_a_decision,
        a_private_source_flags_only_for_its_readers,
        a_flood_of_children_leaves_room_for_others,
        a_revoked_key_flags_what_rests_on_it,
    )


async def recall_finds_a_fact_stored_as_a_link(acme, bell, corp):
    job = await acme.link("Alice Smith", "works_at", "Acme")
    home = await acme.link("Acme", "based_in", "Rotterdam")
    await acme.link("Alice Smith", "earns", "a lot", namespace="acme/hr")
    before = await acme.now()
    flood = [
        {"subject": "Alice Smith", "relation": "works_at", "object": f"X{n}"} for n in range(50)
    ]
    last = (await bell.link_many(links=flood, namespace="commons/x"))["ids"][-1]
    hub = [{"subject": "Acme", "relation": "sells", "object": f"part {n}"} for n in range(50)]
    hub_end = (await acme.link_many(links=hub, namespace="commons/x"))["ids"][-1]
    await until(lambda: corp.living.holds(last) and corp.living.holds(hub_end), "the links")

    async def links(text, **more):
        return column((await corp.recall(text=text, **more))["links"], "id")

    assert job in await links("Where does alice work?")
    assert (await links("In which city is ACME based?"))[0] == home
    assert await links("What does Alice Smith earn?", as_of=before) == [job, home]
    assert await links("Alice Smith", org="acme") == [job]
    assert await links("Alice Smith", tags=["t"]) == await links("the weather") == []
    await acme.write("kg_invalidate", id=job)
    assert job not in await links("Where does alice work?")


async def other_spellings_are_suggested_and_followed(acme, bell, corp):
    ours = await acme.link("Pump 7", "status", "running")
    theirs = await bell.link("pump7", "status", "stopped")
    aliased = await acme.link("P-07", "made_by", "Sulzer")
    await acme.link("PUMP 7", "cost", "secret", namespace="acme/books")
    await bell.write("entity_register", name="Pump 7", aliases=["P-07"], namespace="commons/x")
    plain = await corp.kg_query(entity="Pump 7")
    assert column(plain["links"], "id") == [ours]
    assert set(pairs(plain["suggestions"], "name", "via")) == {
        ("pump7", "spelling"),
        ("P-07", "alias"),
    }
    followed = (await corp.kg_query(entity="Pump 7", follow=True))["links"]
    assert {x["id"]: x.get("via") for x in followed} == {
        ours: None,
        theirs: "spelling",
        aliased: "alias",
    }
    conflicts = partial(corp.kg_contradictions, relation="status")
    assert (await conflicts())["contradictions"] == []
    (group,) = (await conflicts(follow=True))["contradictions"]
    assert column(group["links"], "id") == [ours, theirs]
    (path,) = (await corp.find_paths(source="running", target="stopped", follow=True))["paths"]
    assert [each.get("via") for each in path["links"]] == [None, "spelling"]
    (entity,) = (await corp.entity_get_by_alias(alias="p 07", follow=True))["entities"]
    assert (entity["name"], entity["via"]) == ("Pump 7", "spelling")
    await bell.write("forget", ids=[theirs])
    assert "pump7" not in json.dumps(await bell.kg_query(entity="Pump 7"))


async def links_follow_a_memory_through_updates(acme, bell, corp):
    first = await acme.say("The lock closes at six")
    link = await bell.link(first, "concerns", "Canal")
    second = await acme.write("update", id=first, text="The lock closes at seven")
    third = await acme.write("update", id=first, text="The lock closes at eight")
    later = await bell.link(third, "concerns", "Barge")
    assert pairs((await corp.kg_query(entity=second))["links"], "id", "via") == [
        (link, "version"),
        (later, "version"),
    ]
    assert len((await corp.find_paths(source="Canal", target="Barge"))["paths"]) == 1
    assert link in column((await corp.search(text="lock closes"))["links"], "id")


async def links_carry_evidence_in_every_read(acme, bell, corp):
    source = await acme.say("The data sheet of K2 says forty")
    link = await acme.link("K2", "rated_for", "40 bar", parents=[source])
    await bell.link("K2", "rated_for", "25 bar")
    before = await bell.now()
    await bell.write("dispute", id=link, because="It burst")
    await bell.write("dispute", id=link, because="Our secret", namespace="bell/private")
    await corp.write("confirm", id=link)
    await acme.write("kg_invalidate", id=source, reason="a misprint")

    async def copies(**more):
        answers = [
            await corp.recall(text="What is K2 rated for?", **more),
            await corp.kg_query(entity="K2", **more),
            await corp.kg_query(disagreements=True, **more),
            await corp.kg_timeline(entity="K2", **more),
            await corp.kg_links(relation="rated_for", **more),
            *(await corp.find_paths(source="K2", target="40 bar", **more))["paths"],
            *(await corp.kg_contradictions(entity="K2", **more))["contradictions"],
        ]
        shown = [item for answer in answers for item in answer["links"] if item["id"] == link]
        assert len(shown) == len(answers) == 7
        return shown

    for shown in await copies():
        assert pairs(shown["disputed_by"], "org_name", "reason") == [("bell", "It burst")]
        assert column(shown["confirmed_by"], "org_name") == ["corp"]
        assert pairs(shown["rests_on"], "id", "reason") == [(source, "a misprint")]
    for shown in await copies(as_of=before):
        assert not shown.keys() & {"disputed_by", "confirmed_by", "rests_on"}


async def a_forget_lists_the_links_derived_from_it(acme, bell, corp):
    for namespace in ("commons/x", "acme/private"):  # a private source is cited by its blinded id
        source = await acme.say("Ilse has asthma", namespace)
        link = await acme.link("Ilse", "has", namespace, parents=[source])
        assert pairs((await acme.forget(ids=[source]))["left"], "id", "kind") == [(link, "link")]
        shown = (await acme.kg_query(entity="Ilse"))["links"][-1]
        assert column(shown["rests_on"], "state") == ["forgotten"]


def test_recall_and_lookups_use_the_graph(tmp_path):
    check(
        tmp_path,
        recall_finds_a_fact_stored_as_a_link,
        other_spellings_are_suggested_and_followed,
        links_follow_a_memory_through_updates,
        links_carry_evidence_in_every_read,
        a_forget_lists_the_links_derived_from_it,
    )


async def a_watch_hears_only_what_is_relevant(acme, bell, corp):
    earlier = await acme.say("Valve nine was replaced in March")
    watch = partial(corp.changes, query="valve nine")
    cursor = (await watch())["cursor"]
    claim = await acme.say("Valve nine is safe")
    noise = await acme.say("The canteen serves soup")
    await acme.say("Valve nine is cracked", namespace="acme/private")
    await bell.write("dispute", id=noise, because="it is stew")
    await bell.write("dispute", id=claim, because="it drips")
    await bell.write("confirm", id=earlier)
    await acme.write("kg_invalidate", id=claim, reason="it leaked")
    await acme.write("forget", ids=[noise])
    await acme.write("forget", ids=[earlier])
    await until(lambda: len(corp.living.node.store.erased_rows(0, 2)) == 2, "the erasures")
    heard = []
    while (page := await watch(cursor=cursor, count=2))["changes"]:
        heard, cursor = heard + page["changes"], page["cursor"]
    assert pairs(heard, "event", "targets", "reason") == [
        ("memory", [], ""),
        ("dispute", [claim], "it drips"),
        ("confirmation", [earlier], ""),
        ("retraction", [claim], "it leaked"),
        ("retraction", [earlier], ""),
    ]
    assert heard[3]["about"]["text"] == "Valve nine is safe"
    assert "about" not in heard[4]
    for wrong in ({"query": " "}, {"query": "", "reach": "federation"}):
        with pytest.raises(ConfigError):
            await watch(**wrong)


async def reads_outlast_the_graph_index(acme, bell, corp):
    async def broken(function, **options):
        raise StoreError("the graph index failed: disk full")

    id = await corp.say("The siren works")
    await corp.write("kg_invalidate", id=id)
    corp.living.node.graph.read = broken
    answer = await corp.search(text="siren")
    assert "disk full" in answer["evidence_incomplete"]
    assert "invalidated_from_ms" in answer["hits"][0]
    assert "disk full" in (await corp.get(id=id))["evidence_incomplete"]


def test_watches_report_only_relevant_events_and_reads_survive_a_graph_index_failure(tmp_path):
    check(tmp_path, a_watch_hears_only_what_is_relevant, reads_outlast_the_graph_index)


async def evidence_is_gathered_from_other_holders(acme, bell, corp):
    watch = partial(corp.changes, query="cable tension", reach="federation")
    cursor = (await watch())["cursor"]

    async def heard():
        nonlocal cursor
        page = await watch(cursor=cursor)
        cursor = page["cursor"]
        return column(page["changes"], "event")

    source = await acme.say("The gauge was calibrated", "commons/a")
    finding = await acme.say("Cable tension is within limits", "commons/a", parents=[source])
    link = await bell.link("Cable", "made_by", "Bridon", "commons/b")
    first = await acme.say("Open the bridge", "commons/a", parents=[finding])
    pinned = await acme.link(first, "concerns", "Bridge", "commons/a")
    decision = await acme.write("update", id=first, text="Open the bridge on Monday")
    with pytest.raises(NotFound) as raised:
        await bell.dispute(id=finding, because="we measured more")
    assert "federation" in raised.value.hint
    await bell.dispute(id=finding, because="we measured more", namespace="commons/b", **FAR)
    assert [x for x in await heard() if x != "link"] == ["memory", "dispute"]
    await acme.write("kg_invalidate", id=finding, reason="wrong gauge")
    await acme.write("forget", ids=[source])
    assert await heard() == ["retraction"]

    answer = await corp.recall(text="cable tension, open the bridge", **FAR)
    hits = {each["id"]: each for each in answer["hits"]}
    assert "evidence_incomplete" not in answer
    assert pairs([hits[finding]], "state", "state_reason") == [("invalidated", "wrong gauge")]
    assert column(hits[finding]["disputed_by"], "org_name") == ["bell"]
    assert column(hits[finding]["cited_by"], "id") == [decision]
    assert column(hits[decision]["rests_on"], "state") == ["invalidated", "forgotten"]
    assert {link, pinned} == set(column(answer["links"], "id"))
    current = await corp.get(id=first, **FAR)
    assert pairs([current], "id", "rests_on") == pairs([hits[decision]], "id", "rests_on")
    ancestors = (await corp.lineage(id=decision, **FAR))["ancestors"]
    assert column(ancestors, "state") == ["superseded", "invalidated", "forgotten"]
    assert column((await corp.dependents(id=finding, **FAR))["dependents"], "id") == [decision]
    assert column((await corp.kg_query(entity=decision, **FAR))["links"], "id") == [pinned]
    assert column((await corp.kg_query(entity="cable", follow=True, **FAR))["links"], "id") == [
        link
    ]
    await acme.write("forget", ids=[finding])
    assert await heard() == ["retraction"]
    await acme.dispute(id=link, because="it is a copy", namespace="commons/a", **FAR)
    for answer in (
        await corp.kg_query(entity="Cable", **FAR),
        await corp.recall(text="Who made the cable?", **FAR),
    ):
        assert column(answer["links"][0]["disputed_by"], "reason") == ["it is a copy"]
        assert "evidence_incomplete" not in answer
    with pytest.raises(ConfigError, match="only this node"):
        await corp.kg_query(**FAR)
    assert not corp.living.node.store.namespaces()


async def private_ids_stay_with_their_holders(acme, bell, corp):
    seen, evaluators = [], bell.living.node.storage.questions.evaluators
    evaluate = evaluators["graph"]
    evaluators["graph"] = lambda job: seen.append(job.untrusted_payload) or evaluate(job)
    secret = await acme.say("Otters live in our basin", "acme/private")
    public = await bell.say("Otters live in the river", "commons/b")
    assert len((await acme.search(text="otters", **FAR))["hits"]) == 2
    assert public.encode() in b"".join(seen)
    assert secret.encode() not in b"".join(seen)


def test_federated_queries_gather_evidence_without_leaking_private_ids(tmp_path, monkeypatch):
    # A holder loads its model for its first answer, which takes seconds on a busy machine.
    monkeypatch.setattr("hive.api.watches.topic.REMOTE_TIMEOUT_S", FAR["timeout_s"])
    cases = evidence_is_gathered_from_other_holders, private_ids_stay_with_their_holders
    check(tmp_path, *cases, narrow=True)
