"""Runs a release, taken from git history, beside the working tree."""

import hashlib
import io
import json
import lzma
import os
import runpy
import shlex
import subprocess
import sys
import tarfile
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

from hive.node.home import Home
from hive.search.embedders.static import VOCABULARY_FILE, WEIGHTS_FILE
from hive.testbed.loopback import free_addresses
from hive.transport.tls.contexts import TlsContexts
from tests.support.forking import forking_hive

PROTOCOL_4 = "13ec74d"
PROTOCOL_5 = "dfe5b32"
PROTOCOL_6 = "dcc2cc0"
PROTOCOL_7 = "7acadb5"
PROTOCOL_8 = "a1652421"
PROTOCOL_9 = "10863273"
PROTOCOL_10 = "40568a65"
PROTOCOL_11 = "a83ebb2f"
PROTOCOL_12 = "ce3a4c55"
PROTOCOL_13 = "e6d2c3bb"
RELEASE_0_10 = "fac83305"
RELEASE_0_11 = "a7b40134"
RELEASE_0_12 = "99734f41"
RELEASE_0_13 = "ac375b3a3"
RELEASE_0_14 = "644a0f9bd"
RELEASES = {
    PROTOCOL_4: 4,
    PROTOCOL_6: 6,
    PROTOCOL_7: 7,
    PROTOCOL_8: 8,
    PROTOCOL_9: 9,
    PROTOCOL_10: 10,
    PROTOCOL_11: 11,
    PROTOCOL_12: 12,
    PROTOCOL_13: 13,
    RELEASE_0_10: 13,
    RELEASE_0_11: 14,
    RELEASE_0_12: 15,
    RELEASE_0_13: 15,
    RELEASE_0_14: 15,
}
"""The pinned commits, oldest first, with the newest wire protocol of each."""
LAST_RELEASE = list(RELEASES)[-1]
ROOT = Path(__file__).parents[2]
FIXTURES = Path(__file__).parent / "fixtures"
INTERFACES = Path(__file__).parent / "interfaces"
_REAL_TIME_NS = time.time_ns  # noqa: TID251 (the clock that is shifted)
_MAKE_CONTEXT = TlsContexts._make
_X509_V_FLAG_NO_CHECK_TIME = 0x200000
_PINNED_VOCABULARY_SHA256 = "93248f2a9ec36c7b35f700a033d5f36228aae48db61aee31007fa49062cdeb68"


@dataclass(frozen=True)
class Build:
    """One version of hive: the package under `path`, or the working tree without one."""

    path: Path | None = None

    def python(self, *arguments, **options):
        """Runs Python with this version as `hive`, requires success and returns stdout."""
        return self._run([sys.executable, "-P", *map(str, arguments)], **options)

    def _run(self, command, cwd=None, stdin=""):
        env = {name: value for name, value in os.environ.items() if not name.startswith("HIVE_")}
        if self.path:
            env["PYTHONPATH"] = str(self.path)
        done = subprocess.run(
            command, cwd=cwd, env=env, input=stdin, capture_output=True, text=True, timeout=300
        )
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout

    def hive(self, line, **options):
        """Runs `hive LINE --json` and returns the parsed output."""
        command = [forking_hive(self.path), *shlex.split(line), "--json"]
        return json.loads(self._run(command, **options))

    def client_package(self):
        """Generates a release's `hive_client`, and returns the folder to put on PYTHONPATH."""
        sources = runpy.run_path(self.path / "hive/client/hatch_build.py")["sources"]
        folder = self.path / "client"
        for name, text in sources(self.path / "hive").items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
        return folder


CURRENT = Build()


def since(commit):
    """This release and the later ones."""
    return list(RELEASES)[list(RELEASES).index(commit) :]


@cache
def recorded(commit, name):
    """What `make_fixtures.py` recorded from a release."""
    return json.loads((FIXTURES / commit / f"{name}.json").read_bytes())


@cache
def promised(name):
    """A part of the last release's documented interfaces, as `make_fixtures.py` recorded it."""
    return json.loads((INTERFACES / f"{name}.json").read_bytes())


@cache
def _opened_archive(commit, archive):
    """It stays open, because reading its headers takes longer than extracting its files."""
    content = lzma.decompress((FIXTURES / commit / f"{archive}.tar.xz").read_bytes())
    return tarfile.TarFile(fileobj=io.BytesIO(content))


def unpack(commit, archive, folder):
    """Unpacks files that `make_fixtures.py` had a release make."""
    files = _opened_archive(commit, archive)
    files.extractall(folder, filter="fully_trusted")  # keyrings need their modes
    for git in Path(folder).rglob(".git"):  # some have only the files that the release read
        for name in ("objects", "refs"):
            (git / name).mkdir(exist_ok=True)


def real_time_s():
    return _REAL_TIME_NS() / 1e9


def shift_clock(patch, unix_s):
    """Lets this process's wall clock run from that time. `patch` works like `setattr`."""
    offset = int(unix_s * 1e9) - _REAL_TIME_NS()
    patch(time, "time_ns", lambda: _REAL_TIME_NS() + offset)
    patch(TlsContexts, "_make", _context_for_shifted_clock)


def _context_for_shifted_clock(*arguments):
    """OpenSSL reads the real clock, by which the fixtures' certificates have expired.

    `TlsStreams` still checks their dates, by the shifted clock.
    """
    context = _MAKE_CONTEXT(*arguments)
    context.verify_flags |= _X509_V_FLAG_NO_CHECK_TIME
    return context


def keep_places(patch, expected):
    """Makes unpacked homes count as the originals; hive detects a copy by its inode."""
    real = Home.place

    def place(home, data=None):
        made = expected.get(home.path.name)
        return bytes.fromhex(made["place"]) if made else real(home, data)

    patch(Home, "place", place)


def has_history(commit):
    command = ["git", "cat-file", "-e", commit]
    return (ROOT / ".git").exists() and subprocess.run(command, cwd=ROOT).returncode == 0


def check_out(folder, commit):
    """Unpacks the release into `folder`, laid out as it is when installed."""
    parts = ["hive", "cli", "simulations", "examples"] + ["docs"] * (commit in since(PROTOCOL_7))
    archive = subprocess.check_output(["git", "archive", commit, *parts], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    for package in ("cli", "simulations"):
        (folder / package).rename(folder / "hive" / package)
    if commit not in since(PROTOCOL_8):
        _add_pinned_wordllama(folder / "wordllama")
    build = Build(folder)
    assert build.python("-c", "import hive.cli; print(hive.cli.__file__)").startswith(str(folder))
    return build


def _add_pinned_wordllama(package):
    """Makes the data files of wordllama 0.4.0.post1 from those of the installed version.

    The oldest releases accept no others: their nodes exit when they first index a text. The only
    difference is a newline at the end of the vocabulary.
    """
    installed = Path(find_spec("wordllama").origin).parent
    for name in (WEIGHTS_FILE, VOCABULARY_FILE):
        (package / name).parent.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / WEIGHTS_FILE).symlink_to(installed / WEIGHTS_FILE)
    vocabulary = (installed / VOCABULARY_FILE).read_bytes() + b"\n"
    assert hashlib.sha256(vocabulary).hexdigest() == _PINNED_VOCABULARY_SHA256
    (package / VOCABULARY_FILE).write_bytes(vocabulary)


@dataclass
class Federation:
    """A folder with `federation.root`, and for each organisation `ORG-founder` and a home `ORG`."""

    folder: Path
    addresses: dict[str, str]
    running: dict[str, Build] = field(default_factory=dict)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with ExitStack() as stack:
            for name in self.running:
                stack.callback(self.stop, name)

    def home(self, name):
        return self.folder / name

    def start(self, name, build=CURRENT):
        build.hive(f"up --detach --home {name}", cwd=self.folder)
        self.running[name] = build

    def stop(self, name):
        self.hive(name, "down")
        del self.running[name]

    def hive(self, name, line):
        """Runs a command on a node with that node's version; the current one if it is stopped."""
        return self.running.get(name, CURRENT).hive(f"{line} --home {name}", cwd=self.folder)


@contextmanager
def federation(build, folder, orgs=("acme", "bell")):
    """Founds a federation with `build`. Each organisation owns its own name and `commons`.

    No node is started. Those that the caller leaves running are stopped at the end.
    """
    addresses = dict(zip(orgs, free_addresses(len(orgs)), strict=True))
    cards, signatures = (" ".join(f"{org}.{kind}" for org in orgs) for kind in ("card", "sig"))
    lines = [
        f"found card --org {org} --namespace {org} --namespace commons"
        f" --dir {org}-founder -o {org}.card"
        for org in orgs
    ]
    lines += [f"found propose --name world --threshold {len(orgs) // 2 + 1} {cards} -o proposal"]
    lines += [f"found sign proposal --yes --dir {org}-founder -o {org}.sig" for org in orgs]
    lines += [f"found combine proposal {signatures} -o federation.root"]
    for org in orgs:
        seeds = " ".join(f"--bootstrap {addresses[other]}" for other in orgs if other != org)
        lines += [
            f"init --home {org} --name {org}-1 --region eu-west --listen {addresses[org]} {seeds}"
            f" --founder {org}-founder --federation federation.root"
        ]
    for line in lines:
        build.hive(line, cwd=folder)
    with Federation(folder, addresses) as made:
        yield made


@contextmanager
def running(home, commit, recording, clock_offset_s=""):
    """Runs the current node on an unpacked home, at the time when the release stopped.

    Nodes that talk to each other need the same `clock_offset_s`, however long each takes to start.
    """
    command = [sys.executable, "-m", __name__, commit, recording, str(clock_offset_s)]
    command += ["up", "--home", home]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as node:
        try:
            assert "is up" in node.stdout.readline()
            yield
        finally:
            node.terminate()


def eventually(condition, seconds=90):
    """Polls until `condition()` is true and returns its value."""
    deadline = time.perf_counter() + seconds
    while not (value := condition()):
        assert time.perf_counter() < deadline, f"not true after {seconds} s"
        time.sleep(0.3)
    return value


if __name__ == "__main__":  # the process of `running`
    made = recorded(*sys.argv[1:3])
    shift_clock(setattr, real_time_s() + float(sys.argv[3]) if sys.argv[3] else made["made_at"] + 1)
    keep_places(setattr, made)
    import_module("hive.cli.main").main(sys.argv[4:])
