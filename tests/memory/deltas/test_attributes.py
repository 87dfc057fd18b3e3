"""One declaration in `hive.memory.deltas.attributes` is enough for a new field of a memory."""

import subprocess
import sys

PROGRAM = '''
import importlib.util, pathlib, sys

import pytest

spec = importlib.util.find_spec("hive.memory.deltas.attributes")
added = """
    language: Annotated[str, "A language tag.", Stored("", 3, 8)]
    stars: Annotated[int, "A rating.", Stored(0, 3, 5)]


ATTRIBUTES:"""
source = pathlib.Path(spec.origin).read_text().replace("\\n\\nATTRIBUTES:", added)
module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
exec(source, vars(module))

from hive.client.client import connect
from hive.errors import ConfigError, DeltaTooLarge
from hive.node.home import initialise

initialise(sys.argv[1], listen="127.0.0.1:0")
with connect(sys.argv[1]) as hive:
    first = hive.remember("Bonjour", language="fr")["id"]
    hive.call("update", id=first, stars=4)
    (plain,) = hive.call("remember_many", items=[{"text": "Hello"}])["ids"]
    with pytest.raises(DeltaTooLarge, match="language"):
        hive.remember("x", language="far too long")
    with pytest.raises(ConfigError, match="stars"):
        hive.remember("x", stars=6)
    found = hive.call("get", id=first)
    assert (found["text"], found["language"], found["stars"]) == ("Bonjour", "fr", 4)
    assert not {"language", "stars"} & set(hive.call("get", id=plain))
'''


def test_a_declared_attribute_is_validated_stored_kept_by_updates_and_returned(tmp_path):
    command = [sys.executable, "-c", PROGRAM, str(tmp_path / "home")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
