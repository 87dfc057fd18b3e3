"""Electing a group's representatives."""

from __future__ import annotations

import hashlib

from hypothesis import given
from hypothesis import strategies as st

from hive.protocol.membership.election import elect, rank
from hive.wire.ids import Inception, PeerId

ORGS = [Inception(bytes([number]) * 32) for number in range(5)]


def candidates(count: int, orgs: int) -> list[tuple[PeerId, Inception]]:
    return [
        (PeerId(hashlib.sha256(bytes([number])).digest()[:20]), ORGS[number % orgs])
        for number in range(count)
    ]


def test_representatives_come_from_distinct_organisations_if_possible() -> None:
    members = candidates(40, 4)
    org_of = dict(members)
    chosen = elect("cell/eu/a/1", members, 3)
    assert len({org_of[peer] for peer in chosen}) == 3


def test_all_seats_are_filled_with_fewer_organisations_than_seats() -> None:
    assert len(elect("cell/eu/a/1", candidates(40, 1), 3)) == 3
    assert len(elect("cell/eu/a/1", candidates(40, 2), 3)) == 3


@given(st.permutations(candidates(12, 4)))
def test_the_result_does_not_depend_on_the_order_of_candidates(
    members: list[tuple[PeerId, Inception]],
) -> None:
    assert elect("cell/eu/a/1", members, 3) == elect("cell/eu/a/1", candidates(12, 4), 3)


def test_a_departure_changes_only_one_seat() -> None:
    members = candidates(64, 5)
    before = elect("cell/eu/a/1", members, 3)
    for gone in before:
        after = elect("cell/eu/a/1", [member for member in members if member[0] != gone], 3)
        assert len({*before, *after}) == 4
        assert gone not in after


def test_an_organisation_that_generates_top_ranking_ids_wins_only_one_seat() -> None:
    scope = "cell/eu/a/1"
    ground = sorted(
        (
            PeerId(hashlib.sha256(number.to_bytes(4, "big")).digest()[:20])
            for number in range(5_000)
        ),
        key=lambda peer: rank(scope, peer),
    )[:100]
    hostile = [(peer, ORGS[4]) for peer in ground]
    chosen = elect(scope, [*candidates(30, 3), *hostile], 3)
    assert len({*chosen} & {*ground}) == 1


def test_different_cells_rank_the_same_members_differently() -> None:
    members = candidates(200, 5)
    assert elect("cell/eu/a/1", members, 3) != elect("cell/eu/a/2", members, 3)
