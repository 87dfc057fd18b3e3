"""A report of whole nodes counts only the guarantees that its run put at risk."""

from collections import Counter
from types import SimpleNamespace

import pytest

from hive.protocol.ports import DropBody
from simulations.nodes.session import Mismatch, Session


def test_p11_counts_only_after_an_erasure_or_as_a_violation(monkeypatch):
    observer = SimpleNamespace(on_write=[])
    monkeypatch.setattr("simulations.nodes.session.Observer", lambda world: observer)
    world = SimpleNamespace(
        awake_us=0, machines={}, on_add=[], on_reconnect=[], on_repair=[], sent_bytes=dict
    )
    session = Session(world, SimpleNamespace(checked=Counter()))
    session.expect("P11", "a", "erased text in the files", [], [])
    assert session.report.checked["P11"] == 0
    monkeypatch.setattr(session, "_shown", str)
    with pytest.raises(Mismatch):
        session.expect("P11", "a", "erased text in the files", ["text"], [])
    assert session.report.checked["P11"] == 1
    session.meter._stored(0, None, [DropBody.__new__(DropBody)])
    session.expect("P11", "a", "erased text in the files", [], [])
    assert session.report.checked["P11"] == 2
