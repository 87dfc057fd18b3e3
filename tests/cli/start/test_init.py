from __future__ import annotations

import socket
from pathlib import Path

import pytest

from hive.addresses import parse_advertised
from hive.custody.folder import UNLOCK_FILE
from hive.node.home import Home
from tests.cli.start.helpers import BAD_EVERYWHERE, FOUNDER
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import address, found


@pytest.mark.parametrize("mode", ["", FOUNDER])
def test_init_writes_nothing_on_bad_options_and_keeps_good_ones(world, tmp_path, mode):
    found(tmp_path)
    many = " ".join(f"-n n{number}" for number in range(17))
    for options in (*BAD_EVERYWHERE, many):
        world.fails("new/home", f"init {mode} {options}", 2, "")
        assert not Path("new").exists(), options
    world.ask("new/home", f"init {mode} --org acme --advertise localhost --bootstrap localhost:9")
    settings = Home(Path("new/home")).settings()
    assert (settings.advertise, settings.bootstrap) == ("localhost", ("localhost:9",))


@pytest.mark.parametrize("options", ["--founder-passphrase-fd 9", f"{FOUNDER} --org bell"])
def test_init_warns_of_the_flags_that_the_first_release_ignored(world, tmp_path, options):
    found(tmp_path)
    done = world.type("home", f"init {options}")
    assert done.exit_code == 0
    assert f"warning: {options.split()[-2]} has no effect" in done.stderr


def test_an_interrupted_init_removes_only_what_it_made(world, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    Path("home").mkdir()
    Path("home/notes").touch()
    with monkeypatch.context() as patch:
        patch.setattr("hive.node.config.write", interrupt)
        assert world.type("home", "init").exit_code
    assert [each.name for each in Path("home").iterdir()] == ["notes"]
    world.ask("home", "init")


@pytest.mark.parametrize("kind", [socket.SOCK_DGRAM, socket.SOCK_STREAM])
def test_init_up_writes_nothing_if_the_port_is_in_use(world, kind):
    with socket.socket(socket.AF_INET, kind) as holder:
        holder.bind(parse_advertised(taken := address()))
        world.fails("home", f"init --listen {taken} --up", 2, "in use")
    assert not Path("home").exists()


def test_up_reuses_the_passphrase_that_was_just_typed(world, monkeypatch):
    monkeypatch.setattr("cli.common.session._is_person", lambda: True)
    done = world.type("home", f"init --listen {address()} --up", "otter\notter\n")
    stopped = world.type("home", "down")
    assert (done.exit_code, stopped.exit_code) == (0, 0), done.output
    assert "is up" in done.stdout
    assert not Path("home/keys", UNLOCK_FILE).exists()


def test_init_after_an_interrupted_init_gives_a_hint(laptop: Laptop) -> None:
    """No passphrase notice precedes the error, because no new keys are created."""
    (laptop.home / "config.toml").unlink()
    done = laptop.type("init")
    assert done.exit_code == 1
    assert done.stderr.startswith(f"error: {laptop.home} contains keys but no settings\nhint: ")


def test_a_second_init_does_not_touch_the_first(laptop: Laptop) -> None:
    before = (laptop.home / "config.toml").read_bytes()
    done = laptop.type("init", "--org", "other")
    assert (done.exit_code, "already a hive home" in done.stderr) == (1, True)
    assert (laptop.home / "config.toml").read_bytes() == before
