"""The lowest allowed version of each dependency has a wheel, and works beside the latest others."""

import os
import re
import sys
from functools import cache
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from tests.support.architecture.source_tree import PYPROJECT, ROOT
from tests.support.deploy.deploy_world import output

PROJECT = PYPROJECT["project"]
EXTRAS = [lines for name, lines in PROJECT["optional-dependencies"].items() if name != "test"]
DECLARED = {
    requirement.name: requirement
    for lines in (PROJECT["dependencies"], *EXTRAS)
    for requirement in map(Requirement, lines)
    if requirement.name != "hnswlib"  # it has no wheel, and one allowed version
}
UV = (sys.executable, "-m", "uv", "--quiet", "--no-python-downloads", "pip")
MODULES = {
    "huggingface-hub": "huggingface_hub",
    "onnx": "onnx",
    "onnxruntime": "onnxruntime",
    "psycopg": "psycopg",
    "python-pkcs11": "pkcs11",
    "opendp": "opendp.prelude",
    "distributed": "distributed",
}
"""The extras' own tests need a server, a device or a model, so these are only imported."""


def lowest(name):
    return next(Version(x.version) for x in DECLARED[name].specifier if x.operator in (">=", "=="))


def resolve(*lines):
    """The newest versions with wheels that the declared bounds and these lines allow."""
    wanted = "\n".join([*map(str, DECLARED.values()), *lines])
    options = ("--python", sys.executable, "--only-binary", ":all:", "--no-header")
    printed = output(*UV, "compile", "-", *options, input=wanted)
    return {name: Version(text) for name, text in re.findall(r"(?m)^(\S+)==(\S+)", printed)}


@cache
def latest():
    return resolve()


@pytest.mark.parametrize("user", ["anyio", "httpcore2"])
def test_the_lowest_trio_suits_the_libraries_that_need_it_only_in_an_extra(user):
    (wanted,) = [each for each in map(Requirement, metadata.requires(user)) if each.name == "trio"]
    assert lowest("trio") in wanted.specifier


@pytest.mark.slow
@pytest.mark.release
@pytest.mark.parametrize("name", DECLARED)
def test_the_lowest_version_works_beside_the_latest_of_the_others(name, tmp_path):
    others = [f"{other}=={latest()[other]}" for other in DECLARED if other != name]
    resolved = resolve(f"{name}=={lowest(name)}", *others)
    installed = {canonicalize_name(x.name): Version(x.version) for x in metadata.distributions()}
    if installed.get(name) == resolved[name]:
        return  # every other test runs on it
    changed = [
        f"{key}=={version}" for key, version in resolved.items() if installed.get(key) != version
    ]
    packages = tmp_path / "packages"
    output(*UV, "install", "--python", sys.executable, "--no-deps", "--target", packages, *changed)

    env = os.environ | {"PYTHONPATH": os.pathsep.join([str(packages), str(ROOT)])}
    if name in MODULES:
        program = ["-c", f"import {MODULES[name]}"]
    else:
        program = [Path(__file__).with_name("use_every_library.py")]
    output(sys.executable, *program, env=env, cwd=tmp_path)
