"""Credentials under a clock that jumps. They get nodes of their own: the clock is shared."""

import pytest

from hive import Refused, connect
from tests.client.signing.test_signing import enrol
from tests.support.node.server_world import bearer, serving

DAY_MS = 86_400_000


@pytest.fixture
def skewed(skew, tmp_path):
    with serving(tmp_path / "home") as found:
        yield found


def test_a_task_token_ends_with_its_lifetime_its_parent_and_its_agent(skewed, skew):
    served = skewed
    parents = [served.token_of("ends"), served.operator.token_create(agent="ends")["token"]]
    brief = served.operator.token_create(agent="ends", expires_in_s=600)

    def child(parent):
        with connect(served.url, token=parent) as client:
            return client.task_token(task="t")

    def status(made):
        return served.http.post("/v1/list", headers=bearer(made["token"])).status_code

    first, second, third = map(child, (*parents, brief["token"]))
    assert third["expires_at_ms"] == brief["expires_at_ms"]
    served.operator.token_revoke(id=parents[0])
    assert [status(each) for each in (first, second, third)] == [401, 200, 200]
    skew.ms = 901_000
    assert status(second) == 401
    last = child(parents[1])
    served.operator.revoke(name="ends")
    with connect(served.url, token=last["token"]) as client, pytest.raises(Refused):
        client.list()


def test_the_client_renews_a_record_that_expired_long_ago(skew, tmp_path):
    with serving(tmp_path / "home") as served:
        agent = enrol(served, tmp_path, "sleeper")
    skew.ms = 92 * DAY_MS  # past the offline recall window
    with serving(tmp_path / "home") as served:
        with connect(served.url, token=agent.token) as client, pytest.raises(Refused):
            client.list()
        with connect(served.url, token=agent.token, key=agent.key) as client:
            assert client.remember("awake")["sequence"] == 1
        served.operator.revoke(name="sleeper")
        client = connect(served.url, token=agent.token, key=agent.key)
        with client, pytest.raises(Refused):
            client.remember("revoked")
