"""A null or an empty value never widens a call, on any interface."""

import pytest

from hive.api.registry import operations
from hive.errors import ConfigError
from tests.server.mcp.test_arguments import Host
from tests.support.cli.shell import Laptop


@pytest.fixture
def users(served, request):
    """The namespace of two users' memories, which the test must leave as they are."""
    place = {"namespace": f"home/users-{abs(hash(request.node.name))}"}
    for user in ("ann", "bo"):
        served.operator.remember(f"{user} takes insulin", scope_id=user, source="clinic", **place)
    yield place
    assert len(served.operator.list(**place)["memories"]) == 2


def test_a_forget_by_filter_refuses_every_null(served, users):
    fields = operations()["forget_matching"].request_schema["properties"].keys()
    options = {"agent", "queue", "reason", "dry_run", "allow_blocked", "links"}
    for name in sorted(fields - options):
        arguments = {**users, "source": "clinic", name: None}
        assert served.http.post("/v1/forget_matching", json=arguments).status_code == 400, name
    for wanted in (None, {"$ne": None}, {"$in": ["cy", None]}, {"$nin": [None]}, {"id": None}):
        for where in ({"user": wanted}, {"$or": [{"row": 1}, {"user": wanted}]}):
            with pytest.raises(ConfigError, match="`where` has null for 'user"):
                served.operator.forget_matching(where=where, **users)
    where = {"user": {"$eq": None}}
    plan = served.operator.forget_matching(where=where, dry_run=True, agent=None, **users)
    assert (len(plan["targets"]), plan.get("warnings")) == (2, None)


def test_a_null_scope_is_refused_wherever_it_selects(served, users):
    id = served.operator.list(**users)["memories"][0]["id"]
    for verb, arguments in {
        **{verb: {} for verb in ("list", "taxonomy", "changes", "log", "context", "kg_links")},
        **{verb: {"text": "insulin"} for verb in ("recall", "search")},
        **{verb: {"id": id} for verb in ("get", "history", "show")},
        "update": {"id": id, "text": "changed"},
        "forget": {"ids": [id]},
    }.items():
        with pytest.raises(ConfigError, match="`scope_id` is null"):
            served.operator.call(verb, scope_id=None, **arguments, **users)


def test_an_http_client_may_send_null_for_the_other_optional_fields(served):
    def post(verb, **given):
        fields = operations()[verb].request_schema["properties"]
        nulls = {
            name: None
            for name, field in fields.items()
            if {"type": "null"} in field.get("anyOf", ())
            if name != "scope_id" or verb == "remember"
        }
        reply = served.http.post(f"/v1/{verb}", json=nulls | given)
        assert reply.status_code == 200, reply.text
        return reply.json()

    id = post("remember", text="Nulls are absent", namespace="home/nulls")["id"]
    assert post("get", id=id)["id"] == post("list", namespace="home/nulls")["memories"][0]["id"]
    assert post("recall", text="nulls", namespace="home/nulls")["hits"]
    assert post("forget", ids=[id])["targets"]


@pytest.mark.parametrize(
    ("verb", "arguments"),
    [
        *(("list", {name: ""}) for name in ("source", "author", "org")),
        ("recall", {"text": "a", "tags": ["a", ""]}),
        ("log", {"author": ""}),
        ("audit_log", {"org": ""}),
        ("cut_off_drop", {"author": "", "prefix": "home"}),
        ("get", {"key": "k", "org": ""}),
        *((verb, {"key": ""}) for verb in ("get", "history", "forget")),
        ("remember", {"text": "a", "key": ""}),
        ("remember", {"text": "a", "tags": [""]}),
        ("remember_many", {"items": [{"text": "a"}, {"text": "b", "key": ""}]}),
        ("update", {"id": "abcdef", "tags": ["a", ""]}),
    ],
)
def test_an_empty_name_is_refused(served, verb, arguments):
    before = served.rows
    with pytest.raises(ConfigError, match="is empty"):
        served.operator.call(verb, **arguments)
    assert served.rows == before


def test_an_empty_prefix_means_all_and_an_empty_source_clears(served):
    id = served.operator.remember("Sourced", source="chat")["id"]
    new = served.operator.update(id, source="")["id"]
    (newest,) = served.operator.list(prefix="", key_prefix="", count=1)["memories"]
    assert (newest["id"], newest["source"]) == (new, "")


def test_the_command_line_refuses_an_empty_key_and_forgets_a_real_one(served):
    laptop = Laptop(served.home)
    for words in (("remember", "tea"), ("forget",), ("get",)):
        assert laptop.type(*words, "--key", "").exit_code == 2
    laptop.ask("remember", "tea", "--key", "drink")
    assert laptop.ask("forget", "--key", "drink")["targets"]


def test_a_model_may_send_null_or_nothing_except_for_the_scope_of_a_forget(served, users):
    host = Host(served, "full", namespace="home/absent")
    items = [{"text": text, "key": "", "tags": ["", "a"]} for text in ("one", "two")]
    first, _ = host.use("remember_many", items=items, scope_id=None)["ids"]
    host.use("update", id=first, content="first", tags=[""], scope_id=None)
    absent = {"source": "", "author": "", "org": None, "kinds": [""], "scope_id": None}
    assert len(host.use("list", tags=["a", ""], **absent)["memories"]) == 2
    assert len(host.use("forget", tags=["a"], until=None, source=None)["targets"]) == 3
    assert "`scope_id` is null" in host.error("forget", scope_id=None, **users)
    assert "scope_id" in host.error("forget", scope_id=None)
    assert "has null" in host.error("forget", where={"user": None}, **users)
