import os
import subprocess

import pytest

from hive.node.projects.git import UnreadableRepository
from hive.node.projects.repositories import digest_of, repository_of
from tests.node.projects.helpers import URL
from tests.support.hosts.repositories import repository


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
