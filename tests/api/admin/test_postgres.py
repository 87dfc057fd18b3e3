"""The writes that only a lost node's Postgres has survive the node's retirement."""

import shlex

import pytest

from hive.node import config
from hive.testbed.loopback import free_addresses
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive
from tests.support.cli.shell import Laptop
from tests.support.postgres.postgres_world import sql

pytestmark = pytest.mark.slow


def test_a_restore_after_the_retirement_keeps_audited_writes(tmp_path, postgres_url, monkeypatch):
    def add(name):
        invite = hive(f"invite {name} --writer --home first")["invite"]
        hive(f"join {shlex.quote(invite)} --listen {free_addresses(1)[0]} --home {name}")
        config.amend(tmp_path / name / "config.toml", postgres_url=postgres_url, postgres_zone="z2")
        nodes.start(name)
        eventually(lambda: hive(f"capabilities --home {name}")["can_write"])

    def replace_in_database(old, new):
        sql(
            postgres_url,
            """UPDATE hive.deltas SET envelope = overlay(envelope PLACING %s
            FROM position(%s IN envelope)) WHERE position(%s IN envelope) > 0""",
            *(new, old, old),
        )

    monkeypatch.chdir(tmp_path)
    hive(f"init --listen {free_addresses(1)[0]} --home first")
    with Federation(tmp_path, {}) as nodes:
        nodes.start("first")
        add("lost")
        hive("postgres sync --home lost")
        nodes.stop("first")
        hive("agent issue unheard --allow home=remember --home lost")
        sold = hive("remember 'Sold 40 lots' --agent unheard --durability audit --home lost")["id"]
        hive(f"forget {hive('remember Mistake --home lost')['id']} --home lost")
        hive("remember 'Bought 7 lots' --durability audit --home lost")
        nodes.stop("lost")
        nodes.start("first")
        hive("revoke lost --reason retired --yes --wait 1 --home first")
        add("fresh")

        replace_in_database(b"40 lots", b"90 lots")
        assert "1 of the 4 entries" in Laptop(tmp_path / "fresh").type("postgres", "restore").stderr
        replace_in_database(b"90 lots", b"40 lots")
        restored = hive("postgres restore --home fresh")
        assert (restored["cut_off"], restored["discarded"]) == (4, 0)
        assert "hive cut-off restore --all" in str(restored["warnings"])
        hive("cut-off restore --all --home fresh")
        eventually(lambda: len(hive("list --home first")["memories"]) == 2)
        assert hive(f"get {sold} --home fresh")["text"] == "Sold 40 lots"


def test_retire_takes_the_writes_in_postgres_once_it_is_confirmed(
    tmp_path, postgres_url, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    hive(f"init --listen {free_addresses(1)[0]} --home first")
    with Federation(tmp_path, {}) as nodes:
        nodes.start("first")
        invite = hive("invite lost --standby --home first")["invite"]
        hive(f"join {shlex.quote(invite)} --listen {free_addresses(1)[0]} --home lost")
    config.amend(tmp_path / "lost" / "config.toml", postgres_url=postgres_url)
    sold = hive("remember 'Sold 40 lots' --home lost")["id"]
    hive("postgres sync --home lost")

    assert "What may be lost" in Laptop(tmp_path / "first").type("retire", "lost").stderr
    asked = Laptop(tmp_path / "first").type("retire", "lost", "--from", postgres_url)
    assert "confirmation is required" in asked.stderr
    assert hive("list --home first")["memories"] == []
    done = hive(f"retire lost --from {shlex.quote(postgres_url)} --yes --home first")
    assert done["state"] == "retired"
    assert hive(f"get {sold} --home first")["text"] == "Sold 40 lots"
