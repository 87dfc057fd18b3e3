"""Makes `fixtures/COMMIT` with that release.

Usage: python -m tests.compatibility.make_fixtures COMMIT [PART...]

The parts are files (the default), adapters, life_cycle, outbox, keys, hosts, tables, projects,
team, standbys, pool, sources, in_place, hidden, erased, plain, packed and marked. For the last
release, the part files also replaces the snapshot in `interfaces/`.

It needs a Postgres with pgvector on PATH, and a package index for the agent frameworks. The keys in
the archives are made here and protect nothing.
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

from hive.client.client import connect
from hive.node.home import Home
from hive.testbed.loopback import free_addresses
from tests.compatibility import (
    erased_states,
    hidden_states,
    host_states,
    in_place_states,
    key_states,
    life_cycle_states,
    marked_states,
    outbox_states,
    packed_states,
    plain_states,
    pool_states,
    project_states,
    source_states,
    standby_states,
    surface,
    table_states,
    team_states,
    walkthrough,
)
from tests.compatibility.release import (
    FIXTURES,
    INTERFACES,
    LAST_RELEASE,
    PROTOCOL_6,
    PROTOCOL_7,
    ROOT,
    Build,
    Federation,
    check_out,
    eventually,
    since,
)
from tests.compatibility.walkthrough import hive


def save(folder, name, entries):
    lines = [f"{json.dumps(key)}: {json.dumps(value)}" for key, value in entries.items()]
    (folder / f"{name}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


def record(commit, part, code):
    """Runs in an empty folder, in a process whose `hive` is the release."""
    assert Path(surface.hive.__file__).is_relative_to(code)
    (FIXTURES / commit).mkdir(exist_ok=True)
    expected = PARTS[part](commit, code)
    for home in (
        store.parent for store in Path().glob("*/keys") if store.with_name("store").exists()
    ):
        expected.setdefault(home.name, {})["place"] = Home(home).place().hex()
        (home / "node.log").unlink(missing_ok=True)
    expected["made_at"] = datetime.now(UTC).timestamp()  # noqa: TID251 (tests return to this time)
    save(FIXTURES / commit, "expected" if part == "files" else part, expected)
    with tarfile.open(FIXTURES / commit / f"{part}.tar.xz", "w:xz") as archive:
        archive.add(".")


def save_interfaces(outputs):
    for part in (surface.commands, surface.settings, surface.api, surface.python, surface.reports):
        save(INTERFACES, part.__name__, part())
    shapes = {line: sorted(walkthrough.keys(output)) for line, output in outputs.items()}
    save(INTERFACES, "json_keys", shapes)


def files(commit, code):
    """Keeps the files of the sessions, and the release's examples."""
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
        expected["postgres"] = copy_to_postgres("ruled")
        expected["ruled"] = describe("ruled")
        expected["reads"] = {
            line: hive(f"{line} --home ruled") for line in walkthrough.GOVERNED_READS
        }
        expected["token"] = outputs["token create --home ruled --label kept"]["token"]
    if commit in since(PROTOCOL_7):
        expected |= fill_upgraded_home()
    if commit == LAST_RELEASE:
        save_interfaces(outputs)

    shutil.copytree(code / "examples", "examples")
    for folder in (
        "second",
        "restored",
        "corp",
        "early.backup",
        "tasks",
        "roamer",
        "desk",
        "fleet",
    ):
        shutil.rmtree(folder, ignore_errors=True)
    return expected


def fill_upgraded_home():
    """Adds what is too slow for a session: a paged seal, a checkpoint and a pruned node."""
    hive("agent issue leaver --allow org/sealed=remember --home upgraded")
    for name in ("a", "b", "c"):
        hive(f"remember 'Sealed {name}' --agent leaver -n org/sealed/{name} --home upgraded")
    with patch("hive.node.trust.seals.SEAL_ENTRY_COUNT_MAX", 2):  # instead of 4,097 logs
        hive("revoke leaver --reason retired --yes --home upgraded")
    hive("export --namespace org/sealed/a -o sealed.bundle --home upgraded")
    assert b"seal-page" in Path("sealed.bundle").read_bytes()

    with Federation(Path.cwd(), {}) as nodes:
        nodes.start("upgraded")
        with connect("upgraded", agent="notary", key="notary.key") as notary:
            notary.remember("Lot 7 was sold")
        with connect("upgraded") as operator:
            for _ in range(256):
                operator.governance_probe()
        hive("invite pruned --writer -o pruned.invite --home upgraded")
        hive(f"join pruned.invite --home pruned --listen {free_addresses(1)[0]}")
        nodes.start("pruned")
        eventually(lambda: hive("search coffee --home pruned")["hits"])
        eventually(
            lambda: hive("policy history --home pruned") == hive("policy history --home upgraded")
        )
        hive("governance log --last 256 -o first.log --home upgraded")
        hive("governance log --first 257 -o second.log --home upgraded")

    hive("backup encrypted.backup --home upgraded --backup-passphrase-fd")
    hive("keys backup upgraded.keys --home upgraded --backup-passphrase-fd")
    copy_to_postgres("upgraded", "upgraded.sql")
    expected = {
        "upgraded_reads": {
            line: hive(f"{line} --home upgraded") for line in walkthrough.UPGRADED_READS
        },
        "verify sealed.bundle": hive("verify sealed.bundle"),
    }
    for home in ("upgraded", "pruned"):
        expected[home] = {
            "digest": hive(f"status --home {home}")["replica_digest"],
            "governance": hive(f"governance status --home {home}"),
        }
    return expected


def adapters(commit, code):
    """Has the release's adapters store their items, in the real frameworks."""
    uv, venv = [sys.executable, "-m", "uv", "--quiet"], code / "frameworks"
    pins = ROOT / ".ci/requirements-frameworks.txt"
    subprocess.check_call([*uv, "venv", "--python", sys.executable, venv])
    subprocess.check_call([*uv, "pip", "install", "--python", venv, "--no-build", "-r", pins])
    hive("init --home items --listen 127.0.0.1:0")
    with Federation(Path.cwd(), {}) as nodes:
        nodes.start("items")
        program = Path(__file__).with_name("adapter_items.py")
        env = os.environ | {"PYTHONPATH": str(Build(code).client_package())}
        subprocess.check_call([venv / "bin/python", program, "items", "write", "read"], env=env)
    return {}


PARTS = {
    "files": files,
    "adapters": adapters,
    "life_cycle": lambda commit, code: life_cycle_states.store(),
    "outbox": lambda commit, code: outbox_states.store(),
    "keys": lambda commit, code: key_states.store(),
    "hosts": lambda commit, code: host_states.store(),
    "tables": lambda commit, code: table_states.store(),
    "projects": lambda commit, code: project_states.store(),
    "team": lambda commit, code: team_states.store(),
    "standbys": lambda commit, code: standby_states.store(),
    "pool": lambda commit, code: pool_states.store(),
    "sources": lambda commit, code: source_states.store(),
    "in_place": lambda commit, code: in_place_states.store(),
    "hidden": lambda commit, code: hidden_states.store(),
    "erased": lambda commit, code: erased_states.store(),
    "plain": lambda commit, code: plain_states.store(),
    "packed": lambda commit, code: packed_states.store(),
    "marked": lambda commit, code: marked_states.store(),
}


def describe(home):
    log = hive(f"log --home {home}")
    status = hive(f"status --home {home}")
    return {
        "log": log,
        "shown": [hive(f"show {entry['id']} --home {home}") for entry in log["entries"]],
        "status": {key: status[key] for key in ("federation", "replica_digest")},
        "peer": status["node"]["peer"],
    }


def copy_to_postgres(home, name="postgres.sql"):
    """Fills a database, search tables included, and dumps it into the file `name`."""
    fixture = import_module("hive.simulations.benchmarks.fixtures.postgres")
    with fixture.temporary_server() as server:
        with patch.dict(os.environ, HIVE_POSTGRES_URL=server.url()):
            synced = hive(f"postgres sync --home {home}")
        dump = [fixture.find_programs() / "pg_dump", "--no-owner", "--inserts", server.url()]
        lines = subprocess.check_output(dump, text=True).splitlines(keepends=True)
    Path(name).write_text("".join(each for each in lines if each[0] != "\\"))
    return synced


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--in-release", commit, part, code]:
            with tempfile.TemporaryDirectory() as work, chdir(work):
                record(commit, part, Path(code))
        case [commit, *parts]:
            with tempfile.TemporaryDirectory() as code:
                check_out(Path(code), commit)
                env = os.environ | {"PYTHONPATH": os.pathsep.join([code, str(ROOT)])}
                for part in parts or ["files"]:
                    again = [sys.executable, "-P", __file__, "--in-release", commit, part, code]
                    subprocess.check_call(again, env=env)
        case _:
            sys.exit(__doc__)
