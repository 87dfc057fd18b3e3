from __future__ import annotations

from pathlib import Path

from tests.support.cli.shell import Laptop


def test_an_export_verifies_offline_and_a_changed_byte_does_not(
    laptop: Laptop, tmp_path: Path
) -> None:
    told = laptop.ask("remember", "Otters hold hands")
    bundle = tmp_path / "otters.bundle"
    assert laptop.type("export", told["id"], "-o", str(bundle)).exit_code == 0
    federation = laptop.ask("status")["federation"]["id"]
    assert laptop.ask("verify", str(bundle), "--root", federation)["is_valid"] is True
    other = laptop.type("verify", str(bundle), "--root", "00" * 32)
    assert (other.exit_code, "does not verify" in other.stderr) == (1, True)
    assert "belongs to another federation" in other.stderr
    octets = bytearray(bundle.read_bytes())
    octets[-40] ^= 1
    bundle.write_bytes(octets)
    assert laptop.type("verify", str(bundle)).exit_code == 1


def test_verify_reports_authors_and_gaps(laptop: Laptop, tmp_path: Path) -> None:
    ids = [laptop.ask("remember", f"Otter {number}")["id"] for number in range(3)]
    laptop.ask("export", ids[0], ids[2], "-o", str(tmp_path / "otters.bundle"))
    told = laptop.type("verify", str(tmp_path / "otters.bundle")).stdout
    assert "Gaps in the logs  1" in told
    assert "me of home: 2\n" in told


def test_a_foreign_bundle_is_refused_in_few_lines(laptop: Laptop, tmp_path: Path) -> None:
    """An id given twice is exported once, and only the first refusals are shown."""
    ids = [laptop.ask("remember", f"Otter {number}")["id"] for number in range(7)]
    bundle = str(tmp_path / "otters.bundle")
    assert laptop.ask("export", *ids, ids[0], "--namespace", "home", "-o", bundle)["count"] == 7
    done = laptop.type("verify", bundle, "--root", "00" * 32)
    assert done.exit_code == 1
    assert done.stdout.count("Problem: ") == 5
    assert "more were refused: --json" in done.stdout
