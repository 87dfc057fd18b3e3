"""What has ended leaves the listings, and a clock that is wrong by years destroys none of it."""

import gc
import sys
import tracemalloc

import pytest

from hive import connect, initialise
from hive.api import idempotency_keys
from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.writing import Importer
from hive.node.coordination import claim_names
from hive.protocol.coordination import table
from hive.store.import_index import ImportIndex
from tests.support.node.node_world import eventually
from tests.support.node.server_world import bearer, serving

pytestmark = pytest.mark.integration

DAY_MS = 86_400_000


@pytest.fixture
def client(skew, tmp_path):
    initialise(tmp_path / "home")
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


def invited(client):
    return sorted(invite["name"] for invite in client.call("invite_list")["invites"])


def claimed(client):
    return [claim["name"] for claim in client.call("claim_list")["claims"]]


def test_ended_claims_leave_the_table_and_the_memory(skew, tmp_path, monkeypatch):
    monkeypatch.setattr(table, "PAGE_COUNT", 1)  # a write drops the ended entries of its own page
    monkeypatch.setattr(claim_names, "_SPARE_LINES", 5)
    with serving(tmp_path / "home") as served:
        node = served.living.node
        for number in range(30):
            skew.ms = number * 1_200_000
            served.operator.call("claim", name=f"task {number}", ttl_s=60)
        assert claimed(served.operator) == ["task 29"]
        assert len(table.unpack(table.Table(node.store, table.SOLO).pages[0])) == 1
        assert len(node.claim_names.live(0)) < 10


def test_ended_invites_leave_the_list_and_the_ledger(skew, tmp_path):
    with serving(tmp_path / "home") as served:
        operator, ledger = served.operator, served.living.node.identity.issuer_service.invites
        for name in ("cancelled", "expired", "replaced", "replaced"):
            operator.call("invite", name=name, hours=1)
        operator.call("invite_cancel", name="cancelled")
        assert invited(operator) == ["expired", "replaced"]
        skew.ms = 7_200_000
        assert invited(operator) == []
        operator.call("invite", name="new")
        assert (invited(operator), len(ledger.export())) == (["new"], 1)


def test_the_import_history_of_sources_that_are_gone_does_not_stay_in_memory(client, tmp_path):
    def import_and_delete(numbers):
        for number in numbers:
            file = tmp_path / f"{number}.md"
            file.write_text(f"Pump {number} was serviced.")
            Importer(client, Marks(None), [read(file, file.name)]).run()
            file.unlink()

    def history_bytes():
        # A connection drops its references to closed cursors only after every 200 new ones.
        for index in (x for x in gc.get_objects() if isinstance(x, ImportIndex) and x._db):
            for _ in range(201):
                index._db.cursor()
        sys._clear_internal_caches()  # it keeps the names of looked-up methods
        gc.collect()
        history_code = tracemalloc.Filter(True, "*/hive/*import*", all_frames=False)
        return sum(x.size for x in tracemalloc.take_snapshot().filter_traces([history_code]).traces)

    import_and_delete(range(3))
    tracemalloc.start()
    try:
        import_and_delete(range(3, 6))
        before = history_bytes()
        import_and_delete(range(6, 26))
        grown_bytes = history_bytes() - before
    finally:
        tracemalloc.stop()
    assert grown_bytes < 20 * 32, "less than one digest for each source"


def test_new_invites_and_claims_under_a_wrong_clock_destroy_no_others(skew, tmp_path, monkeypatch):
    monkeypatch.setattr(table, "PAGE_COUNT", 1)
    monkeypatch.setattr(claim_names, "_SPARE_LINES", -100)  # each claim rewrites the names
    with serving(tmp_path / "home") as served:
        operator = served.operator
        operator.call("claim", name="task", ttl_s=3_600)
        for name in ("kept", "replaced"):
            operator.call("invite", name=name, hours=1)
        jump_ms = DAY_MS // 8  # after days, the agent's record has expired and it cannot claim
        skew.ms, skew.monotonic_ms = jump_ms, -jump_ms
        eventually(lambda: operator.status()["freshness"]["is_fresh"], "a new statement")
        operator.call("claim", name="later")
        operator.call("invite", name="replaced")
        assert (claimed(operator), invited(operator)) == (["later"], ["replaced"])
        skew.ms = skew.monotonic_ms = 0
        assert (claimed(operator), invited(operator)) == (["later", "task"], ["kept", "replaced"])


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
