"""The documented commands, settings, routes, tools and Python names of the last release remain.

These tests compare names, arguments and result keys. The tests of each feature check behaviour.
"""

import inspect
import pkgutil

import pytest

from tests.compatibility import surface, walkthrough
from tests.compatibility.release import LAST_RELEASE, Build, promised, unpack
from tests.support.custody.key_stores import require

# Maps whose keys depend on what the network happened to do before the command ran.
DYNAMIC = (".providers.provided.", ".stream_ends.", ".stream_drops.", ".datagram_drops.")
# A result has this key only while there is something to warn of. The schemas promise its type.
WARNINGS = ".warnings"
# Deliberate breaks. The changelog and the error name what replaces each.
REMOVED_OPTIONS = {
    "hive init": ("--upgraded",),
    "hive found propose": ("--upgraded",),
    "hive bench postgres": ("--baseline",),
}
REMOVED_ARGUMENTS = {"hive:initialise": ("upgraded",)}
REMOVED_OPERATIONS = ("operation versions_gone",)
UNREACHABLE_REPORTS = ("LookupReport",)  # no command printed it
SLOW = [pytest.mark.slow]
RELEASE = [pytest.mark.slow, pytest.mark.release]
EXAMPLES = {
    "agent_on_its_own": [],
    "narrow_rights": [],
    "two_organisations": [],
    "verify_bundle_offline": [],
    "keys_in_hardware": SLOW,
    "knowledge_graph": SLOW,
    "disputed_finding": RELEASE,
    "private_statistics": RELEASE,
    "share_over_mcp": RELEASE,
    "shared_tasks": RELEASE,
}


def test_commands_accept_the_released_flags_and_require_no_new_ones():
    current = surface.commands()
    for name, old in promised("commands").items():
        new = current[name]
        for kind in ("switches", "options", "repeatable"):
            assert set(old[kind]) <= {*new[kind], *REMOVED_OPTIONS.get(name, ())}, name
        required = {flag for flags in old["required"] for flag in flags}
        assert all(required.intersection(flags) for flags in new["required"]), name
        assert new["arguments_min"] <= old["arguments_min"], name
        assert new["arguments_max"] >= old["arguments_max"], name


@pytest.mark.usefixtures("forked_nodes")
@pytest.mark.parametrize("first", walkthrough.SESSIONS)
def test_commands_routes_and_tools_return_the_released_json_keys(first, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    missing = [
        f"{line}: {key}"
        for line, output in walkthrough.run(walkthrough.SESSIONS[first]).items()
        for key in sorted(set(promised("json_keys")[line]) - walkthrough.keys(output))
        if not key.startswith((*DYNAMIC, WARNINGS))
    ]
    assert not missing, "\n".join(missing)


def test_routes_tools_and_operations_keep_their_arguments_and_results():
    current, broken = surface.api(), []
    for name, old in promised("api").items():
        if name in REMOVED_OPERATIONS:
            continue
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
def test_benchmark_reports_keep_their_json_keys():
    current = surface.reports()
    for name, keys in promised("reports").items():
        assert name in UNREACHABLE_REPORTS or set(keys) <= set(current[name]), name


def test_settings_keep_their_names_and_types():
    assert promised("settings").items() <= surface.settings().items()


def test_public_python_names_and_their_members_exist():
    names = [name for name in promised("python") if "." not in name.partition(":")[2]]
    current = {member for name in names for member in surface.describe(name)}
    assert not promised("python").keys() - current


def test_public_functions_accept_their_released_arguments():
    for name, parameters in promised("python").items():
        if parameters is not None:
            removed = REMOVED_ARGUMENTS.get(name, ())
            assert_accepts(name, [each for each in parameters if each[0] not in removed])


def assert_accepts(name, parameters):
    signature = inspect.signature(pkgutil.resolve_name(name))
    named = [parameter for parameter in parameters if not parameter[1].startswith("VAR_")]
    required = [parameter for parameter in named if parameter[2]]
    kinds = {parameter.kind.name for parameter in signature.parameters.values()}
    assert {kind for _, kind, _ in parameters if kind.startswith("VAR_")} <= kinds, name
    for given in (named, required):
        positional = [each for each, kind, _ in given if kind != "KEYWORD_ONLY"]
        keywords = {each: each for each, kind, _ in given if kind == "KEYWORD_ONLY"}
        bound = signature.bind(*positional, **keywords).arguments
        either = [each for each, kind, _ in given if kind == "POSITIONAL_OR_KEYWORD"]
        assert [bound.get(each) for each in either] == either, name


@pytest.fixture(scope="module")
def examples(tmp_path_factory):
    folder = tmp_path_factory.mktemp("released")
    unpack(LAST_RELEASE, "files", folder)
    return folder / "examples"


def test_every_released_example_is_run(examples):
    assert {path.stem for path in examples.glob("*.py")} == {*EXAMPLES, "local_federation"}


@pytest.mark.parametrize("name", [pytest.param(name, marks=EXAMPLES[name]) for name in EXAMPLES])
def test_released_example_runs_unchanged(examples, name, tmp_path, pytestconfig):
    if name == "keys_in_hardware":
        require(pytestconfig, "softhsm2-util")
    beside_siblings = Build(examples)  # the current hive: this folder has no package
    assert beside_siblings.python(examples / f"{name}.py", cwd=tmp_path)
