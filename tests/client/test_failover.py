"""The command line and the clients, against real node processes."""

import base64
import json
import signal
from contextlib import contextmanager
from dataclasses import replace

import pytest
import trio
from click.testing import CliRunner

from cli.main import main
from hive import AsyncClient, ConfigError, NotYetDurable, TransportError, connect
from hive.api.registry import operations
from hive.client.failover import READS
from hive.memory.proofs.storage_receipts import DurabilityProof
from hive.node import config
from hive.node.home import Home
from hive.testbed.federation import Federation
from hive.testbed.loopback import free_addresses
from simulations.benchmarks.fixtures.regions import NAMESPACE, lose_region, three_regions


def hive(*words, input=None):
    return CliRunner().invoke(main, list(map(str, words)), input=input, catch_exceptions=False)


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    """Two nodes in two regions that serve HTTP."""
    federation = Federation(tmp_path_factory.mktemp("pair"))
    federation.found()
    members = federation.members = federation.enrol_first_nodes()[:2]
    for member, address in zip(members, free_addresses(2), strict=True):
        home = Home(member.home)
        config.write(home.config_file, replace(home.settings(), http=address, namespace="commons"))
    try:
        federation.start(members)
        federation.wait(lambda m: m.call("status")["freshness"]["is_fresh"], members, "up", 60, 0.2)
        yield federation
    finally:
        federation.stop()


@pytest.fixture(scope="module")
def urls(pair):
    found = {}
    for member in pair:
        settings = Home(member.home).settings()
        found[f"http://{settings.http}"] = member.call("token_create", agent=settings.agent)[
            "token"
        ]
    return found


@pytest.fixture(scope="module")
def ack(pair):
    return pair["acme-1"].call("remember", text="sold 40 lots", durability="audit")


@contextmanager
def frozen(member):
    member.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        member.process.send_signal(signal.SIGCONT)


def verify(pair, content):
    return hive("verify", "-", "--federation", pair.federation_file, input=content)


def row(member, namespace="commons"):
    return next(r for r in member.call("status")["replication"] if r["namespace"] == namespace)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_an_acknowledgement_verifies_offline(pair, ack, encoding):
    done = verify(pair, f"\r\n{json.dumps(ack)}\r\n".encode(encoding))
    assert done.exit_code == 0, done.output
    assert "us-east" in done.stdout


def test_an_altered_acknowledgement_does_not_verify(pair, ack):
    (view,) = ack["durability"]
    proof = DurabilityProof.from_body_untrusted(base64.b64decode(view["proof"]))
    first, second = proof.receipts

    def altered(**changes):
        body = base64.b64encode(replace(proof, **changes).to_body()).decode()
        return ack | {"durability": [view | {"proof": body}]}

    for content, problem in (
        (ack | {"id": "00" * 32}, "no receipt covers"),
        (ack | {"durability": [view | {"classes": ["regions:3"]}]}, "differ from the proof"),
        (altered(receipts=(first, first)), "1 of 2 zones"),
        (altered(receipts=(first, replace(second, signature=first.signature))), "signature"),
        (altered(ids=(bytes(32),)), "0 of 2 zones"),
        ({"id": ack["id"]}, "no readable storage receipts"),
        ({"durability": [7]}, "no readable storage receipts"),
    ):
        done = verify(pair, json.dumps(content))
        assert (done.exit_code, problem in done.output) == (1, True), done.output
    assert verify(pair, json.dumps(ack)[:-9]).exit_code == 1
    assert hive("verify", "-", "--root", "11" * 32, input=json.dumps(ack)).exit_code == 1


@pytest.mark.parametrize(("name", "code"), [("regions:3", 3), ("quorum:0", 2), ("safe", 2)])
def test_an_impossible_class_writes_nothing(pair, name, code):
    acme = pair["acme-1"]
    done = hive("remember", "x", "-n", "commons/no", "--durability", name, "--home", acme.home)
    assert done.exit_code == code
    assert "commons/no" not in acme.call("status")["store"]["namespaces"]


@pytest.mark.integration
def test_a_timeout_gives_the_id_and_a_retry_writes_no_duplicate(pair, urls, ack):
    acme, bell = pair
    options = "--durability", "quorum:2", "--home", acme.home
    with frozen(bell), connect(urls) as client:
        done = hive("remember", "late", "--timeout", 1, *options)
        id = done.stdout.strip()
        assert done.exit_code == 7
        assert f"stored, not yet durable: {id}" in done.stderr
        with pytest.raises(NotYetDurable) as raised:
            client.remember("late", once=True, durability="quorum:2", timeout_s=1)
        assert raised.value.ids == [id]
        assert set(client.remember("local")) == {"id", "namespace", "sequence", "hlc_ms"}
        assert row(acme)["at_risk"] == 2
    waited = hive("wait", id[:12], "--timeout", 60, "--json", *options)
    assert verify(pair, waited.stdout).exit_code == 0
    assert hive("remember", "late", "--once", *options).stdout.strip() == id
    pair.wait(lambda each: row(each)["at_risk"] == 0, [acme], "to catch up", 60)


def test_clients_skip_a_node_that_is_down(urls):
    down = {f"http://{free_addresses(1)[0]}": "unused"}

    async def write():
        async with AsyncClient(down | urls) as client:
            return await client.remember_many([{"text": "a"}, {"text": "b"}], durability="quorum:2")

    with connect(down | urls) as client:
        assert client.wait_durable(trio.run(write), durability="regions:2")["durability"]
    with connect(down) as client, pytest.raises(TransportError, match="no node answered"):
        client.remember("x")
    for wrong in {}, list(urls):
        with pytest.raises(ConfigError):
            connect(wrong)


@pytest.mark.integration
def test_an_unanswered_read_is_repeated_elsewhere_but_a_write_is_not(pair, urls, ack):
    with frozen(pair["acme-1"]):
        with connect(urls, patience_s=3) as client:
            assert client.get(ack["id"])["text"] == "sold 40 lots"
        with connect(urls, patience_s=3) as client:
            with pytest.raises(TransportError):
                client.remember("in doubt", namespace="commons/doubt")
            assert client.remember("next", namespace="commons/doubt")["sequence"] == 1


def test_only_reads_are_repeated():
    assert all(operations()[name].read_only for name in READS)


@pytest.mark.slow
def test_no_acknowledged_write_is_lost_with_a_region(tmp_path):
    with three_regions(tmp_path) as federation:
        lost, done = lose_region(federation, silent_s=0)
        assert not lost.home.exists()
        survivors = federation.others(lost)
        for id, text, _ in (each for writes in done.values() for each in writes):
            federation.wait(lambda member, id=id: member.held(id), survivors, "to replicate", 60)
            assert all(member.call("get", id=id)["text"] == text for member in survivors)
        federation.wait(
            lambda m: row(m, NAMESPACE)["reachable"] == 2, survivors, "to notice", 90, 1
        )
        first = survivors[0]
        assert (row(first, NAMESPACE)["holders"], row(first, NAMESPACE)["at_risk"]) == (3, 0)

        own, link = done[first.name][0].id, {"subject": "a", "relation": "owns", "object": "b"}
        for verb, arguments in (
            *[("update", {"id": own, "text": "amended"})] * 2,
            *[("link_many", {"links": [link], "namespace": NAMESPACE})] * 2,
            ("forget", {"ids": [own]}),
        ):
            result = first.call(verb, **arguments)
            assert result["durability"][0]["classes"] == ["regions:2"]
            assert verify(federation, json.dumps(result)).exit_code == 0
