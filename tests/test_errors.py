"""A traceback shows an error's hint, and an error can be sent to another process."""

import pickle
import traceback

import pytest

from hive import NotYetDurable, Refused, StateError
from hive.node.outdated import OutdatedNode
from hive.policy.model import PolicyError


def last_lines(error):
    return "".join(traceback.format_exception(error)).splitlines()[1:]


def test_a_traceback_shows_the_current_hint_and_the_programs_notes():
    for error in (StateError("busy", hint="wait"), Refused("revoked", 9, hint="wait")):
        error.add_note("during the nightly run")
        assert last_lines(error) == ["hint: wait", "during the nightly run"]
        error.hint = "run `hive up`"
        copy = pickle.loads(pickle.dumps(error))
        assert last_lines(copy) == ["hint: run `hive up`", "during the nightly run"]
        assert (copy.hint, "hive up" in str(copy)) == ("run `hive up`", False)


def test_an_error_without_a_hint_has_no_note():
    assert last_lines(StateError("busy")) == []


@pytest.mark.parametrize(
    "error",
    [
        OutdatedNode(),
        PolicyError("no such rule", 7),
        Refused("revoked", 9, detail="bot may not write"),
        NotYetDurable("one copy", ids=["ab"]),
    ],
    ids=lambda error: type(error).__name__,
)
def test_an_error_survives_pickling_whatever_its_constructor_takes(error):
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))
