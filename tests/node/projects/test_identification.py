"""Which repository has a project, and which only reads it."""

import shutil
import subprocess
from types import SimpleNamespace

import pytest

from cli.start.sharing.accepting import _require_same_repository
from hive.errors import ConfigError
from hive.node.projects import git
from hive.node.projects.identification import KnownProjects
from hive.node.projects.project_table import ProjectEntry, decode_entries, encode_entries
from hive.node.projects.repositories import Repository, repository_of
from tests.support.hosts.repositories import repository

ANN = Repository("notes", "notes", "path1", origin="ann", former_origins=("old",))
TEAM = ANN._replace(path="path2", origin="team")


def released(**fields):
    return ProjectEntry.from_untrusted({"name": "notes-old", "origin": "old", **fields})


class Table:
    def __init__(self, *entries, shared=(), used=()):
        self.entries = list(entries)
        self.shared = set(shared)
        self.used = set(used)

    def open(self, found):
        known = KnownProjects(self.entries, self.is_private, self.used.__contains__)
        entry, replaced = known.identify(found)
        others = [old for old in self.entries if old not in replaced]
        self.entries = decode_entries(encode_entries([*others, entry]))
        return entry

    def is_private(self, sharing):
        return not (sharing.bound or sharing.name in self.shared)


@pytest.mark.parametrize(
    ("entries", "state"),
    [
        ([], {"used": ["notes-old"]}),
        ([], {"shared": ["notes-old"]}),
        ([released(bound="commons/notes", changed_ms=1)], {}),
        ([released(is_off=True)], {}),
    ],
)
def test_one_repository_keeps_a_project_of_release_6_and_another_reads_it(entries, state):
    table = Table(*entries, **state)
    before = entries[0] if entries else ProjectEntry()
    for _ in range(2):
        first = table.open(TEAM)
        second = table.open(ANN)
        assert (first.name, first.identity.origin, first.sharing.bound) == (
            "notes-old",
            "old",
            before.sharing.bound,
        )
        assert (second.name, second.sharing.other_names, second.sharing.bound) == (
            "notes-ann",
            (),
            "",
        )
        assert second.sharing.read_names == (first.name, *first.sharing.other_names)
        assert first.switch.is_off == second.switch.is_off == before.switch.is_off


def test_two_projects_of_one_repository_become_the_shared_one():
    table = Table(shared=["notes-old"], used=["notes-ann"])
    over_https = ANN._replace(former_origins=())
    table.open(over_https)
    for clone in (ANN, over_https):
        entry = table.open(clone)
        assert (entry.name, entry.sharing.other_names) == ("notes-old", ("notes-ann",))


def test_a_former_digest_does_not_claim_a_project_of_this_release():
    table = Table(shared=["notes-old"])
    table.open(Repository("notes", "notes", "path3", origin="old"))
    assert table.open(ANN._replace(released_origin="old")).name == "notes-ann"


@pytest.mark.parametrize("has_birth_times", [True, False])
@pytest.mark.parametrize("is_shared", [True, False])
def test_no_copy_clone_or_successor_gets_the_project(tmp_path, has_birth_times, is_shared):
    def entry_of(folder):
        found = repository_of(str(folder))
        return table.open(found if has_birth_times else found._replace(inode=""))

    table = Table()
    name = entry_of(original := repository(tmp_path / "shop")).name
    table.shared = {name} if is_shared else set()
    copy = shutil.copytree(original, tmp_path / "copy/shop")
    assert entry_of(copy).name != name
    assert entry_of(copy).sharing.read_names == (() if is_shared else (name,))
    client = shutil.copytree(original, tmp_path / "client")
    (client / ".git/config").write_text('[remote "origin"]\nurl = https://example.org/client')
    assert entry_of(client).name != name
    assert entry_of(repository(tmp_path / "clone/shop", str(original))).name != name
    assert entry_of(original).name == name
    shutil.rmtree(original)
    assert entry_of(repository(original)).name != name


@pytest.mark.parametrize("origin", ["", "https://example.org/acme/health"])
def test_a_namespace_with_the_folders_name_is_read_and_never_shared(in_world, tmp_path, origin):
    here = {"repository": repository_of(str(repository(tmp_path / "health", origin))).as_argument()}

    @in_world
    async def scenario(world):
        await world.call("acme-1", "remember", text="zqdiagnosis", namespace="acme/health")
        name = (await world.call("acme-1", "project", **here))["name"]
        read = await world.call("acme-1", "context", project=name, prefix="acme")
        assert [memory["text"] for memory in read["memories"]] == ["zqdiagnosis"]
        await world.call("acme-1", "project_invite", name="bell", **here)
        await world.settle()
        shared = (await world.call("acme-1", "project", **here))["namespace"]
        await world.call("acme-1", "remember", text="zqwork", namespace=shared)
        await world.call("acme-1", "remember", text="zqdiagnosis two", namespace="acme/health")
        await world.settle()
        assert world.files_containing("bell-1", "zqwork")
        assert not world.files_containing("bell-1", "zqdiagnosis")


def test_a_clone_keeps_its_project_on_another_ssh_route_but_not_with_another_url(tmp_path, user):
    def opened():
        git._ask_ssh.cache_clear()  # as in a new process
        return table.open(repository_of(str(shop)))

    office = tmp_path / "in-office"
    (user / ".ssh").mkdir(mode=0o700)
    (user / ".ssh/config").write_text(
        f'Match originalhost forge exec "test -e {office}"\n  HostName 192.0.2.5\n'
        "Host forge\n  HostName git.example.org\n"
    )
    table = Table()
    shop = repository(tmp_path / "shop", "ann@forge:git/shop")
    at_home = opened()
    office.touch()
    assert opened() == opened() == at_home
    assert repository_of(str(shop)).origin != at_home.identity.origin
    (shop / ".git/config").write_text('[remote "origin"]\nurl = team@forge:git/shop')
    assert opened().name != at_home.name


@pytest.mark.parametrize("ref_format", ["files", "reftable"])
def test_git_reports_the_first_reflog_entry_as_the_file_has_it(tmp_path, ref_format):
    def run(*words, check=True):
        author = "-c", "user.name=Zoë B", "-c", "user.email=zoe@example.org"
        return subprocess.run(["git", *author, *words], cwd=tmp_path, check=check).returncode

    run("-c", "init.defaultRefFormat=files", "init", "-q")
    for message in ("first: 100%", "second"):
        run("commit", "-q", "--allow-empty", "-m", message)
    history = repository_of(str(tmp_path)).history
    if ref_format == "files":
        first = (tmp_path / ".git/logs/HEAD").read_text().splitlines()[0]
        assert git._ask_for_first_reflog_entry(tmp_path / ".git") == first
    elif run("refs", "migrate", "--ref-format=reftable", check=False):
        pytest.skip("needs git 2.48, which converts reflogs to reftable")
    assert repository_of(str(tmp_path)).history == history != ""


def test_an_invite_of_release_6_matches_and_another_accounts_does_not():
    def accept(origin):
        invite = SimpleNamespace(origin=origin, repository="notes", namespace="home/notes")
        _require_same_repository(SimpleNamespace(repository=ANN), invite, None)

    accept("old")
    with pytest.raises(ConfigError, match="another origin"):
        accept(TEAM.origin)
