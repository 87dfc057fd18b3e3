"""Runs a test body's in-process nodes on the simulator's clock, network and commit queue."""

import itertools
from contextlib import contextmanager
from unittest.mock import patch

import trio

from hive.node import clocks
from hive.node.home import Home
from hive.node.issuer.enrolment import join
from hive.node.network.sockets import SOCKETS
from simulations.nodes.determinism import Environment
from simulations.nodes.disk import SimulatedHome
from simulations.nodes.network import Host, Network


class VirtualTime:
    """One for each test, so that time does not go back between its runs."""

    def __init__(self):
        self._seeds = itertools.count()
        self._wall_us = 0

    def run(self, main, *arguments):
        wall_us = max(self._wall_us, clocks.read_system().wall_us)
        environment = Environment(next(self._seeds), wall_us)
        try:
            with _simulated_io(environment):
                environment.run(lambda: main(*arguments))
        finally:
            self._wall_us = environment.read().wall_us


@contextmanager
def _simulated_io(environment):
    def open_store(home, *arguments, **options):
        return SimulatedHome(home.path, environment).open_store(*arguments, **options)

    token = SOCKETS.set(Host(Network(environment), "127.0.0.1").sockets)
    try:
        with (
            patch.object(Home, "open_store", open_store),
            patch.dict(join.__kwdefaults__, run=lambda *call: trio.from_thread.run(*call)),
        ):
            yield
    finally:
        SOCKETS.reset(token)
