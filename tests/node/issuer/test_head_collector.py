"""Before it signs a seal, an issuer that stores only some namespaces asks the holders for the log
heads that it lacks."""

from dataclasses import replace
from functools import partial

import pytest
import trio

from hive.memory.deltas.delta import Header, parse_delta_untrusted
from hive.node.home import Home
from hive.node.issuer.enrolment import join
from hive.node.trust.seals import seal_of
from hive.protocol.seals import head_collection
from hive.trust.envelope import parse_untrusted
from tests.node.erasure.test_eraser import configure, folders_with
from tests.support.cli.shell import Laptop
from tests.support.node.node_processes import processes
from tests.support.node.node_world import address, eventually, federation, found, living, run, until

pytestmark = pytest.mark.virtual_time

GRANTS = [{"prefix": "commons", "actions": ["remember", "recall", "forget_own", "forget_any"]}]


async def enrol(issuer, name, agents=(), region=""):
    """A node without the issuer key."""
    home = Home(issuer.node.home.path.parent / name)
    invite = await issuer.call("invite", name=name, capabilities=GRANTS, region=region)
    await trio.to_thread.run_sync(partial(join, home.path, invite["invite"], listen=address()))
    async with living(home) as node:
        for agent in agents:
            invite = await issuer.call("invite", kind="agent", name=agent, capabilities=GRANTS)
            await node.call("agent_join", invite=invite["invite"])
    return home


def texts(laptop):
    return sorted(each["text"] for each in laptop.ask("list", "--prefix", "commons")["memories"])


@pytest.mark.slow
def test_retiring_an_agent_loses_no_write_that_the_issuer_does_not_store(launcher, tmp_path):
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    homes = [realm.member("acme"), realm.member("bell")]
    configure(homes[0], 'interest = ["acme"]')

    async def add_worker():
        async with living(homes[0]) as one:
            homes.append(await enrol(one, "web", ("scribe", "clerk", "heir")))

    run(add_worker)
    issuer, bell, web = (Laptop(home.path) for home in homes)
    with processes(launcher) as start:
        nodes = [start(home) for home in homes]
        for each in (issuer, web):
            eventually(lambda each=each: each.ask("status")["peers"]["connected"] == 2, "a mesh")
        with nodes[2].client() as client:
            eventually(
                lambda: not client.call("capabilities", agent="heir")["write_blocked_by"],
                "freshness",
            )
            write = partial(
                client.call, "remember", namespace="commons/ferry", durability="quorum:2"
            )
            written = [f"ferry {n}" for n in range(5)]
            for text in written:
                write(text=text, agent="scribe")
            for text in ("clerk keeps", "clerk drops"):
                write(text=text, agent="clerk")
        assert issuer.ask("log")["entries"] == []

        nodes[0].stop()
        proposed = issuer.ask(
            "org", "revoke", "scribe", "--wait", "60", "-o", str(tmp_path / "proposal")
        )
        assert proposed["sealed_chains"] == 1, "a stopped node joins its peers to ask"
        start(homes[0])
        eventually(lambda: issuer.ask("status")["peers"]["connected"] == 2, "a mesh again")
        done = issuer.ask("revoke", "scribe", "--reason", "retired", "--wait", "60")
        assert (done["sealed_chains"], done["holders_answered"]) == (1, 2)
        assert done["holders_unanswered"] == done["warnings"] == []
        eventually(
            lambda: web.type("remember", "late", "-n", "commons", "-a", "scribe").exit_code,
            "it ends",
        )

        for node in nodes[1:]:
            node.stop()
        told = issuer.type("revoke", "clerk", "--reason", "retired", "--wait", "1", "--yes")
        assert told.exit_code == 0
        assert "web of acme (no answer), bell-1 of bell (no answer)" in told.output
        for home in homes[1:]:
            start(home)
        for each in (web, bell):
            eventually(lambda each=each: texts(each) == written, "the clerk's writes are hidden")

        # The scribe's "late" write is cut off too if it preceded the revocation.
        kept, dropped = web.ask("cut-off", "list", "--author", "clerk")["entries"]
        assert bell.ask("cut-off", "list")["entries"] == [], "it is not bell's"
        for verb in ("restore", "drop"):
            assert "keeps no cut-off entry" in bell.type("cut-off", verb, kept["id"]).output
        bell.ask("compact")
        assert folders_with(homes[1], b"clerk drops")
        eventually(
            lambda: not web.type("cut-off", "drop", dropped["id"], "-a", "heir").exit_code, "a drop"
        )
        web.ask("cut-off", "restore", "--author", "clerk", "-a", "heir", "--durability", "quorum:2")
        assert texts(bell) == ["clerk keeps", *written]
        bell.ask("compact")
        assert not folders_with(homes[1], b"clerk drops")


def inflated(page):
    """Appends a forged delta that reuses the signature of the last genuine one."""

    def lie(last):
        delta = parse_delta_untrusted(last)
        header = replace(delta.header, sequence=delta.header.sequence + 1, previous=delta.id)
        forged = replace(delta, header_bytes=Header.to_body(header))
        return delta.header_bytes, forged.to_bytes()

    tails = [((*headers, lie(last)[0]), lie(last)[1]) for headers, last in page.tails]
    return replace(page, tails=tuple(tails), has_more=False)


def gapped(page):
    """Omits the headers that link each head to its log, like a thief who signs future positions."""
    return replace(page, tails=tuple(((), last) for _, last in page.tails), has_more=False)


def test_a_seal_includes_only_log_heads_that_are_verified_or_confirmed_by_a_second_node(
    tmp_path, monkeypatch
):
    """Threat (key thief): Inflating or shortening a seal as a holder.
    Defence: Heads are signed and linked by hashes; the longest counts.
    """
    monkeypatch.setattr(head_collection, "PAGE_HEADER_COUNT", 8)
    realm = found(tmp_path, ("acme",), threshold=1)
    first = realm.member("acme")
    rule = 'residency = ["commons/us=us-east"]'
    configure(first, f'interest = ["acme"]\n{rule}')

    async def main():
        async with living(first) as one:
            homes = [
                await enrol(one, "web", ("scribe",), "us-east"),
                await enrol(one, "db", (), "us-east"),
            ]
        for home in homes:
            if "residency" not in home.config_file.read_text().replace("# residency", ""):
                configure(home, rule)
        async with federation(first, *homes) as (issuer, web, db):
            for namespace, count in (("commons/ferry", 20), ("commons/us", 3)):
                items = [{"text": f"note {n}"} for n in range(count)]
                made = await web.call(
                    "remember_many", items=items, namespace=namespace, agent="scribe"
                )
                await until(partial(db.holds, made["ids"][-1]), "replication")
            await check_answers(issuer, web, db)

            proposed = await issuer.call(
                "propose_revocation", name="acme", kind="issuer", wait_s=60
            )
            assert (proposed["sealed_chains"], proposed["holders_answered"]) == (2, 2)
            rotated = await web.call("rotate", name="scribe")
            assert rotated["holders_answered"] + len(rotated["holders_unanswered"]) == 2
            done = await issuer.call("revoke", name="web", reason="retired", wait_s=60)
            assert (done["sealed_chains"], done["holders_answered"]) == (2, 2), "web is asked too"
            id = bytes.fromhex(done["revocation"])
            await until(lambda: db.node.store.record(id), "the revocation arrives")
            assert len(parse_untrusted(db.node.store.record(id)).record.seal) == 2
            assert len((await db.call("log"))["entries"]) == 23

    async def check_answers(issuer, web, db):
        scribe = web.node.identity.renewal.agents()["scribe"].record

        async def sealed(lie, liars=(db,)):
            with monkeypatch.context() as patch:
                for part in (each.node.peer.head_collection for each in liars):
                    patch.setattr(
                        part, "_page", lambda *a, honest=part._page: (lie(honest(*a)[0]), b"")
                    )
                collector = issuer.node.identity.head_collector
                collected = await collector.collect(scribe, "compromised", 60)
            seal = seal_of(issuer.node.store, [], collected)
            states = [each.state for each in collected.unanswered]
            return sorted(each.last_sequence for each in seal), states, collected.unconfirmed_count

        def boasting(page):
            claims = [(chain, 10**9) for chain, _ in page.withheld]
            claims += [(head.chain, 10**9) for head in db.node.store.heads("commons/ferry")]
            return replace(page, withheld=(*claims, (bytes(32), 10**9)))

        def denying(page):
            return replace(page, tails=(), withheld=(), has_more=False)

        whole = [4, 20]  # a region-restricted log is sealed at its length plus one
        assert await sealed(lambda page: page) == (whole, [], 0)
        # A false length counts only where this node cannot verify it: not for commons/ferry.
        assert await sealed(boasting) == ([20, 10**9 + 1, 10**9 + 1], [], 1)
        assert await sealed(denying) == (whole, [], 0)
        assert await sealed(inflated) == (whole, ["invalid"], 0)
        assert await sealed(inflated, (web, db)) == ([4], ["invalid", "invalid"], 0)
        assert await sealed(gapped, (web, db)) == ([4], ["invalid", "invalid"], 0)

    run(main)
