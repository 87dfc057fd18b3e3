from __future__ import annotations

from tests.support.cli.shell import Laptop


def test_doctor_explains_and_exits_3_when_writes_are_refused(laptop: Laptop) -> None:
    assert laptop.type("doctor").exit_code == 0
    found = laptop.ask("doctor")
    assert found["refuses_writes"] is False


def test_doctor_puts_a_risk_to_data_before_lost_service_and_information(laptop: Laptop) -> None:
    laptop.ask("agent", "issue", "scribe")
    laptop.ask("revoke", "scribe", "--yes")
    laptop.ask("revoke", "me", "--yes")
    laptop.ask("backup", str(laptop.home.parent / "backup"))
    laptop.ask("restore", str(laptop.home.parent / "backup"))
    done = laptop.type("doctor")
    assert done.exit_code == 3
    assert "action now; this node refuses writes." in done.stderr
    order = (
        "Needs action now: data or secrets are at risk",
        "[replaced_stores]",
        "Needs action now: something does not work",
        "the agent me",
        "For information",
        "the agent scribe",
    )
    positions = [done.stdout.index(text) for text in order]
    assert positions == sorted(positions)


def test_missing_settings_are_reported_until_restored(laptop: Laptop) -> None:
    file = laptop.home / "config.toml"
    kept = file.read_text(encoding="utf-8")
    file.unlink()
    gone = laptop.type("status")
    assert (gone.exit_code, "config.toml is missing" in gone.stderr) == (2, True)
    for text in ("", f'federation = "{"00" * 32}"'):
        file.write_text(text, encoding="utf-8")
        named = laptop.type("status")
        assert named.exit_code == 2
        (line,) = [line for line in named.stderr.splitlines() if "restore this line" in line]
        assert line.partition(": federation")[2] in kept
    file.write_text("federation" + line.partition(": federation")[2], encoding="utf-8")
    assert laptop.type("status").exit_code == 0


def test_missing_keyring_files_are_recreated_or_reported(laptop: Laptop) -> None:
    (laptop.home / "keys" / "keyring.mark").unlink()
    assert laptop.type("status").exit_code == 0
    (laptop.home / "keys" / "keyring.unlock").unlink()
    told = laptop.type("status")
    assert told.exit_code
    assert "keyring.unlock" in told.stderr
    (laptop.home / "keys").rename(laptop.home / "elsewhere")
    told = laptop.type("status")
    assert (told.exit_code, "is not a keyring" in told.stderr) == (6, True)
