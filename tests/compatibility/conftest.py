import pytest

from tests.compatibility import walkthrough
from tests.compatibility.installation import Installation
from tests.compatibility.release import RELEASES, keep_places, recorded, shift_clock, unpack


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
    unpack(commit, "files", tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def set_age(files, expected, monkeypatch):
    """Sets the wall clock back to the day on which the files were made, as their records expire."""

    def set_days(days):
        shift_clock(monkeypatch.setattr, expected["made_at"] + 1 + days * 86_400)

    set_days(0)
    return set_days


@pytest.fixture
def in_place(expected, monkeypatch):
    keep_places(monkeypatch.setattr, expected)


@pytest.fixture
def hive():
    """Runs `hive LINE --json` in this process and returns the parsed output."""
    return walkthrough.hive


@pytest.fixture
def site(release, tmp_path):
    """An `Installation` of the release, without homes."""
    with Installation(tmp_path, {}, build=release) as installation:
        yield installation
