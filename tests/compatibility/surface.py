"""Describes the documented interfaces of whichever hive is importable.

`make_fixtures.py` saves the last release's descriptions in `interfaces/`, and
`test_released_interfaces.py` compares the working tree with them.
"""

import dataclasses
import dis
import inspect
import pkgutil
import re
import typing
from collections.abc import Mapping, Sequence
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from types import UnionType
from unittest.mock import patch

import click

import hive
from hive.node.config import NodeConfig


def commands():
    """The flags and arguments of each command."""

    def walk(command, path):
        options = [each for each in command.params if isinstance(each, click.Option)]
        options = [option for option in options if not option.hidden]
        arguments = [each for each in command.params if isinstance(each, click.Argument)]
        description = {
            "switches": [
                name
                for each in options
                if each.is_flag
                for name in (*each.opts, *each.secondary_opts)
            ],
            "options": [name for each in options if not each.is_flag for name in each.opts],
            "repeatable": [name for each in options if each.multiple for name in each.opts],
            "required": [each.opts for each in options if each.required],
            "arguments_min": sum(each.required for each in arguments),
            "arguments_max": sum(each.nargs if each.nargs > 0 else 99 for each in arguments),
        }
        yield path, description
        if isinstance(command, click.Group):
            context = click.Context(command)
            for name in sorted({*command.list_commands(context), *command.commands}):
                yield from walk(command.get_command(context, name), f"{path} {name}")

    return dict(walk(import_module("hive.cli.main").main, "hive"))


def settings():
    """The type of each setting of `config.toml`."""
    return {field.name: str(field.type) for field in dataclasses.fields(NodeConfig)}


def python():
    """The manual's public names and their members, with the parameters of each function.

    It leaves out the adapters, which need their frameworks: `adapter_items.py` calls those.
    """
    page = Path(hive.__file__).parents[1] / "docs/agents/python-api.md"
    section = page.read_text().partition("## Public names")[2]
    found = {}
    for module, listed in re.findall(r"^\| `(hive[\w.]*)` \|(.*)", section, re.MULTILINE):
        if ".adapters." not in module:
            for name in re.findall(r"`(\w+)`", listed):
                found |= describe(f"{module}:{name}")
    return found


def describe(name):
    """Maps `MODULE:NAME`, and each member if it is a class, to its parameters or to None."""
    value = pkgutil.resolve_name(name)
    found = {name: _parameters(value)}
    if inspect.isclass(value):
        for member in sorted(_members(value)):
            found[f"{name}.{member}"] = _parameters(getattr(value, member, None))
    return found


def _parameters(function):
    """The name and kind of each parameter, and whether it is required."""
    if not inspect.isfunction(function) and not inspect.ismethod(function):
        return None
    parameters = inspect.signature(function).parameters.values()
    return [[each.name, each.kind.name, each.default is each.empty] for each in parameters]


def _members(cls):
    """The public names of a class, including those that its methods assign to `self`."""
    declared = {
        name for base in _bases(cls) for name in (*vars(base), *inspect.get_annotations(base))
    }
    return _attributes(cls) | {name for name in declared if name == "__init__" or name[0] != "_"}


def _attributes(cls):
    """The public names that the methods of a class assign to `self`."""
    found = set()
    for base in _bases(cls):
        for method in filter(inspect.isfunction, vars(base).values()):
            code = inspect.unwrap(method).__code__
            if bytes([dis.opmap["STORE_ATTR"]]) in code.co_code[::2]:
                found |= {
                    store.argval
                    for load, store in pairwise(dis.get_instructions(code))
                    if store.opname == "STORE_ATTR" and "self" in (load.argval, *_last(load.argval))
                }
    return {name for name in found if name[0] != "_"}


def _bases(cls):
    return [base for base in cls.__mro__ if base.__module__.startswith("hive")]


def _last(argument):
    return argument[-1:] if isinstance(argument, tuple) else ()  # fused loads of Python 3.13


def api():
    """The arguments and results of each HTTP route, MCP tool and operation, as sets of facts."""
    found = {}

    def add(name, takes, returns):
        found[name] = {"takes": sorted(_facts(takes)), "returns": sorted(_facts(returns))}

    for path, methods in import_module("hive.server.http.openapi").document()["paths"].items():
        for method, route in methods.items():
            query = {each["name"]: each["schema"] for each in route.get("parameters", ())}
            add(f"{method.upper()} {path}", {"properties": query}, {})
    for name, each in import_module("hive.api.registry").operations().items():
        add(f"operation {name}", each.request_schema, each.result_schema)
    tools = import_module("hive.server.mcp.tools")
    for name, tool in tools.tools("full").items():
        add(f"tool {name}", tool.definition.input_schema, tool.definition.output_schema)
    for name in tools.tools("core"):
        add(f"core tool {name}", {}, {})
    for name, tool in import_module("hive.server.mcp.lean").lean_tools().items():
        add(f"lean tool {name}", tool.input_schema, {})
    return found


def _facts(schema, path=""):
    """Such as `.tags[]:string`, `.reach=local`, and `.text!` if it is required."""
    kinds = schema.get("type", [])
    found = {f"{path}:{kind}" for kind in ([kinds] if isinstance(kinds, str) else kinds)}
    found |= {f"{path}={value}" for value in schema.get("enum", ())}
    found |= {f"{path}.{name}!" for name in schema.get("required", ())}
    for name, field in schema.get("properties", {}).items():
        found |= {f"{path}.{name}", *_facts(field, f"{path}.{name}")}
    for option in (*schema.get("anyOf", ()), *schema.get("oneOf", ())):
        found |= _facts(option, path)
    return found | (_facts(schema["items"], f"{path}[]") if "items" in schema else set())


def reports():
    """The top-level keys that each benchmark's report gives to `--json`, without running it."""
    found, package = {}, import_module("hive.simulations.benchmarks")
    for group in ("federation", "search", "single_node"):
        for path in sorted(Path(package.__file__).parent.glob(f"{group}/[a-z]*.py")):
            module = import_module(f"{package.__name__}.{group}.{path.stem}")
            for name, cls in inspect.getmembers(module, dataclasses.is_dataclass):
                is_report = cls.__module__ == module.__name__ and hasattr(cls, "as_dict")
                if is_report and name != "ReplicationReport":  # its keys come from the run
                    with patch.object(cls, "goal_met", True, create=True):
                        found[name] = sorted(_sample(cls).as_dict())
    return found


def _sample(kind):
    """A value of this type: a number is 1, a tuple has one item, and a dict is empty."""
    origin = typing.get_origin(kind) or kind
    if origin is UnionType:
        return _sample(typing.get_args(kind)[0])
    if dataclasses.is_dataclass(kind) or hasattr(kind, "_fields"):
        return kind(**{name: _sample(each) for name, each in typing.get_type_hints(kind).items()})
    if origin in (tuple, Sequence):
        return tuple(_sample(each) for each in typing.get_args(kind) if each is not ...)
    if origin is typing.Literal:
        return typing.get_args(kind)[0]
    if origin is Mapping:
        return {}
    return origin(1) if origin in (int, float) else origin()
