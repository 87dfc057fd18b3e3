import base64
from dataclasses import replace

from hive.protocol.certified_log.entries import Certified
from tests.support.cli.shell import Laptop


def test_bad_charters_change_nothing(laptop, tmp_path):
    other, foreign, cut = Laptop(tmp_path / "other"), tmp_path / "foreign", tmp_path / "cut"
    other.ask("init")
    other.ask("governance", "enable", "-o", str(foreign))
    cut.write_bytes(foreign.read_bytes()[:200])
    for line, code, reason in (
        ("enable --faults 1", 2, "impossible quorum"),
        ("enable --voter nobody", 2, "no valid node"),
        ("enable --issuer nobody", 2, "valid issuer"),
        ("reset --yes", 1, "no governance log"),
        (f"apply {foreign}", 1, "not known here"),
        (f"apply {cut}", 1, str(cut)),
    ):
        result = laptop.type("governance", *line.split())
        assert result.exit_code == code, result.output
        assert reason in result.stderr
    assert not laptop.ask("governance", "status")["enabled"]


def test_a_segment_verifies_offline_only_with_the_voters_that_lead_to_it(laptop, tmp_path):
    laptop.ask("governance", "enable")
    for _ in range(4):
        laptop.ask("governance", "probe")
    file, auditor = tmp_path / "segment", Laptop(tmp_path / "no home")
    export = "governance", "log", "-o", str(file)
    assert "no segment" in laptop.type(*export, "--first", "4", "--last", "3").stderr
    assert laptop.ask(*export, "--first", "3", "--last", "5")["entries"] == 3
    report = auditor.ask("governance", "verify", str(file))
    assert (report["first"], report["entries"]) == (3, 3)
    title, header, charter, *entries = file.read_bytes().splitlines()
    unsigned = replace(Certified.from_body_untrusted(base64.b64decode(charter)), certificate=())
    for content, reason in (
        ([base64.b64encode(unsigned.to_body()), *entries], "root signatures"),
        (entries, "not the next voter change"),
        ([charter, *entries[1:]], "incomplete"),
        ([charter, entries[0], entries[2]], "does not follow"),
    ):
        file.write_bytes(b"\n".join([title, header, *content]))
        assert reason in auditor.type("governance", "verify", str(file)).stderr
