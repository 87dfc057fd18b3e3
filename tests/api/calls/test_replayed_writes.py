"""A write that was saved or signed earlier meets the policy that is in force when it arrives."""

import pytest

from hive import Client, NotPermitted, Refused, TransportError
from hive.client.signing.links import SigningLink
from tests.client.signing.test_signing import MockNode, enrol
from tests.support.node.guarded import forbid
from tests.support.node.server_world import serving


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("replays") / "home") as found:
        yield found


def set_policy(served, namespace, text):
    source = f'namespace = "{namespace}"\n{text}'
    assert served.operator.policy_propose(source=source, approve=True)["state"] == "active"


def test_an_idempotency_key_replays_a_success_only_while_it_holds(served):
    def post():
        write = {"text": "once", "namespace": "home/keys", "timeout_s": 1}
        return served.http.post("/v1/remember", json=write, headers={"Idempotency-Key": "k"})

    first = post().json()
    set_policy(served, "home/keys", forbid("write"))
    assert post().status_code == 403
    set_policy(served, "home/keys", 'durability = "quorum:2"')
    assert "not yet durable" in post().text
    set_policy(served, "home/keys", forbid("link"))
    assert post().json() == first


def test_a_signed_commit_is_checked_like_any_write(served, tmp_path):
    agent = enrol(served, tmp_path, "signer")
    node = MockNode(served, agent)
    node.drops_commits = True
    with Client(SigningLink(node, agent.key)) as client:
        with pytest.raises(TransportError):
            client.remember("signed early", ttl_s=3_600)

        def commit_under(policy):
            set_policy(served, agent.namespace, policy)
            return node.link.call("signing_commit", node.commits[0])

        with pytest.raises(NotPermitted, match="expiry"):
            commit_under(forbid("forget"))
        with pytest.raises(Refused, match="durability_not_met"):
            commit_under('durability = "quorum:2"')
        assert client.list()["memories"] == []
