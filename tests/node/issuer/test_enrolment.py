"""An invite works once and only until it expires, and no other node can answer for the inviter."""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest
import trio

from hive.errors import HiveError, MalformedFrame, NotPermitted, StateError, TransportError
from hive.node import clocks, config
from hive.node.home import Home, initialise
from hive.node.issuer.enrolment import join
from hive.trust.records import ROOT_LIFE_MS
from hive.wire.clock import Now, WallUs
from tests.support.node.node_processes import Process
from tests.support.node.node_world import (
    HOUR_MS,
    Skew,
    address,
    eventually,
    federation,
    found,
    free_port,
    living,
    run,
    settled,
)

pytestmark = pytest.mark.virtual_time

SUCCESSION_MS = 210 * 24 * HOUR_MS
"""A little more than half a root's life."""


def joiner(tmp_path: Path, text: str, name: str = "acme-2") -> Callable[[], object]:
    return lambda: join(tmp_path / name, text, listen=address())


async def in_thread(action: Callable[[], object]) -> object:
    return await trio.to_thread.run_sync(action)


def test_the_second_use_of_an_invite_is_refused_and_logged(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme",))
    acme = realm.member("acme")

    async def main() -> None:
        async with federation(acme) as (one,):
            text = (await one.call("invite", name="acme-2"))["invite"]
            await in_thread(joiner(tmp_path, text))
            with pytest.raises(NotPermitted) as caught:
                await in_thread(joiner(tmp_path, text, "acme-3"))
            assert "new invite" in caught.value.hint
            assert len(one.logged("enrolment_refused")) == 1
        async with federation(acme) as (one,):
            with pytest.raises(NotPermitted):
                await in_thread(joiner(tmp_path, text, "acme-4"))

    run(main)


def test_a_joiner_connects_to_the_inviter_whatever_its_ports_and_interfaces(tmp_path: Path) -> None:
    """Streams use a separate port, and the joiner has only IPv6."""
    realm = found(tmp_path, ("acme",))
    acme = realm.member("acme")
    apart = acme.settings(tls_port=free_port(), also_listen=("::1",))
    config.write(acme.config_file, apart)

    async def main() -> None:
        async with federation(acme) as (one,):
            text = (await one.call("invite", name="acme-2"))["invite"]
            listen = f"[::1]:{free_port()}"
            await in_thread(lambda: join(tmp_path / "acme-2", text, listen=listen))
            async with living(Home(tmp_path / "acme-2")) as two:
                await settled([one, two])

    run(main)


def test_an_expired_or_truncated_invite_is_refused_before_anything_is_created(
    tmp_path: Path, skew: Skew
) -> None:
    realm = found(tmp_path, ("acme",))
    acme = realm.member("acme")
    texts: list[str] = []

    async def main() -> None:
        async with federation(acme) as (one,):
            texts.append((await one.call("invite", name="acme-2", hours=1))["invite"])

    run(main)
    for cut in (0, 10, len(texts[0]) // 2, len(texts[0]) - 30):
        with pytest.raises(MalformedFrame):
            joiner(tmp_path, texts[0][:cut])()
    skew.ms = 2 * HOUR_MS
    with pytest.raises(HiveError, match="expired") as caught:
        joiner(tmp_path, texts[0])()
    assert caught.value.hint
    assert not (tmp_path / "acme-2").exists()


def test_an_impostor_at_the_invites_address_is_rejected(tmp_path: Path) -> None:
    one, other = tmp_path / "one", tmp_path / "other"
    one.mkdir()
    other.mkdir()
    acme, impostor = found(one, ("acme",)).member("acme"), found(other, ("acme",)).member("acme")
    texts: list[str] = []

    async def invite() -> None:
        async with federation(acme) as (node,):
            texts.append((await node.call("invite", name="acme-2"))["invite"])

    async def deceive() -> None:
        flags = acme.settings()
        async with living(impostor, udp_port=flags.udp_port, tls_port=flags.tls_port) as node:
            with pytest.raises((NotPermitted, TransportError)):
                await in_thread(joiner(tmp_path, texts[0]))
            assert len(node.logged("enrolment_refused")) == 1

    run(invite)
    run(deceive)
    assert not Home(tmp_path / "acme-2").exists


def test_an_interrupted_join_repeats_the_same_request(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme",))
    acme = realm.member("acme")
    texts: list[str] = []

    async def main() -> None:
        async with federation(acme) as (one,):
            texts.append((await one.call("invite", name="acme-2"))["invite"])
        with pytest.raises(TransportError):
            await in_thread(joiner(tmp_path, texts[0]))
        kept = (tmp_path / "acme-2" / "join.letter").read_bytes()
        async with federation(acme) as (one,):
            await in_thread(joiner(tmp_path, texts[0]))
            home = Home(tmp_path / "acme-2")
            assert home.exists
            home.config_file.unlink()
            (home.path / "join.letter").write_bytes(kept)
            (home.path / "join.letter").chmod(0o600)
            await in_thread(joiner(tmp_path, texts[0]))
            assert one.logged("enrolment_refused") == []
            with pytest.raises(StateError, match="already"):
                await in_thread(joiner(tmp_path, texts[0]))

    run(main)


def test_an_unreachable_inviter_gives_an_error_with_a_hint(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme",))
    acme = realm.member("acme")
    texts: list[str] = []

    async def main() -> None:
        async with federation(acme) as (one,):
            texts.append((await one.call("invite", name="acme-2"))["invite"])

    run(main)
    with pytest.raises(TransportError) as caught:
        joiner(tmp_path, texts[0])()
    assert "hive up" in caught.value.hint


def test_only_one_of_two_concurrent_joins_with_one_invite_succeeds(
    tmp_path: Path, start: Callable[..., Process]
) -> None:
    realm = found(tmp_path, ("acme",))
    process = start(realm.member("acme"))
    outcomes: list[str] = []

    def attempt(name: str) -> None:
        try:
            joiner(tmp_path, text, name)()
            outcomes.append("in")
        except HiveError as error:
            outcomes.append(type(error).__name__)

    with process.client() as client:
        eventually(lambda: client.status()["freshness"]["is_fresh"], "fresh")
        text = client.call("invite", name="acme-2")["invite"]
    threads = [threading.Thread(target=attempt, args=(f"acme-{n}",)) for n in (2, 3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(outcomes) == ["NotPermitted", "in"]


def test_a_node_that_joined_is_told_how_to_get_an_agent(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme",))
    acme = realm.member("acme")

    async def main() -> None:
        async with federation(acme) as (one,):
            text = (await one.call("invite", name="acme-2"))["invite"]
            await in_thread(joiner(tmp_path, text))
            async with living(Home(tmp_path / "acme-2"), is_online=False) as two:
                found = {each["code"]: each for each in (await two.call("doctor"))["findings"]}
                assert "`hive agent join FILE`" in found["no_agent"]["remedy"]
                with pytest.raises(StateError) as caught:
                    await two.call("remember", text="hi", namespace="acme")
                assert "`hive agent join FILE`" in caught.value.hint

    run(main)


def test_a_joiner_receives_every_root_in_the_succession(tmp_path: Path, skew: Skew) -> None:
    initialise(tmp_path / "home", listen=address())
    home = Home(tmp_path / "home")

    async def main(*, is_joined: bool) -> None:
        async with living(home, is_online=is_joined) as one:
            root = one.node.peer.core.trust.root
            assert root is not None
            assert root.record.number == skew.ms // SUCCESSION_MS
            if is_joined:
                text = (await one.call("invite", name="two"))["invite"]
                await in_thread(joiner(tmp_path, text, "two"))

    for number in (1, 2):
        skew.ms = number * SUCCESSION_MS
        run(partial(main, is_joined=number == 2))


def test_an_invite_still_works_after_the_root_was_renewed(tmp_path: Path, skew: Skew) -> None:
    initialise(tmp_path / "home", listen=address())

    async def main() -> None:
        async with living(Home(tmp_path / "home")) as one:
            text = (await one.call("invite", name="two"))["invite"]
            skew.ms += 2 * HOUR_MS
            await one.node.renewer.renew_what_is_due()
            root = one.node.peer.core.trust.root
            assert root is not None
            assert root.record.number == 1
            await in_thread(joiner(tmp_path, text, "two"))

    skew.ms = ROOT_LIFE_MS // 2 - HOUR_MS
    run(main)


@pytest.mark.real_time
def test_a_joiner_with_a_slow_clock_is_told_so_and_joins_once_it_is_corrected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    acme, inviting = found(tmp_path, ("acme",)).member("acme"), threading.get_ident()
    right = clocks.read

    def behind() -> Now:
        now = right()
        late_us = 0 if threading.get_ident() == inviting else HOUR_MS * 1_000
        return Now(now.monotonic_us, WallUs(now.wall_us - late_us))

    async def main() -> None:
        async with federation(acme) as (one,):
            text = (await one.call("invite", name="acme-2"))["invite"]
            monkeypatch.setattr(clocks, "read", behind)
            with pytest.raises(NotPermitted, match="it becomes valid in") as caught:
                await in_thread(joiner(tmp_path, text))
            assert "clocks" in caught.value.hint
            monkeypatch.setattr(clocks, "read", right)
            await in_thread(joiner(tmp_path, text))

    run(main)
