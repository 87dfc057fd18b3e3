"""An agent that keeps its own key, tested against a real node and a mock that tampers with the
deltas it prepares for signing."""

import base64
import sqlite3
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
import trio

from hive import (
    AsyncClient,
    Client,
    ConfigError,
    NotPermitted,
    ProtocolViolation,
    Refused,
    StateError,
    StoreError,
    TransportError,
    connect,
)
from hive.api.registry import operations
from hive.client.adapters.collection import Collection
from hive.client.http import HttpLink, http_options
from hive.client.signing.checks import CHECKS
from hive.client.signing.key_file import AgentKey
from hive.client.signing.links import SigningLink
from hive.memory.deltas.authoring import Pen, attach, compose, drafts_of, recompose
from hive.memory.deltas.delta import parse_delta_untrusted
from hive.memory.deltas.log import Head
from hive.policy import document
from hive.wire.version import AGGREGATES, RECOVERY
from tests.support.node.node_world import bytes_under

ACTIONS = ["remember", "recall", "link", "invalidate", "entity", "supersede", "forget_own"]


def enrol(served, folder, name):
    path, namespace = folder / "agent.key", f"home/{name}"
    with AgentKey.create(path) as key:
        grants = [{"prefix": namespace, "actions": ACTIONS}]
        served.operator.agent_issue(name=name, capabilities=grants, public_key=key.public_key)
    token = served.operator.token_create(agent=name)["token"]
    return SimpleNamespace(name=name, key=path, token=token, namespace=namespace)


@pytest.fixture
def agent(served, tmp_path):
    return enrol(served, tmp_path, f"a{len(served.operator.agents()['agents'])}")


class MockNode:
    """Passes requests to the real node. `alter` may change each prepared response."""

    def __init__(self, served, agent):
        self.link = HttpLink(http_options(served.url, agent.token, None, None))
        self.close = self.link.close
        self.alter = lambda prepared: prepared
        self.substitute = {}
        self.drops_commits = False
        self.commits = []

    def call(self, verb, arguments):
        if verb == "signing_prepare":
            request = arguments | {"arguments": arguments["arguments"] | self.substitute}
            return self.alter(self.link.call(verb, request))
        if verb == "signing_commit":
            self.commits.append(arguments)
            if self.drops_commits:
                raise TransportError("the connection broke")
        return self.link.call(verb, arguments)


@pytest.fixture
def mocked(served, agent):
    node = MockNode(served, agent)
    with Client(SigningLink(node, agent.key)) as client:
        yield node, client


def with_header(**changes):
    """Rebuilds the prepared delta, consistently, with other header fields."""

    def alter(prepared):
        (text,) = prepared["batches"][0]["deltas"]
        delta = parse_delta_untrusted(base64.b64decode(text))
        header = replace(delta.header, **changes)
        pen = Pen(**{name: getattr(header, name) for name in Pen.__slots__})
        head = Head(b"", "", b"", b"", header.sequence - 1, header.previous, 0)
        made = compose(pen, drafts_of(recompose([delta])), head, 0, (header.hlc >> 16) * 1_000)
        encoded = base64.b64encode(attach(made, bytes(64))[0].to_bytes()).decode()
        return prepared | {"batches": [prepared["batches"][0] | {"deltas": [encoded]}]}

    return alter


def test_the_node_may_add_only_the_first_creation_time(mocked):
    node, client = mocked
    item = {"text": "v1", "key": "k", "first_created_field": "since"}
    client.remember_many([item])
    first_ms = client.get(key="k")["created_at_ms"]
    client.remember_many([item | {"text": "v2"}])
    assert client.get(key="k")["metadata"] == {"since": first_ms}
    for change in ({"first_created_field": "other"}, {"metadata": {"added": 1}}):
        node.substitute = {"items": [item | change]}
        with pytest.raises(ProtocolViolation):
            client.remember_many([item])


def test_the_client_signs_every_kind_of_write_and_the_home_has_no_secret(served, agent):
    rows = served.rows
    with connect(served.url, token=agent.token, key=agent.key) as client:
        first = client.remember("cafe\u0301", tags=["t"], metadata={"a": 1}, ttl_s=600)
        second = client.update(first["id"][:12], title="new")
        client.update(first["id"], text="newest", valid_from_ms="now")
        client.remember("v1", key="k", scope_id="ann@example.org")
        assert client.remember("v2", key="k", scope_id="ann@example.org", ttl_s=600)["supersedes"]
        items = [{"text": f"item {n}", "parents": [first["id"]]} for n in range(70)]
        ids = client.remember_many(items[:3])
        assert client.remember_many(items, once=True)[:3] == ids
        link = client.link(subject="a", relation="cites", object=ids[0][:10], valid_from="now")
        client.link_many(links=[{"subject": "a", "relation": "r", "object": "b"}] * 2)
        client.dispute(id=ids[0], because="wrong")
        client.confirm(id=ids[1])
        client.kg_invalidate(id=link["id"], reason="ended")
        assert client.call("import_invalidations", items=[{"id": ids[1]}, {"id": ids[2]}])["ids"]
        assert client.call("import_updates", items=[{"id": id, "title": "t"} for id in ids[1:]])[
            "ids"
        ]
        client.entity_register(name="Ann", aliases=["A."])
        client.entity_register_many(entities=[{"name": "Bob"}])
        client.entity_merge(name="Bob", into="Ann")
        client.entity_split(name="Bob")
        assert client.get(second["id"])["custody"] == "client"
        assert len(client.forget([second["id"]], reason="done")["targets"]) == 3
        assert len(client.forget(key="k", scope_id="ann@example.org")["targets"]) == 2
        assert client.recall("item 69")["hits"][0]["text"] == "item 69"
    assert served.rows == rows + 90
    assert b"item 69" not in agent.key.read_bytes()
    with AgentKey(agent.key) as key:
        assert key.signer.seed not in bytes_under(served.home)
        assert served.living.node.signers.find(key.signer.public.digest) is None


def test_every_write_operation_is_signed_or_known_to_be_refused():
    writes = {name for name, op in operations().items() if op.needs and not op.read_only}
    claims = {"claim", "claim_renew", "claim_release", "claim_end"}
    without_delta = claims | {"import_history_add"}
    assert writes - without_delta - CHECKS.keys() == {"aggregate", "forget_matching"}


def test_a_claim_needs_no_signature(served, agent):
    with connect(served.url, token=agent.token, key=agent.key) as client:
        fence = client.claim("task")["fence"]
        assert client.claim_release("task", fence)["fence"] == fence


def test_the_async_client_signs_concurrent_writes_and_remembers_its_position(served, agent):
    async def write(count):
        async with (
            AsyncClient(served.url, token=agent.token, key=agent.key) as client,
            trio.open_nursery() as nursery,
        ):
            for number in range(count):
                nursery.start_soon(client.remember, f"note {number}")

    trio.run(write, 4)
    trio.run(write, 1)
    entries = served.operator.log(namespace=agent.namespace)["entries"]
    assert sorted(each["sequence"] for each in entries) == [1, 2, 3, 4, 5]


def test_the_node_cannot_write_or_query_for_the_agent(served, agent):
    with pytest.raises(NotPermitted, match="keeps its own key"):
        served.operator.remember("forged", namespace=agent.namespace, agent=agent.name)
    with connect(served.url, token=agent.token) as client:
        assert client.recall("anything")["hits"] == []
        with pytest.raises(NotPermitted, match="keeps its own key"):
            client.recall("anything", reach="federation")


def test_a_dry_run_is_refused_where_the_node_would_have_to_sign(served, mocked, agent):
    _, client = mocked
    id = client.remember("mine", namespace=agent.namespace)["id"]
    assert client.forget([id], dry_run=True)["targets"]
    for dry_run in (True, False):
        with pytest.raises(NotPermitted, match="keeps its own key"):
            client.forget_matching(namespace=agent.namespace, dry_run=dry_run)
        with pytest.raises(NotPermitted, match="keeps its own key"):
            served.operator.forget([id], agent=agent.name, dry_run=dry_run)


def test_the_client_refuses_anything_that_it_did_not_request(mocked, agent):
    """Threat (malicious peer): Forging a write of an agent that keeps its own key, or leading it
    into a fork.
    Defence: The client compares each delta with its request and its last signed position.
    """
    node, client = mocked
    mine, other = client.remember_many([{"text": "mine"}, {"text": "other", "key": "other"}])
    remember, link = {"text": "x"}, {"subject": "a", "relation": "r", "object": "b"}
    node.commits.clear()
    for verb, request, substitute in [
        ("remember", remember, {"text": "y"}),
        ("remember", remember, {"tags": ["t"]}),
        ("remember", remember, {"parents": [mine]}),
        ("remember", remember, {"namespace": f"{agent.namespace}/below"}),
        ("remember", remember, {"key": "other"}),
        ("remember", remember | {"ttl_s": 86_400}, {"ttl_s": 1}),
        ("remember", remember | {"key": "other", "if_absent": True}, {"if_absent": False}),
        ("remember_many", {"items": [remember]}, {"items": [remember, remember]}),
        ("update", {"id": mine, "text": "x"}, {"id": other}),
        ("update", {"id": mine, "text": "x"}, {"title": "t"}),
        ("forget", {"ids": [mine]}, {"ids": [mine, other]}),
        ("forget", {"ids": [mine], "dry_run": True}, {"dry_run": False}),
        ("forget", {"key": "absent"}, {"key": "other"}),
        ("link", link, {"subject": "b", "object": "a"}),
        ("dispute", {"id": mine, "because": "x"}, {"id": other}),
        ("kg_invalidate", {"id": mine}, {"id": other}),
        ("entity_register", {"name": "a"}, {"aliases": ["b"]}),
    ]:
        node.substitute = substitute
        with pytest.raises(ProtocolViolation, match="nothing was signed"):
            client.call(verb, **request)
    assert node.commits == []


def test_the_client_refuses_an_altered_or_repeated_header(mocked):
    """Threat (malicious peer): Forging a write of an agent that keeps its own key, or leading it
    into a fork.
    """
    node, client = mocked
    seen = []
    node.alter = lambda prepared: seen.append(prepared) or prepared
    client.remember("x")

    def other_body(prepared):
        (text,) = prepared["batches"][0]["deltas"]
        delta = parse_delta_untrusted(base64.b64decode(text))
        lie = replace(delta, body=delta.body[:20] + b"\0" * 8 + delta.body[28:]).to_bytes()
        return prepared | {"batches": [{"deltas": [base64.b64encode(lie).decode()], "ticket": ""}]}

    for alter, error in [
        (lambda prepared: seen[0], StateError),
        (with_header(sequence=1, previous=bytes(32)), StateError),
        (with_header(sequence=3), StateError),
        (with_header(previous=b"p" * 32), StateError),
        (with_header(writer=b"w" * 32), StateError),
        (with_header(author=b"a" * 32), ProtocolViolation),
        (with_header(federation=b"f" * 32), ProtocolViolation),
        (with_header(hlc=1 << 20), ProtocolViolation),
        (other_body, ProtocolViolation),
        (lambda prepared: prepared | {"batches": prepared["batches"] * 2}, ProtocolViolation),
        (lambda prepared: {"batches": [{"deltas": ["AAAA"]}]}, ProtocolViolation),
    ]:
        node.alter = alter
        with pytest.raises(error, match="nothing was signed"):
            client.remember("x")
    assert len(node.commits) == 1
    node.alter = lambda prepared: prepared
    assert client.remember("y")["sequence"] == 2


def test_a_lost_commit_is_sent_again_and_its_position_is_not_signed_twice(served, agent):
    node = MockNode(served, agent)
    node.drops_commits = True
    with Client(SigningLink(node, agent.key)) as client:
        for text in ("first", "never signed"):
            with pytest.raises(TransportError):
                client.remember(text)
    assert node.commits[0] == node.commits[1]
    with connect(served.url, token=agent.token, key=agent.key) as client:
        assert client.remember("second")["sequence"] == 2
        assert [each["text"] for each in client.list()["memories"]] == ["second", "first"]


def test_a_restored_key_file_signs_nothing_until_its_position_is_reset(served, agent):
    copy = agent.key.read_bytes()
    with connect(served.url, token=agent.token, key=agent.key) as client:
        client.remember("first")
    agent.key.write_bytes(copy)
    client = connect(served.url, token=agent.token, key=agent.key)
    with client, pytest.raises(StateError, match="does not follow"):
        client.remember("second")
    with AgentKey(agent.key) as key:
        key.reset_position(agent.namespace)
    with connect(served.url, token=agent.token, key=agent.key) as client:
        assert client.remember("second")["sequence"] == 2


def test_the_node_stores_only_what_it_prepared_with_a_valid_signature(served, agent):
    with connect(served.url, token=agent.token) as client, AgentKey(agent.key) as key:

        def signed(text, alter=lambda prepared: prepared):
            prepared = client.signing_prepare(operation="remember", arguments={"text": text})
            (batch,) = alter(prepared)["batches"]
            delta = parse_delta_untrusted(base64.b64decode(batch["deltas"][0]))
            signature = key.signer.sign("delta", delta.id)
            return batch | {"signature": base64.b64encode(signature).decode()}

        first, rival, rows = signed("first"), signed("rival"), served.rows
        with pytest.raises(NotPermitted, match="did not prepare"):
            client.signing_commit(batches=[signed("x", with_header(hlc=1 << 20))])
        with pytest.raises(Refused, match="signature"):
            client.signing_commit(batches=[first | {"signature": rival["signature"]}])
        assert client.signing_commit(batches=[first]) == client.signing_commit(batches=[first])
        with pytest.raises(Refused, match="moved on"):
            client.signing_commit(batches=[rival])
        assert served.rows == rows + 1
        assert client.log()["forks"] == []


def test_a_wrong_busy_or_damaged_key_file_is_a_clear_error(served, agent, tmp_path):
    with AgentKey(agent.key) as key:
        with pytest.raises(StateError, match="another client"):
            connect(served.url, token=agent.token, key=agent.key)
        with pytest.raises(StateError, match="already has this key"):
            served.operator.agent_issue(name="twin", public_key=key.public_key)
    AgentKey.create(other := tmp_path / "other.key").close()
    client = connect(served.url, token=agent.token, key=other)
    with client, pytest.raises(ConfigError, match="does not have the key"):
        client.remember("x")
    sqlite3.connect(tmp_path / "empty").close()
    other.write_bytes(other.read_bytes()[:5_000])
    for damaged in (other, tmp_path / "empty", Path(served.home, "config.toml")):
        with pytest.raises(StoreError, match="unusable"):
            AgentKey(damaged)
    with pytest.raises(ConfigError, match="invalid public key"):
        served.operator.agent_issue(name="weak", public_key=f"ed25519:{'00' * 32}:{'00' * 32}")


def test_a_policy_can_require_that_agents_keep_their_keys(served, agent):
    source = f'namespace = "{agent.namespace}"\ncustody = ["client"]\n'
    served.operator.policy_propose(source=source, approve=True)
    with connect(served.url, token=agent.token, key=agent.key) as client:
        id = client.remember("signed by its author")["id"]
    assert served.operator.show(id=id)["epochs"] != [1]
    with pytest.raises(Refused, match="custody must be client"):
        served.operator.remember("signed by the node", namespace=agent.namespace)


@pytest.mark.parametrize(("custody", "protocol"), [("client", RECOVERY), ("vault", AGGREGATES)])
def test_a_policy_that_requires_client_keys_needs_a_protocol_version_that_supports_them(
    custody, protocol
):
    assert document.parse(f'namespace = "a"\ncustody = ["{custody}"]\n').protocol == protocol


def test_the_client_signs_the_forget_of_an_items_parts_but_not_of_another_item(mocked):
    node, client = mocked
    items = Collection(client, "test.items", None, None)
    items.put({"key": key, "text": "." * 70_000, "indexed": False} for key in "ab")
    assert len(client.forget(key="a", namespace=items.namespace)["targets"]) == 5
    node.substitute = {"key": "b"}
    with pytest.raises(ProtocolViolation):
        client.forget(key="a", namespace=items.namespace)
