"""The default limit of the search index follows the memory that the process may use."""

import pytest

from hive import system
from hive.node import config
from hive.node.config import MIB, NodeConfig

LIMIT = 512 * MIB


@pytest.mark.parametrize(
    ("groups", "files"),
    [
        ("0::/", {"memory.max": LIMIT}),
        ("0::/a.slice/hive", {"a.slice/hive/memory.max": "max", "a.slice/memory.max": LIMIT}),
        ("0::/hive", {"hive/memory.max": 2 * LIMIT, "hive/memory.high": LIMIT}),
        ("5:cpu:/\n4:memory:/docker/1f\n0::/", {"memory/memory.limit_in_bytes": LIMIT}),
    ],
)
def test_the_lowest_limit_of_a_container_or_unit_counts(tmp_path, groups, files):
    assert system.memory_limit_bytes(tmp_path) > LIMIT
    files = {f"sys/fs/cgroup/{name}": value for name, value in files.items()}
    for name, value in {"proc/self/cgroup": groups, **files}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{value}\n")
    assert system.memory_limit_bytes(tmp_path) == LIMIT


@pytest.mark.parametrize(("memory_mib", "limit_mib"), [(256, 32), (1_024, 384), (65_536, 4_096)])
def test_only_the_default_follows_the_memory(monkeypatch, request, memory_mib, limit_mib):
    monkeypatch.setattr(system, "memory_limit_bytes", lambda: memory_mib * MIB)
    config._default_search_limit_mib.cache_clear()
    request.addfinalizer(config._default_search_limit_mib.cache_clear)
    assert NodeConfig().search_limit_mib == limit_mib
    assert NodeConfig(search_memory_mib_max=4_096).search_limit_mib == 4_096
    assert "search_memory" not in config.as_text(NodeConfig())
