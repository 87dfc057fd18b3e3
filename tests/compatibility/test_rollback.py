"""The last release opens a home that this one has used, and its writes survive the next upgrade."""

import json

import pytest

from hive import NotFound, Unauthenticated, connect
from hive.node.credentials.tokens import token_hash
from tests.compatibility.release import LAST_RELEASE
from tests.compatibility.walkthrough import hive

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("release", [LAST_RELEASE], indirect=True)
def test_a_migrated_home_is_rolled_back_and_upgraded_again(release, tmp_path):
    def old(line):
        return release.hive(f"{line} --home {home}")

    def new(line):
        return hive(f"{line} --home {home}")

    def texts(run):
        return sorted(memory["text"] for memory in run("list")["memories"])

    def id_of(text):
        return next(memory["id"] for memory in new("list")["memories"] if memory["text"] == text)

    home = tmp_path / "home"
    old("init")
    token = {"agent": "me", "inception": old("agent list")["agents"][0]["inception"], "label": ""}
    token |= {"created_at_ms": 1, "expires_at_ms": 0}
    tokens = [token | {"sha256": token_hash(secret)} for secret in ("hive_a", "hive_b")]
    (home / "tokens.json").write_text(json.dumps(tokens))
    (notes := tmp_path / "notes.md").write_text("Anna is ill.\n\nBo has left.\n\nGate at nine.")
    new(f"import {notes}")
    new(f"forget {id_of('Anna is ill.')} --yes")
    erased = id_of("Bo has left.")

    assert texts(old) == ["Bo has left.", "Gate at nine."]
    old(f"forget {erased} --yes")
    old("token revoke hive_a")
    notes.write_text(notes.read_text().replace("nine", "ten"))
    assert old(f"import {notes}")["forgotten"] == 2

    assert new(f"import {notes}")["imported"] == 0
    assert texts(new) == ["Gate at ten."]
    with connect(home, token="hive_b") as client, pytest.raises(NotFound):
        client.get(erased)
    with pytest.raises(Unauthenticated), connect(home, token="hive_a") as client:
        client.capabilities()
