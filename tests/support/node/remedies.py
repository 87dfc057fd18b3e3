"""Follows the remedy of a finding as an operator would, and records that a test does so.

    @remedy_of(Code.CLOCK_UNCONFIRMED)
    async def test_a_jump_is_confirmed(world):
        ...  # causes the finding
        remedy = await Remedy.of(world, "acme-1", Code.CLOCK_UNCONFIRMED)
        await remedy.run("hive confirm-clock", "--yes")
        await remedy.clears()

The commands go through the real command line. Only its connection leads to a simulated node.
A command that opens the store or sockets itself needs a real home: use `HomeRemedy`, and give the
test the mark `remedy`. Wherever a `Code` is expected, a refusal's `Reason` will also do.
"""

import json
import shlex
from contextlib import ExitStack, chdir
from unittest.mock import patch

import pytest
import trio
from click.testing import CliRunner

from cli.common.session import Session
from cli.main import main
from cli.mcp.connection import LocalNode
from hive.client.client import Client
from hive.protocol.refusals import Reason
from simulations.nodes.world import run_world
from tests.support.node.node_world import eventually
from tests.support.node.remedy_commands import commands_in

WAIT_S = 600
POLL_S = 5
_cleared = []


def label_of(code):
    return code.code if isinstance(code, Reason) else code.label


class _Link:
    def __init__(self, machine):
        self._machine = machine

    def call(self, verb, arguments):
        machine = self._machine
        call = machine.call if machine.is_running else machine.call_stopped
        return trio.from_thread.run(call, verb, None, arguments)

    def close(self):
        pass


async def type_command(world, node, line, stdin=None):
    """Runs a `hive` command on a simulated machine, and returns click's result."""
    machine = world.machines[node]
    environment = {"HIVE_HOME": str(machine.home.path), "HIVE_PASSPHRASE_FD": None}

    def invoke():
        words = shlex.split(line.removeprefix("hive "))
        return CliRunner(env=environment).invoke(main, words, stdin, catch_exceptions=False)

    def sleep(seconds):
        trio.from_thread.run(trio.sleep, seconds)

    def ensure_running(*_, **__):
        trio.from_thread.run(machine.start)

    with ExitStack() as stack:
        stack.enter_context(patch.object(LocalNode, "ensure", ensure_running))
        stack.enter_context(patch.object(Session, "_connect", lambda *_: Client(_Link(machine))))
        stack.enter_context(patch.object(Session, "_join_peers", lambda _: None))
        stack.enter_context(patch.object(Session, "is_node_running", lambda *_: machine.is_running))
        stack.enter_context(patch("time.sleep", sleep))
        stack.enter_context(machine.command())
        return await trio.to_thread.run_sync(invoke)


async def findings_of(world, node, code):
    machine = world.machines[node]
    call = machine.call if machine.is_running else machine.call_stopped
    report = await call("doctor", None, {})
    return [finding for finding in report["findings"] if finding["code"] == label_of(code)]


async def _await_findings(world, node, code, *, are_expected):
    for _ in range(WAIT_S // POLL_S):
        found = await findings_of(world, node, code)
        if bool(found) == are_expected:
            return found
        await trio.sleep(POLL_S)
    raise AssertionError(f"after {WAIT_S} s, {node} has these findings {label_of(code)}: {found}")


class _PrintedRemedy:
    def __init__(self, text):
        self.text = text
        self._has_run = False

    def printed(self, start, **placeholders):
        """The printed command that starts with these words, with values for words like NAME."""
        commands = [command for command in commands_in(self.text) if command.startswith(start)]
        assert commands, f"the remedy has no `{start}`: {self.text}"
        self._has_run = True
        return " ".join(str(placeholders.get(word, word)) for word in commands[0].split(" "))


class HomeRemedy(_PrintedRemedy):
    """A finding that `hive doctor` reports in a real home, whose node may run or not."""

    def __init__(self, home, code):
        """Waits for the finding."""
        self._home = home
        self._label = label_of(code)
        found = eventually(lambda: self._findings(home), f"doctor reports {self._label}")
        super().__init__(found[0]["remedy"])

    def run(self, start, *more, on=None, stdin=None, **placeholders):
        """Runs a printed command, with `more` words such as --yes. Returns its output."""
        line = " ".join((self.printed(start, **placeholders), *map(str, more)))
        result = self._type(on or self._home, line, stdin)
        assert result.exit_code == 0, f"{line}: {result.output}"
        return result.stdout

    def clears(self, on=None, namespace=None):
        """Waits until the finding is gone, and then requires a write and a read to succeed."""
        home = on or self._home
        assert self._has_run, "run a printed command first"
        eventually(lambda: not self._findings(home), f"{self._label} clears")
        line = "remember 'The remedy worked' --json" + (f" -n {namespace}" if namespace else "")
        written = self._type(home, line)
        assert written.exit_code == 0, written.output
        shown = self._type(home, f"show {json.loads(written.stdout)['id']}")
        assert "The remedy worked" in shown.stdout, shown.output

    def _findings(self, home):
        report = json.loads(self._type(home, "doctor --json").stdout)
        return [finding for finding in report["findings"] if finding["code"] == self._label]

    @staticmethod
    def _type(home, line, stdin=None):
        runner = CliRunner(env={"HIVE_HOME": str(home), "HIVE_PASSPHRASE_FD": None})
        words = shlex.split(line.removeprefix("hive "))
        return runner.invoke(main, words, stdin, catch_exceptions=False)


class Remedy(_PrintedRemedy):
    """A finding that `hive doctor` has reported on a simulated node."""

    def __init__(self, world, node, code, text):
        super().__init__(text)
        self._world = world
        self._node = node
        self._code = code

    @classmethod
    async def of(cls, world, node, code):
        """Waits for the finding."""
        found = await _await_findings(world, node, code, are_expected=True)
        return cls(world, node, code, found[0]["remedy"])

    async def run(self, start, *more, on=None, stdin=None, **placeholders):
        """Runs a printed command, with `more` words such as --yes. Returns its output.

        A plain `hive up` or `hive down` starts or stops the simulated machine.
        """
        line = " ".join((self.printed(start, **placeholders), *map(str, more)))
        if switch := {"hive up": self._world.restart, "hive down": self._world.stop}.get(line):
            await switch(on or self._node)
            return ""
        result = await type_command(self._world, on or self._node, line, stdin)
        assert result.exit_code == 0, f"{line}: {result.output}"
        return result.stdout

    async def clears(self, on=None, namespace=None):
        """Waits until the finding is gone, and then requires a write and a read to succeed."""
        world = self._world
        node = on or self._node
        assert self._has_run, "run a printed command first"
        await _await_findings(world, node, self._code, are_expected=False)
        await world.restart(node)
        namespace = namespace or world.org_of(node)
        written = await world.call(node, "remember", text="The remedy worked", namespace=namespace)
        assert (await world.call(node, "get", id=written["id"]))["text"] == "The remedy worked"
        _cleared.append(self._code)


def remedy_of(*codes, seed=0, **options):
    """Makes a test of `async def test(world)`, which must see each finding clear.

    The options are those of `run_world`. A test on real nodes has the mark `remedy` instead.
    """

    def decorate(scenario):
        @pytest.mark.integration
        @pytest.mark.remedy(*codes)
        def test(tmp_path):
            _cleared.clear()
            with chdir(tmp_path):  # with `monkeypatch`, the test would store no template
                run_world(seed, scenario, **options)
            assert set(codes) <= set(_cleared)

        return test

    return decorate
