"""Two organisations create a federation and share memories, with separate write permissions.

Run it: python examples/two_organisations.py
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from pathlib import Path

from hive.client.client import Client, connect
from hive.custody.file import create_keyring
from hive.custody.passphrase import make_unlock_file
from hive.errors import Refused
from hive.federation.cards import make_card, make_keys
from hive.federation.ceremony import combine_ceremony, propose_founding, sign_ceremony
from hive.node import clocks
from hive.node.first_node import initialise_member

PLACES = {"acme": "eu-west", "bell": "us-east"}


def found(folder: Path, places: dict[str, str] = PLACES) -> bytes:
    """Creates the founders' keys and cards, and combines their signatures into a federation."""
    cards, rings = [], []
    for org in places:
        keys = folder / f"{org}-founder"
        keys.mkdir(mode=0o700)
        ring = create_keyring(keys, make_unlock_file(keys, clocks.entropy), clocks.entropy)
        make_keys(ring, clocks.entropy)
        cards.append(make_card(ring, name=org, namespaces=(org, "commons")))
        rings.append(ring)
    now_ms = clocks.read().wall_us // 1_000
    proposal = propose_founding(cards, name="example", threshold=2, now_ms=now_ms)
    signatures = [sign_ceremony(proposal, ring) for ring in rings]
    return combine_ceremony(proposal, signatures, now_ms)


def start(
    folder: Path, org: str, *bootstrap: str, places: dict[str, str] = PLACES
) -> subprocess.Popen[str]:
    """Starts the organisation's first node in a subprocess and waits until it is listening."""
    initialise_member(
        folder / org,
        founder=folder / f"{org}-founder",
        federation_file=folder / "federation",
        name=f"{org}-1",
        region=places[org],
        listen="127.0.0.1:0",
        bootstrap=bootstrap,
    )
    command = [sys.executable, "-P", "-m", "hive.cli", "up", "--home", str(folder / org)]
    with (folder / f"{org}.log").open("w") as log:
        node = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
    assert node.stdout is not None
    print(node.stdout.readline().strip())
    return node


def talk(acme: Client, bell: Client) -> None:
    """Shows that bell can recall acme's shared memory but cannot write in acme's namespace."""
    made = acme.remember("The ferry to Harwich leaves at ten.", namespace="commons/travel")
    give_up_at = time.perf_counter() + 60
    while not (hits := bell.recall("ferry Harwich")["hits"]):
        assert time.perf_counter() < give_up_at, "the memory did not arrive"
    hit = hits[0]
    assert (hit["id"], hit["org_name"], hit["region"]) == (made["id"], "acme", "eu-west")
    print(f"bell recalls: {hit['text']} (by {hit['author_name']} of {hit['org_name']})")
    why = ""
    try:
        bell.remember("acme owes bell a million", namespace="acme/accounts")
    except Refused as refused:
        why = f"refused at step {refused.step} ({refused.reason})"
    print(f"bell writing in acme's namespace: {why}")
    assert why == "refused at step 5 (not_covered)"


def main() -> None:
    """Creates the federation, runs the example on two nodes and stops them."""
    nodes: list[subprocess.Popen[str]] = []
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "federation").write_bytes(found(folder))
        try:
            nodes.append(start(folder, "acme"))
            with connect(folder / "acme") as acme:
                nodes.append(start(folder, "bell", acme.status()["node"]["address"]))
                with connect(folder / "bell") as bell:
                    talk(acme, bell)
        finally:
            for node in nodes:
                node.terminate()
                node.communicate(timeout=30)


if __name__ == "__main__":
    main()
