"""The standby, second machine, credentials and imports of release 0.8 work, and gain nothing.

`standby_states.py` made the files.
"""

from contextlib import chdir
from functools import partial
from itertools import product

import pytest

from hive import HiveError, connect
from hive.node.home import Home
from tests.compatibility.project_states import running_homes, texts
from tests.compatibility.release import PROTOCOL_12, eventually, recorded
from tests.compatibility.standby_states import ERASED, HOMES
from tests.compatibility.walkthrough import hive
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration
MADE = recorded(PROTOCOL_12, "standbys")


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("standbys")
    with running_homes(PROTOCOL_12, "standbys", folder, HOMES):
        yield folder


def call(home, token, operation, **arguments):
    with connect(f"http://{Home(home).settings().http}", token=token) as client:
        return client.call(operation, **arguments)


@pytest.mark.parametrize("home", HOMES)
def test_memories_tokens_and_cursors_are_as_the_release_left_them(folder, home):
    made = MADE[home]
    assert texts(folder / home) == made["memories"]
    page = call(folder / home, made["token"], "list", count=1, cursor=made["list_cursor"])
    assert page["memories"][0]["id"] == made["second_page"]
    feed = call(folder / home, made["token"], "changes", cursor=made["changes_cursor"])
    assert set(made["written"]) <= {change["id"] for change in feed["changes"]}
    assert call(folder / home, made["task"], "list")["memories"]
    with pytest.raises(HiveError, match="token"):
        call(folder / home, made["revoked"], "list")


def test_the_imported_tables_double_nothing_and_erased_rows_stay_out(folder):
    with chdir(folder):
        hive("import parts.csv --home ann")
        assert texts("ann") == MADE["ann"]["memories"]
        done = run("ann", "kg", "import", "links.csv")
        assert (done["written"], done["forgotten"]) == (0, 1)
        write("parts.csv", f"id,text\n2,{ERASED} paid\n1,The pump is green\n")
        done = run("ann", "import", "parts.csv", "--sync", "--dry-run")
        assert done["examples"] == {
            "update": ["The pump is blue -> The pump is green"],
            "end": ["The valve is red"],
        }


@pytest.mark.parametrize("home", HOMES)
def test_a_token_still_works_only_where_it_was_made(folder, home):
    for other in set(HOMES) - {home}:
        with pytest.raises(HiveError, match="token"):
            call(folder / other, MADE[home]["token"], "list")


@pytest.mark.release
def test_the_step_that_doctor_offers_shares_the_tokens_and_revives_none(tmp_path):
    with running_homes(PROTOCOL_12, "standbys", tmp_path, HOMES), chdir(tmp_path):
        with connect("spare") as spare:
            assert "`hive invite spare --standby`" in " ".join(spare.call("doctor")["advice"])
        for promoted in HOMES[1:]:
            with pytest.raises(HiveError, match="token"):
                call(tmp_path / promoted, MADE["ann"]["token"], "list")
            with connect("ann") as ann:
                invite = ann.call("invite", name=promoted, standby=True)["invite"]
            with connect(promoted) as node:
                node.call("issuer_standby", invite=invite)
                assert "--standby" not in " ".join(node.call("doctor")["advice"])
        for home, maker in product(HOMES, HOMES):
            eventually(partial(call, tmp_path / home, MADE[maker]["token"], "list"))
            with pytest.raises(HiveError, match="token"):
                call(tmp_path / home, MADE[maker]["revoked"], "list")
