import pytest

from hive.errors import Unauthenticated
from hive.server.dashboard import tokens


def test_tokens_and_codes_expire(monkeypatch):
    table, now_ms = tokens.DashboardTokens(), 1
    monkeypatch.setattr(tokens.clocks, "now_ms", lambda: now_ms)
    token, code, expires_at_ms = table.issue(3_600)
    now_ms += tokens.CODE_LIFETIME_MS
    with pytest.raises(Unauthenticated):
        table.redeem(code)
    table.require(token)
    now_ms = expires_at_ms
    with pytest.raises(Unauthenticated):
        table.require(token)


def test_the_oldest_token_makes_room():
    table = tokens.DashboardTokens()
    first, second, *_ = (table.issue(3_600)[0] for _ in range(tokens.COUNT_MAX + 1))
    table.require(second)
    with pytest.raises(Unauthenticated):
        table.require(first)
