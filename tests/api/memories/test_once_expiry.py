"""With `once`, a write with another lifetime is another write."""

import pytest

from hive import connect
from tests.support.importers.spaces import run

HOUR_S = 3_600


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    home = tmp_path_factory.mktemp("once") / "home"
    run(home, "init")
    with connect(home) as client:
        yield client


@pytest.mark.parametrize("has_key", [False, True])
@pytest.mark.parametrize("ttl_s", [HOUR_S, 23 * HOUR_S, 48 * HOUR_S])
def test_only_the_same_ttl_is_a_repeat(client, ttl_s, has_key):
    text = f"code {ttl_s} {has_key}"
    options = {"once": True, "key": text} if has_key else {"once": True}
    first = client.remember(text, ttl_s=24 * HOUR_S, **options)["id"]
    assert client.remember(text, ttl_s=24 * HOUR_S, **options)["id"] == first
    second = client.get(client.remember(text, ttl_s=ttl_s, **options)["id"])
    assert (second["expires_at_ms"] - second["hlc_ms"]) / 1_000 == pytest.approx(ttl_s, abs=60)
    assert client.remember(text, ttl_s=ttl_s, **options)["id"] == second["id"]


def test_if_absent_says_that_the_key_keeps_another_expiry(client):
    options = {"key": "door", "once": True, "if_absent": True}
    client.remember("4471", ttl_s=HOUR_S, **options)
    assert "warnings" not in client.remember("4471", ttl_s=HOUR_S, **options)
    assert "keeps another expiry" in client.remember("4471", ttl_s=60, **options)["warnings"][0]
