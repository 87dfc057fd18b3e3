"""Git directories with only the files that git and hive need."""

from itertools import count

_commits = count(1)


def make_valid(git):
    for name in ("objects", "refs"):
        (git / name).mkdir(exist_ok=True)
    (git / "HEAD").write_text("ref: refs/heads/main\n")


def repository(folder, origin=""):
    (folder / ".git/logs").mkdir(parents=True)
    make_valid(folder / ".git")
    (folder / ".git/config").write_text(f'[remote "origin"]\n\turl = {origin}\n' * bool(origin))
    (folder / ".git/logs/HEAD").write_text(f"{0:040} {next(_commits):040}\n")
    return folder
