"""A subject request and its certificate cover the outboxes of the organisation's other nodes."""

from functools import partial

import pytest

from hive.node.outbox.search import OutboxQuery
from tests.api.erasure.helpers import erase_and_certify

pytestmark = pytest.mark.integration
NAMES = ("acme-1", "acme-2")
QUEUED = ["not searched: the store, queued_elsewhere"]


async def leave_in_outbox(world, text):
    """A write of acme-2 that is refused, because acme-1 takes its key first."""
    await world.call("acme-1", "remember", text="Dora Vogel lives in Linz", namespace="acme")
    source = 'namespace = "acme/notes"\nrefuse_credentials = true'
    await world.call("acme-1", "policy_propose", source=source, approve=True)
    await world.advance(15)
    world.partition("acme-2")
    await world.advance(60)
    put = partial(world.call, key="customer-7", namespace="acme/notes")
    await put("acme-2", "remember", text=text, if_absent=True, queue=True)
    await put("acme-1", "remember", text="A new customer")
    world.heal()
    await world.settle()
    await world.advance(20)  # until acme-1 no longer counts acme-2 as dead
    assert world.node("acme-2").outbox.entries


async def outstanding_of(world, erased):
    return (await world.call("acme-1", "subject_certificate", case=erased["case"]))["outstanding"]


def test_a_match_keeps_the_certificate_open_until_it_is_off_that_disk(in_world):
    @partial(in_world, names=NAMES)
    async def _(world):
        await leave_in_outbox(world, "Dora Vogel has diabetes")
        erased, outstanding = await erase_and_certify(world, "acme-1", "Dora Vogel")
        assert "the outbox of acme-2" in str(erased["warnings"])
        assert outstanding == QUEUED
        await world.stop("acme-2")
        assert await outstanding_of(world, erased)
        await world.settle()
        assert await outstanding_of(world, erased) == QUEUED
        await world.node("acme-2").outbox.discard(list(world.node("acme-2").outbox.entries))
        assert await outstanding_of(world, erased) == []
        assert not world.files_containing("acme-2", "has diabetes")
        await world.stop("acme-2")
        assert await outstanding_of(world, erased) == []


def test_another_persons_queued_write_stays_and_is_no_gap(in_world):
    @partial(in_world, names=NAMES)
    async def _(world):
        await leave_in_outbox(world, "Bruno has paid")
        erased, outstanding = await erase_and_certify(world, "acme-1", "Dora Vogel")
        assert (erased.get("warnings"), outstanding) == (None, [])
        assert world.node("acme-2").outbox.entries


def test_an_outbox_that_was_away_is_searched_by_a_repeated_request(in_world):
    @partial(in_world, names=NAMES)
    async def _(world):
        await leave_in_outbox(world, "Bruno has paid")
        await world.stop("acme-2")
        erased = await world.call("acme-1", "subject_erase", term="Dora Vogel")
        await world.settle()
        await world.call("acme-2", "compact")
        assert await outstanding_of(world, erased) == QUEUED
        again, outstanding = await erase_and_certify(world, "acme-1", "Dora Vogel")
        assert (again["case"], outstanding) == (erased["case"], [])


def test_a_node_that_does_not_know_the_query_is_waited_for(in_world):
    @partial(in_world, names=NAMES)
    async def _(world):
        del world.node("acme-2").standbys.channel.handlers[OutboxQuery.LABEL]
        await world.call("acme-1", "remember", text="Dora Vogel lives in Linz")
        _, outstanding = await erase_and_certify(world, "acme-1", "Dora Vogel")
        assert outstanding == ["not searched: the store, outbox_unanswered"]


@pytest.mark.parametrize("command", ["find", "export"])
def test_a_search_names_the_outboxes_that_match_or_do_not_answer(in_world, monkeypatch, command):
    @partial(in_world, names=NAMES)
    async def _(world):
        async def warnings(term):
            return (await world.call("acme-1", f"subject_{command}", term=term)).get("warnings")

        await leave_in_outbox(world, "Dora Vogel has diabetes")
        assert await warnings("lives in Linz") is None
        (warning,) = await warnings("Dora Vogel")
        assert warning.endswith(f"outbox of acme-2; repeat `hive subject {command}` there")
        there = await world.call("acme-2", f"subject_{command}", term="has diabetes")
        assert [entry["state"] for entry in there["entries"]] == ["queued"]
        monkeypatch.delitem(world.node("acme-2").standbys.channel.handlers, OutboxQuery.LABEL)
        (warning,) = await warnings("Dora Vogel")
        assert warning.startswith("the outbox of acme-2 was not searched")
