"""Erasure, receipts, backups and restores reach the text that is outside the logs."""

import pytest

from hive.errors import NotFound, Refused
from hive.memory.parts import PARTS_FIELD, parts_prefix
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from hive.node.inventory.text_places import PLACES
from hive.protocol.erasure.receipts import Progress
from tests.support.node.offline import LAPTOP, disconnect, reconnect, run, set_policy, states, texts

APPROVAL = '[approval]\napprovers = ["acme"]\nactions = ["remember"]'


async def unconfirmed(call, id):
    return {x["name"]: x["state"] for x in (await call("forget_status", id=id))["unconfirmed"]}


def test_no_receipt_is_signed_while_any_one_place_has_not_answered(monkeypatch):
    async def has_edits(self, erased):
        return True

    @run
    async def _(world, laptop, office):
        id = (await office("remember", text="zqmarker"))["id"]
        await office("forget", ids=[id])
        await world.settle()
        for call in (laptop, office):
            await call("compact")
        answers = {"progress": lambda self, erased: Progress.PENDING, "has_edits_of": has_edits}
        for place in PLACES:
            for question, answer in answers.items():
                with monkeypatch.context() as patch:
                    patch.setattr(place, question, answer)
                    assert set((await unconfirmed(office, id)).values()) == {"pending"}
        assert await unconfirmed(office, id) == {}


@pytest.mark.parametrize("is_cut_off", [False, True])
def test_a_forget_erases_queued_edits_of_an_edit_that_it_did_not_know(is_cut_off):
    @run
    async def _(world, laptop, office):
        id = (await office("remember", text="Call Anna Schmidt"))["id"]
        await laptop("remember", agent="other", text="first write")
        await world.settle()
        world.partition(LAPTOP)
        await laptop("update", agent="other" if is_cut_off else None, id=id, tags=["one"])
        await world.advance(60)
        for tag in ("two", "three"):
            queued = await laptop("update", agent="other", id=id, tags=[tag])
        assert queued["queued"]
        case = (await office("subject_erase", term="Anna Schmidt"))["case"]
        await world.revoke_agent(LAPTOP, "other")
        await reconnect(world)
        await laptop("compact")
        assert (await office("subject_certificate", case=case))["certificate"]["is_complete"]
        assert (await states(laptop), world.files_containing(LAPTOP, "Anna Schmidt")) == ({}, [])


@pytest.mark.parametrize("note_key", ["note", None])
def test_after_a_forget_by_tag_a_queued_put_is_sent_and_a_queued_update_is_refused(note_key):
    @run
    async def _(world, laptop, office):
        note = (await office("remember", text="zqmarker", key=note_key, tags=["old"]))["id"]
        for key in ("rewritten", "absent"):
            await office("remember", text="first", key=key, tags=["old"])
        await disconnect(world)
        await office("forget_matching", tags=["old"])
        await office("remember", text="second", key="rewritten")
        await world.advance(1)
        await laptop("update", id=note, tags=["keeps the text"])
        new = (await laptop("update", id=note, text="A new text"))["id"]
        for key in ("rewritten", "absent"):
            await laptop("remember", text=f"latest {key}", key=key)

        await reconnect(world)
        await laptop("compact")
        assert await texts(office) == ["latest absent", "latest rewritten"]
        kept = await laptop("get", id=new)
        assert (kept["text"], kept["state"]) == ("A new text", "refused")
        assert "forgotten" in (await laptop("list"))["warnings"][0]
        assert not world.files_containing(LAPTOP, "zqmarker")
        assert (await unconfirmed(office, note))[LAPTOP] == "pending"

        await laptop("outbox_retry", overwrite=True)
        await reconnect(world)
        await world.advance(5)  # a second forget would have followed
        assert (await office("get", id=new))["text"] == "A new text"
        assert LAPTOP not in await unconfirmed(office, note)


def test_a_subject_request_takes_queued_versions_and_links_of_aliases():
    @run
    async def _(world, laptop, office):
        await laptop("entity_register", name="Anna Schmidt", aliases=["Patient Seven"])
        stored = await laptop("remember", text="The customer has 555-0102")
        await disconnect(world)
        id = (await laptop("remember", text="Call the customer on 555-0101"))["id"]
        await laptop("update", id=id, text="Call Anna Schmidt on 555-0101")
        await laptop("update", agent="other", id=stored["id"], text="Anna Schmidt has 555-0102")
        await laptop("link", subject="Patient Seven", relation="has", object="diabetes")
        await laptop("remember", text="This stays")
        found = (await laptop("subject_find", term="Anna Schmidt"))["entries"]
        assert sorted(x["state"] for x in found) == ["current", *["queued"] * 4, "superseded"]
        await laptop("subject_erase", term="Anna Schmidt")
        assert await states(laptop) == {"queued": 1}
        assert not any(world.files_containing(LAPTOP, x) for x in ("555-0101", "diabetes"))


def test_every_kind_of_erasure_takes_all_parts_of_a_queued_item():
    @run
    async def _(world, laptop, office):
        async def put():
            prefix = f"{parts_prefix('k')}{'0' * 32}/"
            head = {"key": "k", "kind": "adk.memory", "metadata": {PARTS_FIELD: [prefix, 2]}}
            items = [
                {"text": "hmidt", "key": f"{prefix}1", "kind": "adk.memory.part"},
                {"text": "on 555-0101", "key": f"{prefix}2", "kind": "adk.memory.part"},
                {"text": "Call Anna Sc", **head},
            ]
            return (await laptop("remember_many", items=items, namespace="acme/adk.memory"))["ids"]

        await disconnect(world)
        for erase in (
            lambda ids: laptop("subject_erase", term="Anna Schmidt"),
            lambda ids: laptop("forget_matching", contains="Anna Schmidt"),
            lambda ids: laptop("forget", ids=ids[:1]),
            lambda ids: laptop("forget", key="k", namespace="acme/adk.memory"),
            lambda ids: laptop("update", id=ids[-1], ttl_s=1),
        ):
            await erase(await put())
            await world.advance(5)
            assert await states(laptop) == {}


def test_a_case_of_queued_writes_alone_is_certified():
    @run
    async def _(world, laptop, office):
        await disconnect(world)
        id = (await laptop("remember", text="Call Anna Schmidt"))["id"]
        case = (await laptop("subject_erase", term="Anna Schmidt"))["case"]
        await reconnect(world)
        certificate = (await laptop("subject_certificate", case=case))["certificate"]
        assert (certificate["is_complete"], certificate["entries"][0]["id"]) == (True, id)
        (listed,) = (await laptop("subject_cases"))["cases"]
        assert (listed["entry_count"], listed["forgotten_count"]) == (1, 1)


def test_a_forget_reports_the_queued_and_pending_writes_that_it_leaves():
    @run
    async def _(world, laptop, office):
        await set_policy(world, APPROVAL, "acme/reviewed")
        id = (await laptop("remember", text="zqmarker"))["id"]
        with pytest.raises(Refused, match="pending action"):
            await laptop("remember", text="held", tags=["zqmarker"], namespace="acme/reviewed")
        await disconnect(world)
        await laptop("remember", text="tagged", tags=["zqmarker"])
        await laptop("link", subject=id, relation="about", object="pump")
        done = await laptop("forget_matching", contains="zqmarker")
        assert sorted((x["kind"], x["state"]) for x in done["left"]) == [
            ("link", "queued"),
            ("memory", "pending"),
            ("memory", "queued"),
        ]


def test_a_retirement_erases_queued_and_held_writes_and_reports_it():
    @run
    async def _(world, laptop, office):
        await set_policy(world, APPROVAL, "acme/old/reviewed")
        with pytest.raises(Refused, match="pending action"):
            await laptop("remember", text="zqmarker, held", namespace="acme/old/reviewed")
        await disconnect(world)
        await laptop("remember", text="zqmarker, queued", namespace="acme/old/ann")
        await office("policy_retire", namespace="acme/old", dry_run=False)
        await world.advance(60)
        await reconnect(world)
        await world.advance(60)
        await laptop("compact")
        assert not world.files_containing(LAPTOP, "zqmarker")
        assert "retired" in (await laptop("list"))["warnings"][0]
        (report,) = (await laptop("outbox_list"))["entries"]
        await laptop("outbox_discard", ids=[report["id"]])
        assert await states(laptop) == {}


def test_a_backup_of_queued_and_held_text_is_in_the_read_log(tmp_path):
    @run
    async def _(world, laptop, office):
        await set_policy(world, "audit_reads = true")
        await set_policy(world, APPROVAL, "acme/reviewed")
        with pytest.raises(Refused, match="pending action"):
            await laptop("remember", text="held", namespace="acme/reviewed/a")
        await disconnect(world)
        await laptop("remember", text="queued", namespace="acme/ward")
        await laptop("backup", path=str(tmp_path / "monday"))
        reads = (await laptop("audit_log", prefix="acme"))["reads"]
        copied = {each["namespace"] for each in reads if each["operation"] == "backup"}
        assert copied >= {"acme/ward", "acme/reviewed/a"}


def test_a_restore_keeps_the_newer_outbox_and_revives_no_erased_write(tmp_path):
    @run
    async def _(world, laptop, office):
        stored = (await laptop("remember", text="The password"))["id"]
        await disconnect(world)
        erased = (await laptop("remember", text="zqmarker"))["id"]
        await laptop("remember", text="before the backup")
        await laptop("backup", path=str(tmp_path / "monday"))
        await laptop("forget", ids=[stored, erased])
        await laptop("remember", text="after the backup")
        home = world.node(LAPTOP).home.path
        await world.stop(LAPTOP)
        stage_backup(home, tmp_path / "monday", print)
        swap_in_staged(home)
        await world.restart(LAPTOP)
        assert await texts(laptop) == ["after the backup", "before the backup"]
        with pytest.raises(NotFound):
            await laptop("get", id=erased)
        await laptop("compact")
        assert not world.files_containing(LAPTOP, "zqmarker")
