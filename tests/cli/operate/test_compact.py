import pytest

from hive.node import clocks
from tests.support.node.node_world import Skew


def has_on_disk(laptop, text):
    return any(text in path.read_bytes() for path in laptop.home.rglob("*") if path.is_file())


@pytest.mark.parametrize("obstacle", [None, "clock", "keys"])
def test_compact_erases_what_expired_while_the_node_was_stopped(laptop, monkeypatch, obstacle):
    skew = Skew()
    monkeypatch.setattr(clocks, "read", skew.read)
    ttl_s = 60 * 86_400 if obstacle == "clock" else 30
    laptop.ask("remember", "Call Anna Schmidt", "--ttl", str(ttl_s))
    skew.ms = (ttl_s + 1) * 1_000
    if obstacle == "clock":  # only the wall clock jumps
        skew.monotonic_ms = -skew.ms
    if obstacle == "keys":
        (laptop.home / "keys/keyring.unlock").unlink()
    has_warned = "expired text may remain" in str(laptop.ask("compact").get("warnings"))
    assert has_on_disk(laptop, b"Anna Schmidt") == has_warned == bool(obstacle)
