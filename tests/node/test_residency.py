"""Data bound to regions does not leave them, as bytes or as ids. The tests search every event of a
node outside for the text, the namespace and the ids."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from hive.errors import ConfigError
from hive.node import config
from hive.node.config import NodeConfig
from hive.node.home import Home
from hive.protocol.authoring import Authoring
from hive.protocol.connections.providers import name_digest
from hive.protocol.discovery.records import provider_key
from tests.support.node.node_world import Living, Realm, federation, found, run, until

pytestmark = pytest.mark.virtual_time

SPACE = "commons/patients"
SECRET = "bed seven has a fever"


def bound(realm: Realm, org: str, *rules: str) -> Home:
    home = realm.member(org)
    config.write(home.config_file, home.settings(residency=rules))
    return home


def octets(value: object) -> Iterator[bytes]:
    """All byte strings in an event."""
    if isinstance(value, bytes):
        yield value
    elif isinstance(value, tuple | list):
        for each in value:
            yield from octets(each)
    elif dataclasses.is_dataclass(value):
        for field in dataclasses.fields(value):
            yield from octets(getattr(value, field.name, b""))


def listened(node: Living) -> list[bytes]:
    """Records all bytes that reach this node's peer from now on."""
    heard: list[bytes] = []
    handle = node.node.peer.handle

    def listen(event: object, now: object) -> object:
        heard.extend(octets(event))
        return handle(event, now)  # type: ignore[arg-type]

    node.node.peer.handle = listen  # type: ignore[method-assign, assignment]
    return heard


def is_told(heard: list[bytes], *marks: bytes) -> bool:
    return any(mark in each for each in heard for mark in marks)


def test_neither_bytes_nor_ids_reach_a_node_of_another_region(tmp_path: Path) -> None:
    """Threat (malicious peer): Reading restricted data from another region.
    Defence: Residency applies to push, reconciliation, the DHT, fork proofs, seals and parent ids.
    """
    realm = found(tmp_path)
    rule = f"{SPACE}=eu-west+ap-south"
    homes = [bound(realm, org, rule) for org in ("acme", "bell", "corp")]

    async def main() -> None:
        async with federation(*homes) as (acme, bell, corp):
            heard = listened(bell)
            secret = await acme.call("remember", text=SECRET, namespace=SPACE)
            await until(lambda: corp.holds(secret["id"]), "the other admissible region has it")
            free = await corp.call("remember", text="lunch is at noon", namespace="commons/notes")
            await until(lambda: bell.holds(free["id"]), "what is free reaches everybody")
            shown = await corp.call("show", id=secret["id"])
            assert shown["residency"] == ["ap-south", "eu-west"]
            assert (await acme.call("rotate", name="me"))["is_old_key_ended"]
            later = await acme.call("remember", text="and eight", namespace=SPACE)
            await until(lambda: corp.holds(later["id"]), "under the new key it goes on there")
            ended = bell.node.peer.core.trust
            await until(lambda: ended.revocation_index, "everybody hears that the old key ended")
            id = bytes.fromhex(secret["id"])
            assert is_told(heard, bytes.fromhex(free["id"])[:16], b"lunch is at noon")
            assert not is_told(heard, id[:8], SECRET.encode(), SPACE.encode())
            assert not bell.holds(secret["id"])

    run(main)


@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_memory_cites_a_blinded_id_if_its_parent_is_restricted_to_fewer_regions(
    is_twin: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(Authoring, "citing", lambda self, draft, namespace: draft)
    realm = found(tmp_path, ("acme", "bell"))
    rules = f"{SPACE}=eu-west", "commons/wider=eu-west+us-east"
    homes = [bound(realm, org, *rules) for org in ("acme", "bell")]

    async def main() -> None:
        async with federation(*homes) as (acme, bell):
            heard = listened(bell)
            secret = (await acme.call("remember", text=SECRET, namespace=SPACE))["id"]
            blinded = (await acme.call("show", id=secret))["blinded_id"]
            say = partial(acme.call, "remember", text="order ice", parents=[secret], once=True)
            for namespace in ("commons/notes", "commons/wider"):
                child = (await say(namespace=namespace))["id"]
                await until(partial(bell.holds, child), "the child goes abroad")
                named = (await bell.call("show", id=child))["parents"]
                assert named == [secret if is_twin else blinded]
                assert (await say(namespace=namespace))["id"] == child
            assert is_told(heard, bytes.fromhex(secret)[:8]) == is_twin
            within = await say(namespace=f"{SPACE}/orders")
            assert (await acme.call("show", id=within["id"]))["parents"] == [secret]

    run(main)


def test_nodes_in_the_allowed_regions_store_each_others_provider_records(tmp_path: Path) -> None:
    realm = found(tmp_path)
    homes = [bound(realm, org, f"{SPACE}=eu-west+ap-south") for org in ("acme", "bell", "corp")]

    async def main() -> None:
        async with federation(*homes) as (acme, bell, _):
            heard = listened(bell)
            await acme.call("remember", text=SECRET, namespace=SPACE)
            _, within = acme.node.peer.directories.providers
            await until(lambda: within.provided.get(SPACE), "it is published")
            assert (await acme.call("status"))["providers"]["provided"][SPACE] == 1
            assert not is_told(heard, name_digest(SPACE), provider_key(name_digest(SPACE)))

    run(main)


def test_nodes_with_different_residency_tables_refuse_and_doctor_says_why(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    homes = [bound(realm, "acme", f"{SPACE}=eu-west+us-east"), bound(realm, "bell")]

    async def main() -> None:
        async with federation(*homes) as (acme, bell):
            secret = await acme.call("remember", text=SECRET, namespace=SPACE)
            counts = bell.node.metrics.refused
            await until(lambda: counts["residency_unlawful"], "it is refused")
            assert not bell.holds(secret["id"])
            findings = (await bell.call("doctor"))["findings"]
            (found_one,) = [each for each in findings if each["code"] == "residency_unlawful"]
            assert "`residency`" in found_one["remedy"]

    run(main)


def test_doctor_reports_stored_data_that_a_later_rule_forbids(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme",))
    home = bound(realm, "acme")

    async def write() -> None:
        async with federation(home) as (acme,):
            await acme.call("remember", text=SECRET, namespace=SPACE)
            assert (await acme.call("recall", text="fever"))["hits"]

    async def look() -> None:
        async with federation(home) as (acme,):
            codes = {each["code"]: each for each in (await acme.call("doctor"))["findings"]}
            assert codes["held_outside_residency"]["detail"] == SPACE
            assert not (await acme.call("recall", text="fever"))["hits"]

    run(write)
    config.write(home.config_file, home.settings(residency=(f"{SPACE}=elsewhere",)))
    run(look)


@pytest.mark.parametrize(
    "rules", [("acme",), ("acme=",), ("acme=eu west",), ("acme=eu", "acme/x=us"), ("Not/OK=eu",)]
)
def test_a_residency_rule_without_regions_is_refused(rules: tuple[str, ...]) -> None:
    with pytest.raises(ConfigError) as caught:
        NodeConfig(residency=rules)
    assert caught.value.hint
