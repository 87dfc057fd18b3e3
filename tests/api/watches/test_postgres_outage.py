"""A watch outlives a start of its node without Postgres."""

import pytest

from hive import connect
from hive.client import watching
from hive.errors import StoreError
from tests.support.node.node_world import address
from tests.support.node.server_world import serving

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("arguments", [{"query": "pump seven"}, {"key_prefix": "pump/"}])
def test_a_watch_waits_for_a_postgres_that_starts_after_the_node(
    tmp_path, postgres_server, postgres_url, monkeypatch, arguments
):
    poll_failed = watching._Progress.poll_failed
    failures = []

    def start_postgres_after_a_failure(progress, error):
        failures.append(type(error))
        postgres_server.start()
        return poll_failed(progress, error)

    monkeypatch.setattr(watching._Progress, "poll_failed", start_postgres_after_a_failure)
    listen = address()
    with serving(tmp_path, listen, postgres_url=postgres_url) as served:
        client = connect(served.url, token=served.token)
        watch = client.watch(**arguments)
    postgres_server.stop(is_clean=True)
    try:
        with serving(tmp_path, listen, postgres_url=postgres_url) as served, client:
            served.operator.remember("Pump seven was replaced", key="pump/7")
            assert next(watch)["text"] == "Pump seven was replaced"
            watch.close()
    finally:
        postgres_server.start()
    assert StoreError in failures
