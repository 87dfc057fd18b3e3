"""The upgrade notes' steps and repairs for ended nodes, standbys and backups."""

import pytest

from hive import HiveError
from tests.compatibility.installation import from_0_8, from_0_9
from tests.compatibility.release import eventually

pytestmark = [pytest.mark.slow, pytest.mark.release]


def revoke_with_unsent_writes(site, reason, *texts):
    """Revokes the writer `old` while it is off."""
    site.stop("ann")
    for text in texts:
        site.call("old", "remember", text=text, namespace="home")
    site.stop("old")
    site.up("ann")
    site.run(f"revoke old --reason {reason} --yes --wait 1")


@from_0_9
@pytest.mark.parametrize("reason", ["retired", "compromised"])
def test_an_ended_node_hands_in_its_last_writes(site, reason):
    site.create("ann", "init --upgraded")
    site.add_writer("old")
    revoke_with_unsent_writes(site, reason, "Wanted", "Mistaken")
    site.start("old", site.build)

    site.stop("old")
    site.run("retire old --from old --yes")
    entries = {entry["text"]: entry["id"] for entry in site.run("cut-off list")["entries"]}
    site.run(f"cut-off drop {entries['Mistaken']}")
    site.install()
    if reason == "compromised":
        assert site.texts() == []
        site.run("cut-off restore --all")
    eventually(site.texts)
    assert site.texts() == ["Wanted"]


@from_0_9
def test_a_table_that_a_node_and_its_standby_both_imported_is_kept_once(site):
    def await_on_both(*texts):
        eventually(lambda: site.texts("ann") == site.texts("spare") == list(texts))

    site.create("ann", "init --upgraded")
    site.add_standby("spare")
    for home in site.running:
        site.write(f"{home}-files/parts.csv", "id,text", "1,Fan", "2,Pump")
        site.run(f"import {home}-files/parts.csv", home)
    await_on_both("Fan", "Fan", "Pump", "Pump")

    site.install()
    for home in site.running:
        site.run(f"import {home}-files/parts.csv", home)
    site.write("spare-files/parts.csv", "id,text")
    site.run("import spare-files/parts.csv --sync --yes", "spare")
    await_on_both("Fan", "Pump")
    site.write("ann-files/parts.csv", "id,text", "1,Fan", "2,Pump 2")
    site.run("import ann-files/parts.csv --sync")
    await_on_both("Fan", "Pump 2")


@from_0_9
def test_the_second_agent_of_one_name_is_revoked(site):
    def is_accepted(token):
        try:
            with site.http("ann", token) as client:
                return "memories" in client.call("list")
        except HiveError:
            return False

    site.create("ann", "init --upgraded")
    site.add_writer("spare")
    tokens = []
    for home in site.running:
        site.run("agent issue app --allow home=remember,recall", home)
        tokens.append(site.run("token create --agent app", home)["token"])
    site.promote("spare")
    eventually(lambda: all(map(is_accepted, tokens)))
    site.run("revoke app")

    site.install()
    assert any(map(is_accepted, tokens))
    agents = site.run("agent list")["agents"]
    (other,) = [agent["name"] for agent in agents if agent["name"].startswith("app-")]
    site.run(f"revoke {other}")
    assert not any(map(is_accepted, tokens))


@from_0_8
def test_the_hidden_writes_of_a_retired_node_return(site):
    site.create("ann", "init --upgraded")
    for home in ("old", "holder"):
        site.add_writer(home)
    site.stop("ann")
    site.run("remember 'Sold 40 lots' --durability quorum:2", "old")
    for home in ("old", "holder"):
        site.stop(home)
    site.up("ann")
    site.run("revoke old --reason retired --yes --wait 1")
    site.up("holder")
    (hidden,) = eventually(lambda: site.call("holder", "cut_off_list")["entries"])

    site.install()
    eventually(lambda: site.texts("ann") == site.texts("holder") == ["Sold 40 lots"])
    site.run("cut-off list", "holder")
    site.run("cut-off restore --all", "holder")
    site.run(f"update {hidden['id']} 'Sold 41 lots'")
    eventually(lambda: site.texts("ann") == site.texts("holder") == ["Sold 41 lots"])


@from_0_8
def test_the_data_of_a_retired_region_returns_and_backups_name_it(site):
    residency = ["home/eu=eu-west"]
    site.create("ann", "init --upgraded --region us-east", residency=residency)
    site.add_writer("old", "--region eu-west", residency=residency)
    id = site.run("remember 'Emil lives in Graz' -n home/eu", "old")["id"]
    site.run("revoke old --reason retired --yes")
    site.stop("old")
    assert not site.run("repair --from old/store")["remaining"]

    site.install()
    assert site.run("repair --from old/store")["not_admitted"] == 1
    site.add_writer("next", "--region eu-west", residency=residency)
    site.run("repair --from old/store", "next")
    site.run("cut-off restore --all", "next")
    site.run(f"update {id} 'Emil lives in Wels'", "next")
    assert site.texts("next") == ["Emil lives in Wels"]
    assert site.texts("ann") == []

    backup = site.run("backup monday")
    assert "home/eu" in str(backup["lacks"])
    assert "`hive backup` on next" in str(backup["warnings"])
    assert not site.run("backup monday-eu", "next")["lacks"]["namespaces"]


@from_0_8
def test_doctor_follows_key_changes_after_one_new_key_backup(site):
    def is_outdated():
        return "key_backup_outdated" in str(site.call("ann", "doctor")["findings"])

    site.create("ann", "init --upgraded")
    site.run_with_passphrase("keys backup first.keys")
    site.call("ann", "org_rotate", key="issuer")

    site.install()
    assert not is_outdated()
    site.run_with_passphrase("keys backup second.keys")
    assert not is_outdated()
    site.call("ann", "org_rotate", key="issuer")
    eventually(is_outdated)
