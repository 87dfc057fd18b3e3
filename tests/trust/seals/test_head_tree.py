"""The Merkle tree over log heads: pages verify alone, and prove presence and absence."""

import hashlib
from dataclasses import replace

import pytest

from hive.trust.records import SealEntry
from hive.trust.seals.head_tree import (
    PAGE_ENTRY_COUNT,
    HeadPage,
    HeadRoot,
    PagedHeads,
    PathStep,
    build_tree,
    seal_root,
)
from hive.wire.ids import digest


def chain(number):
    return hashlib.sha256(b"%d" % number).digest()


def entries(count):
    return [SealEntry(chain(n), n + 1, chain(-n)) for n in range(count)]


@pytest.mark.parametrize("count", [0, 1, 512, 513, 1_100, 2_049, 3_500])
def test_every_log_falls_in_the_range_of_exactly_one_page(count):
    root, pages = build_tree(entries(count))
    assert (root.count, root.page_count) == (count, len(pages))
    alone = [PagedHeads(root) for _ in pages] or [PagedHeads(root)]
    for heads, page in zip(alone, pages, strict=False):
        assert heads.add(HeadPage.from_body_untrusted(page.to_body()))
    for number in range(count + 50):
        [found] = [each for heads in alone if (each := heads.lookup(chain(number)))]
        assert found.last_sequence == (number + 1 if number < count else 0)


def test_the_root_of_one_page_is_the_root_of_a_small_seal():
    root, [page] = build_tree(entries(40))
    assert root.digest == seal_root(page.entries)


def test_an_altered_page_is_refused():
    root, pages = build_tree(entries(2_100))
    page, heads = pages[1], PagedHeads(root)
    first, *rest = page.entries
    step, *above = page.path
    for altered in (
        replace(page, entries=(replace(first, last_sequence=9_999), *rest)),
        replace(page, entries=tuple(rest)),
        replace(page, number=0),
        replace(page, number=root.page_count),
        replace(page, path=tuple(above)),
        replace(page, path=(replace(step, split=bytes(32)), *above)),
        build_tree(entries(2_101))[1][1],
    ):
        assert not heads.add(altered)
    assert heads.missing() == [0, 1, 2, 3, 4]
    assert all(map(heads.add, pages))
    assert heads.is_complete


def test_a_signer_cannot_list_two_heads_for_one_log():
    _, [page] = build_tree(entries(PAGE_ENTRY_COUNT))
    other = (replace(page.entries[7], last_sequence=9_999),)
    left, right = seal_root(page.entries), seal_root(other)
    for split in (other[0].chain, b"\xff" * 32):
        root = HeadRoot(digest("hive/head-split", split + left + right), PAGE_ENTRY_COUNT + 1)
        first = HeadPage(root, 0, page.entries, (PathStep(split, right),))
        second = HeadPage(root, 1, other, (PathStep(split, left),))
        assert first.is_valid() != second.is_valid()


def test_a_repeated_chain_is_refused():
    with pytest.raises(ValueError, match="twice"):
        build_tree(entries(3) * 2)
