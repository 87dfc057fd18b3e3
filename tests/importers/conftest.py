import json
from contextlib import nullcontext

import pytest

from cli.common.session import Session
from hive import connect
from hive.importers.files import read
from hive.importers.model import Reading
from tests.support.importers.spaces import Space, run


@pytest.fixture
def parsed(tmp_path):
    def parsed(name, content, encoding="utf-8", **options):
        text = content if isinstance(content, str) else json.dumps(content, indent=1)
        (tmp_path / name).write_bytes(text.encode(encoding))
        return read(tmp_path / name, name, reading=Reading(**options))

    return parsed


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    home = tmp_path_factory.mktemp("import") / "home"
    run(home, "init")
    with connect(home) as client:
        yield home, client


def pytest_generate_tests(metafunc):
    """Runs each test with and without `--source`. Most repeats are in the release tier."""
    if "is_named" in metafunc.fixturenames and not hasattr(metafunc.module, "is_named"):
        is_main = metafunc.module.__name__.endswith(("test_changes", "test_identities"))
        named = pytest.param(True, id="source", marks=() if is_main else pytest.mark.release)
        metafunc.parametrize("is_named", [pytest.param(False, id=pytest.HIDDEN_PARAM), named])


@pytest.fixture
def space(opened, tmp_path, monkeypatch, is_named):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Session, "client", lambda self: nullcontext(opened[1]))
    return Space(*opened, is_named)
