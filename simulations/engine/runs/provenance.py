"""The machine, versions and commit that produced a result."""

from __future__ import annotations

import hashlib
import os
import platform
import subprocess
from functools import cache
from importlib import metadata
from pathlib import Path
from typing import Final

import hive

ROOT: Final = Path(__file__).resolve().parents[3]
VERSIONS: Final = ("msgpack", "numpy", "pynacl", "cryptography", "dask")
UNKNOWN: Final = "not recorded"


@cache
def origin() -> dict[str, str]:
    """The machine, package versions and commit of this process."""
    return {"machine": _machine(), "versions": _versions(), "commit": _commit()}


@cache
def build() -> str:
    """A hash of the running source code. Different builds may produce different histories."""
    digest = hashlib.sha256()
    for folder in (Path(hive.__file__).parent, Path(__file__).parents[2]):
        for path in sorted(folder.rglob("*.py")):
            # A wheel has these two inside the package, and must get the hash of its checkout.
            if path.relative_to(folder).parts[0] not in ("cli", "simulations"):
                digest.update(path.read_bytes())
    return digest.hexdigest()


def _machine() -> str:
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return f"{os.cpu_count()} cores {_processor()}, {memory:.0f} GiB, {platform.system()}"


def _processor() -> str:
    try:
        lines = Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
    except OSError:
        lines = []
    names = [line.partition(":")[2].strip() for line in lines if line.startswith("model name")]
    return names[0] if names else platform.machine()


def _versions() -> str:
    found = [f"{platform.python_implementation()} {platform.python_version()}"]
    for name in ("hive", *VERSIONS):
        try:
            found.append(f"{name} {metadata.version(name)}")
        except metadata.PackageNotFoundError:
            continue
    return ", ".join(found)


def _commit() -> str:
    """The checkout's commit, marked if files are modified. An installed hive has none."""
    try:
        done = [
            subprocess.run(
                ["git", "-C", str(ROOT), *arguments], capture_output=True, text=True, check=True
            ).stdout.strip()
            for arguments in (
                ("rev-parse", "--short=12", "HEAD"),
                ("status", "--porcelain", "--untracked-files=no"),
            )
        ]
    except OSError, subprocess.CalledProcessError:
        return UNKNOWN
    return f"{done[0]} with changes" if done[1] else done[0]
