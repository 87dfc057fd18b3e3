from __future__ import annotations

import socket

from tests.support.cli.shell import Laptop


def test_down_times_out_on_a_hung_node(laptop: Laptop) -> None:
    with socket.socket(socket.AF_UNIX) as hung:
        hung.bind(str(laptop.home / "control.sock"))
        hung.listen()
        told = laptop.type("down", "--within", "0.2")
    assert (told.exit_code, "is not responding" in told.stderr) == (4, True)
