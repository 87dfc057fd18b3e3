"""Has release 0.6 share, stop and resume projects with its own `hive mcp share`.

The homes are `ann`, the founder, and `bob`, who moved into her federation. Their repositories are
`clones/PERSON/PROJECT`. Both people store one memory before each step, and one at the end.

    shop   shared. bob had imported NOTES there, and erased ERASED
    blog   shared, and then stopped by both
    wiki   shared, stopped and resumed by both
    docs   ann has invited bob, who has not accepted
    diary  private; ann has turned hive off there

The recording has, under each project's name and then each person's:

    before   for each step, the namespace and the person's own memories there as {text: id}
    now      the same at the end
    moved    {id: text} of the memories that were forgotten as "the project moved"
    status   what `hive mcp share` printed at the end
"""

import shlex
import subprocess
import sys
from contextlib import ExitStack, chdir, contextmanager
from pathlib import Path

import pytest

from hive.client.client import connect
from hive.errors import NotFound
from hive.node import config
from hive.node.home import Home
from hive.testbed.loopback import free_addresses
from tests.compatibility import walkthrough
from tests.compatibility.release import (
    Federation,
    eventually,
    real_time_s,
    recorded,
    running,
    shift_clock,
    unpack,
)

PEOPLE = ("ann", "bob")
STEPS = {
    "shop": ("share",),
    "blog": ("share", "stop"),
    "wiki": ("share", "stop", "resume"),
    "docs": ("invite",),
    "diary": ("off",),
}
ERASED = "Anna Schmidt"
NOTES = f"# Notes\n\nDeploy on Tuesday\n\n{ERASED} owes money\n\nUse tabs\n"


def in_clone(folder, person, project, line):
    """Runs `hive LINE --json` in a person's repository."""
    with chdir(folder / "clones" / person / project):
        return walkthrough.hive(f"{line} --home {shlex.quote(str(folder / person))}")


def texts(home):
    """Includes the records about projects, which releases up to 0.12 listed with the memories."""
    with connect(home) as client:
        records = f"{Home(Path(home)).settings().namespace}/hive.projects"
        listed = [*client.memories(), *client.memories(prefix=records)]
        return {memory["id"]: memory["text"] for memory in listed}


@contextmanager
def running_homes(commit, part, folder, homes):
    """Unpacks a recording, and runs the current code in its homes until they are connected."""
    made = recorded(commit, part)
    unpack(commit, part, folder)
    _use_free_ports(folder, {home: made[home]["address"] for home in homes})
    for home in homes:
        if "http" in made[home]:
            config.amend(folder / home / "config.toml", http=free_addresses(1)[0])
    with ExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        shift_clock(patch.setattr, made["made_at"] + 1)
        offset_s = made["made_at"] + 1 - real_time_s()
        for home in homes:
            stack.enter_context(running(folder / home, commit, part, offset_s))
        with connect(folder / "ann") as ann:
            eventually(lambda: ann.status()["peers"]["connected"] == len(homes) - 1)
        yield


def _use_free_ports(folder, old_addresses):
    """Replaces the recorded ports, which another process may have by now."""
    addresses = dict(zip(old_addresses, free_addresses(len(old_addresses)), strict=True))
    for home, address in addresses.items():
        file = folder / home / "config.toml"
        old_port = old_addresses[home].rpartition(":")[2]
        new_port = address.rpartition(":")[2]
        settings = file.read_text().replace(f"port = {old_port}", f"port = {new_port}")
        for peer, old_address in old_addresses.items():
            settings = settings.replace(old_address, addresses[peer])
        file.write_text(settings)
        (folder / home / "peers").unlink(missing_ok=True)
        if home != "ann":  # a server's old address is in a signed record, so nobody finds it
            config.amend(file, bootstrap=[addresses["ann"]])


def own_memories(client, namespace):
    memories = client.memories(prefix=namespace)
    return {memory["text"]: memory["id"] for memory in memories if not memory["foreign"]}


class Colleagues:
    """Runs the steps, and collects the JSON keys that each kind of command printed."""

    def __init__(self):
        self.folder = Path.cwd()
        self.addresses = dict(zip(PEOPLE, free_addresses(2), strict=True))
        self.keys = {}
        self._shared_namespaces = {}

    def status(self, person, project):
        return in_clone(self.folder, person, project, "mcp share")

    def store_memory(self, person, project, moment):
        namespace = self.status(person, project)["namespace"]
        with connect(person) as client:
            eventually(lambda: client.capabilities()["can_write"])
            client.remember(f"{person} wrote this in {project} {moment}", namespace=namespace)
            eventually(lambda: not any(memory.get("queued") for memory in client.memories()))
            return {"namespace": namespace, "ids": own_memories(client, namespace)}

    def invite(self, project):
        line = f"mcp share bob --as ann --listen {self.addresses['ann']} --yes"
        made = self._run("invite", "ann", project, line)
        Path(f"{project}.invite").write_text(made["invite"])
        self._shared_namespaces[project] = made["namespace"]
        return made

    def share(self, project):
        made = self.invite(project)
        line = f"mcp share {made['invite']} --listen {self.addresses['bob']} --yes"
        if not made["is_member"]:
            asked = in_clone(self.folder, "bob", project, f"{line} --no-wait")
            walkthrough.hive(f"org approve bob --fingerprint {asked['fingerprint']} --home ann")
        self._run("accept", "bob", project, line)

    def stop(self, project):
        for person in PEOPLE:
            self._run("stop", person, project, "mcp share --undo --yes")

    def resume(self, project):
        line = f"mcp share --namespace {self._shared_namespaces[project]} --yes"
        for person in PEOPLE:
            self._run("resume", person, project, line)

    def off(self, project):
        self._run("off", "ann", project, "mcp off")

    def _run(self, kind, person, project, line):
        output = in_clone(self.folder, person, project, line)
        self.keys[kind] = sorted(walkthrough.keys(output))
        return output


def make_clones(person):
    for project in STEPS:
        folder = f"clones/{person}/{project}"
        origin = f"https://git.example/acme/{project}.git"
        subprocess.check_call(["git", "init", "--quiet", "--template=", folder])
        subprocess.check_call(["git", "-C", folder, "remote", "add", "origin", origin])


def _import_and_erase(colleagues):
    Path("clones/bob/shop/notes.md").write_text(NOTES)
    namespace = colleagues.status("bob", "shop")["namespace"]
    in_clone(colleagues.folder, "bob", "shop", f"import notes.md --namespace {namespace}")
    walkthrough.hive(f"subject erase '{ERASED}' --yes --home bob")


def run_steps(colleagues, project):
    before = {person: {} for person in PEOPLE}
    for step in STEPS[project]:
        for person in PEOPLE:
            before[person][step] = colleagues.store_memory(person, project, f"before {step}")
        getattr(colleagues, step)(project)
    return {
        person: {
            "before": before[person],
            "now": colleagues.store_memory(person, project, "at the end"),
            "moved": _forgotten(person, before[person].values()),
            "status": colleagues.status(person, project),
        }
        for person in PEOPLE
    }


def _forgotten(person, states):
    texts = {id: text for state in states for text, id in state["ids"].items()}
    with connect(person) as client:
        return {id: text for id, text in texts.items() if not _is_readable(client, id)}


def _is_readable(client, id):
    try:
        return bool(client.get(id)["text"])
    except NotFound:
        return False


def have_converged():
    statuses = [walkthrough.hive(f"status --home {person}") for person in PEOPLE]
    return statuses[0]["shared_digest"] == statuses[1]["shared_digest"]


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    colleagues = Colleagues()
    with Federation(Path.cwd(), {}) as nodes:
        for person, address in colleagues.addresses.items():
            make_clones(person)
            walkthrough.hive(f"init --home {person} --listen {address} --upgraded --outbox")
            nodes.start(person)
            walkthrough.hive(f"remember 'A personal note of {person}' --home {person}")
        _import_and_erase(colleagues)
        made = {project: run_steps(colleagues, project) for project in STEPS}
        walkthrough.hive("invite web --writer --uses 3 -o web.invite --home ann")
        eventually(have_converged)
        for person, address in colleagues.addresses.items():
            made[person] = {"address": address, "memories": texts(person)}
    subprocess.check_call(
        [sys.executable, "-P", "-m", "hive.cli", "simulate", "template", "-o", "scenario.toml"]
    )
    return made | {"keys": colleagues.keys, "folder": str(colleagues.folder)}
