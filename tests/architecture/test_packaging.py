"""Every package is installed, and every dependency is bounded and pinned."""

import re
import sys
import tomllib

import pytest
from packaging.markers import Marker
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from hive.client import hatch_build
from hive.system import VERSION
from tests.support.architecture.source_tree import PRODUCT, PYPROJECT, ROOT, sources

PIN = re.compile(r"^([a-z0-9._-]+)==(\S+)(?: ; (.*))?(?: \\\n +--hash=sha256:[0-9a-f]{64})+$", re.M)


def requirements():
    project = PYPROJECT["project"]
    groups = [project["dependencies"], *project["optional-dependencies"].values()]
    return [Requirement(line) for group in groups for line in group]


def pins(name, environment=None):
    text = (ROOT / ".ci" / name).read_text(encoding="utf-8")
    rest = [line for line in PIN.sub("", text).splitlines() if line and line[0] != "#"]
    assert rest == [], f"{name} may hold only pins with hashes"
    return {
        package: version
        for package, version, marker in PIN.findall(text)
        if not marker or Marker(marker).evaluate(environment)
    }


def test_every_source_folder_is_an_installed_package():
    folders = {source.name.rpartition("/")[0] for source in sources(*PRODUCT)}
    assert [folder for folder in folders if not (ROOT / folder / "__init__.py").exists()] == []
    installed = PYPROJECT["tool"]["setuptools"]["package-dir"].values()
    assert {folder.partition("/")[0] for folder in folders} == set(installed)


def test_every_dependency_has_an_upper_bound():
    for each in requirements():
        assert {part.operator for part in each.specifier} & {"<", "<=", "==", "~="}, each


@pytest.mark.parametrize("python", ["3.14", "3.15"])
@pytest.mark.parametrize(("system", "machine"), [("linux", "x86_64"), ("darwin", "arm64")])
def test_pins_satisfy_the_declared_dependencies(system, machine, python):
    environment = {"sys_platform": system, "platform_machine": machine}
    environment |= {"python_version": python, "python_full_version": f"{python}.0"}
    pinned = pins("requirements.txt", environment)
    for each in requirements():
        if each.marker and not each.marker.evaluate(environment):
            continue
        version = pinned.get(canonicalize_name(each.name))
        assert version, f"{each} is not pinned: run .ci/lock"
        assert version in each.specifier, f"{each} is pinned at {version}: run .ci/lock"


def test_build_pins_agree_with_the_others():
    build, rest = pins("requirements-build.txt"), pins("requirements.txt")
    assert {name: rest.get(name, version) for name, version in build.items()} == build


def test_the_client_distribution_imports_only_its_declared_dependencies():
    """Whatever the client imports at its top level is shipped with it, so it must stay light."""
    project = tomllib.loads((ROOT / "hive/client/pyproject.toml").read_text())["project"]
    assert project["version"] == VERSION
    allowed = {Requirement(line).name for line in project["dependencies"]}
    allowed |= {"hive_client", *sys.stdlib_module_names}
    for name, text in hatch_build.sources(ROOT / "hive").items():
        imported = set(re.findall(r"^(?:from|import) (\w+)\S*(?: import |$)", text, re.MULTILINE))
        assert "/adapters/" in name or imported <= allowed, name


def test_no_allowed_pynacl_accepts_keys_outside_the_subgroup():
    """Before 1.6.2 it does (CVE-2025-69277), so nodes could disagree about a signature."""
    client = tomllib.loads((ROOT / "hive/client/pyproject.toml").read_text())["project"]
    groups = [client["dependencies"], *client["optional-dependencies"].values()]
    declared = [*requirements(), *(Requirement(line) for group in groups for line in group)]
    bounds = [wanted.specifier for wanted in declared if wanted.name.lower() == "pynacl"]
    assert bounds
    assert not [old for bound in bounds for old in bound.filter(["1.5.0", "1.6.0", "1.6.1"])]
