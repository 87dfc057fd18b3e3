"""The CPU time and the commits of a write over HTTP, summed over a writer and a second holder.

Governance is on, and each case includes the anchoring and indexing that follow it. The compared
programs run at the same time, so that the machine's load affects them alike.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

import lmdb

from hive.node.home import Home
from hive.testbed.federation import ORGS, Federation, enable_governance
from hive.testbed.member import Member

from ..fixtures import agent_load as load
from ..fixtures.program import cpu_s
from ..fixtures.running_nodes import is_connected

SETTLE_S: Final = 7
"""Two anchoring intervals."""
WARM_UP_COUNT: Final = 50
"""Calls before the measurement, because a node loads code on first use."""
COMMITS_GOAL: Final = 0.5


class Case(NamedTuple):
    name: str
    durability: str


FIRST: Final = Case("new agents' first quorum write", "quorum:2")
CASES: Final = (Case("local write", "local"), Case("quorum write", "quorum:2"), FIRST)


class Cost(NamedTuple):
    cpu_ms: float
    commits: float


def measure_writes(
    programs: Mapping[str, Sequence[str]], write_count: int, client_count: int
) -> dict[Case, dict[str, Cost]]:
    """The cost per write, by program.

    The case `FIRST`, each new agent's first write, has `client_count` clients. The others have one.
    """
    with ExitStack() as stack:
        pairs = {name: _Pair(stack, program, write_count) for name, program in programs.items()}
        time.sleep(SETTLE_S)
        costs: dict[Case, dict[str, Cost]] = {}
        for case in CASES:
            before = {name: pair.used() for name, pair in pairs.items()}
            with ThreadPoolExecutor(len(pairs)) as pool:
                for job in [pool.submit(x.write, case, client_count) for x in pairs.values()]:
                    job.result()
            time.sleep(SETTLE_S)
            for name, pair in pairs.items():
                totals = zip(before[name], pair.used(), strict=True)
                cost = Cost(*((end - start) / write_count for start, end in totals))
                costs.setdefault(case, {})[name] = cost
        return costs


class _Pair:
    """Two nodes of one organisation."""

    def __init__(self, stack: ExitStack, program: Sequence[str], write_count: int) -> None:
        folder = Path(stack.enter_context(TemporaryDirectory(prefix="hive-bench-")))
        self._federation = Federation(folder, orgs=ORGS[:1])
        stack.callback(self._federation.stop)
        start_pair(self._federation, program)
        writer = self._federation.members[0]
        self._known, *self._new = load.issue(writer, 1 + write_count)
        for act in (partial(load.remember, durability="quorum:2"), load.recall):
            load.for_each([self._known] * WARM_UP_COUNT, act, "warm-up", Counter(), 1)

    def write(self, case: Case, client_count: int) -> None:
        agents = self._new if case is FIRST else [self._known] * len(self._new)
        act = partial(load.remember, durability=case.durability)
        load.for_each(agents, act, case.name, Counter(), client_count if case is FIRST else 1)

    def used(self) -> Cost:
        """The totals since the start."""
        members = self._federation.members
        return Cost(1_000 * sum(cpu_s(x.pid) for x in members), sum(map(_commit_count, members)))


def start_pair(federation: Federation, program: Sequence[str]) -> None:
    """Founds one organisation, and starts its writer and a second holder with governance on."""
    federation.found()
    for enrol in (federation.enrol_first_nodes, federation.enrol_second_nodes):
        (member,) = enrol()
        load.serve_http(member)
        member.start(program)
        member.await_ready(load.PATIENCE_S)
    federation.wait(is_connected, federation.members, "to connect", load.PATIENCE_S, 0.5)
    enable_governance(federation, load.PATIENCE_S)


def _commit_count(member: Member) -> int:
    with lmdb.open(str(Home(member.home).store), readonly=True, lock=False, lib_version=0) as env:
        return int(env.info()["last_txnid"])
