"""A node with a strict interest, next to one that replicates everything."""

import pytest

from hive.errors import ConfigError, NotFound, StateError
from hive.node.config import NodeConfig
from hive.node.home import Home, initialise
from tests.node.issuer.test_head_collector import enrol
from tests.support.node.node_world import found, living, run, settled, until

pytestmark = pytest.mark.virtual_time

INSIDE, OUTSIDE = "commons/faq", "commons/news"
STRICT = {"interest": (INSIDE,), "strict_interest": True}


async def write(one, namespace, **options):
    return (await one.call("remember", text="an otter", namespace=namespace, **options))["id"]


def test_a_strict_interest_must_name_prefixes():
    with pytest.raises(ConfigError, match="interest is empty"):
        NodeConfig(strict_interest=True)


def test_reads_and_writes_outside_it_say_so_and_do_not_widen_it(tmp_path):
    realm = found(tmp_path, ("acme", "bell"))
    acme, bell = realm.member("acme"), realm.member("bell")

    async def scene():
        async with living(acme, **STRICT) as small, living(bell) as full:
            await settled([small, full])
            outside, inside = await write(full, OUTSIDE), await write(full, INSIDE)
            await until(lambda: small.holds(inside), "its interest is replicated")
            assert "warnings" not in await small.call("recall", text="otter", prefix=INSIDE)
            for prefix, ids in ((OUTSIDE, []), ("commons", [inside]), ("", [inside])):
                local = await small.call("recall", text="otter", prefix=prefix)
                assert [hit["id"] for hit in local["hits"]] == ids
                assert "strict interest" in local["warnings"][-1]
                assert "--reach federation" in local["warnings"][-1]
            with pytest.raises(NotFound) as missing:
                await small.call("get", id=outside)
            assert "strict interest" in missing.value.hint

            wide = await small.call(
                "recall", text="otter", prefix=OUTSIDE, reach="federation", timeout_s=25
            )
            assert [hit["id"] for hit in wide["hits"]] == [outside]
            assert "warnings" not in wide

            with pytest.raises(StateError, match="outside this node's strict interest"):
                await write(small, OUTSIDE)
            bundle = (await full.call("bundle", namespace=OUTSIDE))["bundle"]
            with pytest.raises(StateError, match="nothing was imported"):
                await small.call("take_bundle", bundle=bundle)
            with pytest.raises(NotFound) as missing:
                await small.call("forget", ids=[outside])
            assert "strict interest" in missing.value.hint
            unmatched = await small.call("forget_matching", prefix=OUTSIDE)
            for partial in (unmatched, await small.call("subject_find", term="otter")):
                assert "strict interest" in str(partial["warnings"])
            own = await write(small, f"{INSIDE}/more")
            await until(lambda: full.holds(own), "a write inside it is replicated")
            assert small.node.peer.replication.disseminator.interest == (INSIDE,)
            assert small.node.store.namespaces() == (INSIDE, f"{INSIDE}/more")

    run(scene)


def test_writes_from_before_the_setting_are_delivered_and_can_be_forgotten(tmp_path):
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    acme, bell = realm.member("acme"), realm.member("bell")

    async def scene():
        async with living(acme) as alone:
            await settled([alone])
            earlier = await write(alone, OUTSIDE)
        async with living(acme, **STRICT) as small, living(bell) as full:
            await until(lambda: full.holds(earlier), "it is delivered")
            findings = {x["code"]: x for x in (await small.call("doctor"))["findings"]}
            assert OUTSIDE in findings["interest_exceeded"]["detail"]
            await small.call("forget", ids=[earlier])
            assert (await small.call("show", id=earlier))["state"] != "live"

    run(scene)


def test_revoking_at_such_a_node_keeps_the_writes_that_it_does_not_store(tmp_path):
    acme = found(tmp_path, ("acme",), threshold=1).member("acme")

    async def scene():
        async with (
            living(acme, **STRICT) as issuer,
            living(await enrol(issuer, "web", ("scribe",))) as web,
        ):
            await settled([issuer, web])
            ids = [await write(web, OUTSIDE, agent="scribe") for _ in range(3)]
            done = await issuer.call("revoke", name="scribe", reason="retired", wait_s=60)
            assert (done["sealed_chains"], done["holders_unanswered"]) == (1, [])
            record, trust = web.node.identity.renewal.agent("scribe").id, web.node.trust
            await until(lambda: trust.is_revoked(trust.chain_of(record)), "web learns of it")
            assert [(await web.call("show", id=id))["state"] for id in ids] == ["live"] * 3
            assert issuer.node.store.namespaces() == ()

    run(scene)


def test_audited_reads_do_not_widen_it(tmp_path):
    initialise(path := tmp_path / "home")
    ward = "home/patients/ward-1"

    async def scene():
        async with living(
            Home(path), interest=(ward,), strict_interest=True, udp_port=0, tls_port=0
        ) as small:
            policy = 'namespace = "home/patients/*"\naudit_reads = true\n'
            await small.call("policy_propose", source=policy, approve=True)
            await until(lambda: small.node.access.policies.audited, "the policy is active")
            for prefix in ("home/patients/ward-2", f"{ward}/empty"):
                await small.call("recall", text="otter", prefix=prefix)
            reads = (await small.call("audit_log"))["reads"]
            assert [each["namespace"] for each in reads] == [f"{ward}/empty"]
            assert small.node.peer.replication.disseminator.interest == (ward,)

    run(scene)
