"""Commands, JSON keys, routes, tools, Python names and examples of each release still work."""

import inspect
import json
import pkgutil

import pytest

from tests.compatibility import surface, walkthrough
from tests.compatibility.release import (
    CURRENT,
    PROTOCOL_4,
    PROTOCOL_6,
    PROTOCOL_7,
    PROTOCOL_8,
    RELEASES,
    Build,
    recorded,
    since,
)

# Maps whose keys depend on what the network happened to do before the command ran.
DYNAMIC = (".providers.provided.", ".stream_ends.", ".stream_drops.", ".datagram_drops.")
# Released attributes that cannot be assigned. The compatibility page gives the reason for each.
DERIVED = (
    "AnchorIndex.groups",
    "Api.verbs",
    "Disseminator.deadline",
    "Marks.manifests",
    "Peer.extensions",
)


def test_commands_accept_the_released_flags_and_require_no_new_ones(commit):
    current = surface.commands()
    for name, old in recorded(commit, "commands").items():
        new = current[name]
        for kind in ("switches", "options", "repeatable"):
            assert set(old[kind]) <= set(new[kind]), name
        required = {flag for flags in old["required"] for flag in flags}
        assert all(required.intersection(flags) for flags in new["required"]), name
        assert new["arguments_min"] <= old["arguments_min"], name
        assert new["arguments_max"] >= old["arguments_max"], name


@pytest.mark.usefixtures("forked_nodes")
@pytest.mark.parametrize("first", walkthrough.SESSIONS)
def test_commands_routes_and_tools_return_the_released_json_keys(first, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    missing = [
        f"{commit}: {line}: {key}"
        for line, output in walkthrough.run(walkthrough.SESSIONS[first]).items()
        for commit in since(first)
        for key in sorted(set(recorded(commit, "json_keys")[line]) - walkthrough.keys(output))
        if not key.startswith(DYNAMIC)
    ]
    assert not missing, "\n".join(missing)


@pytest.mark.parametrize("commit", since(PROTOCOL_6))
def test_routes_tools_and_operations_keep_their_arguments_and_results(commit):
    current, broken = surface.api(), []
    for name, old in recorded(commit, "api").items():
        new = current[name]
        # A nested field of a new argument may be required; any other must have been before.
        old_paths = {"", *(fact.partition(":")[0] for fact in old["takes"])}
        required = {
            fact
            for fact in new["takes"]
            if fact.endswith("!") and fact.rpartition(".")[0] in old_paths
        }
        accepted = {fact for fact in old["takes"] if not fact.endswith("!")}
        broken += [f"{name} now requires {fact}" for fact in required - set(old["takes"])]
        broken += [f"{name} no longer takes {fact}" for fact in accepted - set(new["takes"])]
        broken += [f"{name} no longer returns {x}" for x in {*old["returns"]} - {*new["returns"]}]
    assert not broken, "\n".join(sorted(broken))


@pytest.mark.integration
@pytest.mark.parametrize("commit", since(PROTOCOL_8))
def test_benchmark_reports_keep_their_json_keys(commit):
    current = surface.reports()
    for name, keys in recorded(commit, "reports").items():
        assert set(keys) <= set(current[name]), name


def test_public_names_members_and_parameters_still_work():
    names = {}
    for commit in RELEASES:
        for module, members in recorded(commit, "names").items():
            names[module] = sorted({*names.get(module, ()), *members})
    given = json.dumps([names, [recorded(commit, "members") for commit in RELEASES]])
    missing = json.loads(CURRENT.python(surface.__file__, "missing", stdin=given))
    assert missing == [f"{name} (read-only)" for name in DERIVED], (
        "add rows to the tables in hive/compat"
    )


@pytest.mark.parametrize(
    ("commit", "name"), [(each, name) for each in RELEASES for name in recorded(each, "signatures")]
)
def test_documented_function_accepts_its_released_arguments(commit, name):
    signature = inspect.signature(pkgutil.resolve_name(name))
    parameters = recorded(commit, "signatures")[name]
    old = [each for each in parameters if not each[1].startswith("VAR_")]
    bind = signature.bind if old == parameters else signature.bind_partial
    for given in (old, [each for each in old if each[2]]):  # all, then only the required ones
        positional = [each for each, kind, _ in given if kind != "KEYWORD_ONLY"]
        keywords = {each: each for each, kind, _ in given if kind == "KEYWORD_ONLY"}
        bound = bind(*positional, **keywords).arguments
        named = [each for each, kind, _ in given if kind == "POSITIONAL_OR_KEYWORD"]
        assert [bound.get(each) for each in named] == named


@pytest.mark.parametrize(
    ("commit", "name"),
    [
        (PROTOCOL_4, "agent_on_its_own"),
        (PROTOCOL_4, "narrow_rights"),
        (PROTOCOL_4, "two_organisations"),
        (PROTOCOL_4, "verify_bundle_offline"),
        *(
            pytest.param(PROTOCOL_6, name, marks=pytest.mark.slow)
            for name in ("knowledge_graph", "private_statistics", "share_over_mcp")
        ),
        pytest.param(PROTOCOL_7, "disputed_finding", marks=pytest.mark.slow),
        pytest.param(PROTOCOL_8, "shared_tasks", marks=[pytest.mark.slow, pytest.mark.release]),
    ],
)
def test_released_example_runs_unchanged(files, name):
    beside_siblings = Build(files / "examples")  # the current hive: this folder has no package
    assert beside_siblings.python(files / "examples" / f"{name}.py")
