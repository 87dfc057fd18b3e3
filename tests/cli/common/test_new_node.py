"""What `hive join --up` says about a catch-up, for each order in which a new node progresses."""

from contextlib import nullcontext
from itertools import chain, repeat
from types import SimpleNamespace

import pytest

from cli.common import new_node
from cli.common.session import Session

DONE = {"fetched": 0, "remaining": 0, "is_comparing": False, "is_first": False}
WITHOUT_SOURCE = DONE | {"is_first": True}
COMPARING = WITHOUT_SOURCE | {"is_comparing": True}
FETCHING = WITHOUT_SOURCE | {"fetched": 3, "remaining": 37}


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        ([WITHOUT_SOURCE, COMPARING, FETCHING], "Catching up: 3 of 40 entries so far"),
        ([WITHOUT_SOURCE], "Catching up: still looking for entries that this node lacks"),
        ([COMPARING], "Catching up: still looking for entries that this node lacks"),
        ([COMPARING, DONE], ""),
    ],
)
def test_an_unfinished_catch_up_is_reported(states, expected, tmp_path, monkeypatch, capsys):
    progress = chain(states, repeat(states[-1]))

    def call(operation):
        return {"freshness": {"is_fresh": True}, "catch_up": next(progress)}

    monkeypatch.setattr(Session, "client", lambda session: nullcontext(SimpleNamespace(call=call)))
    monkeypatch.setattr(Session, "explained", lambda session, reason: nullcontext())
    monkeypatch.setattr(new_node, "time", SimpleNamespace(sleep=lambda seconds: None))
    new_node.await_first_contact(Session(tmp_path, is_json=False, passphrase_fd=None))
    assert capsys.readouterr().err.partition(".")[0] == expected
