"""The JavaScript verifier in examples/verifier agrees with `hive verify`."""

import json
import subprocess
import tarfile
from pathlib import Path

import pytest

from hive import connect
from tests.examples.verifier.results import verified_by_hive
from tests.support.cli.shell import Laptop
from tests.support.custody.key_stores import require

pytestmark = pytest.mark.slow
ROOT = Path(__file__).parents[3]
ENCODINGS = ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be")


@pytest.fixture(scope="module", autouse=True)
def needs_node(pytestconfig):
    require(pytestconfig, "node")


def run_verifier(*arguments):
    command = ["node", ROOT / "examples/verifier/verify.mjs", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=300)


def write_current_files(laptop, folder):
    """A bundle, a report, and a certificate in each encoding."""
    with connect(laptop.home) as hive:
        hive.remember_many([{"text": f"Pump {number} is new"} for number in range(5)])
        hive.update(hive.remember("The valve is open")["id"], text="The valve is shut")
        erased = hive.remember("Call Zoë Schmidt")
    case = laptop.ask("subject", "erase", "Zoë Schmidt", "--yes")["case"]
    laptop.ask("compact")
    laptop.ask("export", "-n", erased["namespace"], "-o", str(folder / "current.bundle"))
    (folder / "report.json").write_text(json.dumps(laptop.ask("forget", "--status", erased["id"])))
    laptop.ask("subject", "certificate", case, "-o", str(folder / "current.json"))
    text = (folder / "current.json").read_text(encoding="utf-8")
    for encoding in ENCODINGS:
        (folder / f"{encoding}.json").write_text(text, encoding)
        (folder / f"{encoding}-bom.json").write_text(f"\ufeff{text}", encoding)


def write_released_files(folder):
    for path in ROOT.glob("tests/compatibility/fixtures/*/files.tar.xz"):
        with tarfile.open(path) as archive:
            for member in archive:
                if member.name.endswith((".bundle", "certificate.json")):
                    file = folder / f"{path.parent.name}-{Path(member.name).name}"
                    file.write_bytes(archive.extractfile(member).read())
    assert {file.suffix for file in folder.iterdir()} == {".bundle", ".json"}


@pytest.fixture
def real_files(tmp_path):
    """Each file with its federation id. `ask` fails unless `hive verify` accepts the file."""
    folder = tmp_path / "files"
    folder.mkdir()
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init")
    write_released_files(folder)
    write_current_files(laptop, folder)
    return {file: laptop.ask("verify", str(file))["federation"] for file in folder.iterdir()}


def test_both_verifiers_agree_on_samples_and_real_files(samples, real_files):
    folder, index = samples
    roots = {folder / name: each["root"] for name, each in index.items()} | real_files
    done = run_verifier(*(word for pair in roots.items() for word in pair))
    assert (done.returncode, done.stderr) == (1, "")
    for (file, root), line in zip(roots.items(), done.stdout.splitlines(), strict=True):
        _, expected = verified_by_hive(file, root)
        result = json.loads(line)
        assert {key: result.get(key) for key in expected} == expected, line
        assert result.get("is_malformed") or result["not_checked"]


def test_only_valid_bundles_and_complete_certificates_exit_with_zero(samples):
    folder, index = samples
    codes = {"gap.bundle": 0, "certificate-complete.json": 0, "certificate-incomplete.json": 1}
    for name, code in codes.items():
        assert run_verifier(folder / name, index[name]["root"]).returncode == code
    assert run_verifier(folder / "gap.bundle").returncode == 2
    absent = run_verifier(folder / "absent", "0" * 64)
    assert (absent.returncode, json.loads(absent.stdout)["is_unreadable"]) == (1, True)


def test_a_refusal_names_the_pending_holder_or_the_unsupported_format(samples, tmp_path):
    folder, index = samples
    name = "certificate-incomplete.json"
    (entry,) = json.loads(run_verifier(folder / name, index[name]["root"]).stdout)["outstanding"]
    assert list(entry["unconfirmed"].values()) == ["pending"]
    (lineage := tmp_path / "lineage").write_bytes(b"HIVE LINEAGE 1\n\xff")
    assert "unsupported format" in run_verifier(lineage, "0" * 64).stdout
