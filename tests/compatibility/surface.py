"""Describes the public surface of whichever hive is importable, as JSON on stdout.

Usage: surface.py commands | names | signatures | api | missing
"""

import ast
import inspect
import json
import sys
from importlib import import_module
from pathlib import Path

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
    """The public names that each module defines."""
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


def missing():
    """Which of the names on stdin, in the format of `names`, cannot be imported."""
    found = []
    for name, members in json.load(sys.stdin).items():
        try:
            module = import_module(name)
        except ImportError as error:
            found.append(f"{name} ({error})")
        else:
            found += [f"{name}:{member}" for member in members if not hasattr(module, member)]
    return found


if __name__ == "__main__":
    actions = {action.__name__: action for action in (commands, names, signatures, api, missing)}
    print(json.dumps(actions[sys.argv[1]]()))
