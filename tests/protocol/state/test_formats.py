from hive.protocol.state.formats import Formats
from hive.wire.version import OWN


def test_the_floor_starts_at_that_of_the_release_and_never_falls():
    formats = Formats()
    formats.raise_to(OWN.floor - 1)
    assert formats.versions == OWN
    formats.raise_to(OWN.floor + 1)
    formats.raise_to(OWN.floor)
    assert formats.versions.floor == OWN.floor + 1
