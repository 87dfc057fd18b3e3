"""The fork server, through which other tests run commands."""

import os
from contextlib import ExitStack

import pytest

from tests.support.cli.shell import Laptop


@pytest.mark.integration
@pytest.mark.usefixtures("forked_nodes")
def test_a_node_starts_from_a_process_with_many_open_files(tmp_path):
    hive = Laptop(tmp_path / "home")
    hive.ask("init", "--listen", "127.0.0.1:0")
    with ExitStack() as stack:
        while stack.enter_context(open(os.devnull)).fileno() < 300:
            pass
        started = hive.type("up", "--detach")
    assert started.exit_code == 0, started.output
    hive.ask("down")
