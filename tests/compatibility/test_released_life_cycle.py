"""Homes in which release 7acadb5 gave wrong answers open with the right ones.

`life_cycle_states.py` made them. Each test has a namespace of its own, so they share the nodes.
"""

from contextlib import suppress

import pytest

from hive import Client, NotFound, StateError
from hive.client.adapters.collection import Collection
from hive.client.embedded import Embedded
from hive.node.home import Home
from tests.compatibility.life_cycle_states import texts
from tests.compatibility.release import (
    PROTOCOL_7,
    eventually,
    keep_places,
    recorded,
    shift_clock,
    unpack,
)

MADE = recorded(PROTOCOL_7, "life_cycle")
IDS = MADE["ids"]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("states")
    unpack(PROTOCOL_7, "life_cycle", folder)
    with pytest.MonkeyPatch.context() as patch:
        shift_clock(patch.setattr, MADE["made_at"] + 1)
        keep_places(patch.setattr, MADE)
        yield folder


def online(path, *bootstrap):
    """The node in this process, which has the shifted clock, on a new port."""
    home = Home(path)
    (path / "peers").unlink(missing_ok=True)
    settings = home.settings(udp_port=0, tls_port=0, bootstrap=bootstrap)
    return Client(Embedded(home, None, online=settings))


@pytest.fixture(scope="module")
def a(folder):
    with online(folder / "a") as client:
        yield client


@pytest.fixture(scope="module")
def b(folder, a):
    """It needs `a`, because a node erases by the clock only while it is fresh."""
    with online(folder / "b", a.status()["node"]["address"]) as client:
        yield client


@pytest.fixture(params=["a", "b"])
def name(request):
    return request.param


@pytest.fixture
def node(name, request):
    """The writer, and then a replica that received the deltas later."""
    return request.getfixturevalue(name)


def assert_erased(client, home, text):
    def is_gone():
        client.compact()
        with suppress(FileNotFoundError):  # the node replaced a file meanwhile
            files = [path for path in home.rglob("*") if path.is_file() and "lock" not in path.name]
            return not any(text.encode() in path.read_bytes() for path in files)

    eventually(is_gone)


@pytest.mark.parametrize(
    ("namespace", "text"),
    [("acme/erasure/approved", "Mara Example has"), ("acme/edit/approved", "zqapproved")],
)
def test_a_forgotten_text_that_an_edit_kept_is_erased(node, folder, name, namespace, text):
    assert texts(node, namespace, include_superseded=True) == []
    assert node.search(text, prefix=namespace)["hits"] == []
    assert_erased(node, folder / name, text)


def test_a_waiting_edit_of_a_forgotten_memory_is_dropped(a, folder):
    assert_erased(a, folder / "a", "zqwaiting")
    with suppress(StateError):  # it may be withdrawn already
        a.policy_approve(id=IDS["edit waiting"], wait_s=60)
    assert a.policy_action(id=IDS["edit waiting"])["state"] in ("withdrawn", "stale")
    assert texts(a, "acme/edit/waiting", include_superseded=True) == []


def test_a_waiting_erasure_reaches_the_later_edit(a, folder):
    a.policy_approve(id=IDS["erasure waiting"], wait_s=60)
    assert texts(a, "acme/erasure/waiting", include_superseded=True) == []
    assert_erased(a, folder / "a", "Nils Sample has")


@pytest.mark.parametrize(
    ("namespace", "key", "text"),
    [("acme/expiry", "code", "door code 1111"), ("acme/split", "k", "gate code 1111")],
)
def test_an_expiry_takes_the_replaced_value_with_it(node, folder, name, namespace, key, text):
    with pytest.raises(NotFound):
        node.get(key=key, namespace=namespace)
    assert texts(node, namespace) == []
    assert node.recall(text, prefix=namespace)["hits"] == []
    assert_erased(node, folder / name, text)


@pytest.mark.parametrize("order", ["edited-first", "invalidated-first"])
def test_an_invalidation_holds_for_the_edited_version(node, order):
    (hit,) = node.recall("valve", prefix=f"acme/{order}")["hits"]
    assert hit["state"] == node.get(IDS[order])["state"] == "invalidated"
    assert texts(node, f"acme/{order}", valid_at="now") == []


def test_a_dispute_holds_for_the_edited_version(node):
    (dispute,) = node.get(IDS["disputed"])["disputed_by"]
    assert dispute["reason"] == "it leaked"
    assert not dispute.get("earlier_version")


def test_the_later_of_two_concurrent_puts_is_current(node):
    for reach in ("local", "federation"):
        assert node.get(IDS["raced"], reach=reach)["text"] == "later"
    assert texts(node, "acme/raced") == ["later"]


def test_the_first_id_names_a_key_that_expired_and_was_set_again(a, b):
    for each in (a, b):
        assert each.get(IDS["reused"])["text"] == "fourth"
    a.forget([IDS["reused"]])
    assert texts(a, "acme/reused", include_superseded=True) == []


def test_forgetting_a_scope_again_takes_the_links_that_were_left(a):
    assert a.recall("what is Bo allergic to?", scope_id="bo")["links"]
    a.forget_matching(scope_id="bo")
    assert not a.recall("what is Bo allergic to?", scope_id="bo").get("links")


def test_a_filter_forgets_a_removed_key(a):
    a.forget_matching(prefix="acme/removed", contains="zqremoved")
    assert texts(a, "acme/removed", include_superseded=True) == []


def test_a_subject_search_finds_a_scope(a):
    assert a.subject_find(term="ann@example.org")["entries"]


def test_a_subject_erasure_takes_all_parts_of_a_split_item(a):
    a.subject_erase(term="Kim Roe")
    assert texts(a, "acme/whole") == ["hello"]


@pytest.mark.parametrize("namespace", ["acme/headless", "acme/tailless"])
def test_the_rest_of_a_partly_erased_item_can_be_deleted(a, namespace):
    Collection(a, "anthropic.files", namespace, None).forget("/memories/large")
    assert texts(a, namespace) == ["hello"]
