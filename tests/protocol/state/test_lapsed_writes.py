from types import SimpleNamespace

from hive.protocol.state.lapsed_writes import LapsedWrites


def test_each_namespace_is_marked_once_and_changes_the_revision():
    disk = {}
    lapsed = LapsedWrites(SimpleNamespace(meta=disk.get))
    for namespace in ("acme", "acme/plans"):
        revision = lapsed.revision
        assert namespace not in lapsed
        disk.update((write.name, write.value) for write in lapsed.mark(namespace))
        assert namespace in lapsed
        assert lapsed.revision != revision
        assert lapsed.mark(namespace) == []
