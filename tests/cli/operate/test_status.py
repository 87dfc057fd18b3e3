from __future__ import annotations

from cli.operate.status import status_text
from tests.support.cli.shell import Laptop


def test_status_says_why_it_checks_no_writes_without_a_default_agent(laptop: Laptop) -> None:
    settings = laptop.home / "config.toml"
    settings.write_text(settings.read_text().replace('agent = "me"', 'agent = "nobody"'))
    assert "this node has no valid default agent" in laptop.type("status").stdout


def test_status_text_shows_each_abnormal_fact(laptop: Laptop) -> None:
    found = laptop.ask("status")
    found["node"]["address"] = "192.0.2.7:7440"  # behind a NAT, not the address that it binds
    found["freshness"] |= {"is_fresh": False, "age_ms": 50_000}
    found["writes"]["refused"] = [{"namespace": "commons", "reason": "stale", "detail": "a\nb"}]
    found["catch_up"] |= {"fetched": 1_000, "remaining": 500, "peers": ["bell-1"]}
    found["stalled"] = [{"work": "catch_up", "what": "commons", "peers": ["b"], "seconds": 61}]
    found["store"] |= {"damaged_entries": 3, "residency": {"home": ["eu"]}, "interest": ["home"]}
    found["erasure"] |= {"pending": 4, "cut_off_bytes": 1_536}
    found["policy"] |= {"epochs": {"commons": [2]}, "open_actions": 5}
    shown = status_text(found | {"forks": 1})
    for fact in (
        "advertises 192.0.2.7:7440",
        "last confirmed 50 s ago",
        "refused in commons (stale: a\ufffdb)",
        "1,000 of 1,500 entries fetched, from bell-1",
        "for 61 s, waiting for b",
        "3 entries",
        "home stays in eu",
        "Keeps only",
        "4 forgotten entries",
        "1.5 KiB hidden",
        "commons (version 2)",
        "5 pending",
        "1 open",
    ):
        assert fact in shown


def test_status_metrics_and_peers_work_without_a_running_node(laptop: Laptop) -> None:
    shown = laptop.type("status").stdout
    assert "accepted in home, commons" in shown
    assert not any(term in shown for term in ("step ", "None", "bodies"))
    assert laptop.ask("status")["node"]["name"] == "laptop"
    assert laptop.type("metrics").exit_code == 0
    nobody = {"peers": [], "absent": [], "unchecked": []}
    assert laptop.ask("peers") == nobody | {"may_have_other_nodes": False}
    drawn = laptop.type("peers", "--tree").stdout
    assert "cluster cell-1" in drawn
    assert "laptop: this node, healthy" in drawn


def test_status_answers_first_and_lists_the_namespaces_that_wait_longest(laptop: Laptop) -> None:
    laptop.ask("remember", "Pump seven hums")
    found = laptop.ask("status")
    (row,) = found["replication"]
    found["replication"] = [row | {"namespace": f"home/n{n}", "lag_ms": n} for n in range(25)]
    lines = status_text(found).splitlines()
    assert lines[0] == "laptop of home is offline, and accepts writes."
    assert (lines[-11].split()[0], lines[-1]) == ("home/n24", "and 15 more; --json lists all")
