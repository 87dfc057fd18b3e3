"""A restore in place, a copy of a home and a move keep the restrictions that they can know of."""

from __future__ import annotations

import json
import shutil

import pytest

from hive.api.admin import moving
from hive.node import home as homes
from hive.node.home import Home
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore
from tests.support.cli.shell import Laptop

NO_CLERK = """
rules = '''@id("no-clerk") forbid (principal, action == Hive::Action::"recall", resource)
when { principal.name == "clerk" };'''
"""


def set_policy(laptop, namespace, settings):
    file = laptop.home.parent / "policy.toml"
    file.write_text(f'namespace = "{namespace}"\n{settings}')
    assert laptop.ask("policy", "propose", str(file), "--approve")["state"] == "active"


def texts(laptop, *words):
    return [memory["text"] for memory in laptop.ask("list", *words)["memories"]]


def findings(laptop):
    return {each["code"] for each in json.loads(laptop.type("doctor", "--json").stdout)["findings"]}


def add_patient_and_clerk(laptop):
    laptop.ask("agent", "issue", "clerk", "--allow", "home=all")
    laptop.ask("remember", "Ada has an ear infection", "-n", "home/patients")
    assert texts(laptop, "-a", "clerk")


def replace_by_copy(laptop):
    aside = laptop.home.with_name("aside")
    laptop.home.rename(aside)
    shutil.copytree(aside, laptop.home)


@pytest.mark.parametrize("has_log", [False, True], ids=["first policy", "later policy"])
def test_a_restore_in_place_keeps_a_later_read_rule(laptop, tmp_path, has_log):
    add_patient_and_clerk(laptop)
    if has_log:
        set_policy(laptop, "home/other", "refuse_credentials = true")
    laptop.ask("backup", str(tmp_path / "monday"))
    set_policy(laptop, "home/patients", NO_CLERK)
    assert "governance log" not in laptop.type("restore", str(tmp_path / "monday")).stderr
    assert texts(laptop, "-a", "clerk") == []
    assert texts(laptop) == ["Ada has an ear infection"]
    laptop.ask("confirm-revocations", "--yes")
    laptop.ask("remember", "Writes go on", "-n", "home/patients")
    assert texts(laptop, "-a", "clerk") == []


def test_a_restore_takes_the_backups_log_if_the_stores_is_damaged(laptop, tmp_path):
    add_patient_and_clerk(laptop)
    set_policy(laptop, "home/patients", NO_CLERK)
    laptop.ask("backup", str(tmp_path / "monday"))
    set_policy(laptop, "home/other", "refuse_credentials = true")
    with LmdbStore(Home(laptop.home).store) as store:
        store.apply([PutMeta("governance/entry/2", b"damaged")])
    assert "governance log" in laptop.type("restore", str(tmp_path / "monday")).stderr
    assert texts(laptop, "-a", "clerk") == []


def test_a_copied_home_refuses_older_tokens_until_the_confirmation(laptop):
    laptop.ask("token", "create", "--agent", "me")
    replace_by_copy(laptop)
    laptop.ask("remember", "The copy takes its identity")
    assert doubted_before_ms(laptop)
    assert "revocations_unconfirmed" in findings(laptop)
    laptop.ask("confirm-revocations", "--yes")
    assert not doubted_before_ms(laptop)


def test_a_volume_that_is_mounted_anew_keeps_its_tokens(laptop, monkeypatch):
    laptop.ask("token", "create", "--agent", "me")
    for container in ("first", "second"):
        monkeypatch.setattr(homes, "_machine_id", lambda name=container: name)
        laptop.ask("forget", laptop.ask("remember", f"In the {container} container")["id"])
        assert not doubted_before_ms(laptop)


@pytest.mark.parametrize("is_copy", [False, True], ids=["mounted anew", "copied"])
def test_a_restore_in_a_container_doubts_only_a_copy(laptop, tmp_path, monkeypatch, is_copy):
    laptop.ask("token", "create", "--agent", "me")
    laptop.ask("backup", str(tmp_path / "monday"))
    if is_copy:
        replace_by_copy(laptop)
    monkeypatch.setattr(homes, "_machine_id", lambda: "the container that restores")
    laptop.ask("restore", str(tmp_path / "monday"))
    monkeypatch.setattr(homes, "_machine_id", lambda: "the next container")
    laptop.ask("remember", "The node takes its identity")
    assert bool(doubted_before_ms(laptop)) == is_copy


def test_a_move_keeps_the_assertions_that_a_read_rule_depends_on(tmp_path):
    laptop = Laptop(tmp_path / "clinic")
    laptop.ask("init", "--listen", "127.0.0.1:0", "--assertion", "doctor", "--assertion", "temp")
    add_patient_and_clerk(laptop)
    everything = "--allow", "home=all", "--allow", "commons=all"
    laptop.ask("agent", "issue", "ann", *everything, "--assertion", "doctor")
    laptop.ask("agent", "issue", "bob", *everything, "--assertion", "doctor", "--assertion", "temp")
    rules = """rules = '''
@id("doctors") forbid (principal, action == Hive::Action::"recall", resource)
unless { principal.assertions.contains("doctor") && !principal.assertions.contains("temp") };'''"""
    set_policy(laptop, "home/patients", rules)
    assert move(laptop).exit_code == 0
    assert texts(laptop, "-a", "ann") == ["Ada has an ear infection"]
    assert texts(laptop, "-a", "bob") == texts(laptop, "-a", "clerk") == []


def move(laptop):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(moving, "needs_new_federation", lambda *_: True)  # as after a theft
        return laptop.type("init", "--move", "--yes")


def test_a_copied_home_moves_its_tokens_only_after_the_confirmation(laptop):
    laptop.ask("token", "create", "--agent", "me")
    replace_by_copy(laptop)
    assert "hive confirm-revocations" in move(laptop).stderr
    assert doubted_before_ms(laptop)
    laptop.ask("confirm-revocations", "--yes")
    assert move(laptop).exit_code == 0


def test_a_move_leaves_no_previous_store_out_of_the_reach_of_forgets(laptop, tmp_path):
    laptop.ask("backup", str(tmp_path / "monday"))
    laptop.ask("remember", "Only the previous store has this")
    laptop.ask("restore", str(tmp_path / "monday"))
    previous = laptop.home / "store.before-1"
    assert f"forgets would no longer reach: {previous}" in move(laptop).stderr
    laptop.ask("repair", "--from", str(previous))
    shutil.rmtree(previous)
    assert move(laptop).exit_code == 0
    assert texts(laptop) == ["Only the previous store has this"]


def test_a_lone_home_with_an_empty_store_is_sent_to_the_restore(laptop, tmp_path):
    add_patient_and_clerk(laptop)
    set_policy(laptop, "home/patients", NO_CLERK)
    backup = str(tmp_path / "monday")
    laptop.ask("backup", backup)
    (laptop.home / "store/data.mdb").write_bytes(b"")
    for words in (["list"], ["repair", "--from", backup]):
        advice = laptop.type(*words).stderr
        assert "`hive restore BACKUP`" in advice
        assert "--from" not in advice
    laptop.ask("restore", backup)
    assert texts(laptop) == ["Ada has an ear infection"]
    assert texts(laptop, "-a", "clerk") == []


def doubted_before_ms(laptop):
    with LmdbStore(Home(laptop.home).store) as store:
        return int.from_bytes(store.meta("reverted") or b"")


def test_the_confirmation_resumes_writes_under_a_policy_on_a_lone_home(laptop):
    add_patient_and_clerk(laptop)
    set_policy(laptop, "home/patients", NO_CLERK)
    replace_by_copy(laptop)
    for _ in range(2):
        laptop.ask("confirm-revocations", "--yes")
        assert laptop.ask("governance", "status")["generation"] == 2
    laptop.ask("remember", "After the move", "-n", "home/patients")
    assert texts(laptop, "-a", "clerk") == []
