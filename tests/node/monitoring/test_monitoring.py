"""Takes away each dependency of a node: probes, doctor, metrics, alerts and clients must agree.

The nodes run in virtual time, and HTTP reaches their applications without a socket. Postgres, the
key token and the embeddings server are real. Each outage is a generator that yields three times:
when the dependency works, when it is gone, and when it is back.
"""

import json
import operator
import re
import subprocess
from contextlib import aclosing, asynccontextmanager, nullcontext
from functools import partial
from unittest.mock import MagicMock

import httpx2
import pytest

from hive.client.failover import AsyncFailoverLink
from hive.client.http import AsyncHttpLink, http_options
from hive.errors import HiveError, Refused
from hive.node.config import MIB
from hive.protocol.refusals import REASONS, Fault
from hive.server.http.app import open_app
from simulations.benchmarks.fixtures.softhsm import temporary_token
from simulations.nodes.coordination.templates import coordinate_with_three_voters
from simulations.nodes.floods.loads import restart_with
from tests.support.deploy.deploy_world import DEPLOY, tool
from tests.support.search.embeddings_server import KEY, embeddings_server

NODE = "acme-2"
OTHER = "acme-1"


async def postgres(world, fixture, **settings):
    # Virtual time has no worker threads, so the copy's calls back to the event loop are direct.
    fixture("monkeypatch").setattr("trio.from_thread.run_sync", operator.call)
    await restart_with(world, NODE, postgres_url=fixture("postgres_url"), **settings)
    yield
    fixture("postgres_server").stop(is_clean=True)
    try:
        yield
    finally:
        fixture("postgres_server").start()
    yield


def postgres_without_search(world, fixture):
    return postgres(world, fixture, postgres_search=False)


async def key_device(world, fixture):
    tool("softhsm2-util")
    folder = fixture("tmp_path")
    with temporary_token(folder) as uri:
        rights = [{"prefix": "acme", "actions": ["recall"]}]
        await world.call(NODE, "agent_issue", name="clerk", capabilities=rights, custody=uri)
        yield
        (token,) = (folder / "tokens").iterdir()
        removed = token.rename(folder / "removed")
        yield
        removed.rename(token)
        yield


async def embedder(world, fixture):
    fixture("monkeypatch").setenv("HIVE_EMBEDDER_KEY", KEY)
    with embeddings_server() as server:
        settings = {"embedder": "endpoint", "embedder_url": server.url, "embedder_model": "test"}
        await restart_with(world, NODE, **settings)
        yield
        server.fault = "down"
        yield
        server.fault = None
        yield


async def disk(world, fixture, free_bytes=-MIB):
    home = world.machines[NODE].home
    home.volume.size_bytes = 200 * MIB
    yield
    with (home.path / "other").open("wb") as file:
        file.truncate(home.free_bytes() - free_bytes)
    yield
    (home.path / "other").unlink()
    yield


def spare_disk_space(world, fixture):
    return disk(world, fixture, free_bytes=MIB)


async def voters(world, fixture):
    await world.call(OTHER, "policy_propose", source='namespace = "acme"', approve=True)
    yield
    world.cut(NODE, "bell-1")
    world.cut(NODE, "cora-1")
    yield
    world.heal()
    yield


async def issuer(world, fixture):
    yield
    world.partition(NODE)
    yield
    world.heal()
    yield


@asynccontextmanager
async def link_to(world, name):
    async def connected(scope, receive, send):
        await app({**scope, "state": {"connection": MagicMock()}}, receive, send)

    token = (await world.call(name, "token_create"))["token"]
    options = http_options("http://localhost", token, None, None)
    link = AsyncHttpLink({**options, "transport": httpx2.ASGITransport(connected)})
    async with open_app(world.machines[name].api) as app, aclosing(link):
        yield link


async def scrape_until(world, condition, name=NODE):
    """Returns the first scrape whose nonzero findings meet the condition."""
    for _ in range(40):
        text = (await world.call(name, "exposition"))["text"]
        if condition(codes := re.findall(r'hive_health_findings{code="(\w+)".* [1-9]', text)):
            return text
        await world.advance(3)
    raise AssertionError(codes)


async def doctor(world, name=NODE):
    findings = (await world.call(name, "doctor"))["findings"]
    worst_last = reversed(findings)
    return {found["code"]: found for found in worst_last if found["severity"] != "info"}


async def probes(link):
    return await link.is_ready(for_reads=True), await link.is_ready(for_reads=False)


def alerts(text, folder):
    """The shipped alerts that fire if a scrape stays the same for 20 minutes."""
    samples = [line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#")]
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": f"{value}+0x20"} for name, value in samples],
        "promql_expr_test": [{"expr": 'ALERTS{alertstate="firing"}', "eval_time": "20m"}],
    }
    file = folder / "alerts.json"
    file.write_text(json.dumps({"rule_files": [str(DEPLOY / "alerts.yml")], "tests": [test]}))
    done = subprocess.run([tool("promtool"), "test", "rules", file], capture_output=True, text=True)
    names = set(re.findall(r'alertname="(\w+)"', done.stdout + done.stderr))
    assert names or not done.returncode, done
    return names


@pytest.mark.slow
@pytest.mark.parametrize(
    ("outage", "code", "stops"),
    [
        (postgres, "postgres_failed", "reads"),
        (postgres_without_search, "postgres_failed", ""),
        (key_device, "custody_unavailable", ""),
        (embedder, "embedder_unavailable", ""),
        (spare_disk_space, "disk_low", ""),
        (disk, "disk_full", "writes"),
        (voters, "no_lease", "writes"),
        (issuer, "not_fresh", "writes"),
    ],
)
def test_all_five_views_of_health_agree(in_world, request, tmp_path, outage, code, stops):
    async def scenario(world):
        async with aclosing(outage(world, request.getfixturevalue)) as stages:
            await anext(stages)
            await world.settle()
            async with link_to(world, NODE) as link, link_to(world, OTHER) as other:
                await check(world, stages, link, other)

    async def check(world, stages, link, other):
        client = AsyncFailoverLink([link, other])
        assert not alerts(await scrape_until(world, lambda codes: not codes), tmp_path)
        await client.call("list", {})
        assert client.direct is link

        await anext(stages)  # no agent calls until the node has noticed
        text = await scrape_until(world, lambda codes: code in codes)
        assert await probes(link) == (stops != "reads", not stops)
        assert f"hive_ready_for_reads {stops != 'reads':d}" in text.splitlines()
        firing = alerts(text, tmp_path)
        assert "HiveDependencyFailing" in firing
        assert ("HiveNotReady" in firing) == bool(stops)
        # The doctor's trial write turns the prediction of a full disk into a failure.
        finding = (await doctor(world))["store_failed" if code == "disk_full" else code]
        assert finding.get("stops", []) == stops.split()

        await client.call("list", {})
        assert client.direct is (other if stops == "reads" else link)
        with pytest.raises(HiveError) if stops == "writes" else nullcontext():
            await client.call("remember", {"text": "A refused write is not repeated"})
        await client.call("remember", {"text": "The next one succeeds"})
        assert client.direct is (other if stops else link)

        await anext(stages)
        await scrape_until(world, lambda codes: not codes)
        assert await probes(link) == (True, True)
        assert not await doctor(world)

    if outage is voters:
        in_world(scenario, setup=coordinate_with_three_voters)
    else:
        in_world(scenario, names=(OTHER, NODE))


def test_clients_know_each_refusal_that_makes_a_node_not_ready():
    own = {code for code, reason in REASONS.items() if reason.fault is Fault.OURSELVES}
    assert all(Refused(code, 0).is_retryable for code in own)


@pytest.mark.integration
def test_a_client_follows_the_probes_where_no_error_blames_the_node(in_world, monkeypatch):
    @partial(in_world, names=(OTHER, NODE))
    async def _(world):
        node = world.node(NODE)
        async with link_to(world, NODE) as link, link_to(world, OTHER) as other:
            with monkeypatch.context() as patch:
                patch.setattr(node.networking.first_catch_up, "is_pending", lambda: True)
                assert "warnings" in await link.call("list", {})
                assert "warnings" not in await AsyncFailoverLink([link, other]).call("list", {})

            node.is_copy = True
            client = AsyncFailoverLink([link, other])
            with pytest.raises(HiveError):
                await client.call("remember", {"text": "refused"})
            await world.advance(5)
            await client.call("remember", {"text": "accepted"})
            assert client.direct is other


@pytest.mark.integration
def test_an_absent_issuer_is_reported_before_the_records_expire(in_world):
    @partial(in_world, names=(OTHER, NODE))
    async def _(world):
        await world.stop(OTHER)
        await scrape_until(world, lambda codes: "issuer_unreachable" in codes)
        assert "renewal_overdue" not in await doctor(world)
        await world.jump(days=0.6)
        assert "renewal_overdue" in await doctor(world)
        await world.settle()
        await scrape_until(world, lambda codes: not codes)


@pytest.mark.integration
def test_a_filling_index_warns_and_a_full_one_is_not_ready(in_world):
    @partial(in_world, names=(OTHER,))
    async def _(world):
        await restart_with(world, OTHER, search_memory_mib_max=1)
        await world.settle()
        seen = {}
        for batch in range(100):
            texts = (" ".join(f"w{batch}x{row}x{word}" for word in range(50)) for row in range(100))
            await world.call(OTHER, "remember_many", items=[{"text": text} for text in texts])
            seen |= await doctor(world, OTHER)
            if "search_failing" in seen:
                break
        assert list(seen) == ["search_index_filling", "search_failing"]
        await restart_with(world, OTHER)  # without a doctor or a search, the node notices too
        text = await scrape_until(world, lambda codes: "search_failing" in codes, OTHER)
        assert "hive_ready_for_reads 0" in text.splitlines()


@pytest.mark.integration
def test_retirements_and_short_lived_agents_raise_no_alarm(in_world, tmp_path):
    @partial(in_world, names=(OTHER, NODE))
    async def _(world):
        await world.call(OTHER, "agent_issue", name="short", hours=2)
        await world.call(OTHER, "agent_issue", name="gone")
        await world.remove(NODE)
        for name in (NODE, "gone"):
            await world.call(OTHER, "revoke", name=name, reason="retired", wait_s=1)
        await world.advance(70)
        assert not await doctor(world, OTHER)
        text = (await world.call(OTHER, "exposition"))["text"]
        assert 'hive_trust_left_seconds{record="agent"}' in text
        assert not alerts(text, tmp_path)
