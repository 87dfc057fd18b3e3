"""A remote team on real nodes, set up with the commands of the team guide."""

import json
import os
import subprocess
from contextlib import ExitStack, contextmanager

import pytest

from hive import connect
from tests.support.cli.machines import SHIFTED_CLOCK, compile_library
from tests.support.forking import forking_hive
from tests.support.hosts.people import FINGERPRINT, eventually, texts_on_disk
from tests.support.hosts.repositories import repository
from tests.support.network.network_hosts import network, place


class Machine:
    """A user in a network namespace. `DAY` in the environment shifts new processes' clocks."""

    def __init__(self, folder, namespace, clock):
        folder.mkdir()
        self.folder = folder
        self.name = folder.name
        self.environment = {"HOME": str(folder), "USER": self.name, "PATH": os.environ["PATH"]}
        prefix = "ip", "netns", "exec", namespace, "env", f"LD_PRELOAD={clock}"
        self._hive = forking_hive(prefix=prefix)

    def start(self, *words, project="", stdin=subprocess.DEVNULL):
        folder = self.folder / project
        if not folder.exists():
            repository(folder, f"git@example.org:acme/{project}")
        return subprocess.Popen(
            [self._hive, *words],
            cwd=folder,
            env=self.environment,
            stdin=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def finish(self, process, stdin=None):
        try:
            output, self.said = process.communicate(stdin, timeout=240)
        finally:
            process.kill()
        print(f"{self.name}$", *(word[:30] for word in process.args[1:]), f"\n{self.said}{output}")
        assert process.returncode == 0
        return output.strip()

    def run(self, *words, project=""):
        return self.finish(self.start(*words, project=project))

    def share(self, project, *words):
        return self.run("mcp", "share", *words, "--yes", project=project)

    def approve(self, name, output):
        self.run("org", "approve", name, "--fingerprint", FINGERPRINT.search(output)[0])

    def join(self, founder, *words, project=""):
        with self.start(*words, project=project) as process, ExitStack() as stack:
            stack.callback(process.kill)
            fingerprint = process.stdout.readline()
            assert fingerprint, process.stderr.read()
            founder.approve(self.name, fingerprint)
            self.finish(process)

    def call(self, operation, **arguments):
        with connect(self.folder / ".hive", opens_store=False) as client:
            return client.call(operation, **arguments)

    def namespace(self, project):
        return json.loads(self.share(project, "--json"))["namespace"]

    def store(self, project, text):
        self.call("remember", text=text, namespace=self.namespace(project))

    def opening_hook(self, project):
        process = self.start("mcp", "hook", "--agent=codex", project=project, stdin=subprocess.PIPE)
        return self.finish(process, "{}")

    def gets(self, text):
        eventually(lambda: text in str(self.call("list", count=100)))

    def stop(self):
        if (self.folder / ".hive/node.pid").exists():
            self.run("down")

    def boot(self, day):
        self.environment["DAY"] = str(day)
        self.run("up", "--detach")


@contextmanager
def machines_at(tmp_path, names, places):
    clock = tmp_path / "clock.so"
    compile_library(clock, SHIFTED_CLOCK.replace("DAYS", 'atol(getenv("DAY") ?: "0")'))
    with network(places, "remote team") as link, ExitStack() as stack:
        machines = [
            Machine(tmp_path / name, link.namespace(host), clock)
            for name, host in zip(names, places, strict=True)
        ]
        for machine in machines:
            stack.callback(machine.stop)
        yield link, machines


@pytest.fixture
def team(namespaces, tmp_path):
    places = [place(number, "eu", is_behind_nat=number > 0) for number in range(4)]
    with machines_at(tmp_path, ("hub", "ann", "bob", "cy"), places) as made:
        yield made


@pytest.fixture
def office(namespaces, tmp_path):
    places = [place(number, "eu") for number in range(5)]
    with machines_at(tmp_path, ("hub", "hub2", "ann", "bob", "desk"), places) as made:
        yield made


def private_texts(person):
    return [f"{kind} of {person.name}" for kind in ("A habit", "A conversation", "The diary")]


def test_three_people_behind_nats_share_two_projects_through_a_server(team):
    link, machines = team
    hub, ann, bob, cy = machines
    people = ann, bob, cy
    for person in people:
        habit, conversation, diary = private_texts(person)
        person.run("mcp", "install", "codex")
        person.call("remember", text=habit)
        person.call("remember", text=conversation, namespace="home/conversations")
        person.store("diary", diary)
    ann.store("shop", "Prices are in cents")

    invite = ann.share("shop", "hub", "--at", link.places[0].address)
    assert "whoever runs it can read" in ann.said
    assert "revocation" in ann.said
    hub.join(ann, "join", invite, "--up")
    bob.join(ann, "mcp", "share", ann.share("shop", "bob"), "--yes", project="shop")
    cy.join(ann, "mcp", "share", bob.share("shop", "cy"), "--yes", project="shop")
    assert "revocation" in cy.said
    assert "hub is a server" in cy.said
    assert "governance log" not in cy.said
    cy.gets("Prices are in cents")

    bob.store("api", "Tokens last an hour")
    for name in ("hub", "ann"):
        invite = bob.share("api", name)
        ann.approve("home" if name == "ann" else name, bob.said)
    ann.share("api", invite)
    ann.gets("Tokens last an hour")

    # A week later the founder is still off, and bob and cy are never on together.
    for machine in machines:
        machine.stop()
    hub.boot(day=7)
    bob.boot(day=7)
    bob.store("shop", "Invoices are rounded half up")
    hub.gets("Invoices are rounded half up")
    bob.stop()
    cy.boot(day=7)
    cy.gets("Invoices are rounded half up")

    for host in link.places[1:]:
        link.move(host, f"10.101.{host.number}.1", public=f"10.111.{host.number}.1")
    cy.store("shop", "Staging has moved")
    for person in (ann, bob):
        person.boot(day=7)
        person.gets("Staging has moved")

    ann.run("org", "expel", "cy", "--yes")
    eventually(lambda: any(org["is_revoked"] for org in bob.call("org_list")["organisations"]))
    bob.store("shop", "The keys were changed")
    ann.gets("The keys were changed")
    cy.gets("The diary of cy")

    assert texts_on_disk(cy.folder, ["The keys were changed", "Tokens last an hour"]) == []
    private = [text for person in people for text in private_texts(person)]
    for machine in machines:
        own = private_texts(machine) if machine in people else []
        assert texts_on_disk(machine.folder, private) == own


@pytest.mark.release
def test_the_other_commands_in_the_guides_tables(office):
    """The test above adds the third person."""
    link, (hub, hub2, ann, bob, desk) = office
    for person in (ann, bob):
        person.run("mcp", "install", "codex")
    ann.store("shop", "Prices are in cents")
    bob.call("remember", text="I like tabs")
    bob.join(ann, "mcp", "share", ann.share("shop", "bob"), "--yes", project="shop")
    assert "shared with bob" in ann.share("shop")

    desk.run("join", bob.run("invite", "desktop", "--writer"))
    desk.run("mcp", "install", "codex")
    desk.gets("I like tabs")
    desk.gets("Prices are in cents")

    # A second project, which bob accepts in a fork.
    invite = ann.share("api", "bob")
    bob.share("fork", invite, "--namespace", ann.namespace("api"))
    bob.store("fork", "Tokens last an hour")
    ann.gets("Tokens last an hour")
    ann.share("blog", "--namespace", "commons/blog")
    assert ann.namespace("blog") == "commons/blog"

    shared = bob.namespace("shop")
    (bob.folder / "shop/.git/config").write_text(
        '[remote "origin"]\nurl = git@example.org:new/shop'
    )
    assert f"--namespace {shared}" in bob.share("shop")
    bob.share("shop", "--namespace", shared)
    assert "continues the project" in bob.said

    for server, host in zip((hub, hub2), link.places, strict=False):
        server.join(ann, "join", ann.share("shop", server.name, "--at", host.address), "--up")
        server.gets("Prices are in cents")
    ann.run("org", "expel", "hub", "--yes")
    eventually(lambda: not hub.call("list")["memories"])
    ann.share("api", "hub2")
    eventually(lambda: desk.namespace("fork") and "api-" in str(desk.call("capabilities")))
    desk.store("fork", "From the desktop")
    hub2.gets("From the desktop")

    for machine in (hub, hub2, ann, bob, desk):
        machine.stop()
    desk.boot(day=7)
    desk.store("fork", "A week later")
    assert "A week later" in desk.opening_hook("fork")
    for machine in (hub2, bob):
        machine.boot(day=7)
    hub2.gets("A week later")
