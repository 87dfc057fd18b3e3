"""An agent sees only what it may read, acts only as itself, and holds no operator rights."""

import pytest

from hive import (
    ConfigError,
    NotFound,
    NotPermitted,
    Refused,
    StoreError,
    Unauthenticated,
    connect,
    initialise,
)
from hive.api.calls import arguments
from hive.api.registry import operations
from hive.api.service import Api
from hive.node.home import Home
from tests.support.node.node_world import federation, found, living, run, until

GRANTS = [
    {"prefix": "home/open", "actions": ["remember", "recall", "supersede", "forget_own"]},
    {"prefix": "home/inbox", "actions": ["remember"]},
]


@pytest.fixture(scope="module")
def secrets():
    return []


@pytest.fixture(scope="module")
def scribe(tmp_path_factory, secrets):
    home = tmp_path_factory.mktemp("access") / "home"
    initialise(home, listen="127.0.0.1:0")
    with connect(home) as hive:
        hive.agent_issue(name="scribe", capabilities=GRANTS)
        secrets += hive.remember_many([{"text": "secret pump"}] * 200, namespace="home/secret")
        hive.remember("secret pump", namespace="home/inbox", agent="scribe")
        hive.remember("public pump", namespace="home/open")
        assert hive.taxonomy()["total"] == 202
        assert hive.taxonomy(agent="scribe")["total"] == 1
        token = hive.token_create(agent="scribe")["token"]
    with connect(home, token=token) as hive:
        yield hive


@pytest.fixture
def home(tmp_path):
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return tmp_path / "home"


@pytest.mark.parametrize(
    ("name", "given"),
    [
        ("recall", {"text": "pump"}),
        ("search", {"text": "pump"}),
        ("list", {}),
        ("log", {}),
        ("taxonomy", {}),
        ("changes", {"from_start": True}),
    ],
)
def test_listings_leave_out_unreadable_namespaces(scribe, name, given):
    result = repr(scribe.call(name, **given))
    assert "home/open" in result
    assert "secret" not in result
    assert "inbox" not in result


def test_counts_leave_out_unreadable_memories(scribe):
    assert scribe.taxonomy()["namespaces"][0] == {
        "namespace": "home",
        "count": 0,
        "subtree_count": 1,
    }
    assert scribe.taxonomy(prefix="home/secret") == scribe.taxonomy(prefix="home/absent")
    assert scribe.remembered(namespace="home/inbox") == {"texts": []}
    assert scribe.authored(namespace="home/inbox") == {"versions": [], "cursor": ""}
    with pytest.raises(NotPermitted, match="nothing was erased"):
        scribe.forget_matching(contains="pump")
    assert not scribe.forget_matching(prefix="home/secret")["skipped"]


@pytest.mark.parametrize(
    "use",
    [
        lambda hive, id: hive.show(id=id),
        lambda hive, id: hive.get(id),
        lambda hive, id: hive.history(id),
        lambda hive, id: hive.update(id, text="mine"),
        lambda hive, id: hive.log(before=id),
        lambda hive, id: hive.forget([id], dry_run=True),
        lambda hive, id: hive.remember("derived", parents=[id]),
    ],
)
def test_an_unreadable_id_fails_exactly_like_an_absent_one(scribe, secrets, use):
    def failure(id):
        with pytest.raises(NotFound) as caught:
            use(scribe, id)
        return str(caught.value).replace(id, "ID"), caught.value.hint

    assert failure(secrets[0]) == failure(secrets[0][:8]) == failure("0" * 64)


def test_unreadable_ids_do_not_make_a_prefix_ambiguous(scribe, secrets, monkeypatch):
    monkeypatch.setattr(arguments, "PREFIX_DIGITS_MIN", 1)
    (public,) = scribe.memories()
    assert any(id[0] == public["id"][0] for id in secrets)
    assert scribe.get(public["id"][0]) == public


def test_agents_cannot_call_operator_operations(scribe):
    reserved = {name for name, each in operations().items() if not each.agents}
    assert reserved >= {"backup", "bundle", "status", "stop", "token_create", "agent_issue"}
    assert reserved.isdisjoint(scribe.capabilities()["operations"])
    for name in reserved:
        with pytest.raises(NotPermitted):
            scribe.call(name)


@pytest.mark.parametrize("other", ["me", "nobody"])
def test_an_agent_cannot_name_another(scribe, other):
    assert scribe.recall("pump", agent="scribe")["hits"]
    for call in (scribe.recall, scribe.remember):
        with pytest.raises(NotPermitted):
            call("pump", agent=other)


def test_capabilities_describe_the_calling_agent(scribe):
    told = scribe.capabilities()
    assert (told["agent"], told["operator"], told["can_write"]) == ("scribe", False, True)
    assert told["grants"] == GRANTS
    assert told["default_namespace"] == scribe.destination()["namespace"] == "home/open"


def test_tokens_are_stored_hashed_and_stay_revoked(home):
    with connect(home) as hive:
        kept, revoked = hive.token_create(label="ci"), hive.token_create()
        hive.token_revoke(id=revoked["token"])
        secret = kept.pop("token").removeprefix("hive_")
        assert hive.token_list()["tokens"] == [kept]
    assert not any(secret.encode() in f.read_bytes() for f in home.rglob("*") if f.is_file())
    assert (home / "tokens.sqlite").stat().st_mode & 0o077 == 0
    with connect(home, token=revoked["token"]) as hive, pytest.raises(Unauthenticated):
        hive.log()


def test_access_ends_with_the_token_or_with_its_agent(home, skew):
    async def main():
        async with living(Home(home), is_online=False) as node:
            api = Api(node.node)
            brief = api.authenticate((await api.token_create(expires_in_s=600))["token"])
            lasting = api.authenticate((await api.token_create())["token"])
            await api.call("log", {}, brief)
            skew.ms += 601_000
            with pytest.raises(Unauthenticated, match="expired"):
                await api.call("log", {}, brief)
            await api.call("log", {}, lasting)
            await api.revoke("me")
            with pytest.raises(Refused, match="revoked"):
                await api.call("log", {}, lasting)

    run(main)


@pytest.mark.parametrize("content", [b"", b"\xff", b"{}", b'[{"sha256": 5}]'])
def test_a_damaged_token_file_is_reported_and_not_overwritten(home, content):
    (home / "tokens.json").write_bytes(content)
    with connect(home) as hive:
        with pytest.raises(StoreError, match=r"tokens\.json"):
            hive.token_create()
        assert hive.remember("the operator still works")
    assert (home / "tokens.json").read_bytes() == content


def test_a_cursor_survives_a_restart_but_serves_only_its_caller(home):
    with connect(home) as hive:
        cursor = hive.changes()["cursor"]
        made = hive.remember("later")
    with connect(home) as hive:
        assert [each["id"] for each in hive.changes(cursor=cursor)["changes"]] == [made["id"]]
    with connect(home, agent="me") as hive, pytest.raises(ConfigError, match="cursor"):
        hive.changes(cursor=cursor)


def test_another_organisation_can_read_a_memory_but_cannot_update_or_forget_it(tmp_path):
    realm = found(tmp_path, ("acme", "bell"))

    async def main():
        async with federation(realm.member("acme"), realm.member("bell")) as (one, other):
            acme, bell = Api(one.node), Api(other.node)
            first = (await acme.remember("pump is old", namespace="commons", title="P7"))["id"]
            second = (await acme.update(first, text="pump is new"))["id"]
            own = (await bell.remember("pump is loud", namespace="commons"))["id"]
            await until(lambda: other.holds(second), "the update arrives")
            (hit,) = (await bell.recall("pump", org="acme"))["hits"]
            assert (hit["id"], hit["title"], hit["foreign"]) == (second, "P7", True)
            with pytest.raises(NotPermitted):
                await bell.update(first, text="pump is ours")
            with pytest.raises(NotPermitted):
                await bell.forget([own, first])
            done = await bell.forget_matching(prefix="commons")
            assert ([each["id"] for each in done["targets"]], done["skipped"]) == ([own], 1)
            with pytest.raises(ConfigError, match="cursor"):
                await bell.changes((await acme.changes())["cursor"])

    run(main)
