"""A released pool starts after the loss of all its nodes. `pool_states.py` made the files."""

import pytest

from hive import HiveError, connect
from hive.errors import Conflict
from hive.node.home import Home
from tests.compatibility.pool_states import KEYED, POOL, STAGED, is_whole, remember
from tests.compatibility.project_states import running_homes, texts
from tests.compatibility.release import PROTOCOL_13, RELEASE_0_10, eventually, recorded

pytestmark = pytest.mark.integration


@pytest.fixture(
    scope="module", params=[pytest.param(PROTOCOL_13, marks=pytest.mark.release), RELEASE_0_10]
)
def commit(request):
    return request.param


@pytest.fixture
def made(commit):
    return recorded(commit, "pool")


@pytest.fixture(scope="module")
def folder(commit, tmp_path_factory):
    folder = tmp_path_factory.mktemp("pool")
    with running_homes(commit, "pool", folder, POOL):
        eventually(lambda: all(is_whole(folder / home) for home in POOL))
        yield folder


def client_of(home, token):
    return connect(f"http://{Home(home).settings().http}", token=token)


@pytest.mark.parametrize("home", POOL)
def test_each_node_has_the_memories_and_the_staged_write(folder, made, home):
    eventually(lambda: STAGED in texts(folder / home).values())
    assert sorted(texts(folder / home).values()) == sorted([*made["memories"].values(), STAGED])


@pytest.mark.parametrize("home", POOL)
def test_the_retired_nodes_tokens_and_the_cursor_keep_their_state(folder, made, home):
    with client_of(folder / home, made["token"]) as bot:
        feed = bot.call("changes", cursor=made["cursor"])
    assert made["keyed"] in {change["id"] for change in feed["changes"]}
    with pytest.raises(HiveError, match="token"), client_of(folder / home, made["revoked"]) as bot:
        bot.call("list")


def test_a_repeated_request_gets_the_stored_answer(folder, made):
    def repeat():
        answer = remember(Home(folder / "three").settings().http, made["token"], KEYED, "key-1")
        return answer.status_code != 503 and answer.json()

    assert eventually(repeat)["id"] == made["keyed"]


def test_the_claim_is_still_held(folder, made):
    with client_of(folder / "three", made["token"]) as bot:
        with pytest.raises(Conflict):
            bot.call("claim", name="task", namespace="home")
        bot.call("claim_release", name="task", namespace="home", fence=made["fence"])
