from types import SimpleNamespace

from hive.protocol.state.commits import Commits


def test_commits_are_loaded_only_intact_and_for_their_own_epoch():
    order = SimpleNamespace(prefix="tasks", epoch=2)
    commits = Commits(1_000, 7, frozenset({b"a" * 32, b"b" * 32}))
    write = commits.to_write(order)
    disk = {write.name: write.value}
    reader = SimpleNamespace(meta=disk.get)
    assert Commits.load(reader, order) == commits
    assert Commits.load(reader, SimpleNamespace(prefix="tasks", epoch=3)) == Commits()
    disk[write.name] = write.value[:-1]
    assert Commits.load(reader, order) == Commits()
