"""`hive init` and `hive import BACKUP`, after the disk with the keys was lost."""

import os
import shutil

import pytest

from hive import connect
from hive.node.home import Home
from tests.support.cli.shell import Laptop
from tests.support.node.node_operator import findings


def new_home(folder, name, *flags):
    home = Laptop(folder / name)
    home.ask("init", "--listen", "127.0.0.1:0", *flags)
    return home


def backed_up(home, name="monday", *flags):
    backup = home.home.with_name(name)
    home.ask("backup", str(backup), *flags)
    return str(backup)


def texts(home):
    return sorted((x["namespace"], x["text"]) for x in home.ask("list")["memories"])


def descriptor(text):
    reading, writing = os.pipe()
    os.write(writing, text.encode())
    os.close(writing)
    return str(reading)


@pytest.fixture
def old(tmp_path):
    return new_home(tmp_path, "old")


def test_memories_links_versions_and_old_ids_return_and_erased_ones_do_not(old, tmp_path):
    with connect(old.home) as hive:
        first = hive.remember("Pump seven leaks", tags=["pumps"])["id"]
        hive.update(first, text="Pump seven was replaced")
        hive.remember("24", key="counter", namespace="home/state")
        hive.remember("For the partners", namespace="commons")
        hive.forget([hive.remember("The gate code is 1234")["id"]])
        hive.link("Boiler", "protected_by", "K2")
    backup = backed_up(old)
    shutil.rmtree(old.home)

    new = new_home(tmp_path, "new")
    assert new.ask("import", backup, "--dry-run")["imported"] == 3
    assert texts(new) == []
    done = new.ask("import", backup)

    assert (done["imported"], done["versions"], done["links"]) == (3, 1, 1)
    assert texts(new) == [
        ("home", "Pump seven was replaced"),
        ("home/commons", "For the partners"),
        ("home/state", "24"),
    ]
    with connect(new.home) as hive:
        assert hive.get(first)["tags"] == ["pumps"]
        assert hive.get(key="counter", namespace="home/state")["text"] == "24"
    assert "protected_by" in new.type("recall", "Boiler").stdout
    assert new.ask("import", backup)["known"] == 5
    assert findings(Home(new.home)) == {}
    assert not Home(new.home).replaced_stores


@pytest.mark.parametrize("order", [("monday", "tuesday"), ("tuesday", "monday")])
def test_no_backup_returns_what_another_or_the_home_has_forgotten(old, tmp_path, order):
    ids = {text: old.ask("remember", text)["id"] for text in ("early", "late", "kept")}
    backups = {"monday": backed_up(old)}
    old.ask("forget", ids["early"])
    backups["tuesday"] = backed_up(old, "tuesday")

    new = new_home(tmp_path, "new")
    new.ask("import", backups[order[0]])
    new.ask("forget", ids["late"])
    new.ask("import", backups[order[1]])

    assert texts(new) == [("home", "kept")]


def test_a_key_keeps_the_value_that_it_got_after_the_loss(old, tmp_path):
    old.ask("remember", "blue", "--key", "colour")
    backup = backed_up(old)
    new = new_home(tmp_path, "new")
    new.ask("remember", "green", "--key", "colour")

    assert new.ask("import", backup)["changed_in_hive"] == 1
    assert texts(new) == [("home", "green")]
    assert findings(Home(new.home)) == {}


def test_a_source_continues_without_duplicates_or_forgotten_rows(old, tmp_path):
    table = tmp_path / "people.csv"
    table.write_text("id,text\n1,Ann likes tea\n2,Bob likes coffee\n")
    old.ask("import", str(table))
    (bob,) = (x for x in old.ask("list")["memories"] if "Bob" in x["text"])
    old.ask("forget", bob["id"])
    new = new_home(tmp_path, "new")
    new.ask("import", backed_up(old))

    assert new.ask("import", str(table))["imported"] == 0
    table.write_text("id,text\n1,Ann likes cocoa\n2,Bob likes coffee\n")
    new.ask("import", str(table), "--sync")
    assert texts(new) == [("home", "Ann likes cocoa")]


def test_an_encrypted_backup_of_another_name_goes_below_the_homes_namespace(tmp_path):
    old = new_home(tmp_path, "old", "--org", "acme")
    old.ask("remember", "Pump seven leaks")
    backup = backed_up(old, "monday", "--backup-passphrase-fd", descriptor("correct horse"))
    new = new_home(tmp_path, "new")

    done = new.type("import", backup, "--backup-passphrase-fd", descriptor("correct horse"))

    assert "acme becomes home/acme" in done.stdout
    assert texts(new) == [("home/acme", "Pump seven leaks")]


@pytest.mark.parametrize("rule", ['retention = ["home=30"]', 'residency = ["home=local"]'])
def test_a_limit_of_the_lost_home_is_not_dropped_unasked(old, tmp_path, rule):
    def limit(home):
        with (home.home / "config.toml").open("a") as settings:
            settings.write(f"{rule}\n")

    limit(old)
    old.ask("remember", "Pump seven leaks")
    backup = backed_up(old)
    new = new_home(tmp_path, "new")

    refused = new.type("import", backup)
    assert refused.exit_code
    assert f"set `{rule.split()[0]}` for home" in refused.stderr
    assert texts(new) == []
    limit(new)
    assert new.ask("import", backup)["imported"] == 1


def test_a_read_rule_of_the_lost_home_is_not_dropped_unasked(old, tmp_path):
    def restrict(home, rule):
        file = tmp_path / "policy.toml"
        file.write_text(f"namespace = 'home/patients'\nrules = '''{rule}'''")
        home.ask("policy", "propose", str(file), "--approve")

    old.ask("remember", "Ada is ill", "-n", "home/patients")
    restrict(
        old,
        '@id("no-clerk") forbid (principal, action, resource) when { principal.name == "clerk" };',
    )
    backup = backed_up(old)
    new = new_home(tmp_path, "new")

    refused = new.type("import", backup)
    assert refused.exit_code
    assert texts(new) == []
    restrict(new, refused.stderr[refused.stderr.index("@id") :])
    assert new.ask("import", backup)["imported"] == 1


def test_a_shared_destination_and_the_backups_own_home_are_refused(old, tmp_path):
    old.ask("remember", "Pump seven leaks")
    backup = backed_up(old)
    new = new_home(tmp_path, "new")

    assert "hive repair --from" in old.type("import", backup).stderr
    assert (
        "private namespace with --namespace" in new.type("import", backup, "-n", "commons").stderr
    )
    assert (texts(old), texts(new)) == ([("home", "Pump seven leaks")], [])


def test_restore_names_this_way_when_it_lacks_the_keys(old, tmp_path):
    backup = backed_up(old)
    for home in (Laptop(tmp_path / "empty"), new_home(tmp_path, "new")):
        assert f"`hive import {backup}`" in home.type("restore", backup).stderr


def test_a_scope_that_a_later_backup_has_erased_is_not_named(tmp_path):
    old = new_home(tmp_path, "old", "--org", "acme")
    old.ask("remember", "Drinks tea", "--scope-id", "ann.weller@example.org")
    old.ask("remember", "Pump seven leaks")
    with connect(old.home) as hive:
        hive.claim("renewal", scope_id="ann.weller@example.org")
    monday = backed_up(old)
    old.ask("subject", "erase", "ann.weller@example.org", "--yes")
    new = new_home(tmp_path, "new")

    for backup in (monday, backed_up(old, "tuesday")):
        new.ask("import", backup)

    assert "home/acme/hive.erased" in str(new.ask("log"))
    for home in (old, new):  # `doctor` lists the namespaces that only this node has
        with connect(home.home) as hive:
            for operation in ("taxonomy", "log", "doctor", "claim_list"):
                assert "weller" not in str(hive.call(operation)), operation


def test_the_personal_namespace_of_a_moved_home_becomes_the_new_homes(tmp_path):
    old = new_home(tmp_path, "old", "--org", "bob")
    settings = old.home / "config.toml"
    kept = [line for line in settings.read_text().splitlines() if not line.startswith("namespace")]
    moved = ['namespace = "bob/home"', 'namespace_aliases = ["home=bob/home"]']
    settings.write_text("\n".join([*moved, *kept]))
    old.ask("remember", "Likes tea")
    old.ask("remember", "Deploy with make ship", "--namespace", "home/shop-f6ef4e0a")
    new = new_home(tmp_path, "new")

    new.ask("import", backed_up(old))

    assert texts(new) == [("home", "Likes tea"), ("home/shop-f6ef4e0a", "Deploy with make ship")]
