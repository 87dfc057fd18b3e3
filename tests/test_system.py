import errno
import fcntl
import os
import re
import resource
import subprocess
import sys
from platform import libc_ver

import pytest

from hive import system
from tests.support.deploy.deploy_world import ROOT


def test_calls_that_differ_between_systems_are_made_in_one_place():
    pattern = re.compile(r'os\.fsync\(|os\.fdatasync\(|ru_maxrss|"/proc/')
    users = {
        str(path.relative_to(ROOT))
        for package in ("hive", "cli", "simulations")
        for path in (ROOT / package).rglob("*.py")
        if not path.is_relative_to(ROOT / "simulations/benchmarks")
        and pattern.search(path.read_text())
    }
    with_fallback = {
        "cli/common/builds.py",
        "hive/node/reporting/log_files.py",
        "hive/transport/tls/contexts.py",
        "simulations/engine/runs/provenance.py",
    }
    assert users - with_fallback - {"hive/testbed/calibration.py"} == {"hive/system.py"}


@pytest.mark.parametrize("failure", [0, errno.ENOTSUP, errno.EIO])
def test_a_full_sync_falls_back_only_where_it_is_unsupported(failure, monkeypatch):
    calls = []

    def control(descriptor, command):
        calls.append(command)
        if failure:
            raise OSError(failure, "failed")

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", "full", raising=False)
    monkeypatch.setattr(fcntl, "fcntl", control)
    monkeypatch.setattr(os, "fsync", lambda descriptor: calls.append("plain"))
    if failure == errno.EIO:
        with pytest.raises(OSError, match="failed"):
            system.fsync(3)
    else:
        system.fsync(3)
    assert calls == (["full", "plain"] if failure == errno.ENOTSUP else ["full"])


@pytest.mark.parametrize(("platform", "reported"), [("linux", 2), ("darwin", 2_048)])
def test_memory_is_in_bytes_with_either_unit_and_without_proc(platform, reported, monkeypatch):
    def absent(*arguments, **options):
        raise FileNotFoundError

    assert system.resident_bytes() > 10**7
    monkeypatch.setattr(sys, "platform", platform)
    monkeypatch.setattr(resource, "getrusage", lambda who: resource.struct_rusage([reported] * 16))
    monkeypatch.setattr(system, "open", absent, raising=False)
    assert system.peak_resident_bytes() == system.resident_bytes() == 2_048


_BURSTS = """
import sys, threading
from hive import system

def private_kib():
    return int(open("/proc/self/status").read().partition("RssAnon:")[2].split()[0])

def burst():
    pieces = [b"x" * 50_000 for _ in range(200)]
    del pieces
    done.wait()

bytes(16 << 20)  # after it frees a large buffer, glibc keeps up to twice as much in each heap
if sys.argv[1] == "shared":
    system.share_one_heap()
before = private_kib()
done = threading.Barrier(4)
threads = [threading.Thread(target=burst) for _ in range(done.parties)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
system.release_free_heap()
print(private_kib() - before)
"""


@pytest.mark.skipif(libc_ver()[0] != "glibc", reason="only glibc has a heap per thread")
def test_the_memory_that_threads_have_freed_returns_to_the_system():
    def kept_kib(heaps):
        return int(subprocess.check_output([sys.executable, "-c", _BURSTS, heaps], env={}))

    assert kept_kib("shared") < 2_000
    assert kept_kib("separate") > 8_000
