"""Real `hive` processes, set up as the README says, with a wall clock that a test can move."""

import json
import os
import subprocess
import sys
import time

from hive.testbed.loopback import free_addresses
from tests.support.forking import forking_hive

# In C, because OpenSSL also reads the clock.
SHIFTED_CLOCK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>
int clock_gettime(clockid_t id, struct timespec *t) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(id, t);
    if (id == CLOCK_REALTIME) t->tv_sec += DAYS * 86400L;
    return result;
}
time_t time(time_t *out) {
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    if (out) *out = t.tv_sec;
    return t.tv_sec;
}
"""


def compile_library(path, source):
    compiler = ["cc", "-shared", "-fPIC", "-o", path, "-xc", "-", "-ldl"]
    subprocess.run(compiler, input=source, text=True, check=True)


class Machines:
    """Homes in one folder, by name. As a context manager, it stops their nodes at the end."""

    def __init__(self, folder):
        self.folder, self._hive, self._environment = folder, [forking_hive()], dict(os.environ)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for pid in self.folder.glob("*/node.pid"):
            self.run(pid.parent.name, "down")

    def set_day(self, days):
        """Moves the clock of every process that starts from now on."""
        self.preload(f"day-{days}", SHIFTED_CLOCK.replace("DAYS", str(days)))

    def preload(self, name, source):
        """Loads this C code into every process that starts from now on."""
        library = self.folder / f"{name}.so"
        compile_library(library, source)
        self._hive = [sys.executable, "-P", "-m", "hive.cli"]
        self._environment["LD_PRELOAD"] = str(library)

    def run(self, home, *words, input=""):
        return subprocess.run(
            [*self._hive, *words, "--home", self.folder / home],
            env=self._environment,
            input=input,
            capture_output=True,
            text=True,
            timeout=240,
            check=False,
        )

    def ask(self, home, *words, input=""):
        done = self.run(home, *words, "--json", input=input)
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    def findings(self, home):
        """The findings of `hive doctor` by code, without the notes."""
        found = json.loads(self.run(home, "doctor", "--json").stdout)["findings"]
        return {each["code"]: each for each in found if each["severity"] != "info"}

    def until(self, home, *words):
        """Repeats a command until it succeeds."""
        for _ in range(120):
            if (done := self.run(home, *words, "--json")).returncode == 0:
                return json.loads(done.stdout)
            time.sleep(1)
        raise AssertionError(done.stdout + done.stderr)

    def found(self, home, org, *, has_policy=True):
        self.ask(home, "init", "--org", org, "--name", home, *_started())
        if not has_policy:
            return
        policy = self.folder / "commons.toml"
        policy.write_text('namespace = "commons"\nrefuse_credentials = true\n')
        self.ask(home, "policy", "propose", policy, "--approve")

    def add_org(self, home, org, inviter, *options):
        invite = self.ask(inviter, "invite", org, "--kind", "org")["invite"]
        fingerprint = self.ask(home, "join", invite, "--no-wait", *options)["fingerprint"]
        self.ask(inviter, "org", "approve", org, "--fingerprint", fingerprint)
        self.ask(home, "join", invite, *options, *_started())

    def add_writer(self, home, inviter, *options):
        invite = self.ask(inviter, "invite", home, "--writer")["invite"]
        self.ask(home, "join", invite, *options, *_started())


def _started():
    return "--listen", *free_addresses(1), "--up"
