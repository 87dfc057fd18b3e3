"""Which repository a folder is in, and which URLs name the same one."""

import os
import subprocess

import pytest
import trio

from cli.mcp.bridge import _workspace
from hive.node.hosts.git import UnreadableRepository
from hive.node.hosts.origins import SshHost, canonical_origin, parse_remote
from hive.node.hosts.repositories import digest_of, repository_of
from tests.support.hosts.repositories import repository

URL = "https://example.org/acme/api"
SAME_REPOSITORY = [
    "https://bell.visualstudio.com/DefaultCollection/web/_git/api "
    "bell@vs-ssh.visualstudio.com:v3/bell/web/api https://dev.azure.com/bell/web/_git/api",
    "https://dev.azure.com/bell/_git/api git@ssh.dev.azure.com:v3/bell/api/api "
    "https://bell.visualstudio.com/_git/api",
    "ssh://ann@review.test:29418/api ssh://bob@review.test:29418/api https://review.test/a/api",
    "https://code.test/gitlab/acme/api https://code.test/bitbucket/scm/acme/api "
    "gitea@code.test:acme/api ssh://git@code.test:7999/acme/api",
    "https://code.test/a/acme/api git@code.test:a/acme/api",
    "org-12@github.com:acme/api https://github.com/acme/api",
    "https://gitlab.com/gitlab/acme/api git@gitlab.com:gitlab/acme/api",
    "ann@box.test:git/api ssh://ann@box.test/~/git/api bob@box.test:~ann/git/api",
    "bob@box.test:git/api",
    "ann@box.test:/srv/api ssh://bob@box.test/srv/api",
]


def test_only_the_urls_of_one_repository_have_one_origin():
    found = [
        {canonical_origin(parse_remote(url, SshHost)) for url in urls.split()}
        for urls in SAME_REPOSITORY
    ]
    assert [origins for origins in found if len(origins) > 1] == []
    assert len(set().union(*found)) == len(found)


@pytest.mark.parametrize(
    ("url", "origin", "in_release_6"),
    [
        ("git@included:acme/api", "example.org/acme/api", "included/acme/api"),
        ("git@hub-ann:acme/api", "example.org/acme/api", "hub-ann/acme/api"),
        ("git@hub.job:acme/api", "example.org/acme/api", "hub.job/acme/api"),
        ("short:acme/api", "example.org/acme/api", "short/acme/api"),
        (URL, "example.org/acme/api", "example.org/acme/api"),
        ("git@code.test:acme/api", "code.test/acme/api", "code.test/acme/api"),
        ("box:git/api", "box.test/~team/git/api", "box.test/git/api"),
    ],
)
def test_aliases_are_resolved_but_not_mirrors_or_routes(user, url, origin, in_release_6):
    (user / ".ssh").mkdir()
    (user / ".ssh/more").write_text("Host included\nHostName example.org\n")
    (user / ".ssh/more").chmod(0o600)
    (user / ".ssh/config").write_text(
        f"Include {user}/.ssh/more\nHost hub-* hub.job\nHostName example.org\n"
        "Host code.test\nHostName 192.0.2.1\nHost box\nHostName box.test\nUser team\n"
    )
    (user / ".gitconfig").write_text("[include]\npath = more\n")
    (user / "more").write_text(
        '[url "https://example.org/"]\ninsteadOf = short:\n'
        '[url "https://mirror.test/"]\ninsteadOf = https://example.org/\n'
    )
    found = repository_of(str(repository(user / "api", url)))
    assert found.origin == digest_of(origin)
    assert found.has_origin(digest_of(in_release_6))


def test_a_git_folder_that_git_ignores_is_no_repository(user):
    api = repository(user / "api", URL)
    for folder in (api / "web", user / "plain"):
        (folder / ".git").mkdir(parents=True)
    assert repository_of(str(api / "web")) == repository_of(str(api))
    assert repository_of(str(user / "plain")) is None


def test_neither_an_inherited_variable_nor_committed_files_choose_the_repository(user, monkeypatch):
    expected = repository_of(str(api := repository(user / "api", URL)))
    (repository(user / "other", f"{URL}-other") / ".git").rename(api / "bare")
    monkeypatch.setenv("GIT_DIR", str(api / "bare"))
    assert repository_of(str(api / "bare")) == expected


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to change an owner")
def test_another_accounts_repository_is_refused_unless_git_trusts_it(user):
    theirs = repository(user / "theirs", URL)
    os.chown(theirs, 54_321, -1)
    (mine := theirs / "mine").mkdir()
    with pytest.raises(UnreadableRepository, match="ownership"):
        repository_of(str(mine))
    subprocess.check_call(["git", "config", "--global", "safe.directory", theirs])
    assert repository_of(str(mine)).name == "api"


def test_without_git_the_server_starts_and_its_tools_refuse(user, monkeypatch):
    monkeypatch.setenv("PATH", str(user))
    monkeypatch.setattr(os, "defpath", str(user))
    assert repository_of(str(user)) is None
    workspace = _workspace(str(repository(user / "api", URL)), user)
    with pytest.raises(UnreadableRepository, match="cannot run git"):
        trio.run(workspace.find_project, None)
