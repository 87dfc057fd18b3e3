import tarfile
import time

import pytest

from hive.node.home import Home
from tests.compatibility import walkthrough
from tests.compatibility.release import FIXTURES, RELEASES, recorded


@pytest.fixture(params=RELEASES)
def commit(request):
    """Each pinned release in turn."""
    return request.param


@pytest.fixture
def expected(commit):
    """What the release printed about its files."""
    return recorded(commit, "expected")


@pytest.fixture
def files(commit, tmp_path, monkeypatch):
    """Unpacks the files that the release made, and changes into their folder."""
    with tarfile.open(FIXTURES / commit / "files.tar.xz") as archive:
        archive.extraction_filter = lambda member, path: member  # keyrings need their modes
        archive.extractall(tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def set_age(files, expected, monkeypatch):
    """Sets the wall clock back to the day on which the files were made, as their records expire."""
    real = time.time_ns  # noqa: TID251 (the clock that is shifted)

    def set_days(days):
        offset = int((expected["made_at"] + 1 + days * 86_400) * 1e9) - real()
        monkeypatch.setattr(time, "time_ns", lambda: real() + offset)

    set_days(0)
    return set_days


@pytest.fixture
def in_place(expected, monkeypatch):
    """Makes the unpacked homes count as the originals; hive detects a copy by its inode."""
    real = Home.place

    def place(home, data=None):
        made = expected.get(home.path.name)
        return bytes.fromhex(made["place"]) if made else real(home, data)

    monkeypatch.setattr(Home, "place", place)


@pytest.fixture
def hive():
    """Runs `hive LINE --json` in this process and returns the parsed output."""
    return walkthrough.hive
