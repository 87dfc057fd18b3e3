"""Random changes of two sources, against an oracle that knows nothing about identity.

`test_identities` knows whose record each entry is. This oracle sees only the files, the commands'
output and the API, so it must also hold when every guess of the importer answers "different".
"""

import re
import shlex
import shutil
import subprocess
import time
from collections import Counter
from pathlib import Path

import pytest

from hive.errors import NotFound
from hive.importers.rows import changes
from hive.importers.rows.locating.sources import Sources
from hive.importers.rows.withholding import erasures
from hive.wire.randomness import Stream
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes")
PERSON = re.compile(r"Zq\d+x")
STEPS = (
    "add",
    "reword",
    "delete",
    "extend lists",
    "git mv",
    "git pull of a rename",
    "move folder",
    "clone again",
    "copy to the other source",
    "unmount the other source",
    "update in hive",
    "forget",
    "forget",
    "forget a list",
    "forget a row and reuse its id",
    "expire a row and reuse its id",
    "forget a link and state another period",
    "admit",
    "undo",
)


@pytest.fixture
def is_named():
    return False


def git(folder, *words):
    options = ("-c", "user.name=Ann", "-c", "user.email=ann@example.org")
    subprocess.run(["git", "-C", folder, *options, *words], check=True, capture_output=True)


def entries_of(path):
    """The text of each paragraph, row or link, by its place."""
    found = {}
    for file in sorted(Path(path).glob("*.*")) if Path(path).is_dir() else [Path(path)]:
        text = file.read_text() if file.is_file() else ""
        pattern = r"(?:.+\n?)+" if file.suffix == ".md" else r"(?<=\n)\w+,(.+)"
        for match in re.finditer(pattern, text):
            line = 1 + text.count("\n", 0, match.start())
            found[f"{file.name}:{line}"] = match[match.lastindex or 0].strip()
    return found


def contained(erased, texts):
    """The erased texts of which one text has every line."""
    lines = [set(text.split("\n")) for text in texts]
    return {old for old in erased if any(own.issuperset(old.split("\n")) for own in lines)}


class Oracle:
    """Runs the commands, and checks each against what the API shows before and after it."""

    def __init__(self, space):
        self.space = space
        self.synced = {}
        """For each source, the entries that it had at its last sync."""
        self.erased = set()
        self.expired = set()
        self.edited = {}
        """The original of each text that was written in hive."""
        self.admissions = {}
        """By id, the `admission` of each memory that `--again` stored."""

    def current(self):
        texts = [self.edited.get(text, text) for text in self.space.texts()]
        links = [f"has,{link['object']},{link['valid_from'][:4]}" for link in self.space.links()]
        return Counter(texts + links)

    def sync(self, source, path, *admitted, ends_missing=True):
        before = self.current()
        old_ids = {memory["id"] for memory in self.space.memories()} if admitted else set()
        entries = entries_of(path)
        load = self.space.load_links if source == "links" else self.space.load
        report = load(path, None, *SYNC, *(("--again", *admitted) if admitted else ()))
        withheld = dict(zip(report["withheld"], report["withheld_reasons"], strict=True))
        self.synced[source] = entries
        after = self.current()

        stored = [text for place, text in entries.items() if place not in withheld]
        assert [text for text in stored if not after[text]] == [], "neither stored nor named"
        assert withheld.keys() <= entries.keys() - set(admitted)
        if source != "links":
            changed = [text for text in stored if text not in self.space.texts()]
            assert report["changed_in_hive"] >= len(changed)
            assert report["imported"] + report["known"] + report["changed_in_hive"] == len(stored)

        allowed = contained(self.erased, [*before, *(entries[place] for place in admitted)])
        unadmitted = after - self.still_admitted(source)
        assert contained(self.erased, unadmitted) <= allowed, "an erased text has returned"
        self.note_admissions(source, {entries[place] for place in admitted}, old_ids)
        for place, reason in withheld.items():
            assert entries[place] in self.expired if reason == "expired" else self.erased

        others = (texts for name, texts in self.synced.items() if name != source)
        # If a text was erased in the other source, only this source's copy of it was current.
        kept = (text for texts in others for text in texts.values() if text not in self.erased)
        ended = [text for text in kept if before[text] and not after[text]]
        assert ended == [], "another source has ended"

        if ends_missing:
            self.space.end_missing(report)
            stated = Counter(text for texts in self.synced.values() for text in texts.values())
            stated += self.kept_for_withheld_edits(stated)
            assert not self.current() - stated, "outdated or doubled, and not reported"
        return withheld

    def admission(self, source, memory):
        """It covers one exact text in one source, and only what is erased so far."""
        return source, memory["text"], contained(self.erased, [memory["text"]])

    def note_admissions(self, source, texts, old_ids):
        for memory in self.space.memories() if texts else ():
            if memory["text"] in texts and memory["id"] not in old_ids:
                self.admissions[memory["id"]] = self.admission(source, memory)

    def still_admitted(self, source):
        """An admitted entry may leave its file and return unchanged, as a version of its memory."""
        return Counter(
            memory["text"]
            for memory in self.space.memories()
            if (admission := self.admission(source, memory)) in self.admissions.values()
            if any(
                self.admissions.get(old["id"]) == admission for old in self.versions(memory["id"])
            )
        )

    def kept_for_withheld_edits(self, stated):
        """The memories that were admitted with an erased text, to which their file has returned."""
        undone = self.erased.intersection(stated)
        return Counter(
            text
            for memory in self.space.memories()
            if (text := self.edited.get(memory["text"], memory["text"])) not in stated
            if contained(undone, [self.versions(memory["id"])[-1]["text"]])
        )

    def versions(self, id):
        return self.space.client.history(id)["memories"]

    def copy_versions(self, copy):
        """An earlier version of an expired memory is a copy until the next sweep erases it."""
        try:
            return self.versions(copy["id"])
        except NotFound:
            assert copy["text"] in self.expired
            return [copy]

    def readable(self, text):
        listed = self.space.client.memories(prefix=self.space.name, include_superseded=True)
        return [memory["id"] for memory in listed if memory["text"] == text]

    def forget(self, memory, *, takes_copies):
        versions = self.versions(memory["id"])
        if "id" not in memory["metadata"] and not memory["text"].startswith("-"):
            assert len({*PERSON.findall(str([old["text"] for old in versions]))}) == 1
        self.erased |= {old["text"] for old in versions}
        others = {other["id"] for other in self.space.memories()} - {memory["id"]}
        done = run(self.space.home, "forget", memory["id"])
        assert {other["id"] for other in self.space.memories()} == others

        copies = [old for copy in done.get("copies", ()) for old in self.copy_versions(copy)]
        assert set(self.readable(memory["text"])) <= {old["id"] for old in copies}
        if copies and takes_copies:
            self.erased |= {old["text"] for old in copies}
            run(self.space.home, *shlex.split(done["copies_command"])[1:])
            assert self.readable(memory["text"]) == []

    def expire(self, memory):
        self.expired |= {old["text"] for old in self.versions(memory["id"])}
        id = self.space.client.update(memory["id"], ttl_s=1)["id"]
        while any(other["id"] == id for other in self.space.memories()):
            time.sleep(0.2)


class Files:
    """A git checkout with notes and a table, a second folder, and a file of links."""

    def __init__(self, space, seed):
        self.space = space
        self.oracle = Oracle(space)
        self.chance = Stream(bytes([seed]), "accounting")
        self.count = 0
        self.folder = "checkout"
        self.withheld = {}
        for name in ("a", "b"):
            guests = f"- {self.person()}: no nuts\n- {self.person()}: no fish"
            write(f"origin/{name}.md", f"{self.sentence()}\n\n{guests}\n\n{self.sentence()}\n")
        rows = (f"{id},{self.sentence()}\n" for id in range(4))
        write("origin/table.csv", "".join(["id,text\n", *rows]))
        write("other/c.md", f"{self.sentence()}\n")
        links = (f"team,has,{self.person()},2019\n" for _ in range(4))
        write("links.csv", "".join(["subject,relation,object,valid_from\n", *links]))
        git("origin", "init")
        self.commit("origin")
        git(".", "clone", "origin", self.folder)
        self.oracle.sync("other", "other")
        self.oracle.sync("links", "links.csv")
        self.sync()

    def person(self):
        self.count += 1
        return f"Zq{self.count}x"

    def sentence(self):
        return f"{self.person()} likes topic{self.count} and food{self.count} at level 0"

    def one_of(self, values):
        return values[self.chance.below(len(values))]

    def commit(self, folder):
        git(folder, "add", ".")
        git(folder, "commit", "--allow-empty", "-m", "change")

    def pull(self):
        self.commit("origin")
        git(self.folder, "pull", "--ff-only")

    def sync(self, *admitted, **options):
        self.withheld = self.oracle.sync("checkout", self.folder, *admitted, **options)

    def edit(self, file, pattern, replacement):
        file.write_text(re.sub(pattern, replacement, file.read_text(), count=1))

    def memories(self, pattern=""):
        return [
            old for old in self.space.memories() if re.search(pattern, old["source"] + old["text"])
        ]

    def step(self, kind):
        note = self.one_of(sorted(Path("origin").glob("*.md")))
        file = self.one_of([note, Path("origin/table.csv")])
        if "forget" in kind or "expire" in kind or "hive" in kind:
            self.change_in_hive(kind)
        elif "other source" in kind:
            self.change_other_source(kind, note)
        elif kind == "admit" and self.withheld:
            self.sync(self.one_of(sorted(self.withheld)))
        elif kind == "git mv":
            git(self.folder, "mv", note.name, f"{self.person().lower()}.md")
            self.commit(self.folder)
            git("origin", "pull", "--ff-only", f"../{self.folder}")
        else:
            self.change_files(kind, note, file)
        self.pull()
        self.sync()

    def change_files(self, kind, note, file):
        if kind == "add":
            self.edit(note, r"\A", f"{self.sentence()}\n\n")
        elif kind == "delete":
            self.edit(file, r"(?m)^(\d+,)?Zq.*\n+", "")
        elif kind == "extend lists":
            self.extend_lists()
        elif kind == "git pull of a rename":
            git("origin", "mv", note.name, f"{self.person().lower()}.md")
        elif kind == "undo":
            git("origin", "read-tree", "-u", "--reset", f"HEAD~{self.chance.below(self.depth())}")
        else:
            self.edit(file, r"level (\d+)", lambda level: f"level {int(level[1]) + 1}")
        if kind in ("move folder", "clone again"):
            old, self.folder = self.folder, self.person()
            if kind == "move folder":
                Path(old).rename(self.folder)
            else:
                shutil.rmtree(old)
                git(".", "clone", "origin", self.folder)

    def depth(self):
        return int(subprocess.check_output(["git", "-C", "origin", "rev-list", "--count", "HEAD"]))

    def extend_lists(self):
        for note in sorted(Path("origin").glob("*.md")):
            self.edit(note, r"(?m)^(?=- )", f"- {self.person()}: milk\n")

    def change_other_source(self, kind, note):
        if kind == "copy to the other source":
            write(f"other/{self.one_of([note.name, 'copy.md'])}", note.read_text())
        else:
            write(f"origin/{self.person().lower()}.md", f"{Path('other/c.md').read_text()}")
            self.pull()
            Path("other").rename("unmounted")
            self.sync(ends_missing=False)
            Path("unmounted").rename("other")
        self.oracle.sync("other", "other")

    def change_in_hive(self, kind):
        if "link" in kind:
            link = self.one_of(self.space.links())
            self.oracle.erased.add(f"has,{link['object']},{link['valid_from'][:4]}")
            self.space.client.forget([link["id"]])
            self.edit(Path("links.csv"), r"\Z", f"team,has,{link['object']},{2100 + self.count}\n")
            *_, new_place = self.oracle.sync("links", "links.csv")
            self.oracle.sync("links", "links.csv", new_place)
            return
        found = self.memories(r"^table" if "row" in kind else r"\d- " if "list" in kind else "")
        if not found:
            return
        memory = self.one_of(found)
        if kind == "update in hive":
            text = f"{memory['text']} (corrected)"
            self.oracle.edited[text] = self.oracle.edited.get(memory["text"], memory["text"])
            self.space.client.update(memory["id"], text=text)
        elif "expire" in kind:
            self.oracle.expire(memory)
        else:
            self.oracle.forget(memory, takes_copies=self.chance.below(2))
        if "list" in kind:
            self.extend_lists()
        elif "reuse" in kind:
            id = memory["metadata"]["id"]
            self.edit(Path("origin/table.csv"), rf"(?m)^{id},.*", f"{id},{self.sentence()}")


@pytest.mark.parametrize(
    "guesses", [pytest.param("as shipped", marks=pytest.mark.release), "always different"]
)
@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(1, 8))]
)
def test_nothing_is_missed_in_silence(space, monkeypatch, seed, guesses):
    if guesses == "always different":
        for module in (changes, erasures):
            monkeypatch.setattr(module, "find_edits", lambda *arguments: [])
        monkeypatch.setattr(Sources, "predecessors", lambda *arguments, **options: iter(()))
    files = Files(space, seed)
    steps = STEPS * (2 if seed else 1)
    for kind in files.chance.sample(steps, len(steps)):
        print(kind)
        files.step(kind)
