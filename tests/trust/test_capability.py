"""Delegation only narrows rights (P3), checked on more than 10^4 random chains."""

from __future__ import annotations

from itertools import pairwise, product

import pytest

from hive.trust.capability import Capability, are_narrower, covers_namespace
from hive.wire.randomness import Stream

CHAIN_COUNT = 12_000
LINK_COUNT = 4
PREFIXES = ("", "org", "org/eu", "org/europe", "org/eu/x", "orgs")
REGIONS = ((), ("eu",), ("us",), ("eu", "us"))
ASSERTIONS = ((), ("hipaa",), ("sox",), ("hipaa", "sox"))
ENDS = (10, 20, 30)
Right = tuple[int, str, str, int]


def drawn(stream: Stream) -> Capability:
    return Capability(
        PREFIXES[stream.below(len(PREFIXES))],
        stream.below(8),
        REGIONS[stream.below(len(REGIONS))],
        ASSERTIONS[stream.below(len(ASSERTIONS))],
        ENDS[stream.below(len(ENDS))],
    )


def child_of(stream: Stream, parent: Capability) -> Capability:
    """A narrower capability, half the time with one random field that may exceed the parent's."""
    wild = drawn(stream)
    below = [prefix for prefix in PREFIXES if covers_namespace(parent.prefix, prefix)]
    fields = [
        below[stream.below(len(below))],
        parent.actions & wild.actions,
        parent.regions[:1] or wild.regions,
        parent.assertions[:1],
        min(parent.not_after_ms, wild.not_after_ms),
    ]
    loose = stream.below(10)
    if loose < 5:
        fields[loose] = (
            wild.prefix,
            wild.actions,
            wild.regions,
            wild.assertions,
            wild.not_after_ms,
        )[loose]
    return Capability(*fields)


def rights_of(capability: Capability) -> frozenset[Right]:
    """The reference model: the rights that a capability grants, enumerated over a small domain."""
    universe = product((1, 2, 4), PREFIXES[1:], ("eu", "us", "cn"), (5, 15, 25))
    return frozenset(right for right in universe if capability.allows(*right))


def test_every_ancestor_in_a_random_chain_has_the_rights_of_its_leaf() -> None:
    stream = Stream(b"narrowing", "chains")
    accepted = refused = 0
    for _ in range(CHAIN_COUNT):
        links = [(drawn(stream), drawn(stream))]
        while len(links) < LINK_COUNT:
            parents = links[-1]
            links.append(tuple(child_of(stream, parent) for parent in parents))
        if not all(are_narrower(children, parents) for parents, children in pairwise(links)):
            refused += 1
            continue
        accepted += 1
        right = (
            1 << stream.below(3),
            PREFIXES[1 + stream.below(5)],
            ("eu", "us", "cn")[stream.below(3)],
            (5, 15, 25)[stream.below(3)],
        )
        if any(capability.allows(*right) for capability in links[-1]):
            for held in links:
                assert any(capability.allows(*right) for capability in held), (links, right)
    assert accepted > CHAIN_COUNT // 20
    assert refused > CHAIN_COUNT // 20


def test_an_accepted_capability_is_a_subset_of_a_single_parent() -> None:
    stream = Stream(b"narrowing", "links")
    for _ in range(1_500):
        parents = (drawn(stream), drawn(stream))
        child = child_of(stream, parents[stream.below(2)])
        if are_narrower((child,), parents):
            assert any(
                rights_of(child) <= rights_of(parent)
                and set(child.assertions) <= set(parent.assertions)
                for parent in parents
            )


@pytest.mark.parametrize(
    ("child", "is_covered"),
    [("org/eu", True), ("org/eu/x", True), ("org/europe", False), ("org", False), ("", False)],
)
def test_a_prefix_matches_whole_segments_only(child: str, is_covered: bool) -> None:
    """Threat (malicious author): Using `org/eu` to reach `org/europe`.
    Defence: Prefixes match whole segments.
    """
    assert covers_namespace("org/eu", child) is is_covered


def test_a_capability_cannot_combine_the_rights_of_two_parents() -> None:
    """Threat (malicious author): Widening or combining rights.
    Defence: A capability is a subset of one parent.
    """
    parents = (Capability("org", 1, (), (), 30), Capability("org", 2, (), (), 30))
    assert not are_narrower((Capability("org", 3, (), (), 30),), parents)
