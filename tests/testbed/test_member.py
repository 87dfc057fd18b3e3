from __future__ import annotations

from pathlib import Path

import pytest

from hive.testbed.member import DemoFailed, Member


def test_node_that_does_not_start_fails_with_the_end_of_its_log(tmp_path: Path) -> None:
    member = Member("acme", "acme-1", "eu-west", tmp_path / "nothing-here")
    member.start()
    with pytest.raises(DemoFailed, match=r"acme-1 exited during startup(.|\n)*hive init"):
        member.await_ready()
    member.stop()
