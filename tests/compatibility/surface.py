"""Describes the public surface of whichever hive is importable, as JSON on stdout.

Usage: surface.py commands | names | signatures | members | api | reports | missing
"""

import ast
import dataclasses
import dis
import inspect
import json
import pkgutil
import re
import sys
import typing
from collections.abc import Mapping, Sequence
from contextlib import suppress
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from types import UnionType
from unittest.mock import patch

import click

import hive

# The modules that any release's README and examples import, relative to `hive`.
DOCUMENTED = (
    "client.async_client",
    "client.graph",
    "custody.device",
    "federation.cards",
    "federation.ceremony",
    "node.first_node",
    "client.client",
    "custody.file",
    "custody.passphrase",
    "errors",
    "memory.bundle",
    "node.cards",
    "node.ceremony",
    "node.home",
    "node.member",
)
ASSIGNED = True


def commands():
    """The flags and arguments of each command."""

    def walk(command, path):
        options = [each for each in command.params if isinstance(each, click.Option)]
        arguments = [each for each in command.params if isinstance(each, click.Argument)]
        description = {
            "switches": [name for each in options if each.is_flag for name in each.opts],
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


def names():
    """The names that the release offers, by module.

    Since 7acadb5 the manual lists them. Earlier releases offered every name without an underscore.
    """
    return _listed_names() or _defined_names()


def _listed_names():
    """Without the adapters, which need their frameworks: `adapter_items.py` calls those."""
    page = next(Path(hive.__file__).parents[1].glob("docs/**/python-api.md"), None)
    section = page.read_text().partition("## Public names")[2] if page else ""
    found = {}
    for module, listed in re.findall(r"^\| `(hive[\w.]*)` \|(.*)", section, re.MULTILINE):
        if ".adapters." not in module:
            found.setdefault(module, []).extend(re.findall(r"`(\w+)`", listed))
    return found


def _defined_names():
    root = Path(hive.__file__).parent
    found = {}
    for path in sorted(root.rglob("*.py")):
        module = ".".join(path.relative_to(root.parent).with_suffix("").parts)
        defined = set()
        for node in ast.parse(path.read_bytes()).body:
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                defined.add(node.name)
            elif isinstance(node, ast.Assign | ast.AnnAssign):
                defined.update(_assigned(node))
        if path.stem != "__main__":
            found[module.removesuffix(".__init__")] = sorted(n for n in defined if n[0] != "_")
    return found


def _assigned(node):
    if node.value is None or ast.unparse(node.value).startswith(("TypeVar(", "ParamSpec(")):
        return []
    targets = node.targets if isinstance(node, ast.Assign) else [node.target]
    parts = [part for target in targets for part in getattr(target, "elts", [target])]
    return [part.id for part in parts if isinstance(part, ast.Name)]


def signatures():
    """The parameters of the functions and methods of the documented modules."""
    functions, public = {}, names()
    for module in (f"hive.{each}" for each in DOCUMENTED):
        for name in public.get(module, ()):
            value = functions[f"{module}:{name}"] = getattr(import_module(module), name)
            for method, function in vars(value).items() if inspect.isclass(value) else ():
                if method == "__init__" or method[0] != "_":
                    functions[f"{module}:{name}.{method}"] = function
    return {
        name: [
            [each.name, each.kind.name, each.default is each.empty]
            for each in inspect.signature(function).parameters.values()
        ]
        for name, function in functions.items()
        if inspect.isfunction(function)
    }


def members():
    """Per module, the parameters of each public function and the members of each public class.

    "a b= *c" stands for `a`, an optional `b` and the keyword `c`. An attribute is None, or
    `ASSIGNED` if the class assigns to it.
    """
    found, is_listed = {}, bool(_listed_names())
    for module, public in names().items():
        facts = found[module] = {}
        for name in public:
            value = getattr(import_module(module), name)
            if getattr(value, "__module__", None) != module and not is_listed:
                continue
            if inspect.isfunction(value):
                facts[name] = " ".join(_parameters(value))
            elif inspect.isclass(value):
                facts[name] = dict.fromkeys(sorted(_members(value)))
                facts[name] |= dict.fromkeys(_attributes(value), ASSIGNED)
                for member in facts[name]:
                    if function := _method(value, member):
                        facts[name][member] = " ".join(_parameters(function))
    return {module: facts for module, facts in found.items() if facts}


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


def _is_read_only(cls, name):
    """Whether assignment to the attribute fails, also through a row of `members.txt`."""
    member = inspect.getattr_static(cls, name, None)
    match type(member).__name__:
        case "Renamed":
            return not member._parents and _is_read_only(cls, member._name)
        case "Replaced":
            return getattr(pkgutil.resolve_name(member._target), "fset", None) is None
    return isinstance(member, property) and member.fset is None


def _last(argument):
    return argument[-1:] if isinstance(argument, tuple) else ()  # fused loads of Python 3.13


def _method(cls, name):
    with suppress(AttributeError):
        function = getattr(cls, name)
        if inspect.isfunction(function) or inspect.ismethod(function):
            return function
    return None


def _parameters(function):
    words = []
    for each in inspect.signature(function).parameters.values():
        if each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
            words.append("*" if each.kind is each.VAR_POSITIONAL else "**")
        elif words or each.name != "self":
            name = "_" if each.kind is each.POSITIONAL_ONLY else each.name
            words.append("*" * (each.kind is each.KEYWORD_ONLY) + name)
            words[-1] += "=" * (each.default is not each.empty)
    return words


def _accepts(function, released):
    """Whether a function, or its adapter in `hive.compat`, takes every call of a released form."""
    if released == "* **":  # a wrapper hid the parameters
        return True
    renamed = getattr(function, "released_keywords", {})
    new = _parameters(function)
    positional = [each.rstrip("=") for each in new if each[0] != "*"]
    named, given = {each.strip("*=") for each in new}, set()
    fits = True
    for at, word in enumerate(released.split()):
        name = renamed.get(word.strip("*="), word.strip("*="))
        if name[:1] == "_" and name != "_":  # a private field of a dataclass
            continue
        if not name:
            fits &= word in new
        elif word[0] == "*":
            fits &= name in named or "**" in new
        elif name == "_":
            fits &= at < len(positional)
            name = "".join(positional[at : at + 1])
        else:
            fits &= positional[at : at + 1] == [name] or (at >= len(positional) and "*" in new)
        if word[-1] != "=":
            given.add(name)
    fits &= all(each.strip("*") in given for each in new if each[-1] not in "*=")
    adapter = getattr(function, "released_form", None)
    return fits or bool(adapter and _accepts(pkgutil.resolve_name(adapter), released))


def _changed(value, released):
    """The members of a class, or "" for a function, that no longer work as `members` recorded."""
    if isinstance(released, str):
        return [] if _accepts(value, released) else [""]
    holder = object.__new__(value) if value.__name__ == "Api" else value  # its methods are dynamic
    lost = [name for name in released if not hasattr(value, name) and not hasattr(holder, name)]
    lost = sorted(set(lost) - _members(value)) if lost else []
    for name, parameters in released.items():
        if parameters is ASSIGNED:
            lost += [f"{name} (read-only)"] if _is_read_only(value, name) else []
        elif parameters is not None and (method := _method(value, name)):
            lost += [] if _accepts(method, parameters) else [name]
    return [f".{name}" for name in lost]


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
    if "lean" in tools.PROFILES:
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


def missing():
    """What no longer works. Stdin has the output of `names` and a list of those of `members`."""
    found = []
    public, recordings = json.load(sys.stdin)
    import_module("hive.protocol.extension")  # it restores keywords that only extensions use
    for name, wanted in public.items():
        try:
            module = import_module(name)
        except ImportError as error:
            found.append(f"{name} ({error})")
        else:
            found += [f"{name}:{member}" for member in wanted if not hasattr(module, member)]
            for member, released in (x for each in recordings for x in each.get(name, {}).items()):
                if callable(value := getattr(module, member, None)):
                    found += [value.__name__ + each for each in _changed(value, released)]
    return sorted(set(found))


if __name__ == "__main__":
    actions = {x.__name__: x for x in (commands, names, signatures, members, api, reports, missing)}
    print(json.dumps(actions[sys.argv[1]]()))
