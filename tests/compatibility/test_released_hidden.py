"""A home in which release 0.11 hid a memory keeps working. `hidden_states.py` made the files."""

import pytest

from hive import connect
from hive.errors import HiveError
from hive.node.home import Home
from tests.compatibility.hidden_states import HIDDEN, HOMES, KEPT
from tests.compatibility.project_states import running_homes, texts
from tests.compatibility.release import RELEASE_0_11, eventually, recorded

pytestmark = pytest.mark.integration
MADE = recorded(RELEASE_0_11, "hidden")["desk"]


@pytest.fixture(scope="module")
def desk(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hidden")
    with running_homes(RELEASE_0_11, "hidden", folder, HOMES):
        yield folder / "desk"


def client_of(home, token):
    return connect(f"http://{Home(home).settings().http}", token=token)


def test_the_memory_is_hidden_again_at_the_first_contact(desk):
    eventually(lambda: HIDDEN not in texts(desk).values())
    assert sorted(texts(desk).values()) == sorted(KEPT)


def test_the_revoked_token_stays_refused(desk):
    with client_of(desk, MADE["revoked"]) as client, pytest.raises(HiveError, match="token"):
        client.list()


def test_the_cursor_continues(desk):
    with client_of(desk, MADE["token"]) as client:
        page = client.list(prefix="home/work", count=1, cursor=MADE["list_cursor"])
    assert page["memories"][0]["id"] == MADE["second_page"]
