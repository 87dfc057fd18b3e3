"""A pool of release 0.9 starts after the loss of all its nodes. `pool_states.py` made the files."""

import pytest

from hive import HiveError, connect
from hive.errors import Conflict
from hive.node.home import Home
from tests.compatibility.pool_states import KEYED, POOL, STAGED, is_whole, remember
from tests.compatibility.project_states import running_homes, texts
from tests.compatibility.release import PROTOCOL_13, eventually, recorded

pytestmark = pytest.mark.integration
MADE = recorded(PROTOCOL_13, "pool")


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("pool")
    with running_homes(PROTOCOL_13, "pool", folder, POOL):
        eventually(lambda: all(is_whole(folder / home) for home in POOL))
        yield folder


def client_of(home, token=MADE["token"]):
    return connect(f"http://{Home(home).settings().http}", token=token)


@pytest.mark.parametrize("home", POOL)
def test_each_node_has_the_memories_and_the_staged_write(folder, home):
    eventually(lambda: STAGED in texts(folder / home).values())
    assert sorted(texts(folder / home).values()) == sorted([*MADE["memories"].values(), STAGED])


@pytest.mark.parametrize("home", POOL)
def test_the_retired_nodes_tokens_and_the_cursor_keep_their_state(folder, home):
    with client_of(folder / home) as bot:
        feed = bot.call("changes", cursor=MADE["cursor"])
    assert MADE["keyed"] in {change["id"] for change in feed["changes"]}
    with pytest.raises(HiveError, match="token"), client_of(folder / home, MADE["revoked"]) as bot:
        bot.call("list")


def test_a_repeated_request_gets_the_stored_answer(folder):
    def repeat():
        answer = remember(Home(folder / "three").settings().http, MADE["token"], KEYED, "key-1")
        return answer.status_code != 503 and answer.json()

    assert eventually(repeat)["id"] == MADE["keyed"]


def test_the_claim_is_still_held(folder):
    with client_of(folder / "three") as bot:
        with pytest.raises(Conflict):
            bot.call("claim", name="task", namespace="home")
        bot.call("claim_release", name="task", namespace="home", fence=MADE["fence"])
