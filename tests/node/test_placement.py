"""Placement of nodes in cells, by the operator or automatically."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest
import trio

from hive.errors import ConfigError, NotPermitted
from hive.node import clocks
from hive.node.home import Home, Made
from hive.node.issuer.enrolment import enrol, join
from hive.node.placement import FURTHER_CELLS, NEWCOMERS_MAX, cell_for, require_place
from hive.trust.crypto.keys import Ed25519Key
from hive.trust.identity.invite import EnrolmentRequest, prove_possession, read_invite
from hive.trust.identity.issuing import NodePlace, issue_node
from hive.trust.records import NodeRecord
from tests.support.node.node_world import (
    Living,
    Realm,
    address,
    federation,
    found,
    living,
    run,
    settled,
)

pytestmark = pytest.mark.virtual_time

CROWD = NEWCOMERS_MAX + 8


def crowd(one: Living, cell: str, count: int) -> list[bytes]:
    """Records of `count` more nodes in a cell."""
    found_issuer = one.node.identity.issuer_service.issuer()
    assert found_issuer is not None
    issuer, held = found_issuer
    records = []
    for number in range(count):
        key = Ed25519Key(number.to_bytes(32, "big")).public
        signed = issue_node(
            issuer,
            held,
            name=f"crowd-{number}",
            key=key,
            datagram_key=key.octets,
            next_key_digest=key.digest,
            place=NodePlace("eu-west", "zone-1", cell),
            custody_class="memory",
            not_before_ms=clocks.read().wall_us // 1_000,
        )
        records.append(signed.to_bytes())
    return records


async def joined(realm: Realm, inviter: Living, name: str, wanted: str = "", **bound: str) -> Made:
    text = (await inviter.call("invite", name=name, **bound))["invite"]
    home = realm.folder / name
    return await trio.to_thread.run_sync(lambda: join(home, text, cell=wanted, listen=address()))


def test_joiner_and_invite_can_choose_the_cell_and_two_cells_form_one_federation(
    tmp_path: Path,
) -> None:
    realm = found(tmp_path, ("acme",))
    first = realm.member("acme", cell="rhine/a")

    async def main() -> None:
        async with living(first) as one:
            asked = await joined(realm, one, "acme-2", "rhine/b")
            bound = await joined(realm, one, "acme-3", zone="hall-7", cell="rhine/c")
            with pytest.raises(ConfigError, match="requires the cell rhine/c"):
                await joined(realm, one, "acme-4", "rhine/b", cell="rhine/c")
            assert not (tmp_path / "acme-4").exists()
            assert asked.place == NodePlace("eu-west", "zone-1", "rhine/b")
            assert bound.place == NodePlace("eu-west", "hall-7", "rhine/c")
            async with living(Home(asked.path)) as two:
                await settled([one, two])
                assert (await two.call("status"))["node"]["cell"] == "rhine/b"
                (region,) = (await one.call("peer_tree"))["regions"]
                (cluster,) = region["clusters"]
                assert [cell["cell"] for cell in cluster["cells"]] == ["a", "b"]

    run(main)


def test_a_node_that_would_join_a_full_cell_is_placed_in_another_of_its_cluster(
    tmp_path: Path,
) -> None:
    realm = found(tmp_path, ("acme",), node_quota=1_000)

    async def main() -> None:
        async with federation(realm.member("acme")) as (one,):
            assert (await joined(realm, one, "acme-2")).place.cell == "cell-1"
            outcomes = await one.node.admit(crowd(one, "cell-1", CROWD))
            assert set(outcomes) == {"admitted"}
            place = (await joined(realm, one, "acme-3")).place
            assert place.cell.startswith("cell-1/further-")
            for number in range(CROWD + 2 - NEWCOMERS_MAX + 1):
                await one.call("revoke", name=f"crowd-{number}", wait_s=1)
            assert (await joined(realm, one, "acme-4")).place.cell == "cell-1", "the revoked left"
            with pytest.raises(NotPermitted, match="is not a valid zone"):
                await impolite(realm, one)

    run(main)


async def impolite(realm: Realm, inviter: Living) -> None:
    """Sends a placement request that `hive join` would never send."""
    text = (await inviter.call("invite", name="acme-9"))["invite"]
    invite = read_invite(text.encode(), clocks.read().wall_us // 1_000)
    key = Ed25519Key(b"9" * 32)
    request = EnrolmentRequest(
        kind="node",
        name="acme-9",
        key=key.public,
        next_key_digest=key.public.digest,
        datagram_key=key.public.octets,
        region=invite.region,
        zone="../etc",
        cell="",
        storage_backends=("lmdb",),
        custody_class="memory",
        possession=prove_possession(invite.secret, key),
    )
    await enrol(realm.folder / "letter", invite, request)


def nodes_in(cells: dict[str, int], region: str = "eu") -> list[NodeRecord]:
    """Nodes for the inviter's records, with the given number in each cell."""
    plain = dict.fromkeys(NodeRecord.__slots__, b"")
    made = []
    for cell, count in cells.items():
        for number in range(count):
            inception = f"{cell}{number}".encode()
            changes = {"region": region, "cell": cell, "inception": inception, "not_after_ms": 10}
            made.append(NodeRecord(**{**plain, **changes}))  # type: ignore[arg-type]
    return made


def test_thousands_of_newcomers_spread_evenly_over_the_extra_cells() -> None:
    full = nodes_in({"rhine/a": NEWCOMERS_MAX})
    chosen = Counter(
        cell_for(number.to_bytes(32, "big"), "eu", "rhine/a", full, 1) for number in range(1_600)
    )
    assert len(chosen) == FURTHER_CELLS
    assert max(chosen.values()) < 300
    assert cell_for(b"new", "us", "rhine/a", full, 1) == "rhine/a"
    assert cell_for(b"new", "eu", "rhine/a", full, 10) == "rhine/a"


def test_a_full_cluster_refuses_with_a_hint() -> None:
    cells = [f"rhine/further-{number + 1}" for number in range(FURTHER_CELLS)]
    full = nodes_in(dict.fromkeys(("rhine/a", *cells), NEWCOMERS_MAX))
    with pytest.raises(ConfigError, match="full") as caught:
        cell_for(b"new", "eu", "rhine/a", full, 1)
    assert "--cell" in caught.value.hint


@pytest.mark.parametrize(
    "place",
    [("eu/west", "z", "c"), ("eu", "Hall 7", "c"), ("eu", "z", "a/b/c"), ("eu", "z", "x" * 65)],
)
def test_an_invalid_place_is_refused_with_an_example(place: tuple[str, str, str]) -> None:
    with pytest.raises(ConfigError) as caught:
        require_place(NodePlace(*place))
    assert "such as" in caught.value.hint
