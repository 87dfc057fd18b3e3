"""The client's documented types match what the node accepts and returns."""

from __future__ import annotations

from pathlib import Path

import pytest

from hive.client.client import connect
from hive.errors import ConfigError, TransportError
from hive.node.home import initialise
from hive.node.presentation.views import content_digest


def test_a_single_id_in_place_of_a_list_gets_a_clear_error(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        made = hive.remember("otters hold hands")
        with pytest.raises(ConfigError, match="ids is not a list"):
            hive.forget(made["id"])


def test_forget_accepts_duplicate_ids_and_a_reason_in_any_unicode_form(
    tmp_path: Path,
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        id = hive.remember("otters hold hands")["id"]
        told = hive.forget([id, id[:12]], reason="de\u0301ja\u0300 vu")
        body = hive.call("show", id=told["forgets"][0]["id"])["body"]
    assert [entry["id"] for entry in told["targets"]] == [id]
    assert body == {"targets": [id], "reason": "d\u00e9j\u00e0 vu"}


def test_an_id_is_accepted_in_upper_case(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        id = hive.remember("otters hold hands")["id"]
        assert hive.call("show", id=id.upper())["id"] == id


def test_a_hit_includes_its_tags(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        hive.remember("otters hold hands", tags=["sea", "paws"])
        (hit,) = hive.recall("otters")["hits"]
    assert hit["tags"] == ["sea", "paws"]


def test_a_hit_includes_its_validity_period(tmp_path: Path) -> None:
    """Otherwise an agent would treat a fact that is no longer valid as current."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        hive.remember("Ann leads the lab", valid_from_ms="2020", valid_until_ms="2021")
        (hit,) = hive.recall("who leads the lab?")["hits"]
    assert (hit["valid_from_ms"], hit["valid_until_ms"]) == (1_577_836_800_000, 1_609_459_200_000)


def test_a_client_that_lost_a_batch_answer_can_find_what_was_written(tmp_path: Path) -> None:
    """Follows the procedure in docs/agents/python-api.md."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        hive.remember_many([{"text": "otters", "tags": ["sea"]}, {"text": "cafe\u0301"}])
        written = hive.call("remembered")["texts"]
    assert content_digest("otters", ["sea"]) in written
    assert content_digest("caf\u00e9", []) in written
    assert content_digest("otters", []) not in written


def test_a_home_can_be_given_as_a_string(tmp_path: Path) -> None:
    initialise(str(tmp_path / "home"), listen="127.0.0.1:0")
    with connect(str(tmp_path / "home")) as hive:
        assert hive.remember("otters hold hands")["sequence"] == 1


def test_a_client_that_requires_a_node_does_not_open_the_store_when_it_is_down(
    tmp_path: Path,
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with pytest.raises(TransportError, match="no node is running"):
        connect(tmp_path / "home", opens_store=False)
    with connect(tmp_path / "home") as hive:  # the store is not locked
        assert hive.is_embedded
