"""Makes `fixtures/` with the release: python -m tests.compatibility.make_fixtures

The keys in the archive are made here and protect nothing.
"""

import json
import shutil
import tarfile
import tempfile
from contextlib import chdir
from datetime import UTC, datetime
from pathlib import Path

from tests.compatibility import surface, walkthrough
from tests.compatibility.release import FIXTURES, check_out

PLACE = """
import importlib, pathlib, sys
print(importlib.import_module(".node.home", "hive").Home(pathlib.Path(sys.argv[1])).place().hex())
"""


def save(name, entries):
    lines = [f"{json.dumps(key)}: {json.dumps(value)}" for key, value in entries.items()]
    (FIXTURES / f"{name}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


def make(release):
    def hive(line):
        descriptor = " 0" if line.endswith("-fd") else ""
        return release.hive(line + descriptor, stdin=walkthrough.PASSPHRASE)

    for part in ("commands", "names", "signatures"):
        save(part, json.loads(release.python(surface.__file__, part)))
    outputs = walkthrough.run(hive)
    save("json_keys", {line: sorted(walkthrough.keys(each)) for line, each in outputs.items()})

    expected = {line: each for line, each in outputs.items() if line.startswith(("verify", "keys"))}
    for home in ("acme", "laptop"):
        log = hive(f"log --home {home}")
        status = hive(f"status --home {home}")
        expected[home] = {
            "log": log,
            "shown": [hive(f"show {entry['id']} --home {home}") for entry in log["entries"]],
            "status": {key: status[key] for key in ("federation", "replica_digest")},
            "peer": status["node"]["peer"],
            "place": release.python("-c", PLACE, home).strip(),
        }
    expected["made_at"] = datetime.now(UTC).timestamp()  # noqa: TID251 (tests return to this time)
    save("expected", expected)

    shutil.copytree(release.path / "examples", "examples")
    for home in ("second", "restored"):
        shutil.rmtree(home)
    Path("acme/node.log").unlink()
    with tarfile.open(FIXTURES / "files.tar.xz", "w:xz") as archive:
        archive.add(".")


if __name__ == "__main__":
    FIXTURES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as code, tempfile.TemporaryDirectory() as work, chdir(work):
        make(check_out(Path(code)))
