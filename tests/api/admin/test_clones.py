"""Revoking a node also revokes the identities that enrolled from copies of its disk."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import pytest
import trio

from hive.api.admin import revocations
from hive.node.home import Home
from hive.node.identity.records import FreshKeys, new_identity_request, node_renewal
from hive.node.issuer.enrolment import join
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.clones import clones_in
from hive.wire.ids import RecordId
from tests.support.node.node_operator import (
    ask,
    copied,
    findings,
    founded,
    joined,
    remember,
    shows,
    typed,
)
from tests.support.node.node_processes import Process
from tests.support.node.node_world import address, eventually, living, run, settled, until

pytestmark = pytest.mark.virtual_time


@pytest.mark.slow
def test_copies_of_a_revoked_node_get_no_later_memories(
    tmp_path: Path, start: Callable[..., Process]
) -> None:
    """Threat (key thief): Enrolling a clone of a node.
    Defence: The clone is logged, and revoked with its source.
    """
    a = founded(tmp_path)
    issuer = start(a)
    b = joined(a, "b")
    copy, late = copied(b, "copy"), copied(b, "late")
    start(copy).stop()
    grandchild = copied(copy, "grandchild")
    start(copy), start(grandchild)
    before = remember(a, "before the revocation")
    for home in (copy, grandchild):
        eventually(lambda home=home: shows(home, before, "before the"), "the copy replicates")
    labels = [ask(home, "status")["node"]["label"] for home in (copy, grandchild)]
    assert all(re.fullmatch("b#[0-9a-f]{8}", label) for label in labels)
    for label in labels:
        assert label in typed(a, "peers").stdout
        assert label in typed(a, "peers", "--tree").stdout
        assert label in typed(a, "doctor").stdout
        eventually(lambda label=label: label in issuer.stderr, "the enrolment is logged")

    remember(copy, "walrus", "--durability", "quorum:3")
    assert f"through {labels[0]}," in typed(a, "recall", "walrus").stdout
    assert ask(a, "recall", "walrus")["hits"][0]["writer_name"] == "b"
    assert "writer_label" not in ask(a, "show", before)

    revoked = ask(a, "revoke", "b", "--yes")
    assert revoked["copies"] == labels
    assert all(f"writes of {label} " in " ".join(revoked["warnings"]) for label in labels)
    after = remember(a, "after the revocation")
    refused = start(late)
    assert ask(late, "status")["node"]["is_copy"]
    assert "the record was revoked" in refused.stderr
    eventually(lambda: not any(p["stream"] for p in ask(a, "peers")["peers"]), "streams close")
    assert not any(shows(home, after, "after the") for home in (copy, grandchild, late))
    assert "enrolled_from_copy" not in findings(a)


def test_a_copy_listed_in_keep_stays_valid_and_a_copy_found_later_is_revoked(
    tmp_path: Path,
) -> None:
    home = founded(tmp_path)

    async def main() -> None:
        async with living(home) as a:
            invite = (await a.call("invite", name="b"))["invite"]
            b = Home(tmp_path / "b")
            await trio.to_thread.run_sync(lambda: join(b.path, invite, listen=address()))
            core, service, keyring = (
                a.node.peer.core,
                a.node.identity.issuer_service,
                b.open_keyring(None),
            )
            original = revocations.find_member(a.node, "b")
            record = RecordId(original.id_of(original.to_body()))
            kept, missed = (
                service.renew(new_identity_request(keyring, record, FreshKeys.draw()))[1]
                for _ in range(2)
            )
            await a.node.admit([kept])
            (finding,) = [
                each
                for each in (await a.call("doctor"))["findings"]
                if each["code"] == "enrolled_from_copy"
            ]
            old = re.search(r"`hive retire (\S+)`", finding["remedy"])[1]
            new = finding["detail"].split()[0]
            done = await a.call("revoke", name=old, reason="retired", keep=[new])
            assert (done["copies"], done["sealed_chains"]) == ([], 0)

            async with a.node.identity.clone_watch.lock:
                await a.node.admit([missed])
                letter = node_renewal(keyring, parse_untrusted(missed).id)
                assert "copy of a revoked node" in service.renew(letter)[0].refusal
            await until(lambda: a.logged("copy_revoked"), "the issuer ends the copy")
            standing = [each.inception for each in clones_in(core.trust, core.own.org)]
            assert standing == [parse_untrusted(kept).record.inception]

    run(main)


def test_a_restored_node_survives_revoking_its_former_identity(tmp_path: Path) -> None:
    original = founded(tmp_path)
    copy = copied(original, "copy")
    old = re.search("hive revoke (a#\\w+)`", findings(copy)["enrolled_from_copy"]["remedy"])[1]
    assert "is not an unrevoked clone" in typed(copy, "revoke", old, "--keep", "me").stderr
    assert ask(copy, "revoke", old, "--yes")["copies"] == []
    assert shows(copy, remember(copy, "still writable"), "still writable")


def test_a_federated_recall_labels_a_holder_that_has_the_same_name_as_the_asking_node(
    tmp_path: Path,
) -> None:
    home = founded(tmp_path)
    copy = copied(home, "copy")

    async def main() -> None:
        async with (
            living(home) as a,
            living(
                copy, interest=("commons",), bootstrap=(f"127.0.0.1:{home.settings().udp_port}",)
            ) as asker,
        ):
            await settled([a, asker])
            await a.call("remember", text="an otter")
            answer = await asker.call("recall", text="otter", reach="federation", timeout_s=25)
            label = (await a.call("status"))["node"]["label"]
            (holder,) = answer["reach"]["holders"]
            assert (holder["node"], holder["label"]) == ("a", label)
            assert answer["hits"][0]["writer_label"] == label

    run(main)
