"""Federations that the workers of a test session share."""

from functools import partial
from unittest.mock import Mock

from simulations.nodes import world as worlds
from simulations.nodes.templates import load_or_build, shared_in


async def write_note(world):
    await world.call("acme-1", "remember", text="Pump seven leaks")
    await world.settle()
    return world.fingerprint


def test_only_a_template_with_the_same_shape_and_global_setup_is_reused(tmp_path):
    build = Mock(return_value=({"acme-1": {"keys": None, "keys/node": b"key"}}, 7))
    requests = [(1, None), (2, None), (1, write_note), (1, partial(write_note))]
    with shared_in(tmp_path):
        for shape, setup in 2 * requests:
            assert load_or_build(shape, setup, build) == build.return_value
    assert build.call_count == len(requests) + 1


def test_a_read_only_user_gets_stored_templates_and_stores_none(tmp_path):
    build = Mock(side_effect=[({}, 1), ({}, 2)])
    for is_read_only, wall_us in [(True, 1), (False, 2), (True, 2)]:
        with shared_in(tmp_path, is_read_only=is_read_only):
            assert load_or_build(1, None, build) == ({}, wall_us)


def test_a_stored_template_gives_the_same_run_as_a_new_one(tmp_path, monkeypatch):
    monkeypatch.setattr(worlds, "_template", worlds._template.__wrapped__)
    fingerprints = set()
    for folder in (None, tmp_path, tmp_path):
        with shared_in(folder):
            fingerprints.add(worlds.run_world(0, write_note, names=("acme-1", "acme-2")))
    assert len(fingerprints) == 1
