"""`hive restore --keys`."""

import os

import pytest

from cli.common import session
from hive.node.home import Home
from tests.support.cli.shell import Laptop
from tests.support.node.node_operator import findings


def passphrase(text="correct horse"):
    reading, writing = os.pipe()
    os.write(writing, text.encode())
    os.close(writing)
    return "--backup-passphrase-fd", str(reading)


def back_up(home, name):
    """Returns the arguments that restore it. The data is encrypted with the keys' passphrase."""
    data, keys = (str(home.home.with_name(each)) for each in (name, f"{name}.keys"))
    home.ask("keys", "backup", keys, *passphrase())
    home.ask("backup", data, *passphrase())
    return "restore", data, "--keys", keys


def test_one_command_restores_a_lone_machine_and_its_next_backup_too(laptop, tmp_path):
    laptop.ask("remember", "Pump seven leaks")
    second = Laptop(tmp_path / "second")
    done = second.ask(*back_up(laptop, "monday"), *passphrase(), "--yes")

    assert findings(Home(second.home)) == {}
    second.ask("remember", "Pump eight is new")
    second.ask("backup", str(tmp_path / "tuesday"))
    third = Laptop(tmp_path / "third")
    third.ask(
        "restore", str(tmp_path / "tuesday"), "--keys", done["key_backup"], *passphrase(), "-y"
    )
    assert len(third.ask("list")["memories"]) == 2
    assert findings(Home(third.home)) == {}


@pytest.mark.parametrize(
    ("answer", "open_findings"), [("y", []), ("n", ["revocations_unconfirmed"])]
)
def test_only_the_users_answer_confirms_the_revocations(
    laptop, tmp_path, monkeypatch, answer, open_findings
):
    restore = back_up(laptop, "monday")
    fresh = Laptop(tmp_path / "fresh")
    with monkeypatch.context() as terminal:
        terminal.setattr(session, "_is_person", lambda: True)
        done = fresh.type(*restore, *passphrase(), stdin=f"\n\n{answer}\n")
    assert done.exit_code == 0, done.output
    assert list(findings(Home(fresh.home))) == open_findings


def test_a_refusal_or_a_dry_run_leaves_the_home_absent(laptop, tmp_path):
    restore = back_up(laptop, "monday")
    other = Laptop(tmp_path / "other")
    other.ask("init")
    foreign_keys = back_up(other, "tuesday")[-1]
    fresh = Laptop(tmp_path / "fresh")

    assert fresh.ask(*restore, *passphrase(), "--dry-run")["keys_checked"]
    assert "--yes" in fresh.type(*restore, *passphrase()).stderr
    assert fresh.type(*restore, *passphrase("wrong horse"), "--yes").exit_code
    refused = fresh.type(*restore[:-1], foreign_keys, *passphrase(), "--yes")
    assert "has no key of a node that the backup knows" in refused.stderr
    assert not fresh.home.exists()
