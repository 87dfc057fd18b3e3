"""One JWT on several nodes of an organisation, as real processes and in this one."""

from dataclasses import replace

import pytest

from hive import HiveError, NotPermitted, ResourceError, connect
from hive.api.service import Api
from hive.errors import TransportError
from hive.node import clocks, config
from hive.node.home import Home
from hive.node.issuer.client import exchange
from hive.node.workloads.messages import WorkloadRequest
from tests.api.admin.test_agents import joined
from tests.node.workloads.oidc_issuer import FileIssuer, running_issuer
from tests.support.node.node_operator import ask, founded
from tests.support.node.node_world import (
    address,
    eventually,
    federation,
    found,
    living,
    run,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time


def with_http(home):
    config.write(home.config_file, replace(home.settings(), http=address()))
    return f"http://{home.settings().http}"


def patiently(call):
    """Repeats a call until the node has what it needs from its peers."""

    def attempt():
        try:
            return call()
        except HiveError:
            return None

    return eventually(attempt, "the call succeeds")


@pytest.mark.slow
def test_one_jwt_survives_the_loss_of_the_issuer(start, tmp_path):
    homes = {"first": founded(tmp_path, "first")}
    urls = {"first": with_http(homes["first"])}
    first = start(homes["first"], http=True)
    for name, rights in (("plain", ()), ("deputy", ("--allow", "acme=all"))):
        invite = ask(homes["first"], "invite", name, *rights)["invite"]
        ask(homes.setdefault(name, Home(tmp_path / name)), "join", invite, "--listen", address())
        urls[name] = with_http(homes[name])
        start(homes[name], http=True)
    with running_issuer() as issuer:

        def on(node, subject, verb="destination", **arguments):
            with connect(urls[node], token=issuer.token(subject)) as client:
                return client.call(verb, **arguments)

        with first.client() as operator:
            operator.workload_add(**issuer.rule("ci", "acme", max_agents=2))
            author = patiently(lambda: on("plain", "job:a"))["author"]
            assert patiently(lambda: on("deputy", "job:a"))["author"] == author
            on("first", "job:revoked")
            with pytest.raises(NotPermitted, match="cap of 2"):
                on("first", "job:third")
            assert operator.workload_list()["rules"][0]["agents"] == 2
            operator.revoke(name="ci-revoked")
        for node in ("plain", "deputy"):
            with connect(homes[node].path) as operator:
                eventually(lambda: operator.status()["federation"]["revocations"], "it is known")
        tokens = dict.fromkeys((urls["first"], urls["plain"]), issuer.token("job:a"))
        with connect(tokens) as client:
            id = patiently(lambda: client.remember("written before the failover"))["id"]
            patiently(lambda: on("plain", "job:a", "get", id=id))
            first.kill()
            assert client.recall("failover")["hits"][0]["author"] == author
            assert client.forget([id])["forgets"]  # `forget_own`: it is the same identity
        for node in ("plain", "deputy"):
            with pytest.raises(NotPermitted, match="revoked"):
                on(node, "job:revoked")
        with pytest.raises(ResourceError, match="no node with the issuer's key"):
            on("plain", "job:new")
        assert on("deputy", "job:new", "remember", text="without the issuer")["sequence"] == 1


def test_workload_rules_and_their_key_seed_stay_within_the_organisation(tmp_path):
    """Threat (unauthenticated sender): Asking for an organisation's workload seed, or planting
    rules.
    Defence: Requests are signed by its nodes, and rules by its issuer.
    """
    realm = found(tmp_path, ("acme", "bell"))
    homes = realm.member("acme"), realm.member("bell")

    async def main(issuer):
        async with federation(*homes) as (acme, bell):
            await acme.call("workload_add", **issuer.rule("ci", "acme"))
            own, foreign = acme.node.workloads.rules, bell.node.workloads.rules
            where = "{}:{}".format(*acme.node.tls_address)
            with pytest.raises(TransportError, match="closed"):
                await bell.node.workloads.exchange._ask(where)
            unsigned = WorkloadRequest(acme.node.own.record, b"k" * 32, 0, "", "", bytes(64))
            with pytest.raises(TransportError, match="closed"):
                await exchange(where, unsigned.to_body())
            altered = replace(own.signed, version=own.signed.version + 1)
            for store, rules, seed in [
                (foreign, own.signed, own.seed),
                (own, altered, own.seed),
                (own, own.signed, bytes(32)),
            ]:
                with pytest.raises(NotPermitted, match="not signed"):
                    await store.adopt(rules, seed)
            assert (foreign.signed, foreign.seed) == (None, b"")

    run(main, FileIssuer(tmp_path))


@pytest.mark.slow
def test_an_agent_created_during_an_outage_outlives_the_node_that_created_it(tmp_path):
    realm = found(tmp_path, ("acme",))
    home = realm.member("acme")

    async def write(one, token):
        api = Api(one.node)
        return (await api.call("remember", {"text": "a note"}, await api.sign_in(token)))["id"]

    async def main(issuer):
        token = issuer.token("job:a")
        async with federation(home) as (first,):
            await first.call("workload_add", **issuer.rule("ci", "acme"))
            homes = [await joined(realm, first, name, writer=name == "w") for name in ("w", "p")]
            async with living(homes[0]) as writer, living(homes[1]) as plain:
                await settled([first, writer, plain])
                for each in (writer, plain):
                    await each.node.workloads.exchange.sync()
        async with living(homes[0]) as writer:
            await Api(writer.node).sign_in(token)
            async with living(home) as first, living(homes[1]) as plain:
                await settled([first, writer, plain])
                id = await write(writer, token)
                await until(lambda: first.holds(id) and plain.holds(id), "it is replicated")
                await first.call("revoke", name="w", reason="retired")
                await until(plain.node.trust.revocation_ids, "the revocation is known")
                freshness = plain.node.peer.core.freshness
                await until(lambda: freshness.is_fresh(clocks.read()), "the node may write")
                for each in (plain, first):
                    assert each.holds(await write(each, token))

    run(main, FileIssuer(tmp_path))


def test_the_cap_counts_agents_after_their_table_was_lost(tmp_path):
    home = found(tmp_path, ("acme",)).member("acme")

    async def main(issuer):
        async with living(home, is_online=False) as one:
            await one.call("workload_add", **issuer.rule("ci", "acme", max_agents=1))
            await one.call("agent_issue_many", items=[{"name": "ci-not-a-workload"}])
            await Api(one.node).sign_in(issuer.token("job:a"))
        for file in home.path.glob("agents.sqlite*"):
            file.unlink()
        async with living(home, is_online=False) as one:
            await one.node.agents.maintain()
            await Api(one.node).sign_in(issuer.token("job:a"))
            with pytest.raises(NotPermitted, match="cap of 1"):
                await Api(one.node).sign_in(issuer.token("job:b"))
            await one.call("workload_remove", name="ci")
            added = await one.call("workload_add", **issuer.rule("new", "acme", agent="ci-*"))
            assert added["warnings"][0].startswith("1 agents named ci-* exist")

    run(main, FileIssuer(tmp_path))
