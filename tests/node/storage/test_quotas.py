"""Quotas on a running node, and fairness when the store fills. Each limit is compared with the same
writes under the defaults, which reach none."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from hive.client.client import Client, connect
from hive.errors import Refused, StateError
from hive.node import config
from hive.node.home import Home, initialise
from tests.support.node.node_processes import Process
from tests.support.node.node_world import eventually, found

PAGE = "otter " * 5_000
WRITE_COUNT = 40


def outcomes(client: Client, namespaces: list[str], text: str = PAGE) -> list[str]:
    """Writes to each namespace, and returns the reasons for refusal, or "" for a success."""
    found = []
    for number, namespace in enumerate(namespaces):
        try:
            client.remember(f"{number} {text}", namespace=namespace)
        except Refused as refused:
            found.append(refused.reason if refused.hint else "no hint")
        else:
            found.append("")
    return found


def has(client: Client, id: str) -> bool:
    try:
        return bool(client.call("show", id=id)["state"] == "live")
    except StateError:
        return False


def opened(home: Home, **quotas: int) -> Client:
    config.write(home.config_file, home.settings(**quotas))
    return connect(home.path)


@pytest.fixture
def home(tmp_path: Path) -> Home:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return Home(tmp_path / "home")


def test_a_namespace_is_limited_to_the_configured_size(home: Home) -> None:
    with opened(home, quota_namespace_mib_max=1) as client:
        top = client.call("status")
        found = outcomes(client, [home.settings().namespace] * WRITE_COUNT)
        assert top["store"]["shares"] == []
        (share,) = client.call("status")["store"]["shares"]
        assert 900_000 < share["bytes"] <= 1 << 20
        assert share["logs"] == 1
    assert set(found) == {"", "over_quota"}
    assert found == sorted(found), "once refused, no later page of the same size fits"
    with opened(home, quota_namespace_mib_max=2) as client:
        assert outcomes(client, [home.settings().namespace]) == [""]


def test_an_organisation_is_limited_to_the_configured_number_of_namespaces(home: Home) -> None:
    space = home.settings().namespace
    names = [f"{space}/{number}" for number in range(4)]
    with opened(home, quota_org_namespaces_max=3) as client:
        assert outcomes(client, names, "x") == ["", "", "", "over_quota"]
        assert outcomes(client, names[:1], "y") == [""], "what was begun goes on"
    with opened(home, quota_org_namespaces_max=4) as client:
        assert outcomes(client, names[3:], "x") == [""]


@pytest.mark.integration
def test_a_filling_store_refuses_the_flooder_and_accepts_other_writers(
    tmp_path: Path, start: Callable[..., Process]
) -> None:
    """Each organisation writes through its own node. A store reserves half its size for equal
    shares."""
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member(org) for org in ("acme", "bell")]
    for home in homes:
        config.write(home.config_file, home.settings(map_mib_max=8, quota_reserved_permille=500))
    flooder, quiet = (start(home) for home in homes)
    with flooder.client() as loud, quiet.client() as calm:
        for client in (loud, calm):
            eventually(lambda c=client: c.call("status")["freshness"]["is_fresh"], "fresh")
        reason, count = "", 0
        while not reason and count < 400:
            (reason,) = outcomes(loud, ["commons/notes"])
            count += 1
        assert reason == "over_quota", "fairness speaks before the store is full"
        usage = loud.call("status")["store"]
        assert usage["bytes_used"] < usage["bytes_max"]
        assert usage["guaranteed_bytes"] == usage["bytes_max"] // 8, "and again for forgets"
        assert outcomes(calm, ["commons/notes"] * 5) == [""] * 5
        id = calm.remember("otters of bell", namespace="commons/notes")["id"]
        eventually(lambda: has(loud, id), "the flooder's store takes it too")
