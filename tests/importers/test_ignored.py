"""An import leaves out what git ignores. These tests run the real git."""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from cli.memory.import_job import Job
from hive.errors import ConfigError
from hive.importers.ignored import ignored_files
from tests.support.importers.spaces import write


@pytest.fixture(params=["repository", "plain folder"])
def notes(request, tmp_path):
    notes = tmp_path / "notes"
    (notes / "private").mkdir(parents=True)
    (notes / ".gitignore").write_text("private/\n.env\nvolume/*\n")
    (notes / "public.md").touch()
    if request.param == "repository":
        subprocess.check_call(["git", "init", "--quiet", notes])
    return notes


def ignored_names(folder, *names):
    return [
        file.name
        for file in ignored_files(folder, [folder / name for name in names], unreadable=())
    ]


def wrap_git(tmp_path, monkeypatch, program):
    """Puts a Python program before the real git, which it knows as GIT."""
    wrapper = tmp_path / "bin" / "git"
    wrapper.parent.mkdir()
    wrapper.write_text(f"#!{sys.executable} -S\nGIT = {shutil.which('git')!r}\n{program}")
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", f"{wrapper.parent}{os.pathsep}{os.environ['PATH']}")


def test_a_name_that_git_composes_as_on_macos(notes, tmp_path, monkeypatch):
    name = "Mu\u0308ller.md"
    (notes / "private" / name).touch()
    program = """import subprocess, sys, unicodedata
done = subprocess.run([GIT, *sys.argv[1:]], stdout=subprocess.PIPE)
sys.stdout.buffer.write(unicodedata.normalize("NFC", done.stdout.decode()).encode())
sys.exit(done.returncode)
"""
    wrap_git(tmp_path, monkeypatch, program)
    assert ignored_names(notes, "public.md", f"private/{name}") == [name]


def test_a_link_is_ignored_if_its_target_is(notes, tmp_path):
    for file in (notes / "private/me.md", notes / ".env", tmp_path / "outside.md"):
        file.touch()
    links = {"a.md": "private/me.md", "b.md": ".env", "c.md": "a.md"}
    links |= {"d.md": "public.md", "e.md": "../outside.md", "f.md": "f.md"}
    for name, target in links.items():
        (notes / name).symlink_to(target)
    assert ignored_names(notes, *links) == ["a.md", "b.md", "c.md"]


@pytest.mark.parametrize("notes", ["repository"], indirect=True)
def test_a_link_leaves_the_imported_folder_for_an_ignored_file(notes):
    (notes / "private/me.md").touch()
    (docs := notes / "docs").mkdir()
    (docs / "a.md").symlink_to("../private/me.md")
    (docs / "b.md").symlink_to("../public.md")
    assert ignored_names(docs, "a.md", "b.md") == ["a.md"]


def test_a_folder_is_judged_without_reading_it(notes):
    folders = [notes / name for name in ("private", "private/db", "volume", "other")]
    for folder in folders[1:]:
        folder.mkdir()
    assert ignored_files(notes, [notes / "public.md"], folders) == folders[:3]


def test_a_repository_above_the_end_of_gits_search_does_not_count(notes, tmp_path, monkeypatch):
    """A ceiling ends the search as a mount point does, and needs no privileges."""
    subprocess.check_call(["git", "init", "--quiet", tmp_path])
    (tmp_path / ".gitignore").write_text("public.md\n")
    (notes / "private/me.md").touch()
    program = f"""import os, sys
os.execve(GIT, [GIT, *sys.argv[1:]], {{**os.environ, "GIT_CEILING_DIRECTORIES": {str(tmp_path)!r}}})
"""
    wrap_git(tmp_path, monkeypatch, program)
    monkeypatch.chdir(tmp_path)
    assert ignored_names(Path("notes"), "public.md", "private/me.md") == ["me.md"]


def test_an_import_needs_to_read_only_the_folders_that_are_not_ignored(notes, monkeypatch):
    """Root can read any folder, so the error is injected."""
    scandir, closed = os.scandir, {"private"}

    def guarded(path):
        if not isinstance(path, int) and Path(path).name in closed:
            raise PermissionError(13, "Permission denied", os.fspath(path))
        return scandir(path)

    (notes / "other").mkdir()
    monkeypatch.setattr(os, "scandir", guarded)
    session = Mock(home=notes)
    monkeypatch.setattr(Job, "__post_init__", lambda self: None)
    assert Job(session, notes).files(None) == ([notes / "public.md"], [])
    closed.add("other")
    with pytest.raises(ConfigError, match="other cannot be read"):
        Job(session, notes).files(None)


@pytest.fixture
def is_named():
    return False


@pytest.fixture
def shop(space):
    subprocess.check_call(["git", "init", "--quiet", "shop"])
    write("shop/.gitignore", "*.local.*\nbuild/")
    for name in ("a.md", "my.local.md", "build/b.md"):
        write(f"shop/{name}", name)


@pytest.mark.integration
@pytest.mark.parametrize("source", [(), ("--source", "shop")])
def test_a_new_source_skips_ignored_files_and_names_them(space, shop, source):
    said = space.said("import", "shop", *source)
    assert "2 files that git ignores: build/b.md, my.local.md" in said
    write("shop/b.md", "b.md")
    space.load("shop", None, "--sync", *source)
    assert space.texts() == ["a.md", "b.md"]
    write("shop/.gitignore", "*.local.*\nbuild/\n/b.md")
    space.load("shop", None, "--sync", *source)
    assert space.texts() == ["a.md"]


@pytest.mark.integration
def test_the_named_path_is_read_and_a_sync_from_above_keeps_it(space, shop):
    write("shop/build/.gitignore", "c.md")
    write("shop/build/c.md", "Ignored below the named folder")
    for path in ("shop/build", "shop/my.local.md", "shop"):
        space.load(path, None, "--sync")
    assert space.texts() == ["a.md", "build/b.md", "my.local.md"]


@pytest.mark.integration
def test_a_source_keeps_its_ignored_files_and_gets_no_others(space, shop):
    space.load("shop", None, "--no-gitignore")
    write("shop/my.local.md", "Edited")
    write("shop/new.local.md", "New")
    space.load("shop", None, "--sync")
    assert space.texts() == ["Edited", "a.md", "build/b.md"]
    space.load("shop", None, "--gitignore", "--sync", "--yes")
    space.load("shop", None, "--sync")
    assert space.texts() == ["a.md"]


@pytest.mark.integration
def test_an_ignored_file_of_links_is_skipped(space, shop):
    write("shop/a.csv", "subject,relation,object\ns,r,public")
    write("shop/a.local.csv", "subject,relation,object\ns,r,private")
    space.load_links("shop")
    assert space.objects() == ["public"]


@pytest.mark.integration
def test_without_git_only_stored_files_are_read(space, shop, tmp_path, monkeypatch):
    space.load("shop", None, "--no-gitignore")
    wrap_git(tmp_path, monkeypatch, "raise SystemExit('broken')")
    assert space.load("shop", None, "--sync")["known"] == 3
    write("shop/new.local.md", "New")
    assert "--no-gitignore" in space.fail("import", "shop")
    assert space.load("shop", None, "--no-gitignore")["imported"] == 1


def git(line):
    person = "-c user.name=Ann -c user.email=ann@example.org"
    subprocess.run(f"git {person} {line}".split(), check=True, capture_output=True)


@pytest.mark.integration
@pytest.mark.parametrize("layout", ["bare", "stale"])
def test_a_bare_clone_or_a_stale_git_file_does_not_stop_an_import(space, layout):
    write("origin/gate.md", "The gate closes at nine.")
    write("origin/.gitignore", "build/")
    for line in ("init -b main", "add .", "commit -m First"):
        git(f"-C origin {line}")
    if layout == "bare":
        git("clone --bare origin shop/.git")
        git("-C shop worktree add main main")
        write("shop/main/build/log.md", "This text is ignored.")
    else:
        git("clone origin shop")
        write("shop/build/log.md", "This text is ignored.")
        write("shop/build/.git", f"gitdir: {Path('deleted').absolute()}")
    space.load("shop")
    assert space.texts() == ["The gate closes at nine."]
