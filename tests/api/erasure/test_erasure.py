"""Data-subject requests on whole nodes, checked by searching their files."""

import base64
import json
import re

import pytest

from hive.api.erasure.certificates import verify_certificate
from hive.errors import ConfigError, NotFound, Refused, StateError
from hive.federation.governance_files import CharterFile
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.erasure.subject_requests import REPLY_KIND, Reply
from hive.node import clocks
from hive.node.clocks import now_ms
from hive.node.first_node import open_founder
from hive.node.home import Home, initialise
from hive.protocol.erasure import expiry
from tests.api.cut_off.test_cut_off import Scene
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import bytes_under, federation, found, living, run, until

pytestmark = pytest.mark.virtual_time

NAME = "Zoë Quandt"


def traces(home):
    return re.findall(rb"(?i).{0,12}quandt", bytes_under(home.path))


@pytest.fixture
def home(tmp_path):
    return Home(initialise(tmp_path / "laptop", listen="127.0.0.1:0").path)


async def eventually_returns(node, check, verb, **arguments):
    """Repeats a call until its result passes the check."""
    for _ in range(3_000):
        if check(result := await node.call(verb, **arguments)):
            return result
        pauses = iter((False, True))
        await until(pauses.__next__, "a pause")
    raise AssertionError(result)


async def requests_become(node, expected):
    def states(result):
        return {(x["from_org"], x["to_org"]): x["state"] for x in result["requests"]}

    result = await eventually_returns(node, lambda x: states(x) == expected, "subject_requests")
    return {(x["from_org"], x["to_org"]): x for x in result["requests"]}


def test_one_selector_finds_exports_and_erases_every_place(home, monkeypatch):
    async def main():
        async with living(home) as node:
            await until(lambda: node.is_settled, "it may write")
            await node.call("agent_issue", name="scribe")
            scene, expected = Scene(node), {}

            async def write(state, field, verb="remember", **arguments):
                id = (await node.call(verb, **arguments))["id"]
                expected[id] = state, [field] if field else []
                return id

            old = await write("superseded", "text", text="Call ZOE\u0308\n QUANDT", verbatim=True)
            await write("current", "", "update", id=old, text="Call the customer")
            await write("current", "title", text="a", title=NAME)
            await write("current", "source", text="b", source="mail/zoë.quandt")
            await write("current", "tags", text="c", tags=["zoë-quandt"])
            await write("current", "key", text="d", key="users/zoë_quandt", indexed=False)
            await write("current", "metadata", text="e", metadata={"raw": json.dumps({NAME: 1})})
            await write("expired", "text", text=NAME, ttl_s=86_400)
            await write("current", "object", "link", subject="bo", relation="knows", object=NAME)
            await write("current", "aliases", "entity_register", name="ZQ", aliases=[NAME])
            await write("current", "alias", "link", subject="ZQ", relation="in", object="Lyon")
            kept = await node.call("link", subject="bo", relation="in", object="Lyon")
            await write("current", "reason", "kg_invalidate", id=kept["id"], reason=f"says {NAME}")
            await write("current", "subject", "dispute", id=kept["id"], because=f"ask {NAME}")
            batch = [{"text": f"otter {number}"} for number in range(70)]
            batch[66]["text"] = f"{NAME} feeds otters"
            expected[(await node.call("remember_many", items=batch))["ids"][66]] = (
                "current",
                ["text"],
            )
            scene.mark()
            expected[await scene.write(text=f"hidden {NAME}")] = "cut_off", ["text"]
            await scene.revoke()
            await node.call("recall", text="otter", where={"raw": "x"})
            await node.call("compact")

            # Reads take the expiry as passed, while the sweep that removes its body does not.
            monkeypatch.setattr(
                expiry, "has_expired", lambda header, _: bool(expires_at_ms(header))
            )
            listed = await node.call("subject_find", term=NAME)
            assert {x["id"]: (x["state"], x["fields"]) for x in listed["entries"]} == expected
            assert listed["aliases"] == ["ZQ"]
            exported = await node.call("subject_export", term=NAME)
            assert [x["id"] for x in exported["entries"]] == [x["id"] for x in listed["entries"]]
            assert exported["entries"][1]["content"]["text"] == "Call the customer"

            plan = await node.call("subject_erase", term=NAME, dry_run=True)
            assert plan["case"] is None
            assert traces(home)
            done = await node.call("subject_erase", term=NAME, if_selection=plan["selection"])
            assert {x["id"]: x["outcome"] for x in done["entries"]} == dict.fromkeys(
                expected, "forgotten"
            )
            assert not traces(home)
            assert "uandt" not in node.lines.getvalue().lower()
            assert (await node.call("show", id=kept["id"]))["state"] == "live"
            issued = await node.call("subject_certificate", case=done["case"])
            assert issued["certificate"]["is_complete"]

    run(main)


def test_three_organisations_answer_a_request_and_one_certificate_proves_it(tmp_path):
    realm = found(tmp_path, threshold=1)
    homes = [realm.member(org) for org in ("acme", "bell", "corp")]

    async def main():
        async with federation(*homes) as nodes:
            acme, bell, corp = nodes
            shared = [await x.call("remember", text=NAME, namespace="commons/crm") for x in nodes]
            await acme.call("remember", text=f"{NAME} owes", namespace="acme/billing")
            await bell.call("remember", text=f"{NAME} called", namespace="bell/support")
            await until(lambda: all(n.holds(x["id"]) for n in nodes for x in shared), "copies")

            done = await acme.call("subject_erase", term=NAME)
            outcomes = sorted((x["org_name"], x["outcome"]) for x in done["entries"])
            assert outcomes == [("acme", "forgotten")] * 2 + [
                ("bell", "requested"),
                ("corp", "requested"),
            ]
            again = await acme.call("subject_erase", term=NAME.upper())
            assert (again["case"], again["requests"]) == (done["case"], done["requests"])

            (to_bell,) = (await requests_become(bell, {("acme", "bell"): "open"})).values()
            (to_corp,) = (await requests_become(corp, {("acme", "corp"): "open"})).values()
            (shown,) = (await bell.call("subject_requests", id=to_bell["id"]))["requests"]
            assert (shown["term"], shown["ids"]) == (NAME, [shared[1]["id"]])
            with pytest.raises(NotFound):
                await bell.call("subject_decline", id=to_corp["id"], reason="not ours")
            with pytest.raises(StateError, match="only its recipient"):
                await acme.call("subject_decline", id=to_corp["id"], reason="never mind")
            with pytest.raises(ConfigError, match="contains the term"):
                await corp.call("subject_decline", id=to_corp["id"], reason=f"we like {NAME}")

            await corp.call("subject_decline", id=to_corp["id"], reason="tax law")
            carried = await bell.call("subject_erase", request=to_bell["id"])
            assert [x["outcome"] for x in carried["entries"]].count("forgotten") == 2
            assert not carried["requests"]
            expected = {("acme", "bell"): "erased", ("acme", "corp"): "declined"}
            assert (await requests_become(acme, expected))["acme", "corp"]["reason"] == "tax law"
            early = await acme.call("subject_certificate", case=done["case"])
            assert "not forgotten (1 of 4 entries)" in early["outstanding"]
            report = verify_certificate(early["certificate"], acme.node.federation, now_ms())
            assert (report["is_valid"], report["is_complete"]) == (True, False)

            await corp.call("subject_erase", request=to_corp["id"])
            for node in nodes:
                await eventually_returns(
                    node, lambda x: not x["entries"], "subject_find", term=NAME
                )
                await node.call("compact")
            assert not any(map(traces, homes))
            (shown,) = (await bell.call("subject_requests", id=to_bell["id"]))["requests"]
            assert "term" not in shown
            issued.append(await acme.call("subject_certificate", case=done["case"], wait_s=60))

    issued = []
    run(main)
    text = json.dumps(issued[0]["certificate"])
    assert not re.search("(?i)quandt|billing", text)
    (file := tmp_path / "certificate.json").write_text(text)
    report = Laptop(tmp_path).ask("verify", str(file), "--federation", str(realm.file))
    assert report["is_root_trusted"]
    counts = {x["org_name"]: x["receipt_count"] for x in report["confirmed"]}
    assert counts == {"acme": 4, "bell": 3, "corp": 3}


def test_a_request_in_commons_reveals_nothing_to_an_organisation_without_the_data(tmp_path):
    """acme keeps a copy of bell/crm and may not write there. corp holds only commons."""
    realm = found(tmp_path, threshold=1)
    homes = [realm.member(org) for org in ("acme", "bell", "corp")]

    async def main():
        async with federation(*homes) as nodes:
            acme, bell, corp = nodes
            drafted = await bell.call("governance_draft", action="enable", voters=["bell-1"])
            charter = CharterFile.read(drafted["charter"].encode())
            charter = charter.signed_by(open_founder(realm.founder("bell"), None), now_ms())
            await bell.call("governance_apply", charter=charter.to_text().decode())
            for node in nodes:
                await eventually_returns(node, lambda x: x["available"], "governance_status")
            source = 'namespace = "bell/crm"\nholders = ["acme"]'
            action = await bell.call("policy_propose", source=source, approve=True)
            await eventually_returns(
                bell, lambda x: x["state"] == "active", "policy_action", id=action["id"]
            )
            gate = bell.node.access.gate
            await until(lambda: gate.has_lease("bell/crm", clocks.read()), "bell may write")
            items = [{"text": NAME}, {"text": f"{NAME}, again"}]
            id, other = (await bell.call("remember_many", items=items, namespace="bell/crm"))["ids"]
            await until(lambda: acme.holds(other), "acme has its copies")

            (sent,) = (await acme.call("subject_erase", term=NAME))["requests"]
            await until(lambda: corp.node.store.heads("commons/subject-requests"), "corp has it")
            assert not traces(homes[2])
            (message,) = (await corp.call("list", prefix="commons/subject-requests"))["memories"]
            record = base64.b64decode(message["metadata"]["record"])
            for secret in (b"uandt", b"bell/crm", bytes.fromhex(id)[:8]):
                assert secret not in record + json.dumps(message).encode()
            assert not (await corp.call("subject_requests"))["requests"]

            reply = Reply(bytes.fromhex(sent["id"]), False, 2).to_body()
            forged = await corp.call(
                "remember",
                text="declined on behalf of bell",
                namespace="commons/subject-requests",
                kind=REPLY_KIND,
                metadata={"record": base64.b64encode(reply).decode()},
            )
            await until(lambda: acme.holds(forged["id"]), "acme has corp's reply")
            await requests_become(acme, {("acme", "bell"): "open"})
            await requests_become(bell, {("acme", "bell"): "open"})
            for exclude, state in (([other], "accepted"), ([], "erased")):
                await eventually_returns(
                    bell,
                    lambda x: not x["problems"],
                    "subject_erase",
                    request=sent["id"],
                    exclude=exclude,
                )
                await requests_become(acme, {("acme", "bell"): state})

    run(main)


def test_under_a_policy_reads_are_audited_and_a_forget_waits_in_its_case(home):
    policy = """namespace = "home/hr"
    audit_reads = true
    [approval]
    approvers = ["home/legal"]
    actions = ["forget", "link"]
    """

    async def main():
        async with living(home) as node:
            await until(lambda: node.is_settled, "it may write")
            await node.call("agent_issue", name="legal")
            await node.call("policy_propose", source=policy, approve=True, wait_s=60)
            audited = (await node.call("remember", text=NAME, namespace="home/hr"))["id"]
            await node.call("remember", text=NAME, namespace="home/notes")
            await node.call("subject_find", term=NAME)
            await node.call("subject_export", term=NAME)
            reads = (await node.call("audit_reads", id=audited))["reads"]
            assert sorted(x["operation"] for x in reads) == ["subject_export", "subject_find"]
            assert not (await node.call("subject_find", term="subject_export"))["entries"]
            with pytest.raises(Refused, match="approval_required"):
                await node.call(
                    "link", subject=NAME, relation="in", object="x", namespace="home/hr"
                )

            for dry_run in (True, False):
                done = await node.call("subject_erase", term=NAME, dry_run=dry_run)
                assert [x["outcome"] for x in done["entries"]] == [
                    "awaiting_approval",
                    "forgotten",
                    "awaiting_approval",
                ]
            again = await node.call("subject_erase", term=NAME)
            assert (again["case"], again["pending_actions"]) == (
                done["case"],
                done["pending_actions"],
            )
            assert (await node.call("subject_certificate", case=done["case"]))["outstanding"]

            (action,) = done["pending_actions"]
            await node.call("policy_approve", id=action, agent="legal", wait_s=60)
            assert not (await node.call("subject_certificate", case=done["case"]))["outstanding"]
            assert not traces(home)

    run(main)
