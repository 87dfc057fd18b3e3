"""A stored policy may be TOML 1.1 on every Python. A new one must be TOML 1.0."""

import itertools
import sys
import tomllib
from dataclasses import replace

import pytest
import tomli

from hive.policy import document
from hive.policy.actions import PROPOSE
from hive.policy.model import PolicyError
from hive.policy.toml_version import require_toml_1_0
from tests.support.policy.policy_world import Governed

HEAD = 'namespace = "acme/vault"\n'
ADDITIONS = [
    (r'description = "Vault \x41"', 'description = "Vault A"', 2),
    ('description = """\n\\\\x\n\\x41"""', 'description = """\n\\\\x\nA"""', 4),
    ('approval = {approvers = ["acme"], }', 'approval = {approvers = ["acme"]}', 2),
    ('approval = { # who\napprovers = ["acme"]}', 'approval = {approvers = [ # who\n"acme",]}', 2),
]


@pytest.mark.parametrize(("newer", "older", "line"), ADDITIONS)
def test_an_addition_is_read_when_stored_and_refused_when_new(newer, older, line):
    assert document.check(HEAD + newer).settings() == document.check_new(HEAD + older).settings()
    with pytest.raises(PolicyError, match=rf"^line {line}: .* needs TOML 1\.1"):
        document.check_new(HEAD + newer)


def parses(read, source):
    try:
        read(source)
    except ValueError, PolicyError:
        return False
    return True


@pytest.mark.skipif(sys.version_info >= (3, 15), reason="its tomllib reads TOML 1.1")
def test_it_accepts_exactly_what_a_parser_of_toml_1_0_accepts():
    pieces = ["", '"', "'", "\\", "\\e", "\\x41", "\n", "#", ",", "}", "{", "]"]
    frames = [
        *(f"a = {{b = {quote}%s{quote}}}\n" for quote in ('"', "'", '"""', "'''")),
        "a = {b = [1%s], c = {}}\n",
        "a = [{b = 1%s}]\n",
        '[t] %s\n"k" = 1',
    ]
    verdicts = []
    for frame, some in itertools.product(frames, itertools.product(pieces, repeat=3)):
        if parses(tomli.loads, source := frame % "".join(some)):
            verdicts.append(parses(require_toml_1_0, source))
            assert verdicts[-1] == parses(tomllib.loads, source), source
    assert min(verdicts.count(True), verdicts.count(False)) > 500


def test_the_leader_refuses_an_addition_but_every_node_applies_one_in_the_log(monkeypatch):
    world = Governed()
    settings = ADDITIONS[0][0]
    proposal = replace(world.proposal("acme/vault"), source=HEAD + settings)
    assert "needs TOML 1.1" in world.submit(world.eu, PROPOSE, proposal.to_body())

    monkeypatch.setattr(document, "require_toml_1_0", lambda _: None)  # an older leader on 3.15
    world.enact("acme/vault", settings)
    for node in (world.eu, world.us, world.bell):
        assert node.peer.core.policies.of("acme/vault").active.values("description") == ("Vault A",)
