"""What has ended leaves the listings, and a clock that is wrong by years destroys none of it."""

import pytest

from hive import connect, initialise
from hive.api import idempotency_keys
from hive.node.coordination import claim_names
from tests.support.node.server_world import bearer, serving

pytestmark = pytest.mark.integration

DAY_MS = 86_400_000


@pytest.fixture
def client(skew, tmp_path):
    initialise(tmp_path / "home", upgraded=True)
    with connect(tmp_path / "home") as connected:
        yield connected


def labels(client, **arguments):
    return [token["label"] for token in client.token_list(**arguments)["tokens"]]


def test_expired_tokens_come_last_and_leave_the_list_after_a_week(client, skew):
    for label, seconds in [("a", 60), ("b", None), ("c", 60), ("d", 30 * 86_400), ("e", 60)]:
        client.token_create(label=label, expires_in_s=seconds)
    skew.ms = DAY_MS
    assert labels(client) == list("bdace")
    pages = [client.token_list(offset=offset, limit=2) for offset in (0, 1, 3)]
    assert [[x["label"] for x in page["tokens"]] for page in pages] == [
        *map(list, ("bd", "da", "ce"))
    ]
    assert [page["has_more"] for page in pages] == [True, True, False]
    skew.ms = 8 * DAY_MS
    assert labels(client) == list("bd")


def test_the_tokens_of_a_revoked_agent_are_listed_only_by_its_name(client):
    for name in ("gone", "rotated"):
        grants = [{"prefix": "home", "actions": ["recall"]}]
        client.call("agent_issue", name=name, capabilities=grants)
        client.token_create(agent=name, label=name)
    client.revoke(name="gone")
    client.call("rotate", name="rotated")
    assert labels(client) == ["rotated"]
    assert labels(client, agent="gone") == ["gone"]


def test_ended_claims_do_not_pile_up(client, tmp_path, monkeypatch):
    monkeypatch.setattr(claim_names, "_SPARE_LINES", 5)
    client.call("claim", name="held")
    for number in range(30):
        fence = client.call("claim", name=f"task {number}")["fence"]
        client.call("claim_release", name=f"task {number}", fence=fence)
    assert [claim["name"] for claim in client.call("claim_list")["claims"]] == ["held"]
    assert len((tmp_path / "home" / claim_names.FILE).read_text().splitlines()) < 15


def test_a_wrong_clock_destroys_no_token_claim_or_retry_key(skew, tmp_path, monkeypatch):
    def remember(key):
        headers = bearer(token) | {"Idempotency-Key": key}
        return served.http.post("/v1/remember", json={"text": "Once"}, headers=headers).json()

    monkeypatch.setattr(idempotency_keys, "TRIM_S", 0)
    with serving(tmp_path / "home") as served:
        operator, token = served.operator, served.operator.token_create(label="kept")["token"]
        operator.token_create(label="brief", expires_in_s=3_600)
        operator.call("claim", name="task", ttl_s=3_600)
        first = remember("first")["id"]
        for days in (3, 1_000):  # after years, the agent's record has expired too
            skew.ms, skew.monotonic_ms = days * DAY_MS, -days * DAY_MS
            remember("second")
            operator.call("compact")
        assert labels(operator)[-1] == "kept"
        skew.ms = skew.monotonic_ms = 0
        assert labels(operator)[-2:] == ["kept", "brief"]
        assert [claim["name"] for claim in operator.call("claim_list")["claims"]] == ["task"]
        assert remember("first")["id"] == first
