"""What forgets and certificates report about narrow nodes, expired versions and drafts."""

from functools import partial

import pytest

from hive import NotFound, Refused


async def narrow(world, name):
    await world.stop(name)
    file = world.machines[name].home.config_file
    file.write_text(f'interest = ["acme/small"]\nstrict_interest = true\n{file.read_text()}')
    await world.restart(name)
    await world.advance(15)


def test_a_certificate_waits_for_a_narrow_node_only_if_it_may_have_the_text(in_world):
    @in_world
    async def _(world):
        full, small = partial(world.call, "acme-1"), partial(world.call, "acme-2")

        async def outstanding(term):
            case = (await full("subject_erase", term=term))["case"]
            return case, (await full("subject_certificate", case=case))["outstanding"]

        await full("remember", text="stored before", namespace="acme/old")
        await world.settle()
        await narrow(world, "acme-2")
        for name in ("old", "new", "later"):
            await full("remember", text=f"Anna {name}", namespace=f"acme/{name}")
        case, waiting = await outstanding("Anna new")
        assert waiting == []
        assert "not_stored" in str(await outstanding("Anna old"))

        own = await small("remember", text="awaits a pass", namespace="acme/small")
        await small("forget", ids=[own["id"]])
        assert "not_stored" in str(await outstanding("Anna later"))
        await world.stop("acme-2")
        assert (await full("subject_certificate", case=case, wait_s=1))["outstanding"] == []


def test_a_key_outside_a_strict_interest_points_to_another_node(in_world):
    @in_world
    async def _(world):
        await narrow(world, "acme-2")
        small = partial(world.call, "acme-2", key="code")
        assert "use a node that" in (await small("forget"))["warnings"][0]
        assert "warnings" not in await small("forget", namespace="acme/small")
        with pytest.raises(NotFound) as missing:
            await small("get")
        assert "use a node that" in missing.value.hint


def test_a_forget_reports_what_refers_to_an_expired_version(in_world):
    @in_world
    async def _(world):
        call = partial(world.call, "acme-1")
        id = (await call("remember", text="valve nine", ttl_s=2, scope_id="ann"))["id"]
        dispute = await call("dispute", id=id, because="it leaks")
        await call("update", id=id, expires_at_ms=0)
        await world.advance(10)
        with pytest.raises(NotFound) as missing:
            await call("get", id=id, scope_id="bob")
        assert "acme/bob" in missing.value.hint
        assert [each["id"] for each in (await call("forget", ids=[id]))["left"]] == [dispute["id"]]


def test_a_pending_write_is_forgotten_by_the_id_that_its_refusal_prints(in_world):
    @in_world
    async def _(world):
        call = partial(world.call, "acme-1")
        source = 'namespace = "acme/x"\n[approval]\napprovers = ["acme"]\nactions = ["write"]'
        await call("policy_propose", source=source, approve=True, wait_s=15)
        await world.settle()
        with pytest.raises(Refused) as refused:
            await call("remember", text="a mistake", namespace="acme/x")
        (action,) = (await call("policy_pending"))["actions"]
        assert (printed := action["id"][:16]) in f"{refused.value} {refused.value.hint}"
        assert (await call("forget", ids=[printed]))["pending_writes"] == [action["id"]]
