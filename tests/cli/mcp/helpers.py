"""Helpers that several test files of this package use."""

from cli.mcp.installing import Setup, edit


def write(user, files):
    for name, text in files.items():
        (user / name).parent.mkdir(parents=True, exist_ok=True)
        (user / name).write_bytes(text if isinstance(text, bytes) else text.encode())


def read(user):
    files = (each for each in user.rglob("*") if each.is_file())
    return {str(each.relative_to(user)): each.read_bytes().decode() for each in files}


def install(user, host, undo=False, **options):
    files = edit(Setup(host, user / "my hive", host, **options), undo=undo)
    for each in files:
        each.save(each.after())
    return files
