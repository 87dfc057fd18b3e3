"""Runs `hive import` on a namespace of a real store."""

import itertools
import json
import shlex
from pathlib import Path

from click.testing import CliRunner

from cli.main import main
from tests.support.importers.marks import as_release_8

NUMBERS = itertools.count()


def run(home, *words):
    done = CliRunner().invoke(main, [*map(str, words), "--home", str(home), "--json"])
    assert done.exit_code == 0, (done.output, done.exception)
    return json.loads(done.stdout)


def write(name, content):
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(content if isinstance(content, str) else json.dumps(content))


class Space:
    """An empty namespace."""

    def __init__(self, home, client, is_named=False):
        self.home, self.client, self.name = home, client, f"home/n{next(NUMBERS)}"
        self.is_named = is_named
        self._sources = {}

    def _with_source(self, path, options):
        """Each path is a source. One that replaces a missing path continues its name."""
        if not self.is_named or "--source" in options:
            return options
        if path not in self._sources:
            gone = next((old for old in self._sources if not Path(old).exists()), None)
            self._sources[path] = self._sources.pop(gone, str(path))
        return (*options, "--source", self._sources[path])

    def load(self, path, content=None, *options):
        if content is not None:
            write(path, content)
        return run(self.home, "import", path, "-n", self.name, *self._with_source(path, options))

    def load_earlier(self, path, content=None):
        if content is not None:
            write(path, content)
        with as_release_8():
            return run(self.home, "import", path, "-n", self.name)

    def load_links(self, path, rows=None, *options):
        if rows is not None:
            write(path, "\n".join(["subject,relation,object,valid_from,valid_until", *rows]))
        return run(
            self.home, "kg", "import", path, "-n", self.name, *self._with_source(path, options)
        )

    def end_missing(self, report):
        """Runs the commands with which an import offers to end the missing sources."""
        for missing in report["missing_sources"]:
            run(self.home, *shlex.split(missing["command"])[1:])

    def said(self, *words):
        """What a command that must succeed prints for people."""
        done = CliRunner().invoke(main, [*words, "-n", self.name, "--home", str(self.home)])
        assert done.exit_code == 0, (done.output, done.exception)
        return done.output

    def fail(self, *words):
        """The message of a command that must fail."""
        if words[0] == "import":
            words = self._with_source(words[1], words)
        done = CliRunner().invoke(main, [*words, "-n", self.name, "--home", str(self.home)])
        assert isinstance(done.exception, SystemExit), (done.output, done.exception)
        return done.stderr

    def memories(self):
        return list(self.client.memories(prefix=self.name))[::-1]

    def texts(self):
        return sorted(each["text"] for each in self.memories())

    def id(self, text):
        return next(each["id"] for each in self.memories() if each["text"] == text)

    def recall(self, query):
        return self.client.recall(query, prefix=self.name, count=100)["hits"]

    def links(self, **filters):
        return self.client.call("kg_links", prefix=self.name, **filters)["links"]

    def objects(self, **filters):
        return sorted(link["object"] for link in self.links(**filters))
