"""The smallest world in which something goes wrong, and `hive simulate` as it is typed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from click.testing import CliRunner, Result

from cli.main import main
from simulations.sweeps.sweep import work

TINY = """
[world]
nodes = 1
orgs = ["acme"]
network = "lan"
[phases]
warm_s = 1
inject_s = 4
converge_s = 30
[users]
writes = 4
[faults]
"crash" = 1
"""


class Here:
    """A sweep engine that runs its tasks in this process."""

    def __enter__(self) -> Here:
        return self

    def __exit__(self, *_: object) -> None:
        """There is nothing to stop."""

    def run(self, tasks: Any) -> Iterator[Any]:
        return ((task, work(task)) for task in tasks)


def simulate(*arguments: object) -> Result:
    """What a line of `hive simulate` did."""
    return CliRunner().invoke(main, ["simulate", *map(str, arguments)])
