"""Homes in one folder, whose installed release a test changes as an operator would."""

import subprocess
from dataclasses import dataclass

import pytest

from hive import connect
from hive.node import config
from hive.testbed.loopback import free_addresses
from tests.compatibility.release import (
    CURRENT,
    PROTOCOL_12,
    PROTOCOL_13,
    RELEASE_0_13,
    Build,
    Federation,
    eventually,
)

from_0_8 = pytest.mark.parametrize("release", [PROTOCOL_12], indirect=True)
from_0_9 = pytest.mark.parametrize("release", [PROTOCOL_13], indirect=True)
from_0_13 = pytest.mark.parametrize("release", [RELEASE_0_13], indirect=True)


@dataclass
class Installation(Federation):
    """The first home is `ann`. Only the installed `build` ever opens a store."""

    build: Build = CURRENT

    def run(self, line, home="ann", *, cwd=".", stdin=""):
        """Runs `hive LINE --json`, and returns the parsed output."""
        line = f"{line} --home {self.home(home)}"
        return self.build.hive(line, cwd=self.folder / cwd, stdin=stdin)

    def run_with_passphrase(self, line, home="ann"):
        return self.run(f"{line} --backup-passphrase-fd 0", home, stdin="a long test passphrase")

    def call(self, home, operation, **arguments):
        """Calls a running node as its operator, which costs less than a command."""
        with connect(self.home(home), opens_store=False) as client:
            return client.call(operation, **arguments)

    def http(self, home, token):
        address = self.addresses[f"{home}/http"]
        return connect(f"http://{address}", token=token)

    def create(self, home, command, **settings):
        """Makes a home with an `init` or `join` command, and starts its node."""
        listen, http = free_addresses(2)
        self.addresses |= {home: listen, f"{home}/http": http}
        self.run(f"{command} --listen {listen}", home)
        self.configure(home, http=http, **settings)
        self.up(home)

    def add_writer(self, home, flags="", **settings):
        invite = self.run(f"invite {home} --writer {flags}")["invite"]
        self.create(home, f"join {invite}", **settings)

    def add_standby(self, home, **settings):
        self.create(home, f"join {self._standby_invite(home)}", **settings)

    def promote(self, home):
        self.run(f"join {self._standby_invite(home)}", home)

    def _standby_invite(self, home):
        """Avoids `hive invite --standby`, which makes a laptop's node listen on every interface."""
        return self.call("ann", "invite", name=home, standby=True)["invite"]

    def configure(self, home, **settings):
        config.amend(self.home(home) / "config.toml", **settings)

    def up(self, home):
        self.start(home, self.build)
        self._wait_until_writable(home)

    def _wait_until_writable(self, home):
        eventually(lambda: self.call(home, "capabilities")["can_write"])

    def restart(self, home, **settings):
        self.stop(home)
        self.configure(home, **settings)
        self.up(home)

    def install(self, build=CURRENT):
        """Changes the release on all running nodes at once."""
        self.build = build
        homes = list(self.running)
        for home in homes:
            self.stop(home)
        for home in homes:
            self.start(home, build)
        for home in homes:
            self._wait_until_writable(home)

    def write(self, name, *lines):
        file = self.folder / name
        file.parent.mkdir(exist_ok=True)
        file.write_text("\n".join(lines) + "\n")

    def repository(self, name, *, has_origin=True):
        folder = self.folder / name
        subprocess.check_call(["git", "init", "--quiet", "--template=", folder])
        if has_origin:
            origin = f"https://git.example/acme/{name}.git"
            subprocess.check_call(["git", "-C", folder, "remote", "add", "origin", origin])

    def memories(self, home="ann", prefix="home"):
        if home in self.running:
            return self.call(home, "list", prefix=prefix, count=100)["memories"]
        return self.run(f"list --namespace {prefix} --count 100", home)["memories"]

    def texts(self, home="ann", prefix="home"):
        return sorted(memory["text"] for memory in self.memories(home, prefix))

    def id_of(self, part, home="ann", prefix="home"):
        (id,) = [memory["id"] for memory in self.memories(home, prefix) if part in memory["text"]]
        return id
