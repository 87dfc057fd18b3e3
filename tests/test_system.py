import errno
import fcntl
import os
import re
import resource
import sys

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
