from hive.protocol.state.formats import NEW_FORMATS, Formats


def test_only_an_upgrade_to_the_new_formats_raises_the_floor_and_it_never_falls():
    formats = Formats()
    formats.raise_to(NEW_FORMATS - 1)
    assert formats == Formats()
    assert not formats.is_upgraded
    formats.raise_to(NEW_FORMATS + 1)
    formats.raise_to(NEW_FORMATS)
    assert formats.is_upgraded
    assert formats.versions.floor == NEW_FORMATS + 1
