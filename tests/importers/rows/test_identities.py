"""Random edits of a folder, against a model that knows whose record each entry is.

Each person has a row in one of two tables, a section of a shared note, a note of their own, a form
and a link. All come from one template, and the forms differ only in their file names.
"""

import re
import shutil
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from hive.wire.randomness import Stream
from tests.support.importers.spaces import write

pytestmark = pytest.mark.integration
STEPS = (
    "add",
    "replace",
    "edit",
    "move",
    "rename",
    "save",
    "pin",
    "dispute",
    "erase",
    "undo",
    "replace and erase",
)
NAME = re.compile(r"Zq\d+x")


@dataclass(frozen=True)
class Person:
    number: int
    level: int = 0
    table: str = "open"
    suffix: str = ""

    @property
    def name(self):
        return f"Zq{self.number}x"

    @property
    def plan(self):
        return f"has the standard plan at level {self.level}"

    def entries(self):
        """The file and text of each memory."""
        note = f"{self.name}{self.suffix}.md"
        texts = ("pays by invoice", "agrees to mail", f"{self.name} {self.plan}")
        shared = [(f"{self.table}.csv", self.plan), ("team.md", f"{self.name}\n\n{self.plan}")]
        form = (f"form {self.name}.md", "agrees to the terms")
        return [*shared, form] + [(note, text) for text in texts]


def owners(memory):
    return set(NAME.findall(f"{memory['source']} {memory['text']} {memory['metadata']}"))


def file_of(memory):
    return memory["source"].rpartition("/")[2].partition(":")[0]


class Folder:
    def __init__(self, space, seed):
        self.space = space
        self.chance = Stream(bytes([seed]), "identities")
        self.people = [Person(number) for number in range(1, 4)]
        self.last_number = 3
        self.id_width = 4
        self.erased = set()
        self.disputed = set()

    def sync(self, people):
        people = [Person(99), *people]  # somebody always has the template's paragraphs
        shutil.rmtree("d", ignore_errors=True)
        for table in ("open", "closed"):
            listed = (person for person in people if person.table == table)
            rows = (f"{row.number:0{self.id_width}},{row.name},{row.plan}" for row in listed)
            write(f"d/{table}.csv", "\n".join(["id,who,text", *rows]))
        write("d/team.md", "".join(f"## {person.entries()[1][1]}\n\n" for person in people))
        for person in people:
            (form, terms), *own = person.entries()[2:]
            write(f"d/{form}", terms)
            write(f"d/{own[0][0]}", "\n\n".join(text for _, text in own))
        for place in self.space.load("d", None, "--sync", "--yes")["withheld"]:
            # Others have the sentences of an erased person too.
            file, _, line = place.partition(":")
            names = [people[int(line) // 4].name] if file.endswith("team.md") else []
            text = Path("d", Path(file).name).read_text().split("\n")[int(line) - 1]
            names += NAME.findall(f"{file} {text}")
            if set(names) - self.erased:
                assert self.erased
                self.space.load("d", None, "--again", place)
        links = [f"team,has,{person.name},2020,{2100 + person.level}" for person in people]
        self.space.load_links("links.csv", links, "--sync", "--yes")
        self.check([person for person in people if person.name not in self.erased])

    def links(self):
        return self.space.client.call("kg_query", entity="team", prefix=self.space.name)["links"]

    def check(self, people):
        memories = self.space.memories()
        found = sorted((*owners(memory), file_of(memory), memory["text"]) for memory in memories)
        assert found == sorted((who.name, *entry) for who in people for entry in who.entries())
        links = sorted((link["object"], bool(link.get("disputed_by"))) for link in self.links())
        assert links == sorted((who.name, who.name in self.disputed) for who in people)
        for memory in memories:
            if memory.get("supersedes"):
                versions = self.space.client.history(memory["id"])["memories"]
                assert set().union(*map(owners, versions)) == owners(memory)
            if file_of(memory).endswith(".md"):
                assert bool(memory.get("disputed_by")) == (owners(memory) <= self.disputed)

    def step(self, kind):
        at = self.chance.below(len(self.people))
        person = self.people[at]
        if kind in ("add", "replace", "replace and erase"):
            self.last_number += 1
            self.people[at : at + (kind != "add")] = [Person(self.last_number, person.level)]
            if kind == "replace and erase":
                self.sync(self.people)
                self.erased.add(person.name)
                self.space.client.call(
                    "subject_erase", term=person.name, prefix=self.space.name, allow_broad=True
                )
        elif kind == "edit" and person.name not in self.erased:  # edited words are a new text
            self.people[at] = replace(person, level=(person.level + 1) % 3)
        elif kind == "move":
            self.people[at] = replace(person, table="closed" if person.table == "open" else "open")
            self.people.reverse()
        elif kind == "rename":
            self.people[at] = replace(person, suffix=f"{person.suffix} old")
        elif kind == "save":
            self.id_width = 5 - self.id_width
        elif kind == "undo":
            self.sync(self.people[:at])
        elif person.name not in self.erased:
            self.change_in_hive(kind, person.name)
        self.sync(self.people)

    def change_in_hive(self, kind, name):
        client = self.space.client
        ids = [memory["id"] for memory in self.space.memories() if name in owners(memory)]
        links = [link["id"] for link in self.links() if link["object"] == name]
        if kind == "erase":
            self.erased.add(name)
            client.forget(ids + links)
        elif kind == "dispute":
            self.disputed.add(name)
            for id in ids + links:
                client.call("dispute", id=id, because="wrong")
        else:
            for id in ids:
                client.update(id, priority=9)


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(1, 4))]
)
def test_no_record_is_taken_for_another(space, seed):
    folder = Folder(space, seed)
    folder.sync(folder.people)
    for kind in folder.chance.sample(STEPS * 2, 2 * len(STEPS)):
        print(kind, folder.people, folder.erased)
        folder.step(kind)
