from hive.wire.ids import digest
from simulations.peers.invariants.substrings import Substrings


def test_the_indexed_search_finds_what_a_scan_finds():
    index = Substrings()
    strings = [
        b"same start" * (n % 2) + digest("test", n.to_bytes(2))[: 1 + n % 20] for n in range(400)
    ]
    for each in strings:
        index.add(each, each)
    for each in strings:
        for message in (each, each[:-1], b"front" + each + strings[each[-1]]):
            assert set(index.found_in(message)) == {s for s in strings if s in message}
