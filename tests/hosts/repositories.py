"""Git directories with only the files that hive reads."""

from itertools import count

_commits = count(1)


def repository(folder, origin=""):
    (folder / ".git/logs").mkdir(parents=True)
    (folder / ".git/config").write_text(f'[remote "origin"]\n\turl = {origin}\n' * bool(origin))
    (folder / ".git/logs/HEAD").write_text(f"{0:040} {next(_commits):040}\n")
    return folder
