"""Federation-wide queries between real nodes: TLS, LMDB, the indexes and the governance log."""

import json
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

import pytest
import trio

from hive.errors import ConfigError
from hive.federation.governance_files import CharterFile
from hive.node import clocks
from hive.node.first_node import open_founder
from hive.node.home import Home
from hive.node.issuer.enrolment import join
from tests.support.node.node_world import address, found, living, run, settled, until

EXAMPLES = Path(__file__).parents[3] / "examples/policies"
FAR = {"reach": "federation", "timeout_s": 25}


def ids(answer):
    return [hit["id"] for hit in answer["hits"]]


def reasons(answer):
    return {each["prefix"]: each["reason"] for each in answer["reach"]["prefixes"]}


async def write(node, namespace, text="an otter", **fields):
    return (await node.call("remember", text=text, namespace=namespace, **fields))["id"]


async def three(stack, folder):
    """acme keeps commons/a, bell commons/b and corp commons/c."""
    realm = found(folder)
    nodes = [
        await stack.enter_async_context(living(realm.member(x), interest=(x, f"commons/{x[0]}")))
        for x in ("acme", "bell", "corp")
    ]
    await settled(nodes)
    return nodes


def test_pages_show_each_hit_once(tmp_path):
    parts = "pump", "valve", "boiler", "filter"
    faults = "leaks", "is loud", "was replaced in May", "needs a new seal", "drips on the pump"
    items = [
        {"text": f"The {x} in hall {n} {y}"} for x in parts for y in faults for n in range(1, 5)
    ]

    async def main():
        async with AsyncExitStack() as stack:
            acme, bell, corp = await three(stack, tmp_path)
            await acme.call("remember_many", namespace="commons/a", items=items[::2])
            await bell.call("remember_many", namespace="commons/b", items=items[1::2])
            recall = partial(corp.call, "recall", text="pump seal hall", exact=True, **FAR)
            whole = ids(await recall(count=40))
            paged = [id for at in range(0, 40, 10) for id in ids(await recall(count=10, offset=at))]
            assert len(whole) == 40
            assert sorted(paged) == sorted(whole)
            inexact = partial(recall, exact=False, count=12)
            paged = [id for at in range(0, 84, 12) for id in ids(await inexact(offset=at))]
            assert sorted(paged) == sorted(ids(await inexact(count=100)))

    run(main)


def test_recall_merges_filters_and_stores_nothing(tmp_path):
    async def main():
        async with AsyncExitStack() as stack:
            acme, bell, corp = await three(stack, tmp_path)
            recall = partial(corp.call, "recall", text="otter river bank", **FAR)
            best = await write(acme, "commons/a", "An otter dug into the river bank", tags=["t"])
            metadata = {"row": 7, "labels": ["keep"]}
            row = await write(bell, "commons/b/rows", "a heron", key="r/7", metadata=metadata)
            second = await write(bell, "commons/b", "An otter swam up the river")
            third = await write(corp, "corp/notes", "The zoo bought an otter")
            await write(acme, "acme/private", "otter river bank")

            answer = await recall()
            assert ids(answer) == [best, second, third]
            assert (answer["hits"][0]["org_name"], answer["hits"][0]["foreign"]) == ("acme", True)
            assert {each["node"] for each in answer["reach"]["holders"]} == {"acme-1", "bell-1"}
            assert reasons(answer)["commons"] == "no_holder"
            assert "private" not in json.dumps(answer)
            assert (await recall(prefix="commons/a"))["reach"]["complete"]
            assert ids(await recall(tags=["t"])) == [best]
            assert ids(await recall(text="heron", where={"row": {"$gt": 6}})) == [row]
            assert ids(await recall(text="heron", where={"row": {"$gt": 7}})) == []
            for where, wanted in [
                ({"labels": {"$in": ["keep"]}}, [row]),
                ({"row": 7, "labels": {"$nin": ["keep"]}}, []),
                ({"$or": [{"row": 1}, {"row": 7, "labels": {"$ne": "drop"}}]}, [row]),
            ]:
                assert ids(await recall(text="heron", where=where)) == wanted
            assert ids(await recall(text="otter heron", key_prefix="r/")) == [row]
            assert ids(await recall(org="bell")) == [second]
            assert ids(await recall(as_of="1960-01-01")) == ids(await recall(text=" ")) == []
            assert ids(await corp.call("search", text="otter swam", **FAR)) == [second]

            newer = await bell.call("update", id=second, text="An otter left the river")
            await acme.call("forget", ids=[best])
            assert ids(await recall()) == [newer["id"], third]
            assert tuple(corp.node.store.namespaces()) == ("corp/notes",)
            assert not corp.node.peer.replication.disseminator.wants("commons/a")

            bell.node.storage.questions.evaluators["recall"] = lambda job: trio.Event().wait()
            answer = await recall(prefix="commons/b", timeout_s=0.5)
            assert reasons(answer) == {"commons/b": "timeout"}
            for wrong in ({"reach": "world"}, {"timeout_s": -1}, {"prefix": "a//b"}):
                with pytest.raises(ConfigError):
                    await recall(**wrong)

    run(main)


def test_copies_endings_and_floods_are_judged_across_holders(tmp_path):
    async def main():
        async with AsyncExitStack() as stack:
            acme, bell, corp = await three(stack, tmp_path)
            question = "Which valve leaks in the boiler room?"
            recall = partial(corp.call, "recall", text=question, **FAR)
            fact = "Valve nine leaks in the boiler room"
            copies = [await write(acme, "commons/a", fact) for _ in range(25)]
            copies.append(await write(bell, "commons/a", f"{fact}."))
            await until(lambda: acme.node.store.delta(bytes.fromhex(copies[-1])), "bell's copy")
            await write(bell, "bell/private", fact)
            wrong = await write(acme, "commons/a", "No valve leaks in the boiler room")
            await acme.call("kg_invalidate", id=wrong)

            answer = await recall()
            assert ids(answer) == [copies[0], wrong]
            hit = answer["hits"][0]
            assert [each["id"] for each in hit["also_stated_by"]] == copies[1:]
            assert (hit["corroboration"], hit["copy_count"], answer["match"]) == (2, 25, "strong")
            assert sorted(ids(await recall(fold=False, count=50))) == sorted([*copies, wrong])

            await bell.call("dispute", id=copies[-1], because="only a partner says so")
            await corp.call("dispute", id=wrong, because="it drips", namespace="corp/notes", **FAR)
            weak = await write(bell, "commons/b", "The tent leaks in heavy rain")
            assert ids(await recall(exclude_disputed=True)) == [copies[0], weak]
            assert ids(await recall(strong_only=True)) == [copies[0], wrong]

            items = [{"text": f"{question} Number {n}."} for n in range(40)]
            await bell.call("remember_many", items=items, namespace="commons/b")
            assert copies[0] in ids(await recall(count=3))

    run(main)


def test_graph_queries_follow_links_across_holders(tmp_path, monkeypatch):
    async def main():
        async with AsyncExitStack() as stack:
            acme, bell, corp = await three(stack, tmp_path)

            async def link(node, space, subject, object):
                fact = {"subject": subject, "relation": "to", "object": object}
                return (await node.call("link", namespace=space, **fact))["id"]

            path = [
                await link(acme, "commons/a", "A", "B"),
                await link(bell, "commons/b", "Bee", "C"),
                await link(corp, "commons/c", "C", "D"),
                await link(acme, "commons/a", "D", "E"),
            ]
            await bell.call("entity_register", name="B", aliases=["Bee"], namespace="commons/b")
            await link(acme, "acme/private", "A", "E")
            ended = await link(bell, "commons/b", "A", "Z")
            await bell.call("kg_invalidate", id=ended)
            queries = [
                ("kg_query", {"entity": "A", "depth": 5}),
                ("kg_query", {"entity": "E", "depth": 3, "direction": "both", "valid_at": "2026"}),
                ("kg_timeline", {"entity": "A"}),
                ("find_paths", {"source": "A", "target": "E"}),
                ("kg_contradictions", {"valid_at": "2026"}),
                ("kg_query", {"entity": "A"}),
                ("kg_query", {"entity": "A", "depth": 4}),
                ("kg_query", {"entity": "A", "org": "acme"}),
                ("find_paths", {"source": "A", "target": "E", "depth": 1}),
                ("find_paths", {"source": "A", "target": "D", "depth": 3}),
            ]
            far = [await corp.call(name, **given, **FAR) for name, given in queries]
            assert [each["id"] for each in far[0]["links"]] == path
            assert [each["length"] for each in far[3]["paths"]] == [4]
            assert len(far[4]["contradictions"]) == 1
            assert [each["beyond_depth"] for each in far[5:]] == [True, False, False, True, False]
            page = partial(corp.call, "kg_query", entity="A", depth=5, count=3, **FAR)
            assert (await page(cursor=(await page())["cursor"]))["digest"] == far[0]["digest"]

            await keeps_private_names(acme, bell, link)

            monkeypatch.setattr("hive.node.runtime.queries.questions.DELTA_COUNT_MAX", 1)
            cut = await corp.call("kg_timeline", entity="A", **FAR)
            assert cut["truncated"]
            assert cut["reach"]["truncated"]

            await corp.call("recall", text="subscribe", prefix="commons")
            count = len(path) + 3  # an alias, a link and its invalidation
            await until(lambda: corp.node.store.last_row() == count, "one pooled store", 90)
            for (name, given), answer in zip(queries, far, strict=True):
                del answer["reach"]
                local = await corp.call(name, **given)
                local.pop("at_other_times", None)  # holders do not send the links that it counts
                if answer.pop("other_relations", None):  # it counts those too
                    del local["other_relations"]
                assert local == answer

    run(main)


async def keeps_private_names(acme, bell, link):
    seen, evaluators = [], bell.node.storage.questions.evaluators
    evaluate = evaluators["graph"]
    evaluators["graph"] = lambda job: seen.append(job.untrusted_payload) or evaluate(job)
    await link(acme, "acme/private", "A", "secret plan")
    await link(acme, "acme/private", "secret plan", "budget")
    answer = await acme.call("kg_query", entity="A", depth=3, **FAR)
    assert {"budget", "D"} <= {each["object"] for each in answer["links"]}
    assert reasons(answer)["commons/b"] == "confidential"
    memory = await write(acme, "acme/private")
    await acme.call("kg_query", entity=memory[:8], **FAR)
    assert seen
    assert not any(b"secret" in each or memory.encode() in each for each in seen)


async def govern(realm, voter, nodes):
    drafted = await voter.call("governance_draft", action="enable", voters=["acme-1"])
    file = CharterFile.read(drafted["charter"].encode())
    for org in ("acme", "bell"):
        keyring = open_founder(realm.founder(org), None)
        file = file.signed_by(keyring, clocks.read().wall_us // 1_000) or file
    await voter.call("governance_apply", charter=file.to_text().decode())
    peers = [each.node.peer for each in nodes]
    await until(lambda: all(len(x.governance.log.members.nodes) == 3 for x in peers), "the roster")
    for name in ("healthcare", "eu-residency", "read-only-grant"):
        source = (EXAMPLES / f"{name}.toml").read_text().replace('holders = ["partner"]', "")
        source = source.replace('"org/', '"acme/').replace('"partner"', '"bell"')
        await voter.call("policy_propose", source=source, approve=True)
    await until(
        lambda: all(x.core.policies.of("acme/published").active.readers for x in peers), "policies"
    )
    await until(lambda: peers[0].core.access.gate.has_lease("acme/eu", clocks.read()), "a lease")


def test_the_example_policies_hold_across_regions_and_organisations(tmp_path):
    async def main():
        realm = found(tmp_path, ("acme", "bell"))
        async with living(realm.member("acme")) as eu, living(realm.member("bell")) as bell:
            invite = (await eu.call("invite", name="acme-2", region="us-east"))["invite"]
            await trio.to_thread.run_sync(partial(join, tmp_path / "us", invite, listen=address()))
            async with living(Home(tmp_path / "us"), interest=("commons",)) as us:
                await settled([eu, us, bell])
                await govern(realm, eu, [eu, us, bell])
                await check(eu, us, bell)

    async def check(eu, us, bell):
        for name, assertions in (("clerk", []), ("doctor", ["hipaa_compliant=true"])):
            rights = [{"prefix": "acme", "actions": ["recall"], "assertions": assertions}]
            invite = await eu.call("invite", kind="agent", name=name, capabilities=rights)
            await us.call("agent_join", invite=invite["invite"])
        health, published = "acme/healthcare/patients", "acme/published/news"
        certified = {"actions": ["remember", "link"], "assertions": ["hipaa_compliant=true"]}
        await eu.call("agent_issue", name="nurse", capabilities=[{"prefix": "acme", **certified}])
        for space in (health, published, "acme/eu/customers", "acme/notes"):
            await write(eu, space, agent="nurse")
            await eu.call(
                "link", subject="A", relation="in", object=space, namespace=space, agent="nurse"
            )
        common = {"acme": "ok", "acme/published": "ok", "acme/eu": "residency"}
        for node, agent, readable, expected in (
            (us, "doctor", {health, published, "acme/notes"}, common | {"acme/healthcare": "ok"}),
            (us, "clerk", {published, "acme/notes"}, common | {"acme/healthcare": "policy"}),
            (bell, None, {published}, {"acme/published": "ok"}),
        ):
            asked = {"prefix": "acme", "agent": agent, **FAR}
            recalled = await node.call("recall", text="otter", **asked)
            linked = await node.call("kg_query", entity="A", **asked)
            stated = [x for hit in recalled["hits"] for x in (hit, *hit["also_stated_by"])]
            assert {each["namespace"] for each in stated} == readable
            assert {link["namespace"] for link in linked["links"]} == readable
            assert reasons(recalled) == reasons(linked) == expected
            assert not node.node.store.namespaces()

    run(main)
