"""Policy changes, writes and forgets that need approval, over HTTP and MCP."""

import anyio
import pytest

from hive.protocol.authoring import Authoring
from tests.server.mcp.test_mcp import error_of, over_http, use
from tests.support.node.server_world import bearer

POLICY = """namespace = "home/clerk"
[approval]
approvers = ["home/legal", "home/privacy"]
actions = ["write", "forget"]
"""


@pytest.fixture(scope="module")
def tokens(served):
    made = {name: served.token_of(name) for name in ("clerk", "legal", "privacy", "stranger")}
    assert served.operator.policy_propose(source=POLICY, approve=True)["state"] == "active"
    return made


@pytest.fixture
def post(served, tokens):
    def post(caller, operation, **arguments):
        return served.http.post(f"/v1/{operation}", json=arguments, headers=bearer(tokens[caller]))

    return post


def test_a_write_over_http_waits_for_both_approvers(post):
    held = post("clerk", "remember", text="an otter", namespace="home/clerk")
    (action,) = post("legal", "policy_pending").json()["actions"]
    id = action["id"]
    assert "approval_required" in held.text
    assert id[:12] in held.text
    assert post("clerk", "policy_approve", id=id).status_code == 403
    assert post("clerk", "policy_approve", id=id, agent="legal").status_code == 403
    assert post("stranger", "policy_approve", id=id).status_code == 404
    assert post("legal", "policy_action", id=id).json()["content"] is None  # it may not recall
    assert post("legal", "policy_approve", id=id).json()["state"] == "pending"
    assert "already voted" in post("legal", "policy_approve", id=id).text
    assert not post("clerk", "recall", text="otter").json()["hits"]
    assert post("privacy", "policy_approve", id=id).json()["state"] == "done"
    assert len(post("clerk", "recall", text="otter").json()["hits"]) == 1


def test_an_expiry_does_not_avoid_the_approval_of_a_forget(served, post):
    for fields in ({"ttl_s": 60}, {"ttl_s": 60, "key": "k"}):
        refused = post("clerk", "remember", text="a mayfly", namespace="home/clerk", **fields)
        assert refused.status_code == 403
        assert "cannot have an expiry" in refused.text
    assert not post("legal", "policy_pending").json()["actions"]
    source = 'namespace = "home/brief"\nretention_days = 30'
    assert served.operator.policy_propose(source=source, approve=True)["state"] == "active"
    id = served.operator.remember("a mayfly", namespace="home/brief", ttl_s=3_600)["id"]
    assert served.operator.get(id)["expires_at_ms"]


def test_an_agent_token_cannot_lift_a_policy(served, post):
    assert post("clerk", "policy_propose", source='namespace = "home/clerk"', approve=True).is_error
    id = served.operator.policy_propose(source='namespace = "home/clerk"', approve=True)["id"]
    assert post("clerk", "policy_withdraw", id=id).status_code == 403
    assert post("legal", "policy_reject", id=id).json()["state"] == "rejected"


def test_writes_and_forgets_over_mcp_wait_for_approval(served, tokens):
    async def main():
        async with (
            over_http(served, tokens["clerk"]) as clerk,
            over_http(served, tokens["legal"], "?profile=full") as legal,
            over_http(served, tokens["privacy"], "?profile=full") as privacy,
        ):

            async def decide(error, verdict):
                (action,) = (await use(legal, "pending_list"))["actions"]
                assert action["id"][:12] in error
                await use(legal, "pending_approve", id=action["id"])
                return (await use(privacy, f"pending_{verdict}", id=action["id"]))["state"]

            async def hits():
                return (await use(clerk, "search", query="heron"))["hits"]

            error = await error_of(clerk, "store", content="a heron", namespace="home/clerk")
            assert await decide(error, "approve") == "done"
            (hit,) = await hits()
            error = await error_of(clerk, "delete", id=hit["id"])
            assert await decide(error, "reject") == "rejected"
            assert await hits()
            error = await error_of(clerk, "update", id=hit["id"], content="a grey heron")
            assert await decide(error, "approve") == "done"
            assert (
                await decide(await error_of(clerk, "forget", pattern="heron"), "approve") == "done"
            )
            assert not await hits()

    anyio.run(main)


def test_a_policy_that_would_block_its_namespace_gets_warnings(served, tokens):
    source = 'durability = "quorum:2"\n' + POLICY.replace("legal", "legl")
    durability, approver = served.operator.policy_diff(source=source)["warnings"]
    assert "needs 2 nodes" in durability
    assert "home/legl" in approver


def test_a_policy_rule_on_recall_applies_to_the_other_reads_too(served, post):
    id = post("stranger", "remember", text="a sick marten", namespace="home/stranger").json()["id"]
    reads = {name: {} for name in ("list", "log")}
    reads |= {name: {"text": "sick"} for name in ("recall", "search")}
    reads |= {name: {"id": id} for name in ("get", "show", "history", "lineage")}

    def revealing():
        return [name for name in reads if "marten" in post("stranger", name, **reads[name]).text]

    assert revealing() == list(reads)
    rule = '@id("no") forbid (principal, action == Hive::Action::"recall", resource);'
    source = f"namespace = 'home/stranger'\nrules = '{rule}'"
    assert served.operator.policy_propose(source=source, approve=True)["state"] == "active"
    assert revealing() == []
    assert post("stranger", "lineage_bundle", id=id).status_code == 404


def test_a_write_that_needs_approval_is_refused_before_it_joins_a_batch(post, monkeypatch):
    """A refusal in ingress would also fail the agent's other writes in that batch."""
    queued = []
    enqueue = Authoring._enqueue

    def note(authoring, command, *rest):
        queued.append(command.namespace)
        return enqueue(authoring, command, *rest)

    monkeypatch.setattr(Authoring, "_enqueue", note)
    held = post("clerk", "remember", text="a heron", namespace="home/clerk")
    assert "approval_required" in held.text
    assert "home/clerk" not in queued
