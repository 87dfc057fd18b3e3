"""Paths that no shell has expanded, and users without a home folder."""

import json
import pwd
import shlex
from pathlib import Path

import anyio
import click
import pytest

from cli.common.command import HiveCommand
from cli.main import main
from hive import AsyncClient, ConfigError, connect, initialise
from hive.client.signing.key_file import AgentKey
from hive.node.projects.repositories import repository_of
from hive.node.reporting.findings import Code
from hive.paths import read_path
from hive.search.models import cache_directory
from simulations.sweeps.scenario import load
from tests.support.cli.shell import Laptop, done, typed
from tests.support.hosts.repositories import repository
from tests.support.node.remedies import HomeRemedy


@pytest.fixture
def user(tmp_path, monkeypatch):
    (folder := tmp_path / "user").mkdir()
    monkeypatch.setenv("HOME", str(folder))
    monkeypatch.delenv("HIVE_HOME", raising=False)
    monkeypatch.chdir(repository(tmp_path / "project"))
    return folder


def test_only_a_leading_tilde_is_expanded(user, tmp_path):
    assert read_path("~") == user
    assert read_path("~/a") == read_path(Path("~/a"), tmp_path) == user / "a"
    assert read_path("a/~/b", tmp_path) == tmp_path / "a/~/b"
    assert read_path(read_path("./~/a")) == Path.cwd() / "~/a"
    assert read_path("~$notes.docx") == Path.cwd() / "~$notes.docx"


def test_flags_variables_and_python_mean_the_same_home(user):
    async def texts():
        async with AsyncClient("~/.hive") as hive:
            return str(await hive.list())

    initialise("~/.hive")
    with connect("~/.hive") as hive:
        hive.remember("The boat is blue")
    assert "blue" in anyio.run(texts)
    assert "blue" in done("list --home ~/.hive").stdout
    assert "blue" in str(Laptop("~/.hive").ask("list"))
    done("backup ~/monday")
    done("restore ~/monday --dry-run")
    assert repository_of("~/../project") == repository_of(".")
    assert not Path("~").exists()


def commands_below(group):
    for name in group.list_commands(None):
        yield (command := group.get_command(None, name))
        if isinstance(command, click.Group):
            yield from commands_below(command)


def test_every_command_that_takes_a_path_expands_it():
    for command in commands_below(main):
        if any(isinstance(param.type, click.Path) for param in command.params):
            assert isinstance(command, HiveCommand), command.name


@pytest.mark.integration
@pytest.mark.remedy(Code.HOME_IN_TILDE_FOLDER)
def test_a_home_in_a_folder_named_tilde_opens_and_doctor_has_a_safe_remedy(user, forked_nodes):
    initialise("~/.hive")
    initialise(stray := Path.cwd() / "~/.hive", listen="127.0.0.1:0")
    done("remember stray --home ./~/.hive")
    assert "stray" in done("list --home ~/.hive").stdout
    for options in ("", "--home ~/.hive"):
        findings = json.loads(done(f"doctor --json {options}").stdout)["findings"]
        (finding,) = [each for each in findings if each["code"] == "home_in_tilde_folder"]
        assert f"mv {shlex.quote(str(stray))} " in finding["remedy"]
    remedy = HomeRemedy(stray, Code.HOME_IN_TILDE_FOLDER)
    done(f"up --detach --home {stray}")
    remedy.run("hive down")
    stray.rename(user / "moved")
    remedy.clears(on="~/moved")


def test_a_user_without_a_home_folder_needs_only_hive_home(user, tmp_path, monkeypatch):
    monkeypatch.delenv("HOME")
    monkeypatch.setattr(pwd, "getpwuid", {}.__getitem__)
    laptop = Laptop(tmp_path / "node")
    for words in (["init"], ["remember", "The pump leaks"], ["recall", "pump"], ["doctor"]):
        laptop.ask(*words)
    assert repository_of(".")
    done("version")
    for line in ("status", "status --home ~/.hive"):
        assert (typed(line).exit_code, "HIVE_HOME" in typed(line).stderr) == (2, True)
    with pytest.raises(ConfigError, match="no home folder"):
        connect("~/.hive")


def test_key_files_scenarios_and_the_cache_expand_a_tilde(user):
    AgentKey.create("~/agent.key").close()
    (user / "trips.csv").write_text(",a,b\na,0,70\nb,70,0\n")
    (user / "plan.toml").write_text('[world]\nregions = ["a", "b"]\nmatrix = "~/trips.csv"\n')
    assert (user / "agent.key").exists()
    assert "70" in load("~/plan.toml").matrix_text
    assert cache_directory({"XDG_CACHE_HOME": "~/cache"}) == user / "cache/hive"


def test_an_install_without_a_home_folder_says_so(user, monkeypatch):
    initialise(user / "node")
    monkeypatch.setattr("os.path.expanduser", lambda path: path)
    said = Laptop(user / "node").type("mcp", "install", "codex", "--dry-run").stderr
    assert "this user has no home folder" in said
