"""Makes `fixtures/COMMIT` with that release: python -m tests.compatibility.make_fixtures COMMIT

It needs a Postgres with pgvector on PATH. The keys in the archive are made here and protect
nothing.
"""

import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from contextlib import chdir
from datetime import UTC, datetime
from importlib import import_module
from pathlib import Path
from unittest.mock import patch

from tests.compatibility import surface, walkthrough
from tests.compatibility.release import FIXTURES, PROTOCOL_6, ROOT, check_out, since
from tests.compatibility.walkthrough import hive


def record(commit, code):
    """Runs in a process whose `hive` is the release."""

    def save(name, entries):
        lines = [f"{json.dumps(key)}: {json.dumps(value)}" for key, value in entries.items()]
        (FIXTURES / commit / f"{name}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")

    assert Path(surface.hive.__file__).is_relative_to(code)
    (FIXTURES / commit).mkdir(exist_ok=True)
    for part in (surface.commands, surface.names, surface.signatures, surface.members):
        save(part.__name__, part())
    if commit == PROTOCOL_6:  # it accepted a rule that can never match; its log must keep loading
        inputs = walkthrough.INPUTS
        inputs["spare.toml"] = inputs["spare.toml"].replace('"org/legal"', '"legal"')
    outputs = {}
    for first, session in walkthrough.SESSIONS.items():
        if commit in since(first):
            outputs |= walkthrough.run(session)
    expected = {line: each for line, each in outputs.items() if line.startswith(("verify", "keys"))}
    expected |= {home: describe(home) for home in ("acme", "laptop")}
    if commit in since(PROTOCOL_6):
        save("api", surface.api())
        expected["postgres"] = copy_to_postgres("ruled")
        expected["ruled"] = describe("ruled")
        expected["reads"] = {
            line: hive(f"{line} --home ruled") for line in walkthrough.GOVERNED_READS
        }
        expected["token"] = outputs["token create --home ruled --label kept"]["token"]
    expected["made_at"] = datetime.now(UTC).timestamp()  # noqa: TID251 (tests return to this time)
    save("json_keys", {line: sorted(walkthrough.keys(each)) for line, each in outputs.items()})
    save("expected", expected)

    shutil.copytree(code / "examples", "examples")
    for home in ("second", "restored"):
        shutil.rmtree(home)
    for log in Path().glob("*/node.log"):
        log.unlink()
    with tarfile.open(FIXTURES / commit / "files.tar.xz", "w:xz") as archive:
        archive.add(".")


def describe(home):
    log = hive(f"log --home {home}")
    status = hive(f"status --home {home}")
    return {
        "log": log,
        "shown": [hive(f"show {entry['id']} --home {home}") for entry in log["entries"]],
        "status": {key: status[key] for key in ("federation", "replica_digest")},
        "peer": status["node"]["peer"],
        "place": import_module("hive.node.home").Home(Path(home)).place().hex(),
    }


def copy_to_postgres(home):
    """Fills a database, search tables included, and dumps it as `postgres.sql`."""
    fixture = import_module("hive.cli.bench.fixtures.postgres")
    with fixture.temporary_server() as server:
        with patch.dict(os.environ, HIVE_POSTGRES_URL=server.url()):
            synced = hive(f"postgres sync --home {home}")
        dump = [fixture.find_programs() / "pg_dump", "--no-owner", "--inserts", server.url()]
        lines = subprocess.check_output(dump, text=True).splitlines(keepends=True)
    Path("postgres.sql").write_text("".join(each for each in lines if each[0] != "\\"))
    return synced


if __name__ == "__main__":
    match sys.argv[1:]:
        case [commit]:
            with tempfile.TemporaryDirectory() as code:
                check_out(Path(code), commit)
                env = os.environ | {"PYTHONPATH": os.pathsep.join([code, str(ROOT)])}
                again = [sys.executable, "-P", __file__, commit, code]
                sys.exit(subprocess.call(again, env=env))
        case [commit, code]:
            with tempfile.TemporaryDirectory() as work, chdir(work):
                record(commit, Path(code))
        case _:
            sys.exit(__doc__)
