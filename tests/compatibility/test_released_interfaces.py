"""Commands, flags, JSON keys, Python names and example programs of the release still work."""

import inspect
import json
import pkgutil

import pytest

from tests.compatibility import surface, walkthrough
from tests.compatibility.release import CURRENT, recorded

# Maps whose keys depend on what the network happened to do before the command ran.
DYNAMIC = (".providers.provided.", ".stream_ends.", ".stream_drops.", ".datagram_drops.")


def test_commands_accept_the_released_flags_and_require_no_new_ones():
    current = json.loads(CURRENT.python(surface.__file__, "commands"))
    for name, old in recorded("commands").items():
        new = current[name]
        for kind in ("switches", "options", "repeatable"):
            assert set(old[kind]) <= set(new[kind]), name
        required = {flag for flags in old["required"] for flag in flags}
        assert all(required.intersection(flags) for flags in new["required"]), name
        assert new["arguments_min"] <= old["arguments_min"], name
        assert new["arguments_max"] >= old["arguments_max"], name


def test_commands_print_the_released_json_keys(hive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    outputs = walkthrough.run(hive)
    missing = [
        f"hive {line}: {key}"
        for line, keys in recorded("json_keys").items()
        for key in sorted(set(keys) - walkthrough.keys(outputs[line]))
        if not key.startswith(DYNAMIC)
    ]
    assert not missing, "\n".join(missing)


def test_public_names_import_from_their_released_modules():
    names = json.dumps(recorded("names"))
    missing = json.loads(CURRENT.python(surface.__file__, "missing", stdin=names))
    assert not missing, "add these to hive/_moved.py:\n" + "\n".join(missing)


@pytest.mark.parametrize("name", recorded("signatures"))
def test_documented_function_accepts_its_released_arguments(name):
    signature = inspect.signature(pkgutil.resolve_name(name))
    parameters = recorded("signatures")[name]
    old = [each for each in parameters if not each[1].startswith("VAR_")]
    bind = signature.bind if old == parameters else signature.bind_partial
    for given in (old, [each for each in old if each[2]]):  # all, then only the required ones
        positional = [each for each, kind, _ in given if kind != "KEYWORD_ONLY"]
        keywords = {each: each for each, kind, _ in given if kind == "KEYWORD_ONLY"}
        bound = bind(*positional, **keywords).arguments
        named = [each for each, kind, _ in given if kind == "POSITIONAL_OR_KEYWORD"]
        assert [bound.get(each) for each in named] == named


@pytest.mark.parametrize(
    "name", ["agent_on_its_own", "narrow_rights", "two_organisations", "verify_bundle_offline"]
)
def test_released_example_runs_unchanged(files, name):
    assert CURRENT.python(files / "examples" / f"{name}.py")
