import pytest

from hive.node.home import Home, initialise


@pytest.fixture
def home(tmp_path):
    initialise(tmp_path / "home")
    return Home(tmp_path / "home")
