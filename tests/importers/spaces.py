"""Runs `hive import` on a namespace of a real store."""

import itertools
import json
from pathlib import Path

from click.testing import CliRunner

from cli.main import main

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

    def __init__(self, home, client):
        self.home, self.client, self.name = home, client, f"home/n{next(NUMBERS)}"

    def load(self, path, content=None, *options):
        if content is not None:
            write(path, content)
        return run(self.home, "import", path, "-n", self.name, *options)

    def load_links(self, path, rows=None, *options):
        if rows is not None:
            write(path, "\n".join(["subject,relation,object,valid_from,valid_until", *rows]))
        return run(self.home, "kg", "import", path, "-n", self.name, *options)

    def fail(self, *words):
        """The message of a command that must fail."""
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
