"""Describes the public surface of whichever hive is importable, as JSON on stdout.

Usage: surface.py commands | names | signatures | missing
"""

import ast
import inspect
import json
import sys
from importlib import import_module
from pathlib import Path

import click

import hive

# The modules that the release's README and examples import, relative to `hive`.
DOCUMENTED = (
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
        for name in public[module]:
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
    actions = {action.__name__: action for action in (commands, names, signatures, missing)}
    print(json.dumps(actions[sys.argv[1]]()))
