"""Status reports predict write refusals, and a write under a wrong clock does not block a node."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from hive.errors import Refused, StateError
from hive.node.home import Home, initialise
from hive.node.issuer.enrolment import join
from hive.wire.clock import iso_time
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import (
    HOUR_MS,
    Living,
    Skew,
    address,
    federation,
    found,
    living,
    run,
    until,
)

pytestmark = pytest.mark.virtual_time

DAY_MS = 24 * HOUR_MS


@pytest.fixture
def laptop(tmp_path: Path, skew: Skew) -> Laptop:
    initialise(tmp_path / "home", listen=address())
    return Laptop(tmp_path / "home")


def texts(laptop: Laptop) -> set[str]:
    return {hit["text"] for hit in laptop.ask("search", "otters")["hits"]}


def adopt(laptop: Laptop, namespace: str, rules: str) -> None:
    (file := laptop.home.with_name("p.toml")).write_text(f'namespace = "{namespace}"\n{rules}')
    assert laptop.ask("policy", "propose", str(file), "--approve")["state"] == "active"


async def agreed_refusal(node: Living) -> Refused:
    """Returns the refusal of a write, after checking that every status report predicted it."""
    doctor, status = await node.call("doctor"), await node.call("status")
    assert not (await node.call("capabilities"))["can_write"]
    with pytest.raises(Refused) as caught:
        await node.call("remember", text="sample")
    assert doctor["refuses_writes"]
    assert caught.value.reason in [
        f["code"] for f in doctor["findings"] if f["severity"] == "error"
    ]
    assert status["writes"]["refused"][0]["reason"] == caught.value.reason
    return caught.value


@pytest.mark.parametrize(("days", "has_policy"), [(60, False), (60, True), (500, False)])
def test_a_laptop_can_resume_writing_after_a_write_dated_in_the_future(
    laptop: Laptop, skew: Skew, days: int, has_policy: bool
) -> None:
    before = laptop.ask("remember", "otters before")
    if has_policy:
        adopt(laptop, before["namespace"], "")
    assert not laptop.ask("resume-writes")["namespaces"]
    skew.ms = days * DAY_MS
    ahead = laptop.ask("remember", "otters ahead")
    skew.ms = 0
    date = iso_time(ahead["hlc_ms"])
    assert date in laptop.type("resume-writes", "--dry-run").stdout
    for told in laptop.type("remember", "blocked"), laptop.type("doctor"):
        assert told.exit_code == 3
        assert date in told.output
        assert "hive resume-writes" in told.output
    laptop.ask("resume-writes")
    laptop.ask("update", before["id"], "otters after")
    assert not laptop.ask("doctor")["findings"]
    assert texts(laptop) == {"otters ahead", "otters after"}
    assert date in laptop.type("update", ahead["id"], "edited").stderr
    if has_policy:
        adopt(laptop, "commons", "")
    laptop.ask("forget", ahead["id"])
    skew.ms = days * DAY_MS + HOUR_MS
    laptop.ask("remember", "otters later")
    assert texts(laptop) == {"otters after", "otters later"}


@pytest.mark.slow
def test_peers_get_new_writes_now_and_future_ones_at_their_date(laptop: Laptop, skew: Skew) -> None:
    homes = Home(laptop.home), Home(laptop.home.with_name("second"))
    secret = laptop.ask("remember", "secret")["id"]

    async def enrol() -> None:
        async with living(homes[0]) as one:
            invite = (await one.call("invite", name="second"))["invite"]
            await trio.to_thread.run_sync(lambda: join(homes[1].path, invite, listen=address()))
            async with living(homes[1]) as two:
                await until(lambda: two.holds(secret), "replication")
                me = one.node.agents.find("me").hex()
                own = await one.call("revoke", name=me, dry_run=True, wait_s=60)
                assert not own["warnings"]
            plan = await one.call("revoke", name="second", dry_run=True, wait_s=1)
            (about_writes,) = plan["warnings"]
            assert "the writes of second that no other node has received" in about_writes

    async def blocked() -> None:
        async with living(homes[0]) as one:
            assert (await agreed_refusal(one)).reason == "log_ahead"
            with pytest.raises(StateError, match="running"):
                await one.call("resume_writes")

    async def replicates(id: str) -> None:
        async with living(homes[0]), living(homes[1]) as two:
            await until(lambda: two.holds(id), "replication", 90)
            assert not two.holds(ahead)
            assert (await two.call("show", id=secret))["state"] == "forgotten"
            assert not (await two.call("status"))["forks"]

    run(enrol)
    skew.ms = 60 * DAY_MS
    ahead = laptop.ask("remember", "ahead")["id"]
    laptop.ask("forget", secret)
    skew.ms = 0
    run(blocked)
    laptop.ask(*laptop.ask("resume-writes")["next_steps"][0].split("`")[1].split()[1:])
    run(replicates, laptop.ask("remember", "after")["id"])
    skew.ms = 61 * DAY_MS
    # By bundle, because TLS uses the real clock.
    laptop.ask("export", ahead, "-o", bundle := str(laptop.home.with_name("ahead.bundle")))
    assert Laptop(homes[1].path).ask("import", bundle)["admitted"] == 1


def test_a_home_created_with_its_clock_ahead_can_be_exported(tmp_path: Path, skew: Skew) -> None:
    old, new, file = Laptop(tmp_path / "old"), Laptop(tmp_path / "new"), str(tmp_path / "all.jsonl")
    skew.ms = 60 * DAY_MS
    old.ask("init")
    old.ask("remember", "otters")
    skew.ms = 0
    assert "hive export -o all.jsonl" in old.type("doctor").stdout
    old.ask("export", "-o", file)
    new.ask("init")
    new.ask("import", file)
    assert texts(new) == {"otters"}


@pytest.mark.parametrize(
    ("rules", "reason"),
    [
        ('durability = "quorum:3"', "durability_not_met"),
        (
            'rules = \'@id("no") forbid(principal, action in Hive::Action::"write", resource);\'',
            "law_denied",
        ),
    ],
)
def test_reports_predict_the_refusal_of_a_policy(laptop: Laptop, rules: str, reason: str) -> None:
    adopt(laptop, Home(laptop.home).settings().namespace, rules)

    async def main() -> None:
        async with living(Home(laptop.home), is_online=False) as node:
            assert (await agreed_refusal(node)).reason == reason

    run(main)


def test_a_freshness_refusal_names_the_unreachable_issuer_nodes(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    acme, bell = realm.member("acme"), realm.member("bell")

    async def main() -> None:
        async with federation(acme, bell) as (one, two):
            id = (await two.call("remember", text="hello", namespace="commons"))["id"]
            await until(lambda: one.holds(id), "replication")
        async with living(bell, is_online=False, namespace="commons") as node:
            assert f"of acme; peer addresses: {realm.bootstrap[0]}" in str(
                await agreed_refusal(node)
            )
        async with living(acme, is_online=False, namespace="commons") as node:
            told = str(await agreed_refusal(node))
            assert "node acme-1 has not heard from the issuer node of bell [bell-1]" in told

    run(main)
