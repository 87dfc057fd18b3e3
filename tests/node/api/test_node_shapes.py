"""What the client says of its verbs, to readers and type checkers, is what the node does."""

from __future__ import annotations

from pathlib import Path

import pytest

from hive.client.client import connect
from hive.errors import ConfigError, TransportError
from hive.node.home import initialise
from hive.node.views import content_digest


def test_one_id_in_place_of_a_list_is_refused_as_such(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        made = hive.remember("otters hold hands")
        with pytest.raises(ConfigError, match="ids is not a list"):
            hive.forget(made["id"])


def test_what_is_named_twice_is_forgotten_once_for_a_reason_in_any_normal_form(
    tmp_path: Path,
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        id = hive.remember("otters hold hands")["id"]
        told = hive.forget([id, id[:12]], reason="de\u0301ja\u0300 vu")
        body = hive.call("show", id=told["forgets"][0]["id"])["body"]
    assert [entry["id"] for entry in told["targets"]] == [id]
    assert body == {"targets": [id], "reason": "d\u00e9j\u00e0 vu"}


def test_an_id_is_known_in_capitals_too(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        id = hive.remember("otters hold hands")["id"]
        assert hive.call("show", id=id.upper())["id"] == id


def test_what_is_recalled_has_its_tags(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        hive.remember("otters hold hands", tags=["sea", "paws"])
        (hit,) = hive.recall("otters")["hits"]
    assert hit["tags"] == ["sea", "paws"]


def test_what_is_recalled_says_when_it_was_true(tmp_path: Path) -> None:
    """Else an agent takes for a fact what its author said had ended."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        hive.remember("Ann leads the lab", valid_from_ms=1_000, valid_until_ms=2_000)
        (hit,) = hive.recall("who leads the lab?")["hits"]
    assert (hit["valid_from_ms"], hit["valid_until_ms"]) == (1_000, 2_000)


def test_who_lost_the_answer_to_many_memories_finds_which_are_written(tmp_path: Path) -> None:
    """As docs/python-api.md describes."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        hive.remember_many([{"text": "otters", "tags": ["sea"]}, {"text": "cafe\u0301"}])
        written = hive.call("remembered")["texts"]
    assert content_digest("otters", ["sea"]) in written
    assert content_digest("caf\u00e9", []) in written
    assert content_digest("otters", []) not in written


def test_a_home_is_named_by_a_text_too(tmp_path: Path) -> None:
    initialise(str(tmp_path / "home"), listen="127.0.0.1:0")
    with connect(str(tmp_path / "home")) as hive:
        assert hive.remember("otters hold hands")["sequence"] == 1


def test_an_agent_beside_a_node_takes_no_store_where_the_node_is_down(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with pytest.raises(TransportError, match="no node is running"):
        connect(tmp_path / "home", opens_store=False)
    with connect(tmp_path / "home") as hive:  # nobody has the store
        assert hive.is_embedded
