"""`hive up --join` and `hive init --if-missing` can be repeated, whatever happened before."""

import itertools
import shutil
import threading
from pathlib import Path

import pytest

from cli.start import first_start, up
from hive import system
from hive.node.home import Home, initialise
from tests.support.node.node_world import HOUR_MS

TEMPLATE = b"\xef\xbb\xbf# from the playbook\r\nudp_port = 0\r\ntls_port = 0 # no final newline"
JOIN = "up --join pods.invite"
INIT = "init --if-missing"


@pytest.fixture
def started(monkeypatch):
    """The names of the nodes that `hive up` would have run. tests/deploy runs them."""
    names = []
    monkeypatch.setattr(up, "run", lambda s, *_: names.append(Home(s.home).settings().name))
    return names


@pytest.fixture
def invited(world, started):
    world.start()
    world.ask("acme", "invite pod --writer --uses 2 --hours 1 -o pods.invite")
    return world


def prepare(home, text=TEMPLATE):
    Path(home).mkdir(exist_ok=True)
    Path(home, "config.toml").write_bytes(text)


def succeeds(world, home, line):
    done = world.type(home, line)
    assert done.exit_code == 0, done.output
    return done


def files_of(home):
    return {each: each.read_bytes() for each in Path(home).rglob("*") if each.is_file()}


def crash_images(world, monkeypatch, line):
    """Copies of the home as a kill would leave it, at each file and directory sync of a command."""
    images, numbers, fsync = [], itertools.count(), system.fsync

    def copy_and_sync(descriptor):
        if threading.current_thread() is threading.main_thread():
            images.append(shutil.copytree("new", f"image-{next(numbers)}"))
        fsync(descriptor)

    prepare("new")
    with monkeypatch.context() as patch:
        patch.setattr(system, "fsync", copy_and_sync)
        succeeds(world, "new", line)
    assert len(images) > 10
    return images


def test_the_settings_stay_and_are_completed_again_after_the_template_returns(invited, started):
    for _ in range(2):
        prepare("b", b'name = "web"\nagent = "scribe"\n')
        prepare("c")
        succeeds(invited, "b", JOIN)
        succeeds(invited, "c", JOIN)
        assert Path("c/config.toml").read_bytes().startswith(TEMPLATE)
    assert started == ["web", "pod-1"] * 2
    assert [x["name"] for x in invited.ask("b", "agent list")["agents"]] == ["scribe"]
    invited.fails("d", JOIN, 3, "used up")
    invited.fails("c", "join pods.invite --name web", 1, "already a hive home")


def test_a_node_that_has_joined_starts_whatever_became_of_its_invite(skew, invited, started):
    succeeds(invited, "b", JOIN)
    assert "1 of 2" in succeeds(invited, "acme", "invite --list").stdout
    invited.ask("acme", "invite pod --cancel")
    invited.fails("c", JOIN, 3, "cancelled")
    invited.down("acme")
    before, skew.ms = files_of("b"), 2 * HOUR_MS
    invited.fails("d", JOIN, 1, "expired")
    succeeds(invited, "b", JOIN)
    Path("pods.invite").write_text("")
    succeeds(invited, "b", JOIN)
    Path("pods.invite").unlink()
    succeeds(invited, "b", JOIN)
    assert (started, files_of("b"), files_of("d")) == (["pod-1"] * 4, before, {})


def test_a_folder_that_does_not_fit_is_unchanged_and_spends_no_use(invited, started):
    for home in ("other", "lost-settings", "lost-store"):
        initialise(home)
    shutil.rmtree("lost-store/store")
    prepare("lost-store")
    prepare("lost-settings")
    prepare("typo", b"udp_prot = 0")
    for home, code, message in (
        ("other", 2, "another federation"),
        ("lost-settings", 2, "name no federation"),
        ("lost-store", 1, "keys but no store"),
        ("typo", 2, "unknown setting"),
    ):
        before = files_of(home)
        invited.fails(home, JOIN, code, message)
        if home != "other":
            invited.fails(home, INIT, code, message)
        assert files_of(home) == before
    assert (started, invited.ask("acme", "invite --list")["invites"][0]["used"]) == ([], 0)


def test_a_join_survives_a_kill_at_any_step_and_spends_one_use(invited, started, monkeypatch):
    invited.ask("acme", "invite many --writer --uses 50 -o many.invite")
    line = "up --join many.invite"
    # Latest first: earlier images have the same key, and get newer records for it.
    for image in reversed(crash_images(invited, monkeypatch, line)):
        may_have_asked = Path(image, "join.letter").exists()
        assert invited.type(image, "status").exit_code or Home(Path(image)).first_settings.exists()
        succeeds(invited, image, line)
        assert (started[-1] == "many-1") == may_have_asked
        agents = invited.ask(image, "agent list")["agents"]
        assert [each["name"] for each in agents] == [f"{started[-1]}-agent"]


def test_an_init_survives_a_kill_at_any_step(world, monkeypatch):
    for image in crash_images(world, monkeypatch, INIT):
        was_complete = Home(Path(image)).first_settings.exists()
        assert world.ask(image, INIT)["created"] != was_complete
        assert world.ask(image, "upgrade --dry-run --wait 1")["upgraded"]


def test_init_if_missing_changes_nothing_in_a_complete_home(world):
    made, before = world.ask("a", INIT), files_of("a")
    again = world.ask("a", f"{INIT} --org other")
    assert (made["created"], again["created"]) == (True, False)
    assert (again["federation"], files_of("a")) == (made["federation"], before)
    world.fails("a", "init", 1, "already a hive home")


@pytest.mark.parametrize(
    ("inviter", "host"),
    [
        ("127.0.0.1:7440", "127.0.0.1"),
        ("hive.example.org:7440", "0.0.0.0"),
        ("[2001:db8::1]:7440", "::"),
    ],
)
def test_without_settings_a_node_listens_where_it_can_reach_the_inviter(inviter, host):
    assert first_start.default_host([inviter]) == host


def test_a_home_among_other_files_warns_only_if_the_variable_names_it(world):
    for folder in ("apache/conf", "chosen/conf", "volume/lost+found"):
        Path(folder).mkdir(parents=True)
    assert "HIVE_HOME" in succeeds(world, "apache", "init").stderr
    assert "HIVE_HOME" not in succeeds(world, "chosen", "init --home chosen").stderr
    assert "HIVE_HOME" not in succeeds(world, "volume", "init").stderr


def test_an_unfinished_set_up_never_replaces_a_store_with_data(invited):
    invited.ask("acme", "remember precious")
    invited.ask("acme", "backup monday")
    invited.ask("acme", "invite pod --cancel")
    invited.fails("b", JOIN, 3, "cancelled")
    invited.fails("b", "restore monday", 1, "nothing was restored")
    shutil.copytree("monday", "b/store")
    invited.ask("acme", "invite pod --writer --uses 2 -o new.invite")
    for line in ("up --join new.invite", "join new.invite", INIT, "init"):
        invited.fails("b", line, 1, "has a node's data")
    assert b"precious" in Path("b/store/data.mdb").read_bytes()
    assert invited.ask("acme", "invite --list")["invites"][0]["used"] == 0


@pytest.mark.parametrize("is_old_backup", [False, True])
def test_a_home_that_is_restored_under_a_template_starts(world, is_old_backup):
    prepare("a")
    federation = world.ask("a", INIT)["federation"]
    world.ask("a", "backup monday")
    if is_old_backup:
        Path("monday/first-settings.toml").unlink()
    prepare("b")
    world.ask("b", "restore monday")
    assert Home(Path("b")).settings().federation == federation
    assert Path("b/config.toml").read_bytes().startswith(TEMPLATE)
    shutil.copytree("a/keys", "b/keys")
    prepare("b")
    assert world.ask("b", INIT)["federation"] == federation
